package idem_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"idem.invalid/middleware/idem"
)

func TestEachUserHasKeysOfTheirOwn(t *testing.T) {
	s := start(t, setup{}, created)
	alice, bob, again := s.post(), s.post("X-User", "bob"), s.post()
	expect(t, list(alice, bob, again, s.post("X-User", "")), list(201, 201, "201 replayed", "400 scope-missing"))
	expect(t, list(again.body == alice.body, bob.body == alice.body), list(true, false))
}

func TestThePartsOfAUserCannotBeConfused(t *testing.T) {
	tenant := func(r *http.Request) string { return strings.ReplaceAll(r.Header.Get("X-Tenant"), "+", "\n") }
	user := func(r *http.Request) string { return strings.ReplaceAll(userID(r), "+", "\n") }
	s := start(t, setup{hasNoUser: true, options: []idem.Option{idem.User(tenant, user)}}, created)
	expect(t, list(s.post("X-Tenant", "a+b", "X-User", "c"), s.post("X-Tenant", "a", "X-User", "b+c"), s.post("X-Tenant", "")), list(201, 201, "400 scope-missing"))
	expect(t, list(s.post("X-Tenant", "a", "X-User", "c"), s.post("X-Tenant", "a", "X-User", "c")), list(201, "201 replayed"))
}

func TestAUserThatWasFormattedFromNilIsAMistake(t *testing.T) {
	s := start(t, setup{}, created)
	expect(t, list(s.post("X-User", fmt.Sprint("acme:", nil)), s.executions.Load()), list(500, 0))
	s.log.await(t, `the scope contains \"<nil>\"`)
}

func TestRacingDuplicatesGetOneResponse(t *testing.T) {
	s := start(t, setup{}, gated)
	var racers []<-chan answer
	for range 30 {
		racers = append(racers, s.postLater(s.request("{}")))
	}
	s.awaitExecution()
	await(t, "all duplicates to wait", func() bool { return s.idem.Stats(t.Context()).Waiters == int64(len(racers)-1) })
	s.openGate()
	bodies := map[string]bool{}
	for _, racer := range racers {
		bodies[receive(t, racer).body] = true
	}
	expect(t, list(len(bodies), s.executions.Load()), list(1, 1))
}

func TestAHangUpDoesNotCancelTheHandler(t *testing.T) {
	forBothProtocols(t, func(t *testing.T, isHTTP2 bool) {
		type name struct{}
		notice, left := noticeHangUp()
		outer := func(next http.Handler) http.Handler {
			return notice(before(func(_ http.ResponseWriter, r *http.Request) *http.Request {
				return r.WithContext(context.WithValue(r.Context(), name{}, "kept"))
			})(next))
		}
		s := start(t, setup{outer: outer, isHTTP2: isHTTP2}, func(s *service, w http.ResponseWriter, r *http.Request) {
			<-s.gate
			_, err := io.WriteString(w, "done ")
			fmt.Fprint(w, r.Context().Value(name{}), " ", r.Context().Err(), " ", err)
		})
		ctx, hangUp := context.WithCancel(t.Context())
		s.postLater(s.request("{}").WithContext(ctx))
		s.awaitExecution()
		hangUp()
		receive(t, left)
		s.openGate()
		retry := s.retry()
		expect(t, list(retry, retry.body), list("200 replayed", "done kept <nil> <nil>"))
	})
}

func TestADuplicateStopsWaitingWhenItsClientLeaves(t *testing.T) {
	arrived, ended := make(chan bool, 2), make(chan bool, 2)
	outer := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			arrived <- true
			next.ServeHTTP(w, r)
			ended <- true
		})
	}
	s := start(t, setup{outer: outer, options: []idem.Option{idem.Wait(time.Hour)}}, gated)
	s.postLater(s.request("{}"))
	s.awaitExecution()
	conn, _ := s.dial(2)
	io.WriteString(conn, "{}")
	receive(t, arrived)
	receive(t, arrived)
	conn.Close()
	receive(t, ended)
}

func TestAHandlerThatReturnsSilentlyInTimeIsASuccess(t *testing.T) {
	s := start(t, setup{}, func(*service, http.ResponseWriter, *http.Request) {})
	expect(t, list(s.post(), s.post()), list(200, "200 replayed"))
}

func TestARequestWhoseDeadlineHasPassedLeavesItsKeyFree(t *testing.T) {
	outer := before(func(_ http.ResponseWriter, r *http.Request) *http.Request {
		if r.Header.Get("X-Late") == "" {
			return r
		}
		ctx, cancel := context.WithTimeout(r.Context(), 0)
		t.Cleanup(cancel)
		return r.WithContext(ctx)
	})
	s := start(t, setup{outer: outer}, created)
	expect(t, list(s.post("X-Late", "1").StatusCode, s.executions.Load(), s.post()), list(503, 0, 201))
}

func TestAPanicBeforeAnyResponseKeepsItsKey(t *testing.T) {
	s := start(t, setup{}, func(*service, http.ResponseWriter, *http.Request) { panic("as the test says") })
	expect(t, list(s.post(), s.post(), s.executions.Load()), list("cut off", "500 replayed", 1))
}

func TestAPanicGoesOnAndIsReplayedAsAPlain500(t *testing.T) {
	s := start(t, setup{}, func(_ *service, w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, "half a secret")
		panic("as the test says")
	})
	first, retry := s.post(), s.post()
	expect(t, list(first, retry, retry.body, s.executions.Load()), list("cut off", "500 replayed", "Internal Server Error\n", 1))
	s.log.await(t, "as the test says")
	s.log.await(t, "handlers_test.go")
}

// So does gin-contrib/sessions, which keeps the writer that it has got before the guard.
func TestACookieThatTheHandlerSetsThroughAnOuterWriterArrives(t *testing.T) {
	type writerKey struct{}
	outer := before(func(w http.ResponseWriter, r *http.Request) *http.Request {
		w.Header().Add("Set-Cookie", "before=1")
		return r.WithContext(context.WithValue(r.Context(), writerKey{}, w))
	})
	s := start(t, setup{outer: outer}, func(s *service, w http.ResponseWriter, r *http.Request) {
		r.Context().Value(writerKey{}).(http.ResponseWriter).Header().Add("Set-Cookie", "session=2")
		w.Header().Add("Set-Cookie", "own=3")
		created(s, w, r)
	})
	expect(t, s.post().Header["Set-Cookie"], "[before=1 own=3 session=2]")
}

func TestAProxyThatLosesTheRestOfASuccessLeavesADoubt(t *testing.T) {
	upstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "10")
		io.WriteString(w, "paid")
	}))
	defer upstream.Close()
	proxy := httputil.NewSingleHostReverseProxy(must(url.Parse(upstream.URL)))
	proxy.ErrorLog = log.New(io.Discard, "", 0)
	s := start(t, setup{}, func(_ *service, w http.ResponseWriter, r *http.Request) { proxy.ServeHTTP(w, r) })
	expect(t, list(s.post(), s.post()), list("cut off", doubt))
}

func TestALoginBehindTheGuardIsReported(t *testing.T) {
	for _, hasSeenUser := range []bool{false, true} {
		s := start(t, setup{}, created)
		if hasSeenUser {
			s.post()
		} else {
			s.log.expect("put the guard after your login")
		}
		expect(t, list(s.post("X-User", "", "Authorization", "Bearer alice"), s.idem.Close(t.Context())), list("400 scope-missing", nil))
		expect(t, strings.Contains(s.log.String(), "put the guard after your login"), !hasSeenUser)
	}
}

func TestASlowHandlerGets504AndIsRecordedLater(t *testing.T) {
	s := start(t, setup{options: []idem.Option{idem.Timeout(100 * time.Millisecond), idem.Wait(0)}}, func(s *service, w http.ResponseWriter, r *http.Request) {
		for isOpen := false; !isOpen; time.Sleep(time.Millisecond) {
			w.Header().Set("X-Busy", "yes") // Meanwhile, the 504 is written.
			select {
			case <-s.gate:
				isOpen = true
			default:
			}
		}
		fmt.Fprint(w, r.Context().Err())
	})
	first := s.post()
	expect(t, list(first, first.Header["X-Busy"], s.post()), list("504 in-progress", "[]", "409 in-progress"))
	s.openGate()
	retry := s.retry()
	expect(t, list(retry, retry.body, retry.Header["X-Busy"]), list("200 replayed", "<nil>", "[yes]"))
}

func TestAHandlerIsCanceledWhenItsLateTimeIsOver(t *testing.T) {
	forBothProtocols(t, func(t *testing.T, isHTTP2 bool) {
		options := []idem.Option{idem.Timeout(100 * time.Millisecond), idem.Set("late", "100ms")}
		s := start(t, setup{options: options, isHTTP2: isHTTP2}, func(_ *service, _ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		expect(t, list(s.post().StatusCode, s.retry()), list(504, doubt))
	})
}

func TestAReplayHasTheTypeThatTheServerWouldGuess(t *testing.T) {
	s := start(t, setup{}, func(_ *service, w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Idempotency-Key") == "none" {
			w.Header()["Content-Type"] = nil
		}
		io.WriteString(w, "<ht")
		io.WriteString(w, "ml>")
	})
	for key, wanted := range map[string]string{"guessed": "[text/html; charset=utf-8]", "none": "[]"} {
		first, retry := s.post("Idempotency-Key", key), s.post("Idempotency-Key", key)
		expect(t, list(first.Header["Content-Type"], retry.Header["Content-Type"], retry), list(wanted, wanted, "200 replayed"))
	}
}

func TestAReplayHasTheFreshHeadersOfOuterMiddleware(t *testing.T) {
	outer := before(func(w http.ResponseWriter, r *http.Request) *http.Request {
		w.Header().Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
		w.Header().Set("Vary", "Origin")
		w.Header().Set("Set-Cookie", "seen="+r.Header.Get("Origin"))
		return r
	})
	s := start(t, setup{outer: outer}, func(_ *service, w http.ResponseWriter, _ *http.Request) {
		w.Header().Add("Vary", "Accept")
		w.Header().Add("Set-Cookie", "cart=1")
		w.Header()["x-lower"] = []string{"two\r\nlines"}
		w.Header()["No Name"] = []string{"dropped"}
		w.WriteHeader(http.StatusEarlyHints)
		w.WriteHeader(http.StatusCreated)
		w.Header().Set("X-Too-Late", "yes")
	})
	for origin, wanted := range []string{"201", "201 replayed"} {
		a := s.post("Origin", fmt.Sprint(origin))
		expect(t, list(a, a.Header["Access-Control-Allow-Origin"], a.Header["Vary"], a.Header["Set-Cookie"], a.Header["X-Lower"], a.Header["X-Too-Late"]),
			list(wanted, list(origin), "[Origin Accept]", list(fmt.Sprint("seen=", origin), "cart=1"), "[two  lines]", "[]"))
	}
}

func TestAReplayedCookieReplacesOnlyTheSameCookie(t *testing.T) {
	outer := before(func(w http.ResponseWriter, r *http.Request) *http.Request {
		for _, name := range []string{"cart", "cart_csrf", "car", "my_cart", "Cart"} {
			w.Header().Add("Set-Cookie", name+"="+r.Header.Get("X-Visit"))
		}
		return r
	})
	s := start(t, setup{outer: outer}, func(_ *service, w http.ResponseWriter, _ *http.Request) {
		w.Header().Add("Set-Cookie", "cart=paid")
	})
	s.post("X-Visit", "1")
	retry := s.post("X-Visit", "2")
	expect(t, list(retry, retry.Header["Set-Cookie"]), "[200 replayed [cart_csrf=2 car=2 my_cart=2 Cart=2 cart=paid]]")
}

func TestTrailersAreReplayed(t *testing.T) {
	forBothProtocols(t, func(t *testing.T, isHTTP2 bool) {
		s := start(t, setup{isHTTP2: isHTTP2}, func(_ *service, w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Trailer", "X-Sum")
			io.WriteString(w, "paid")
			w.Header().Set("X-Sum", "1")
			w.Header().Set(http.TrailerPrefix+"X-More", "2")
			w.Header().Set(http.TrailerPrefix+"Idempotency-Outcome", r.Header.Get("X-Outcome"))
		})
		first, retry := s.post(), s.post()
		expect(t, list(first.Trailer, retry, retry.body), list("map[X-More:[2] X-Sum:[1]]", "200 replayed", "paid"))
		expect(t, retry.Trailer, first.Trailer)
		s.key = "other"
		expect(t, list(s.post("X-Outcome", "unknown").Trailer, s.post()), list(first.Trailer, doubt))
	})
}

func TestTheWriterKeepsTheRulesOfNetHTTP(t *testing.T) {
	errs := make(chan error, 3)
	s := start(t, setup{}, func(_ *service, w http.ResponseWriter, _ *http.Request) {
		controller := http.NewResponseController(w)
		errs <- errors.Join(controller.SetWriteDeadline(time.Time{}), controller.SetReadDeadline(time.Time{}), controller.EnableFullDuplex())
		_, _, err := controller.Hijack()
		errs <- err
		w.WriteHeader(http.StatusNoContent)
		_, err = io.WriteString(w, "body")
		errs <- err
	})
	expect(t, list(s.post(), s.post()), list(204, "204 replayed"))
	expect(t, list(<-errs, errors.Is(<-errs, http.ErrNotSupported), <-errs), list(nil, true, http.ErrBodyNotAllowed))
}

func TestABodyThatIsShorterThanAnnouncedLeavesADoubt(t *testing.T) {
	for _, status := range []int{200, 201, 202, 402, 500} {
		s := start(t, setup{}, func(_ *service, w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "10")
			w.WriteHeader(status)
			io.WriteString(w, "paid")
		})
		expect(t, list(status, s.post(), s.post()), list(status, "502 outcome-unknown", doubt))
	}
}

func TestAStatusWithoutABodyIsWholeWhateverLengthItAnnounces(t *testing.T) {
	for _, status := range []int{204, 304} {
		s := start(t, setup{}, func(_ *service, w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "10")
			w.WriteHeader(status)
			if _, err := io.WriteString(w, "paid"); err != http.ErrBodyNotAllowed {
				t.Error(status, err)
			}
		})
		expect(t, list(s.post(), s.post()), list(status, fmt.Sprint(status, " replayed")))
	}
}

func TestAWriteAfterTheHandlerFailsAndIsLogged(t *testing.T) {
	writers := make(chan http.ResponseWriter, 1)
	s := start(t, setup{}, func(_ *service, w http.ResponseWriter, _ *http.Request) { writers <- w })
	s.post()
	if _, err := io.WriteString(<-writers, "too late"); err == nil {
		t.Fatal("the write has succeeded")
	}
	s.log.await(t, "code=not-sent")
}

func TestAClientsClaimNeverReachesTheHandler(t *testing.T) {
	s := start(t, setup{options: []idem.Option{idem.Required(false)}}, func(_ *service, w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header["Idempotency-Attempt"], r.Header["Idempotency-Claim"], r.Header["Idempotency-Rollback"])
	})
	forged := []string{"Idempotency-Attempt", "7", "Idempotency-Claim", "forged", "Idempotency-Rollback", "forged"}
	expect(t, list(s.post(forged...).body, s.post(append(forged, "Idempotency-Key", "")...).body), list("[1] [] []", "[] [] []"))
}

func TestASecondGuardIsAMistakeUnlessItGetsAnotherRequest(t *testing.T) {
	s := start(t, setup{}, func(s *service, w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Batch") != "" {
			r = r.Clone(r.Context())
			r.Header.Set("Idempotency-Key", "part")
		}
		inner := s.idem
		if r.Header.Get("X-Order") != "" {
			inner = inner.With(idem.Key(func(r *http.Request) string { return r.Header.Get("X-Order") }))
		}
		inner.Guard(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { created(s, w, r) })).ServeHTTP(w, r)
	})
	expect(t, list(s.post(), s.post("X-Batch", "1", "Idempotency-Key", "batch"), s.post("X-Order", "7", "Idempotency-Key", "other")), list(500, 201, 201))
	s.log.await(t, "second guard")
}

func forBothProtocols(t *testing.T, test func(t *testing.T, isHTTP2 bool)) {
	t.Run("HTTP/1", func(t *testing.T) { test(t, false) })
	t.Run("HTTP/2", func(t *testing.T) { test(t, true) })
}

func gated(s *service, w http.ResponseWriter, r *http.Request) {
	<-s.gate
	created(s, w, r)
}

// dial sends the head of a request, whose body has that length.
func (s *service) dial(length int) (*net.TCPConn, *bufio.Reader) {
	conn := must(net.Dial("tcp", s.Listener.Addr().String())).(*net.TCPConn)
	s.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(patience))
	fmt.Fprintf(conn, "POST /charges HTTP/1.1\r\nHost: %s\r\nX-User: alice\r\nIdempotency-Key: %s\r\nContent-Length: %d\r\n\r\n", s.Listener.Addr(), s.key, length)
	return conn, bufio.NewReader(conn)
}

// noticeHangUp is outer middleware that tells when the server has seen a client leave.
func noticeHangUp() (middleware, <-chan struct{}) {
	left := make(chan struct{}, 100)
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			defer context.AfterFunc(r.Context(), func() { left <- struct{}{} })()
			next.ServeHTTP(w, r)
		})
	}, left
}

func TestOuterMiddlewareSeesThePatternOfAGuardedMux(t *testing.T) {
	i, _ := open(t, "memory:", idem.User(userID))
	mux := http.NewServeMux()
	mux.HandleFunc("/orders/{id}", func(http.ResponseWriter, *http.Request) {})
	check := func(next http.Handler, method, key string) {
		t.Helper()
		r := httptest.NewRequest(method, "/orders/7", nil)
		if key != "" {
			r.Header = http.Header{"Idempotency-Key": {key}, "X-User": {"alice"}}
		}
		i.Guard(next).ServeHTTP(httptest.NewRecorder(), r)
		expect(t, r.Pattern, "/orders/{id}")
	}
	for key, next := range map[string]http.Handler{"direct": mux, "wrapped": http.HandlerFunc(mux.ServeHTTP)} {
		check(next, "POST", key)
		check(next, "PUT", "")
		check(next, "GET", "")
	}
	check(mux, "POST", "direct") // a replay
	check(mux, "POST", "")       // a refusal
}

func TestOnlyAnUnguardedHandlerSeesTheDeadlineOfAnRPCClient(t *testing.T) {
	s := start(t, setup{options: []idem.Option{idem.Required(false)}}, func(_ *service, w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header["Connect-Timeout-Ms"], r.Header["Grpc-Timeout"])
	})
	for key, wanted := range map[string]string{"1": "[] []", "": "[5] [5m]"} {
		expect(t, s.post("Idempotency-Key", key, "Connect-Timeout-Ms", "5", "Grpc-Timeout", "5m").body, wanted)
	}
}

type wrappingWriter struct{ http.ResponseWriter }

// A holdingWriter passes the status 402 on later.
type holdingWriter struct{ http.ResponseWriter }

func (w holdingWriter) WriteHeader(status int) {
	if status != http.StatusPaymentRequired {
		w.ResponseWriter.WriteHeader(status)
	}
}

func TestAnAnswerThroughAnOuterWriterIsNeverReplayedAsASuccess(t *testing.T) {
	type writerKey struct{}
	forBothProtocols(t, func(t *testing.T, isHTTP2 bool) {
		outer := func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch r.Header.Get("Idempotency-Key") {
				case "held":
					defer w.WriteHeader(http.StatusPaymentRequired)
					w = holdingWriter{w}
				case "wrapped":
					w = &wrappingWriter{wrappingWriter{w}}
				}
				next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), writerKey{}, w)))
			})
		}
		s := start(t, setup{outer: outer, isHTTP2: isHTTP2}, func(s *service, w http.ResponseWriter, r *http.Request) {
			old := r.Context().Value(writerKey{}).(http.ResponseWriter)
			switch r.Header.Get("Idempotency-Key") {
			case "held":
				old.Header().Set("Content-Type", "application/json")
			case "both":
				w.WriteHeader(http.StatusOK) // as inner middleware does for a silent handler
			}
			old.WriteHeader(http.StatusPaymentRequired)
		})
		for _, s.key = range []string{"plain", "held", "wrapped", "both"} {
			expect(t, list(s.key, s.post(), s.post()), list(s.key, 402, doubt))
		}
		s.log.await(t, "code=sent-past")
	})
}

// serveDirectly sends a POST without a server. It takes names and values in turn, and an empty value removes the header.
func serveDirectly(handler http.Handler, headers ...string) answer {
	s, w := service{Server: &httptest.Server{}, key: "order-1"}, httptest.NewRecorder()
	handler.ServeHTTP(w, s.request("{}", headers...))
	return answer{Response: w.Result(), body: w.Body.String()}
}

func TestTheKeyKeepsTheErrorOfASecondGuard(t *testing.T) {
	i, _ := open(t, "memory:", idem.User(userID))
	once := i.Guard(http.NotFoundHandler())
	expect(t, list(serveDirectly(i.Guard(once)), serveDirectly(once)), list(500, "500 replayed"))
}

// A timedOutWriter has its own header, as the writers of timeout middleware do.
type timedOutWriter struct {
	http.ResponseWriter
	header http.Header
}

func (w timedOutWriter) Header() http.Header { return w.header }

func TestATimeoutThatOuterMiddlewareHasAnsweredIsNoBypass(t *testing.T) {
	forBothProtocols(t, func(t *testing.T, isHTTP2 bool) {
		outer := func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("X-Late") != "" {
					w.WriteHeader(http.StatusRequestTimeout)
					w = timedOutWriter{w, http.Header{}}
				}
				next.ServeHTTP(w, r)
			})
		}
		s := start(t, setup{outer: outer, isHTTP2: isHTTP2}, func(*service, http.ResponseWriter, *http.Request) {})
		expect(t, list(s.post("X-Late", "1"), s.post()), list(408, "200 replayed"))
	})
}
