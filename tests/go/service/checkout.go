package main

import (
	"context"
	"io"
	"net/http"
	"strings"

	"idem.invalid/middleware/idem"
)

type loadedKey struct{}

func cartID(r *http.Request) string {
	if cookie, err := r.Cookie("cart"); err == nil {
		return cookie.Value
	}
	return ""
}

// addCheckout adds the shop that tests/e2e/harness/till.py describes.
func addCheckout(mux *http.ServeMux, i *idem.Idem, till string) {
	ask := func(r *http.Request, path string, form io.Reader) (*http.Response, string) {
		question, err := http.NewRequest(http.MethodPost, till+path, form)
		check(err)
		question.Header.Set("Cookie", r.Header.Get("Cookie"))
		response, err := http.DefaultTransport.RoundTrip(question)
		check(err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		check(err)
		return response, string(body)
	}
	loadCart := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, loaded := ask(r, "/load", nil)
			next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), loadedKey{}, loaded)))
		})
	}
	placeOrder := func(w http.ResponseWriter, r *http.Request) {
		form, err := io.ReadAll(r.Body)
		check(err)
		response, body := ask(r, "/orders?loaded="+r.Context().Value(loadedKey{}).(string), strings.NewReader(string(form)))
		for _, name := range []string{"Set-Cookie", "Retry-After"} {
			w.Header()[name] = response.Header[name]
		}
		w.WriteHeader(response.StatusCode)
		io.WriteString(w, body)
	}
	checkout := i.With(idem.Contract("checkout"), idem.Key(cartID), idem.Answers(func(problem *idem.Error, answer *idem.Response) {
		if problem.Code == "outcome-unknown" {
			answer.Header.Set("X-Support", "call us")
		}
	}))
	mux.Handle("POST /orders", idem.NoteArrival(loadCart(checkout.Guard(http.HandlerFunc(placeOrder)))))
}
