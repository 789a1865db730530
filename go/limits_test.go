// These tests try the limits on both sides of the 256 kB at which a body moves to a temporary file, and what a large body
// that fails leaves for the next one.

package idem_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"idem.invalid/middleware/idem"
)

// The engine only hashes a body above 1 MB.
var bodyLimits = []int{200 << 10, 300 << 10, 1200 << 10}

var responseLimits = map[int][]idem.Option{200 << 10: {idem.MaxResponse(200 << 10)}, 1 << 20: nil}

func pad(start string, size int) string { return start + strings.Repeat(" ", size-len(start)) }

// announce sends only the head of a request, because the server would close the connection while the client writes the body.
func (s *service) announce(size int) string {
	if size < 256<<10 { // Go's server reads such a body before it answers.
		return s.send(s.request(pad("1", size))).String()
	}
	_, reader := s.dial(size)
	return strings.Fields(must(reader.ReadString('\n')))[1]
}

// expectComparison sends two bodies that differ only in their first byte. The service's key must be free.
func (s *service) expectComparison(size int) {
	s.t.Helper()
	one, other := pad("1", size), pad("2", size)
	expect(s.t, s.send(chunked(s.request(one))).body, digest(one))
	expect(s.t, list(s.send(s.request(other)), s.send(s.request(one)), s.executions.Load()), list("422 key-reused", "200 replayed", 1))
}

func TestABodyMayHaveExactlyItsLimitAndALargerOneLeavesNothingBehind(t *testing.T) {
	for _, limit := range bodyLimits {
		s := start(t, setup{options: []idem.Option{idem.MaxBody(int64(limit))}}, echoDigest)
		expect(t, list(limit, s.announce(limit+1), s.send(chunked(s.request(pad("1", limit+1))))), list(limit, 413, 413))
		s.expectComparison(limit)
	}
}

func TestByDefaultABodyAbove16MBIsRefused(t *testing.T) {
	const size = 16<<20 + 1
	s := start(t, setup{}, created)
	expect(t, list(s.announce(size), s.send(chunked(s.request(pad("1", size)))), s.executions.Load()), list(413, 413, 0))
}

func TestALargeParsedFormHasTheLimitOfABody(t *testing.T) {
	const limit = 300 << 10
	s := start(t, setup{outer: earlier(parseForm), options: []idem.Option{idem.MaxBody(limit)}}, created)
	upload := func(size int) answer { return s.send(chunked(s.upload("", "a", pad("1", size), ""))) }
	expect(t, list(upload(limit+1), upload(limit), upload(limit)), list(413, 201, "201 replayed"))
}

func TestAResponseIsKeptUpToExactlyItsLimitAndAlwaysReachesItsFirstClient(t *testing.T) {
	for limit, options := range responseLimits {
		for size, retry := range map[int]string{limit: "200 replayed", limit + 1: "409 response-not-kept"} {
			for _, isChunked := range []bool{false, true} {
				content := strings.Repeat("abc", size)[:size]
				s := start(t, setup{options: options}, func(_ *service, w http.ResponseWriter, _ *http.Request) {
					if !isChunked {
						w.Header().Set("Content-Length", fmt.Sprint(size))
						io.WriteString(w, content)
						return
					}
					for chunk := range slices.Chunk([]byte(content), 100_000) {
						w.Write(chunk)
						w.(http.Flusher).Flush()
					}
				})
				first, second := s.post(), s.post()
				expect(t, list(size, isChunked, first.body == content, second, second.body == content, s.executions.Load()),
					list(size, isChunked, true, retry, size == limit, 1))
			}
		}
	}
}

func TestAJobsInputHasTheLimitOfABody(t *testing.T) {
	for _, limit := range bodyLimits {
		i, _ := open(t, "memory:", idem.MaxBody(int64(limit)))
		job, answers := newJob(), []any{}
		// JSON adds two quotes.
		for number, input := range []string{pad("1", limit-1), pad("1", limit-2), pad("2", limit-2), pad("1", limit-2)} {
			job.Input = input
			answers = append(answers, run(t, i, job, fmt.Sprint("run ", number), nil))
		}
		expect(t, answers, list("body-too-large", "run 1", "key-reused", "run 1"))
	}
}

func TestAJobsResultHasTheLimitOfAResponse(t *testing.T) {
	for limit, options := range responseLimits {
		i, _ := open(t, "memory:", options...)
		fits, exceeds := pad("1", limit-2), pad("1", limit-1) // JSON adds two quotes.
		one, other := newJob(), newJob()
		expect(t, list(run(t, i, one, fits, nil) == fits, run(t, i, one, "again", nil) == fits), list(true, true))
		expect(t, list(run(t, i, other, exceeds, nil) == exceeds, run(t, i, other, "again", nil)), list(true, "response-not-kept"))
	}
}

func TestAfterALargeUploadBreaksOffTheNextBodyCountsFromItsStart(t *testing.T) {
	const size = 1200 << 10
	s := start(t, setup{}, echoDigest)
	conn, reader := s.dial(size)
	io.WriteString(conn, pad("2", size-1))
	conn.CloseWrite()
	expect(t, must(reader.ReadString('\n')), "HTTP/1.1 400 Bad Request\r\n")
	s.expectComparison(size)
}

func TestAfterAFileHasFailedHalfwayTheNextBodyCountsFromItsStart(t *testing.T) {
	const size = 1200 << 10
	s := start(t, setup{}, echoDigest)
	// The second call would wait for ever if the first had kept the turn of large bodies.
	for range 2 {
		hasEnded := make(chan bool, 1)
		go func() {
			hasEnded <- s.idem.SendFile(t.Context(), io.NewSectionReader(strings.NewReader(pad("2", size/2)), 0, size))
		}()
		expect(t, receive(t, hasEnded), true)
	}
	s.log.await(t, "code=not-sent")
	s.expectComparison(size)
}

func TestAfterACancelledLargeInputTheNextOneCountsFromItsStart(t *testing.T) {
	i, _ := open(t, "memory:")
	one, other := pad("1", 1200<<10), pad("2", 1200<<10)
	held := newJob()
	held.Input = other
	release, ended := hold(t, i, held)
	ctx, cancel := context.WithCancel(t.Context())
	cancelled := make(chan error, 1)
	go func() {
		_, err := idem.Once(ctx, i, held, returning("again", nil))
		cancelled <- err
	}()
	await(t, "the duplicate", func() bool { return i.Stats(t.Context()).Waiters > 0 })
	cancel()
	expect(t, receive(t, cancelled) != nil, true)
	release()
	expect(t, receive(t, ended), "held")

	job, answers := newJob(), []any{}
	for number, input := range []string{one, other, one} {
		job.Input = input
		answers = append(answers, run(t, i, job, fmt.Sprint("run ", number), nil))
	}
	expect(t, answers, list("run 0", "key-reused", "run 0"))
}
