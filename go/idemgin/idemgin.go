// Package idemgin guards the routes of Gin 1.8.2 or later.
//
//	i, err := idem.Open(uri, idemgin.User(func(c *gin.Context) string { return c.GetString("user") }))
//	router.POST("/charges", login, idemgin.Wrap(i.Guard, renderErrors), charge)
package idemgin

import (
	"net/http"

	"github.com/gin-gonic/gin"

	"idem.invalid/middleware/idem"
	"idem.invalid/middleware/idem/internal/adapter"
)

// A call is one request on its way through Wrap.
type call struct {
	c       *gin.Context
	writer  gin.ResponseWriter // Outer middleware gets this writer and this request back.
	request *http.Request
	status  int // It is 404 for an unknown path.
	hasRun  bool
}

// User is [idem.User] for a login that keeps its user in Gin's context.
func User(id func(*gin.Context) string, more ...func(*gin.Context) string) idem.Option {
	return idem.User(From(id), adapter.ConvertAll(more, From)...)
}

// From converts a function for another option, as in idem.Key(idemgin.From(orderID)). The function
// may read the body, which the handler still gets whole.
func From(find func(*gin.Context) string) func(*http.Request) string {
	if find == nil {
		return nil // The option reports that.
	}
	return adapter.Reader("idemgin", func(current *call, r *http.Request) string {
		c, request := current.c, current.c.Request
		defer func() { c.Request = request }()
		c.Request = r
		return find(c)
	})
}

// Context gives Gin's context to the function of [idem.Ask] or [idem.OnResult]. It returns nil for
// a request that has not passed [Wrap]. Do not keep the context, because Gin reuses it.
func Context(r *http.Request) *gin.Context {
	if current := adapter.Find[call](r); current != nil {
		return current.c
	}
	return nil
}

// Wrap makes Gin's middleware from i.Guard or i.GuardTx(db). Put it after the login and all
// permission checks, because a replay skips what follows it. It panics if the guard lacks an option.
//
// renderErrors is your middleware that turns c.Errors into a response, or nil if you have none.
// Wrap runs it behind the guard, because Idem must see that response. Keep it in its old place too.
// An error that nothing renders gets 500, because Gin's empty 200 would be replayed as a success.
// To answer it with that 200, call c.AbortWithStatus(200).
func Wrap(guard func(http.Handler) http.Handler, renderErrors gin.HandlerFunc) gin.HandlerFunc {
	engine := new(gin.Engine) // Gin makes a writer only as part of an engine's context.
	guarded := guard(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		current := adapter.Find[call](r)
		c := current.c
		c.Request = r
		if _, isGins := w.(gin.ResponseWriter); isGins { // Idem needs no response, as for a GET.
			c.Next()
			current.writer, current.request = c.Writer, c.Request
		} else {
			c.Writer = gin.CreateTestContextOnly(w, engine).Writer
			current.respond(renderErrors)
		}
		current.hasRun = true
	}))
	return func(c *gin.Context) {
		current := &call{c: c, writer: c.Writer, request: c.Request, status: c.Writer.Status()}
		defer func() {
			c.Writer, c.Request = current.writer, current.request
			if !current.hasRun { // Gin would go on with the next handler, unguarded.
				c.Abort()
			}
		}()
		guarded.ServeHTTP(&client{ResponseWriter: c.Writer}, adapter.Attach(c.Request, current))
	}
}

// respond runs the remaining handlers, and completes their response.
func (current *call) respond(renderErrors gin.HandlerFunc) {
	c := current.c
	earlierErrors := len(c.Errors)
	c.Status(current.status)
	if renderErrors != nil {
		renderErrors(c)
	}
	c.Next() // This does nothing if renderErrors has called it.
	lacksRoute := current.status != http.StatusOK && c.FullPath() == ""
	if len(c.Errors) > 0 {
		current.writer = answered{current.writer}
	} else if lacksRoute && c.Writer.Status() == current.status && !c.Writer.Written() {
		c.Header(unansweredHeader, "true")
	}
	if len(c.Errors) > earlierErrors && c.Writer.Status() == http.StatusOK && !c.Writer.Written() {
		c.Status(http.StatusInternalServerError)
	}
	c.Writer.WriteHeaderNow()
}
