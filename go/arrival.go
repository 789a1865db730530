package idem

import (
	"context"
	"errors"
	"net/http"
	"time"
)

var errNoArrival = errors.New(`the contract "checkout" must know when a request has arrived, ` +
	"because middleware may have loaded its cart before another request paid for it: " +
	"give your server the handler idem.NoteArrival(router), " +
	"or with scs, idem.Sessions(sessionManager.LoadAndSave)(router)")

type arrivalKey struct{}

// NoteArrival is middleware that tells the guards behind it when each request has arrived. Put it
// around all other middleware, as in http.Server{Handler: idem.NoteArrival(router)}.
//
// The [Contract] "checkout" needs it, or [Sessions], and otherwise answers 500. That contract refuses
// a request which has arrived before another one's answer, because middleware may have loaded the cart
// before it was paid.
func NoteArrival(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !findArrival(r).IsZero() {
			next.ServeHTTP(w, r)
			return
		}
		noted := r.WithContext(context.WithValue(r.Context(), arrivalKey{}, time.Now()))
		defer endCopy(noted, r)
		next.ServeHTTP(w, noted)
	})
}

// findArrival returns the zero time for a request that has not passed NoteArrival.
func findArrival(r *http.Request) time.Time {
	arrival, _ := r.Context().Value(arrivalKey{}).(time.Time)
	return arrival
}
