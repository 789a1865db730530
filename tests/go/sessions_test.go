// These tests keep a cart in the sessions of scs and of gorilla/sessions.

package idem_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alexedwards/scs/v2"
	"github.com/alexedwards/scs/v2/memstore"
	"github.com/gorilla/sessions"

	"idem.invalid/middleware/idem"
)

// A cartShop is a service whose POST orders the cart, once the gate is open. Its GET shows the cart, and with X-Item fills it first.
type cartShop struct{ *service }

type carts struct {
	load func(*http.Request) string
	save func(w http.ResponseWriter, r *http.Request, cart string)
}

func startCartShop(t *testing.T, how setup, carts carts) cartShop {
	s := cartShop{start(t, how, func(s *service, w http.ResponseWriter, r *http.Request) {
		cart := carts.load(r)
		if r.Method == http.MethodPost {
			<-s.gate
			carts.save(w, r, "")
		} else if item := r.Header.Get("X-Item"); item != "" {
			carts.save(w, r, item)
		}
		io.WriteString(w, cart)
	})}
	s.Client().Jar = must(cookiejar.New(nil))
	s.visit("book")
	return s
}

func (s cartShop) visit(item string) string {
	r := s.request("", "X-Item", item)
	r.Method = http.MethodGet
	return s.send(r).body
}

// clickTwice returns both answers, and what is then in the cart. The second request is answered last.
func (s cartShop) clickTwice(isLate *lateness) []any {
	first := s.postLater(s.request("{}"))
	s.awaitExecution()
	second := s.postLater(s.request("{}", "X-Request-Id", "second"))
	await(s.t, "the second click", func() bool { return s.executions.Load() == 2 || s.idem.Stats(s.t.Context()).Waiters == 1 })
	s.openGate()
	ofFirst := receive(s.t, first)
	close(isLate.firstHasEnded)
	return list(ofFirst, receive(s.t, second), "cart:"+s.visit(""))
}

// lateness holds the second click's response back until the first has ended.
type lateness struct{ firstHasEnded chan struct{} }

type lateWriter struct {
	http.ResponseWriter
	*lateness
}

func (w lateWriter) WriteHeader(status int) {
	<-w.firstHasEnded
	w.ResponseWriter.WriteHeader(status)
}

func (l *lateness) within(outer middleware) middleware {
	return func(next http.Handler) http.Handler {
		return outer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("X-Request-Id") == "second" {
				w = lateWriter{w, l}
			}
			next.ServeHTTP(w, r)
		}))
	}
}

func newLateness() *lateness { return &lateness{make(chan struct{})} }

func cartsOfSCS(sessionManager *scs.SessionManager) carts {
	return carts{
		load: func(r *http.Request) string { return sessionManager.GetString(r.Context(), "cart") },
		save: func(_ http.ResponseWriter, r *http.Request, cart string) {
			sessionManager.Put(r.Context(), "cart", cart)
		},
	}
}

func clickTwiceWithSCS(t *testing.T, idleTimeout time.Duration, wrap func(middleware) middleware, options ...idem.Option) []any {
	sessionManager, isLate := scs.New(), newLateness()
	sessionManager.IdleTimeout = idleTimeout
	how := setup{options: options, outer: isLate.within(wrap(sessionManager.LoadAndSave))}
	return startCartShop(t, how, cartsOfSCS(sessionManager)).clickTwice(isLate)
}

func asItIs(loadAndSave middleware) middleware { return loadAndSave }

func TestADuplicateDoesNotRefillTheCartOfSCS(t *testing.T) {
	withoutIdem := idem.Set("methods", "DELETE")
	expect(t, clickTwiceWithSCS(t, time.Hour, asItIs, withoutIdem), list(200, 200, "cart:"))
	expect(t, clickTwiceWithSCS(t, 0, asItIs), list(200, "200 replayed", "cart:"))
	expect(t, clickTwiceWithSCS(t, time.Hour, idem.Sessions), list(200, "200 replayed", "cart:"))
	expect(t, clickTwiceWithSCS(t, time.Hour, idem.Sessions, idem.Contract("double-submit")), list(200, "200 replayed", "cart:"))
}

// This is a known issue.
func TestWithoutSessionsADuplicateRefillsTheCartOfSCS(t *testing.T) {
	expect(t, clickTwiceWithSCS(t, time.Hour, asItIs), list(200, "200 replayed", "cart:book"))
}

// A watchedStore calls onCommit before it saves a session.
type watchedStore struct {
	scs.Store
	onCommit atomic.Pointer[func()]
}

func (s *watchedStore) Commit(token string, data []byte, expiry time.Time) error {
	if onCommit := s.onCommit.Swap(nil); onCommit != nil {
		(*onCommit)()
	}
	return s.Store.Commit(token, data, expiry)
}

func TestAFormsRequestRunsUntilSCSHasSavedItsSession(t *testing.T) {
	sessionManager, store := scs.New(), &watchedStore{Store: memstore.NewWithCleanupInterval(0)}
	sessionManager.Store = store
	behindTimeout := func(mux http.Handler) http.Handler {
		mux = http.TimeoutHandler(mux, patience, "")
		server := &http.Server{
			Addr:    ":8000",
			Handler: idem.Sessions(sessionManager.LoadAndSave)(mux),
		}
		return server.Handler
	}
	s := startCartShop(t, setup{options: []idem.Option{idem.Contract("double-submit"), idem.Wait(0)}, outer: behindTimeout}, cartsOfSCS(sessionManager))
	during := make(chan answer, 1)
	store.onCommit.Store(new(func() { during <- s.post() }))
	s.openGate()
	first, retry := s.post(), s.post()
	expect(t, list(first, receive(t, during), retry), list(200, "409 in-progress", "200 replayed"))
	expect(t, list(len(first.Cookies()), retry.Cookies(), s.visit("")), list(1, first.Cookies(), ""))
}

// A contextStore fails to save after the end of its context, as the stores for Redis and PostgreSQL do. It calls fail, if that is set.
type contextStore struct {
	scs.Store
	fail atomic.Pointer[func() error]
}

func (s *contextStore) FindCtx(_ context.Context, token string) ([]byte, bool, error) {
	return s.Find(token)
}
func (s *contextStore) DeleteCtx(_ context.Context, token string) error { return s.Delete(token) }

func (s *contextStore) CommitCtx(ctx context.Context, token string, data []byte, expiry time.Time) error {
	if fail := s.fail.Swap(nil); fail != nil {
		return (*fail)()
	} else if ctx.Err() != nil {
		return ctx.Err()
	}
	return s.Commit(token, data, expiry)
}

// startWithContextStore puts between behind the sessions, and before the guard.
func startWithContextStore(t *testing.T, between func(*scs.SessionManager, *http.Request), options ...idem.Option) (cartShop, *contextStore) {
	sessionManager, store := scs.New(), &contextStore{Store: memstore.NewWithCleanupInterval(0)}
	sessionManager.Store = store
	inner := before(func(_ http.ResponseWriter, r *http.Request) *http.Request { between(sessionManager, r); return r })
	outer := func(next http.Handler) http.Handler { return idem.Sessions(sessionManager.LoadAndSave)(inner(next)) }
	return startCartShop(t, setup{options: options, outer: outer}, cartsOfSCS(sessionManager)), store
}

// A browser hangs up on its first click when it sends the second.
func TestSCSSavesTheSessionOfAClientThatHasLeft(t *testing.T) {
	for _, options := range [][]idem.Option{nil, {idem.Contract("double-submit")}} {
		hasLeft := make(chan bool, 1)
		s, _ := startWithContextStore(t, func(_ *scs.SessionManager, r *http.Request) {
			if r.Header.Get("X-Request-Id") == "first" {
				context.AfterFunc(r.Context(), func() { hasLeft <- true })
			}
		}, options...)
		ctx, hangUp := context.WithCancel(t.Context())
		s.postLater(s.request("{}", "X-Request-Id", "first").WithContext(ctx))
		s.awaitExecution()
		hangUp()
		receive(t, hasLeft)
		s.openGate()
		expect(t, s.post(), "200 replayed")
		await(t, "the empty cart", func() bool { return s.visit("") == "" })
	}
}

func TestAFormWhoseSessionSCSCannotSaveHasFailed(t *testing.T) {
	for ofFirst, fail := range map[string]func() error{
		"500":     func() error { return errors.New("as the test says") },
		"cut off": func() error { panic(http.ErrAbortHandler) },
	} {
		s, store := startWithContextStore(t, func(*scs.SessionManager, *http.Request) {}, idem.Contract("double-submit"), idem.Wait(0))
		store.fail.Store(&fail)
		s.openGate()
		expect(t, list(s.post(), s.post(), s.executions.Load()), list(ofFirst, "500 replayed", 1))
	}
}

func TestALaterRetrySavesTheTokenThatSCSHasRenewed(t *testing.T) {
	s, _ := startWithContextStore(t, func(sessionManager *scs.SessionManager, r *http.Request) {
		if r.Header.Get("X-Request-Id") == "renew" {
			must(0, sessionManager.RenewToken(r.Context()))
		}
	})
	s.openGate()
	expect(t, list(s.post(), s.visit("pen"), s.post("X-Request-Id", "renew"), s.visit("")), list(200, "", "200 replayed", "pen"))
}

// This is a known issue.
func TestASecondClickLosesTheTokenThatSCSHasRenewed(t *testing.T) {
	s, _ := startWithContextStore(t, func(sessionManager *scs.SessionManager, r *http.Request) {
		if r.Header.Get("X-Request-Id") == "renew" {
			must(0, sessionManager.RenewToken(r.Context()))
		}
	}, idem.Contract("double-submit"))
	s.openGate()
	expect(t, list(s.post(), s.visit("pen"), s.post("X-Request-Id", "renew"), s.visit("")), list(200, "", "200 replayed", ""))
}

// Its handlers save the session themselves, and a duplicate runs no handler. Some middleware also saves it, to extend its life.
func TestADuplicateDoesNotRefillTheCartOfGorilla(t *testing.T) {
	secret := []byte("a secret of the test")
	onDisk, inCookie := sessions.NewFilesystemStore(t.TempDir(), secret), sessions.NewCookieStore(secret)
	onDisk.Options.Secure, inCookie.Options.Secure = false, false
	for _, store := range []sessions.Store{onDisk, inCookie} {
		find := func(r *http.Request) *sessions.Session { return must(store.Get(r, "session")) }
		ofGorilla := carts{
			load: func(r *http.Request) string { cart, _ := find(r).Values["cart"].(string); return cart },
			save: func(w http.ResponseWriter, r *http.Request, cart string) {
				find(r).Values["cart"] = cart
				must(0, find(r).Save(r, w))
			},
		}
		load := before(func(_ http.ResponseWriter, r *http.Request) *http.Request { find(r); return r })
		extend := before(func(w http.ResponseWriter, r *http.Request) *http.Request { must(0, find(r).Save(r, w)); return r })
		for name, outer := range map[string]middleware{"load": load, "extend": idem.Sessions(extend)} {
			t.Run(fmt.Sprintf("%T %s", store, name), func(t *testing.T) {
				isLate := newLateness()
				s := startCartShop(t, setup{outer: isLate.within(outer)}, ofGorilla)
				expect(t, s.clickTwice(isLate), list(200, "200 replayed", "cart:"))
			})
		}
	}
}
