// Package recipe has the recipe for Echo 5 of docs/go.md.
package recipe

import (
	"context"
	"net/http"

	"github.com/labstack/echo/v5"

	"idem.invalid/middleware/idem"
)

type userKey struct{}

func userID(r *http.Request) string {
	id, _ := r.Context().Value(userKey{}).(string)
	return id
}

// Use it as in e.POST("/charges", charge, login, guard(i)).
func guard(i *idem.Idem) echo.MiddlewareFunc {
	return func(handler echo.HandlerFunc) echo.HandlerFunc {
		return func(c *echo.Context) (err error) {
			w, r := c.Response(), c.Request()
			defer func() { c.SetResponse(w); c.SetRequest(r) }()
			next := func(w http.ResponseWriter, r *http.Request) {
				c.SetResponse(echo.NewResponse(w, c.Logger()))
				c.SetRequest(r)
				if err = handler(c); err != nil {
					c.Echo().HTTPErrorHandler(c, err)
				}
			}
			ctx := context.WithValue(r.Context(), userKey{}, c.Get("user"))
			i.Guard(http.HandlerFunc(next)).ServeHTTP(w, r.WithContext(ctx))
			return err
		}
	}
}
