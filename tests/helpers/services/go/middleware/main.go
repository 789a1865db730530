// gorilla or gin under compression, CORS and a login by session. test_middleware.py describes the routes.
package main

import (
	"database/sql"
	"log"
	"net/http"
	"os"
	"strings"

	"github.com/gin-contrib/cors"
	"github.com/gin-contrib/gzip"
	"github.com/gin-gonic/gin"
	"github.com/gorilla/handlers"
	"github.com/gorilla/sessions"
	_ "github.com/lib/pq"
	"idem.invalid/idem"
)

const insert = "INSERT INTO charges (amount) VALUES (10)"

var (
	origins = []string{"https://shop.example"}
	answer  = []byte(`{"padding":"` + strings.Repeat("x", 2000) + `"}`)
	store   = sessions.NewCookieStore([]byte("test"))
)

func main() {
	db, err := sql.Open("postgres", "sslmode=disable")
	check(err)
	charge := idem.ExactlyOnce(db, func(w http.ResponseWriter, r *http.Request, tx *sql.Tx) error {
		_, err := tx.Exec(insert)
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusCreated)
		_, _ = w.Write(answer)
		return err
	})
	if os.Getenv("VARIANT") == "finish" {
		charge = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			tx, err := db.Begin()
			check(err)
			_, err = tx.Exec(insert)
			check(err)
			w.Header().Set("Content-Type", "application/json")
			_, err = idem.Finish(tx, r, http.StatusCreated, w.Header(), answer)
			check(err)
			check(tx.Commit())
			w.WriteHeader(http.StatusCreated)
			_, _ = w.Write(answer)
		})
	}

	var shop http.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		session, _ := store.Get(r, "session")
		if r.URL.Path != "/login" && session.IsNew {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		check(session.Save(r, w))
		if r.URL.Path == "/charges" {
			charge.ServeHTTP(w, r)
		}
	})
	if os.Getenv("VARIANT") == "gin" {
		router := gin.New()
		router.Use(gzip.Gzip(gzip.DefaultCompression), cors.New(cors.Config{AllowOrigins: origins, AllowCredentials: true}))
		router.POST("/:path", gin.WrapH(shop))
		shop = router
	} else {
		shop = handlers.CompressHandler(handlers.CORS(handlers.AllowedOrigins(origins), handlers.AllowCredentials())(shop))
	}
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), shop))
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
