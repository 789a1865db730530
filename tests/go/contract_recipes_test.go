package idem_test

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"idem.invalid/middleware/idem"
)

func TestTheRecipeForAWebhook(t *testing.T) {
	i, _ := openWithoutTTL(t, "memory:")
	mux, secret, runs := http.NewServeMux(), []byte("secret"), 0
	fulfil := func(context.Context, []byte) error { runs++; return nil }
	receive := func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		mac := hmac.New(sha256.New, secret)
		mac.Write(body)
		wanted := fmt.Appendf(nil, "sha256=%x", mac.Sum(nil))
		sent := []byte(r.Header.Get("X-Hub-Signature-256"))
		if err != nil || !hmac.Equal(sent, wanted) {
			http.Error(w, "wrong signature", 400)
		} else if err := fulfil(r.Context(), body); err != nil {
			http.Error(w, "not handled", 500)
		}
	}
	hooks := i.With(idem.Contract("github-webhooks"))
	mux.Handle("POST /hooks/github", hooks.Guard(http.HandlerFunc(receive)))

	deliver := func(key []byte) int {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte("{}"))
		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/hooks/github", strings.NewReader("{}"))
		r.Header.Set("X-GitHub-Delivery", "1")
		r.Header.Set("X-Hub-Signature-256", fmt.Sprintf("sha256=%x", mac.Sum(nil)))
		mux.ServeHTTP(w, r)
		return w.Code
	}
	expect(t, list(deliver([]byte("forged")), deliver(secret), deliver(secret)), list(400, 200, 200))
	expect(t, runs, 1)
}

func TestTheRecipeForACheckout(t *testing.T) {
	i, _ := openWithoutTTL(t, "memory:")
	mux, runs := http.NewServeMux(), 0
	cartID := func(r *http.Request) string { return r.URL.Query().Get("cart") }
	placeOrder := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { runs++; fmt.Fprint(w, runs) })
	checkout := i.With(idem.Contract("checkout"), idem.Key(cartID))
	mux.Handle("POST /orders", checkout.Guard(placeOrder))
	server := &http.Server{Addr: ":8000", Handler: idem.NoteArrival(mux)}

	click := func(handler http.Handler, cart string) string {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest("POST", "/orders?cart="+cart, nil))
		return fmt.Sprint(w.Code, " ", w.Header().Get("Idempotent-Replayed"))
	}
	expect(t, list(click(server.Handler, "7"), click(server.Handler, "7")), list("200 ", "200 true"))
	expect(t, list(click(server.Handler, ""), click(server.Handler, "")), list("200 ", "200 "))
	expect(t, click(mux, "8"), "500 ") // The request has not passed NoteArrival.
	expect(t, runs, 3)
}

func TestTheRecipeForAForm(t *testing.T) {
	i, _ := openWithoutTTL(t, "memory:", idem.Contract("double-submit"), idem.Window(time.Hour)) // A stall must not end the window.
	mux, runs := http.NewServeMux(), 0
	type userKey struct{}
	login := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			user, _ := strings.CutPrefix(r.Header.Get("Cookie"), "sessionid=")
			next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), userKey{}, user)))
		})
	}
	userID := func(r *http.Request) string { return r.Context().Value(userKey{}).(string) }
	sessions := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			next.ServeHTTP(w, r)
			w.Header().Set("Set-Cookie", fmt.Sprint("sessionid=order-", runs))
			w.WriteHeader(http.StatusCreated)
		})
	}
	orders := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { runs++ })
	forms := i.With(idem.Contract("double-submit"), idem.User(userID))
	mux.Handle("/orders", login(forms.Guard(sessions(orders))))

	clickTwice := func(user string) (cookies []string) {
		for range 2 {
			w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/orders", strings.NewReader("item=1"))
			r.Header.Set("Cookie", "sessionid="+user)
			mux.ServeHTTP(w, r)
			cookies = append(cookies, w.Result().Header["Set-Cookie"]...)
		}
		return cookies
	}
	expect(t, clickTwice("alice"), list("sessionid=order-1", "sessionid=order-1"))
	expect(t, clickTwice("bob"), list("sessionid=order-2", "sessionid=order-2"))
	expect(t, clickTwice(""), list("sessionid=order-3", "sessionid=order-4")) // A guest needs a key.
}

type providersPayment struct {
	ID     string
	IsPaid bool
}

// A lenientProvider also finds an id in upper case.
type lenientProvider struct{}

func (lenientProvider) Fetch(_ context.Context, id string) (providersPayment, error) {
	return providersPayment{strings.ToLower(id), id != "unpaid"}, nil
}

func TestTheRecipeForAPaymentsReturn(t *testing.T) {
	i, _ := openWithoutTTL(t, "memory:")
	provider, tried := lenientProvider{}, []string{}
	page, closePage := context.WithCancel(t.Context())
	defer closePage()
	createOrder := func(ctx context.Context, id string) (string, error) {
		tried = append(tried, id)
		if len(tried) == 1 {
			return "", errors.New("busy")
		}
		closePage()
		return "order of " + id, ctx.Err()
	}
	jobs := i.With(idem.Repeatable(), idem.TTL(30*24*time.Hour))
	confirm := func(ctx context.Context, id string) (string, error) {
		payment, err := provider.Fetch(ctx, id)
		if err != nil || !payment.IsPaid {
			return "", err
		}
		ctx = context.WithoutCancel(ctx) // The buyer may close the page.
		job := idem.Job{Queue: "confirm", Key: payment.ID}
		return idem.Once(ctx, jobs, job, func(ctx context.Context) (string, error) {
			return createOrder(ctx, payment.ID) // It returns the order's id.
		})
	}

	expect(t, list(confirm(page, "unpaid")), list("", nil))
	expect(t, list(confirm(page, "a")), list("", "busy"))
	expect(t, list(confirm(page, "a")), list("order of a", nil))
	var visits sync.WaitGroup
	orders := make([]string, 4)
	for n, id := range []string{"A", "b", "b", "B"} {
		visits.Go(func() { orders[n] = must(confirm(t.Context(), id)) })
	}
	visits.Wait()
	expect(t, orders, list("order of a", "order of b", "order of b", "order of b"))
	expect(t, tried, list("a", "a", "b"))
}
