package idem

import (
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"runtime"
	"slices"
	"strings"
)

var errSecondGuard = errors.New("the request has reached a second guard, " +
	"where it would wait for itself: keep only one")

// refuseSecondGuard answers 500 to a request that has reached a second guard. If no application code
// has run between the two guards, it lets the first guard release the key.
func (g *guard) refuseSecondGuard(w http.ResponseWriter, r *http.Request) {
	err := errSecondGuard
	if comesStraightFromGuard() {
		w.Header().Set(outcomeHeader, "not-executed")
	} else {
		err = fmt.Errorf("%w. Code between the two guards may have had an effect, "+
			"so the key is not released", err)
	}
	g.refuseMistake(w, r, err)
}

// comesStraightFromGuard reports whether no application code has run between an outer guard and this
// call. It checks that the call stack has only routers between the two. Gin is not accepted, because
// its earlier handlers may have run and already left the stack.
func comesStraightFromGuard() bool {
	own := reflect.TypeFor[guard]().PkgPath() + "."
	harmless := []string{own, "net/http.", "github.com/go-chi/chi/v5.", "github.com/gorilla/mux."}
	var callers [64]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(1, callers[:])])
	for {
		frame, _ := frames.Next() // After the last frame, the name is empty.
		if frame.Function == own+"(*recorder).run" {
			return true
		}
		isItsPrefix := func(prefix string) bool { return strings.HasPrefix(frame.Function, prefix) }
		if !slices.ContainsFunc(harmless, isItsPrefix) {
			return false
		}
	}
}
