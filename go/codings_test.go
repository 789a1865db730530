package idem_test

import (
	"io"
	"net/http"
	"testing"

	"idem.invalid/middleware/idem"
)

func respondPacked(contentType, text string) func(*service, http.ResponseWriter, *http.Request) {
	return func(_ *service, w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", contentType)
		w.Header().Set("Content-Encoding", "gzip")
		io.WriteString(w, pack(text))
	}
}

func TestACompressedResponseSaysWhetherItsEventRunsAgain(t *testing.T) {
	for status, second := range map[string]any{"SUCCESS": "200 replayed", "RETRY": 200} {
		how := setup{options: []idem.Option{idem.Contract("cloudevents")}, hasNoUser: true}
		s := start(t, how, respondPacked("application/json", `{"status":"`+status+`"}`))
		deliver := func() answer { return s.send(s.request("{}", "Ce-Id", status, "Ce-Source", "/shop")) }
		expect(t, list(deliver(), deliver()), list(200, second))
	}
}

func TestACompressedStreamResumesAfterTheLastEventOfItsClient(t *testing.T) {
	const one, two = "id: 1\ndata: one\n\n", "id: 2\ndata: two\n\n"
	s := start(t, setup{}, respondPacked("text/event-stream", one+two))
	after := func(last string) string {
		return readUnpacked(s.send(s.request("{}", "Accept-Encoding", "gzip", "Last-Event-ID", last)))
	}
	expect(t, list(after(""), after("1"), after("7")), list("packed "+one+two, "plain "+two, "plain "+one+two))
}
