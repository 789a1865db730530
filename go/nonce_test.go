package idem_test

import (
	"crypto/rand"
	"html"
	"html/template"
	"io"
	"net/http"
	"strings"
	"testing"
)

var policyHeaders = []string{"Content-Security-Policy", "Content-Security-Policy-Report-Only"}

// setPolicies gives each request new nonces. The script's nonce is not the first, and a template
// escapes some of its characters.
var setPolicies = before(func(w http.ResponseWriter, r *http.Request) *http.Request {
	nonce := rand.Text() + "+/" + rand.Text() + "=="
	for _, name := range policyHeaders {
		w.Header().Add(name, "frame-ancestors 'none'")
		w.Header().Add(name, "style-src 'nonce-"+rand.Text()+"'; script-src 'nonce-"+nonce+"'")
	}
	r.Header.Set("X-Nonce", nonce)
	return r
})

func sendScript(w http.ResponseWriter, r *http.Request) {
	template.Must(template.New("").Parse(`<script nonce="{{.}}"></script>`)).Execute(w, r.Header.Get("X-Nonce"))
}

// expectScriptToRun checks the page of sendScript against its policies, as a browser does.
func expectScriptToRun(t *testing.T, page answer) {
	t.Helper()
	nonce := html.UnescapeString(strings.Split(readUnpacked(page), `"`)[1])
	for _, name := range policyHeaders {
		lines := page.Header[name]
		expect(t, list(page, name, len(lines), strings.Contains(strings.Join(lines, ","), "'nonce-"+nonce+"'")), list(page, name, 2, true))
	}
}

func TestAReplayedPageKeepsThePolicyThatAllowsItsScript(t *testing.T) {
	for _, inner := range []middleware{nil, packNaively} {
		s := start(t, setup{outer: setPolicies, inner: inner}, func(_ *service, w http.ResponseWriter, r *http.Request) { sendScript(w, r) })
		for _, coding := range []string{"gzip", "gzip", ""} {
			expectScriptToRun(t, s.post("Accept-Encoding", coding))
		}
		expect(t, s.executions.Load(), 1)
	}
}

func TestAReplayWithoutTheNonceGetsANewPolicy(t *testing.T) {
	compressed := func(next http.Handler) http.Handler { return packNaively(setPolicies(next)) }
	s := start(t, setup{outer: compressed}, func(_ *service, w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "paid") })
	first, retry := s.post("Accept-Encoding", "gzip"), s.post()
	expect(t, list(retry, first.Header[policyHeaders[0]][1] == retry.Header[policyHeaders[0]][1]), list("200 replayed", false))
}
