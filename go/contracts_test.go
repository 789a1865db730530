package idem_test

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"idem.invalid/middleware/idem"
)

var forForms = []idem.Option{idem.Contract("double-submit")}

func TestAWebhookRunsOnceForItsEvent(t *testing.T) {
	s := start(t, setup{options: []idem.Option{idem.Contract("stripe-webhooks")}, hasNoUser: true}, echoDigest)
	deliver := func(body string, headers ...string) answer {
		return s.send(s.request(body, append(headers, "Idempotency-Key", "", "X-User", "", "Content-Type", "application/json")...))
	}
	expect(t, deliver(`{"id":"evt_1","pending_webhooks":2}`).body, digest(`{"id":"evt_1","pending_webhooks":2}`))
	expect(t, list(deliver(`{"id":"evt_1","pending_webhooks":1}`), deliver(`{"id":"evt_2"}`), deliver(pack(`{"id":"evt_2"}`), "Content-Encoding", "gzip")),
		list("200 replayed", 200, "200 replayed"))
}

func TestAWebhooksContractNeedsNotTheUserOfOpen(t *testing.T) {
	i, _ := openWithoutTTL(t, "memory:", idem.User(func(*http.Request) string { panic("no login has run") }))
	hook := i.With(idem.Contract("stripe-webhooks")).Guard(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	s := start(t, setup{outer: func(http.Handler) http.Handler { return hook }}, nil)
	expect(t, list(s.send(s.request(`{"id":"evt_1"}`)), s.send(s.request(`{"id":"evt_1"}`))), list(200, "200 replayed"))
}

// A sessionWriter sets its cookie as the head is written, as the middleware of scs does.
type sessionWriter struct {
	http.ResponseWriter
	hasHead bool
}

func (w *sessionWriter) WriteHeader(status int) {
	w.hasHead = true
	w.Header().Add("Set-Cookie", "shop="+rand.Text()+"; Path=/; HttpOnly")
	w.ResponseWriter.WriteHeader(status)
}

func (w *sessionWriter) Write(data []byte) (int, error) {
	if !w.hasHead {
		w.WriteHeader(http.StatusOK)
	}
	return w.ResponseWriter.Write(data)
}

func sessions(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { next.ServeHTTP(&sessionWriter{ResponseWriter: w}, r) })
}

func (s *service) click(user string, headers ...string) *http.Request {
	return s.request("item=7", append([]string{"Idempotency-Key", "", "X-User", user, "Content-Type", formType, "Cookie", "shop=of-" + user}, headers...)...)
}

func TestASecondClickGetsTheSessionOfTheFirst(t *testing.T) {
	checkSecondClick(t, setup{options: forForms, inner: sessions})
	checkSecondClick(t, setup{options: forForms, outer: idem.Sessions(sessions)})
}

func checkSecondClick(t *testing.T, how setup) {
	s := start(t, how, gated)
	clicks := []<-chan answer{s.postLater(s.click("alice")), s.postLater(s.click("alice"))}
	s.awaitExecution()
	s.openGate()
	first, second := receive(t, clicks[0]), receive(t, clicks[1])
	expect(t, list(s.executions.Load(), len(first.Cookies()), second.Header["Set-Cookie"], second.body), list(1, 1, first.Header["Set-Cookie"], first.body))
	expect(t, s.send(s.click("bob")), 201)
	if s.idem.Close(t.Context()); strings.Contains(s.log.String(), "cookies-unseen") {
		t.Fatal(s.log)
	}
}

func TestSessionsOutsideTheGuardOfAFormAreReported(t *testing.T) {
	s := start(t, setup{options: forForms, outer: sessions}, created)
	s.send(s.click("alice"))
	s.log.await(t, "code=cookies-unseen")
}

func TestTheOrderOfHeadersDoesNotTellClicksApart(t *testing.T) {
	s := start(t, setup{options: forForms}, created)
	for range 20 {
		s.send(s.click("alice", "X-User-Id", "1", "X-Tenant-Id", "2", "X-Account-Id", "3", "If-Match", "4", "X-User-Token", "5"))
	}
	expect(t, s.executions.Load(), 1)
}

func TestAnUnguardedRequestKeepsAllThatItsWriterCanDo(t *testing.T) {
	s := start(t, setup{options: []idem.Option{idem.Required(false)}}, func(_ *service, w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body) // Closing a connection with unread data resets it.
		conn, _, err := w.(http.Hijacker).Hijack()
		if err == nil {
			defer conn.Close()
			io.WriteString(conn, "HTTP/1.1 202 Accepted\r\nConnection: close\r\n\r\n")
		}
	})
	expect(t, s.send(s.click("")), 202)
}

func TestARouteWhoseRequestsHaveNoKeysIsReported(t *testing.T) {
	s := start(t, setup{options: []idem.Option{idem.Required(false)}}, created)
	s.log.expect("code=key-")
	number := 0
	await(t, "the warning", func() bool {
		number++
		s.send(s.request(fmt.Sprint(number), "Idempotency-Key", "", "X-Idempotency-Key", rand.Text()))
		return strings.Contains(s.log.String(), "code=key-")
	})
}

func TestAGuestWithAnUnverifiedCartNeedsAKey(t *testing.T) {
	options := append([]idem.Option{idem.Scope(userID), idem.Set("trust", "unverified")}, forForms...)
	s := start(t, setup{options: options, hasNoUser: true}, created)
	click := func(cart, key string) answer { return s.post("Idempotency-Key", key, "X-User", cart) }
	expect(t, list(click("cart-1", ""), click("cart-1", "")), list(201, 201))
	expect(t, list(click("cart-1", "1"), click("cart-1", "1"), click("cart-2", "1")), list(201, "201 replayed", 201))
}

func TestTheGatewaysCookieHasNoOption(t *testing.T) {
	_, err := idem.Open("memory:", idem.Contract("double-submit"), idem.Set("visitor-cookie", "off"))
	if err == nil || !strings.Contains(err.Error(), "visitor") {
		t.Fatal(err)
	}
}
