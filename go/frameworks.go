package idem

import (
	"context"
	"errors"
	"net/http"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"

	"idem.invalid/middleware/idem/internal/adapter"
)

// The obvious ways to use a guard in Echo, Fiber, Huma and Gin would fail silently. This file detects
// these mistakes without importing the frameworks.

// refuseAdapter panics for a handler that cannot be guarded.
func refuseAdapter(next http.Handler) {
	if next == nil {
		panic("idem: the handler of Guard is nil")
	}
	if isEchosAdapter(next) {
		panic("idem: with echo.WrapMiddleware, the error of a handler would be recorded as 200: " +
			"use the recipe in docs/packages/go-frameworks.md, which imports idemecho4 or idemecho5")
	}
}

// isEchosAdapter reports whether next was made by echo.WrapMiddleware. Echo writes an error response
// only after such a handler has returned, which is too late for Idem to record it.
func isEchosAdapter(next http.Handler) bool {
	adapter, ok := next.(http.HandlerFunc)
	if !ok || adapter == nil {
		return false
	}
	function := runtime.FuncForPC(reflect.ValueOf(adapter).Pointer())
	file, _ := function.FileLine(function.Entry())
	return strings.Contains(file, "labstack/echo") &&
		strings.Contains(function.Name(), "WrapMiddleware")
}

var errFibersAdapter = errors.New("with Fiber's adaptor.HTTPMiddleware, " +
	"the handler runs after the guard has ended, " +
	"so every response would be replayed as an empty 200: use the recipe for Fiber in docs/packages/go-frameworks.md")

// isInFibersAdapter reports whether Guard was called by Fiber's adaptor.HTTPMiddleware, perhaps through
// a chain of middleware. Guard must not panic there: the adaptor calls it for each request, and by
// default Fiber does not recover from panics.
func isInFibersAdapter() bool {
	var callers [6]uintptr
	count := runtime.Callers(3, callers[:])
	isInAdapter, isKnown := knownCallers.Load(callers)
	if !isKnown {
		isInAdapter = leadsToFibersAdapter(slices.Clone(callers[:count]))
		knownCallers.Store(callers, isInAdapter)
	}
	return isInAdapter.(bool)
}

// knownCallers caches the result of leadsToFibersAdapter for each call stack, because Idem's recipes
// for web frameworks can call Guard for each request.
var knownCallers sync.Map

func leadsToFibersAdapter(callers []uintptr) bool {
	frames := runtime.CallersFrames(callers)
	for {
		frame, hasMore := frames.Next()
		if strings.Contains(frame.File, "gofiber/fiber") {
			return strings.Contains(frame.Function, "HTTPMiddleware")
		}
		if !hasMore {
			return false
		}
	}
}

const outerWriterFix = "A handler has answered through a ResponseWriter other than the guard's, " +
	"so its response cannot be recorded, and its key is in doubt. " +
	"Give the handler the writer and the request that the guard passes on. For Huma, " +
	"docs/packages/go-frameworks.md has a recipe."

// hasSentHead reports whether w, or a writer that it wraps, is known to have got a status. net/http
// has no function for that, so this reads private fields of its writers.
func hasSentHead(w http.ResponseWriter) bool {
	const depthMax = 50 // A writer may refer to itself.
	state := reflect.ValueOf(w)
	for range depthMax {
		switch {
		case state.Kind() == reflect.Pointer || state.Kind() == reflect.Interface:
			state = state.Elem()
		case state.Kind() != reflect.Struct || state.Type() == reflect.TypeFor[recorder]():
			return false
		case strings.HasPrefix(strings.TrimPrefix(state.Type().PkgPath(), "golang.org/x/"), "net/http"):
			return readWroteHeader(state, w.Header())
		default:
			state = findWrapped(state)
		}
	}
	return false
}

// findWrapped returns the first field that is a writer, or the zero Value. Many wrappers have no
// method Unwrap.
func findWrapped(wrapper reflect.Value) reflect.Value {
	writer := reflect.TypeFor[http.ResponseWriter]()
	for index := range wrapper.NumField() {
		field := wrapper.Field(index)
		if field.Type().Implements(writer) || reflect.PointerTo(field.Type()).Implements(writer) {
			return field
		}
	}
	return reflect.Value{}
}

// readWroteHeader returns the private field wroteHeader of net/http's writer. If that writer's header
// map is not the one passed in, outer middleware is buffering the response. The result is then false,
// because that middleware may have set wroteHeader by answering a timeout.
func readWroteHeader(state reflect.Value, header http.Header) bool {
	if ofHTTP2 := reflect.Indirect(state.FieldByName("rws")); ofHTTP2.Kind() == reflect.Struct {
		state = ofHTTP2
	}
	own := state.FieldByName("handlerHeader")
	if own.Kind() == reflect.Map && own.Pointer() != reflect.ValueOf(header).Pointer() {
		return false
	}
	flag := state.FieldByName("wroteHeader")
	return flag.Kind() == reflect.Bool && flag.Bool()
}

// findInRequest returns the value for key in ctx, or nil. If ctx is a *gin.Context, it also searches
// the request's context, whose values Gin hides by default.
func findInRequest[T any](ctx context.Context, key any) *T {
	const ginContextKey = "_gin-gonic/gin/contextkey"
	found, _ := ctx.Value(key).(*T)
	if found != nil {
		return found
	}
	gins := reflect.Indirect(reflect.ValueOf(ctx.Value(ginContextKey)))
	if gins.Kind() == reflect.Struct {
		if r, _ := gins.FieldByName("Request").Interface().(*http.Request); r != nil {
			found, _ = r.Context().Value(key).(*T)
		}
	}
	return found
}

// A ginWriter is Gin's ResponseWriter.
type ginWriter interface {
	Status() int
	Written() bool
	WriteHeaderNow()
}

const bypassFix = "A handler has answered through Gin's own writer instead of the guard's. " +
	"Its response cannot be recorded, and Gin would run the handler again after a replay. " +
	"So this guard now fails on all of Gin's routes. Use idemgin.Wrap, as in docs/packages/go-frameworks.md. " +
	forwardFix

const forwardFix = "If a route forwards with Gin's HandleContext, guard only its target."

var errAnswered = errors.New("the response was begun before the guard ran, " +
	"so a retry runs the handler again: put the guard before the code that writes the response")

// noteBypass warns that a handler has bypassed the guard by using Gin's own writer. It also makes
// checkGin panic for all later requests from Gin.
//
// Behind idemgin.Wrap, it only warns, because no retry runs the handler. But a route with a transaction
// still panics, because its client got a success for work that was rolled back.
func (r *route) noteBypass(ctx context.Context) {
	if adapter.IsAttached(ctx) && !r.hasTransaction {
		r.logger.Warn("sent-past", "A handler has answered through Gin's own writer instead of the guard's, "+
			"so its response cannot be recorded, and its key is in doubt. "+forwardFix, nil)
		return
	}
	r.isBypassed.Store(true)
	r.logger.Warn("sent-past", bypassFix, nil)
}

// checkGin returns an error if Gin's response has already begun. It panics if an earlier handler has
// bypassed the guard through Gin's own writer (see noteBypass). Only a panic keeps Gin from calling its
// next handler.
func (r *route) checkGin(w http.ResponseWriter) error {
	gins, isGins := w.(ginWriter)
	switch {
	case isGins && r.isBypassed.Load():
		panic("idem: " + bypassFix)
	case isGins && gins.Written():
		return errAnswered
	}
	return nil
}
