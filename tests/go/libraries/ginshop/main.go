// The service of docs/packages/go-frameworks.md.
package main

import (
	"context"
	"crypto/rand"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"idem.invalid/middleware/idem"
	"idem.invalid/middleware/idem/idemgin"
	"idem.invalid/middleware/idem/idemprometheus"
)

// login stands in for yours.
var login = gin.BasicAuth(gin.Accounts{"alice": "secret"})

func userID(c *gin.Context) string { return c.GetString(gin.AuthUserKey) }

func charge(c *gin.Context) {
	c.JSON(http.StatusCreated, gin.H{"charge": rand.Text()})
}

func setupRouter(i *idem.Idem) *gin.Engine {
	router := gin.Default()
	router.POST("/charges", login, idemgin.Wrap(i.Guard, nil), charge)
	return router
}

func main() {
	uri := os.Getenv("IDEM_STORE_URI")
	if err := idem.Init(context.Background(), uri); err != nil {
		log.Fatal(err)
	}
	i, err := idemprometheus.Open(uri, idemgin.User(userID))
	if err != nil {
		log.Fatal(err)
	}
	go serve(&http.Server{Addr: "127.0.0.1:8001", Handler: promhttp.Handler()})
	server := &http.Server{Addr: ":8000", Handler: setupRouter(i)}
	go serve(server)

	stop := make(chan os.Signal, 1)
	signal.Notify(stop, os.Interrupt, syscall.SIGTERM)
	<-stop
	ctx, cancel := context.WithTimeout(context.Background(), 25*time.Second)
	defer cancel()
	log.Println("stopped:", server.Shutdown(ctx), i.Close(ctx))
}

func serve(server *http.Server) {
	if err := server.ListenAndServe(); err != http.ErrServerClosed {
		log.Fatal(err)
	}
}
