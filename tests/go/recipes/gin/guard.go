// Package recipe has the recipe for Gin of docs/go.md.
package recipe

import (
	"context"
	"net/http"

	"github.com/gin-gonic/gin"

	"idem.invalid/middleware/idem"
)

type userKey struct{}

// Give this to idem.User.
func userID(r *http.Request) string {
	id, _ := r.Context().Value(userKey{}).(string)
	return id
}

// Use it as in router.POST("/charges", login, guard(i, router), charge).
func guard(i *idem.Idem, router *gin.Engine) gin.HandlerFunc {
	return func(c *gin.Context) {
		w, r, status := c.Writer, c.Request, c.Writer.Status()
		defer func() { c.Writer, c.Request = w, r; c.Abort() }()
		next := func(w http.ResponseWriter, r *http.Request) {
			c.Writer = gin.CreateTestContextOnly(w, router).Writer
			c.Request = r
			c.Status(status) // It is 404 for an unknown path.
			c.Next()
			if len(c.Errors) > 0 && c.Writer.Status() == 200 && !c.Writer.Written() {
				c.Status(500)
			}
			c.Writer.WriteHeaderNow()
		}
		ctx := context.WithValue(r.Context(), userKey{}, c.GetString("user"))
		i.Guard(http.HandlerFunc(next)).ServeHTTP(w, r.WithContext(ctx))
	}
}
