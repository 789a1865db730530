package idem

import (
	"errors"
	"net/http"
	"reflect"
	"runtime"
	"strings"
)

// The obvious ways to use a guard in Echo and in Gin fail silently. This file recognizes them, without importing either.

// isEchosAdapter recognizes the handler that echo.WrapMiddleware makes. Echo writes an error only after that has returned.
func isEchosAdapter(next http.Handler) bool {
	adapter, ok := next.(http.HandlerFunc)
	if !ok || adapter == nil {
		return false
	}
	function := runtime.FuncForPC(reflect.ValueOf(adapter).Pointer())
	file, _ := function.FileLine(function.Entry())
	return strings.Contains(file, "labstack/echo") && strings.Contains(function.Name(), "WrapMiddleware")
}

// A ginWriter is Gin's ResponseWriter.
type ginWriter interface {
	Status() int
	Written() bool
	WriteHeaderNow()
}

const bypassFix = "A handler has answered through Gin's own writer, past the guard. Its response cannot be recorded, and Gin would " +
	"run it again after a replay. So this guard now fails on all of Gin's routes. Use the recipe for Gin in docs/go.md."

var errAnswered = errors.New("the response has begun before the guard, so a retry runs the handler again: put the guard before it")

// noteBypass makes checkGin stop all further requests.
func (r *route) noteBypass() {
	r.isBypassed.Store(true)
	r.logger.Warn("sent-past", bypassFix, nil)
}

// checkGin panics after a bypass, because only a panic keeps Gin from calling its next handler.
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
