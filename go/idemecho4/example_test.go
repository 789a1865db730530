package idemecho4_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"

	"github.com/labstack/echo/v4"

	"idem.invalid/middleware/idem"
	"idem.invalid/middleware/idem/idemecho4"
)

func Example() {
	const uri = "memory:" // In production, use Redis or PostgreSQL.
	userID := func(c echo.Context) string {
		id, _ := c.Get("user").(string)
		return id
	}
	i, err := idem.Open(uri, idemecho4.User(userID))
	if err != nil {
		log.Fatal(err)
	}
	defer i.Close(context.Background())

	login := func(next echo.HandlerFunc) echo.HandlerFunc { // This stands in for your login.
		return func(c echo.Context) error {
			c.Set("user", "7")
			return next(c)
		}
	}
	charges := 0
	charge := func(c echo.Context) error {
		charges++
		return c.String(http.StatusCreated, fmt.Sprint("charge ", charges))
	}
	e := echo.New()
	e.POST("/charges", charge, login, idemecho4.Wrap(i.Guard, nil))

	for range 2 {
		request, response := httptest.NewRequest("POST", "/charges", nil), httptest.NewRecorder()
		request.Header.Set("Idempotency-Key", "order-1")
		e.ServeHTTP(response, request)
		fmt.Println(response.Code, response.Body)
	}
	// Output:
	// 201 charge 1
	// 201 charge 1
}
