// Copy this file into your project. docs/packages/go-frameworks.md has its limits.

package guards

import (
	"context"
	"net/http"
	"net/http/httptest"

	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/fiber/v3/middleware/adaptor"
)

type userKey struct{}

// FiberUser returns the string that your login has stored with c.Locals("user", id).
// Give it to idem.User.
func FiberUser(r *http.Request) string {
	id, _ := r.Context().Value(userKey{}).(string)
	return id
}

// Fiber turns a guard into middleware of Fiber 3.
// Use it as in app.Post("/charges", login, guards.Fiber(i.Guard), charge).
func Fiber(wrap func(http.Handler) http.Handler) fiber.Handler {
	return func(c fiber.Ctx) error {
		r, err := adaptor.ConvertRequest(c, true)
		if err != nil {
			return err
		}
		next := func(w http.ResponseWriter, r *http.Request) {
			defer c.SetContext(c.Context())
			c.SetContext(r.Context())
			if err := c.Next(); err != nil && c.App().ErrorHandler(c, err) != nil {
				c.Status(500)
			}
			copyHeader(w, c)
			w.WriteHeader(c.Response().StatusCode())
			w.Write(c.Response().Body())
		}
		w := httptest.NewRecorder()
		copyHeader(w, c)
		ctx := context.WithValue(c.Context(), userKey{}, c.Locals("user"))
		wrap(http.HandlerFunc(next)).ServeHTTP(w, r.WithContext(ctx))
		c.Response().Reset()
		for name, values := range w.Header() {
			for _, value := range values {
				c.Response().Header.Add(name, value)
			}
		}
		return c.Status(w.Code).Send(w.Body.Bytes())
	}
}

func copyHeader(w http.ResponseWriter, c fiber.Ctx) {
	clear(w.Header())
	for name, value := range c.Response().Header.All() {
		w.Header().Add(string(name), string(value))
	}
}
