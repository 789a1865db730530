package idem_test

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"idem.invalid/middleware/idem"
)

const events = "data: 0\n\ndata: 1\n\n"

func sendTwoEvents(s *service, w http.ResponseWriter, r *http.Request) {
	sendEvent(w, 0)
	<-s.gate
	if r.Context().Err() == nil {
		sendEvent(w, 1)
	}
}

// beginStream returns once the first line has arrived.
func (s *service) beginStream() (rest *bufio.Reader, hangUp func()) {
	ctx, hangUp := context.WithCancel(s.t.Context())
	rest = bufio.NewReader(must(s.Client().Do(s.request("{}").WithContext(ctx))).Body)
	expect(s.t, must(rest.ReadString('\n')), "data: 0\n")
	return rest, hangUp
}

// retry returns the first answer that is not "in progress".
func (s *service) retry() (last answer) {
	s.t.Helper()
	await(s.t, "the execution to end", func() bool {
		last = s.post()
		return !strings.Contains(last.String(), "in-progress")
	})
	return last
}

func TestAStreamArrivesBeforeItsEndAndIsReplayed(t *testing.T) {
	forBothProtocols(t, func(t *testing.T, isHTTP2 bool) {
		s := start(t, setup{isHTTP2: isHTTP2}, sendTwoEvents)
		rest, _ := s.beginStream()
		s.openGate()
		expect(t, "data: 0\n"+string(must(io.ReadAll(rest))), events)
		retry := s.post()
		expect(t, list(retry, retry.body), list("200 replayed", events))
	})
}

func TestAFlushOrTheSettingMakesAnyResponseAStream(t *testing.T) {
	for _, setting := range []string{"auto", "on"} {
		s := start(t, setup{options: []idem.Option{idem.Set("stream", setting)}}, func(s *service, w http.ResponseWriter, _ *http.Request) {
			if io.WriteString(w, "data: 0\n"); setting == "auto" {
				http.NewResponseController(w).Flush()
			}
			<-s.gate
		})
		s.beginStream()
		s.openGate()
		expect(t, s.retry().Header["Content-Type"], "[text/plain; charset=utf-8]")
	}
}

func TestAStreamIsRecordedWholeAfterAHangUp(t *testing.T) {
	forBothProtocols(t, func(t *testing.T, isHTTP2 bool) {
		notice, left := noticeHangUp()
		s := start(t, setup{outer: notice, isHTTP2: isHTTP2}, sendTwoEvents)
		_, hangUp := s.beginStream()
		hangUp()
		receive(t, left)
		s.openGate()
		retry := s.retry()
		expect(t, list(retry, retry.body), list("200 replayed", events))
	})
}

// swallowPanic does what Gin's Recovery does for http.ErrAbortHandler.
func swallowPanic(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() { recover() }()
		next.ServeHTTP(w, r)
	})
}

func TestAnAbortedResponseDoesNotBecomeAnEmptySuccess(t *testing.T) {
	forBothProtocols(t, func(t *testing.T, isHTTP2 bool) {
		s := start(t, setup{outer: swallowPanic, isHTTP2: isHTTP2}, func(*service, http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
		expect(t, list(s.post(), s.retry()), list("cut off", doubt))
	})
}

func TestAPanicInAStreamCutsItOffAndLeavesADoubt(t *testing.T) {
	forBothProtocols(t, func(t *testing.T, isHTTP2 bool) {
		s := start(t, setup{outer: swallowPanic, isHTTP2: isHTTP2}, func(_ *service, w http.ResponseWriter, _ *http.Request) {
			sendEvent(w, 0)
			panic("as the test says")
		})
		expect(t, list(s.post(), s.retry()), list("cut off", doubt))
	})
}

func TestAnEndlessStreamEndsAfterItsClientHasLeft(t *testing.T) {
	for name, goOn := range map[string]func(http.ResponseWriter, *http.Request){
		"by its context": func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		"by its writes": func(w http.ResponseWriter, _ *http.Request) {
			for sendEvent(w, 1) == nil {
				time.Sleep(time.Millisecond)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t, setup{options: []idem.Option{idem.Set("linger", "100ms")}}, func(_ *service, w http.ResponseWriter, r *http.Request) {
				sendEvent(w, 0)
				goOn(w, r)
			})
			_, hangUp := s.beginStream()
			hangUp()
			expect(t, s.retry(), doubt)
		})
	}
}

func TestAStreamThatBeginsAfterA504IsLimitedToo(t *testing.T) {
	options := []idem.Option{idem.Timeout(100 * time.Millisecond), idem.Set("linger", "100ms"), idem.Wait(0)}
	s := start(t, setup{options: options}, func(s *service, w http.ResponseWriter, _ *http.Request) {
		for <-s.gate; sendEvent(w, 1) == nil; {
			time.Sleep(time.Millisecond)
		}
	})
	expect(t, s.post(), "504 in-progress")
	s.openGate()
	expect(t, s.retry(), doubt)
}

func TestAClientThatStopsReadingDoesNotHoldUpTheHandler(t *testing.T) {
	options := []idem.Option{idem.Timeout(500 * time.Millisecond), idem.Wait(0)}
	s := start(t, setup{options: options}, func(_ *service, w http.ResponseWriter, _ *http.Request) { w.Write(make([]byte, 16<<20)) })
	conn, _ := s.dial(2)
	io.WriteString(conn, "{}")
	s.awaitExecution()
	expect(t, s.retry(), "409 response-not-kept")
}

// A slowLine takes a second for each megabyte.
type slowLine struct{ http.ResponseWriter }

func (w slowLine) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w slowLine) Write(data []byte) (int, error) {
	time.Sleep(time.Duration(len(data)) * time.Microsecond)
	return w.ResponseWriter.Write(data)
}

func TestAClientThatReadsOnGetsOneLongWriteWhole(t *testing.T) {
	outer := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { next.ServeHTTP(slowLine{w}, r) })
	}
	s := start(t, setup{outer: outer, options: []idem.Option{idem.Timeout(time.Second)}}, func(_ *service, w http.ResponseWriter, _ *http.Request) {
		w.Write(make([]byte, 2<<20))
	})
	first := s.post()
	expect(t, list(first, len(first.body)), list(200, 2<<20))
}

func TestAStreamThatGoesOnOutlivesItsTimeout(t *testing.T) {
	s := start(t, setup{options: []idem.Option{idem.Timeout(time.Second), idem.Set("late", "0")}}, func(_ *service, w http.ResponseWriter, _ *http.Request) {
		for number := range 30 {
			sendEvent(w, number)
			time.Sleep(50 * time.Millisecond)
		}
	})
	expect(t, list(s.post(), s.post()), list(200, "200 replayed"))
}

func TestAResponseThatIsTooLargeToKeepArrivesWhole(t *testing.T) {
	line := strings.Repeat("x", 999) + "\n"
	s := start(t, setup{}, func(_ *service, w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "3000000")
		for range 3000 {
			io.WriteString(w, line)
		}
	})
	expect(t, list(s.post().body == strings.Repeat(line, 3000), s.post()), list(true, "409 response-not-kept"))
}
