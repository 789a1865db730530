// These tests imitate several kinds of middleware for sessions. tests/go/sessions_test.go has the real libraries.

package idem_test

import (
	"context"
	"crypto/rand"
	"io"
	"maps"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"idem.invalid/middleware/idem"
)

// A firstHeadWriter calls save at its first head, and drops any further head.
type firstHeadWriter struct {
	http.ResponseWriter
	save    func(http.ResponseWriter)
	hasHead bool
}

func (w *firstHeadWriter) WriteHeader(status int) {
	if !w.hasHead {
		w.hasHead = true
		w.save(w.ResponseWriter)
		w.ResponseWriter.WriteHeader(status)
	}
}

// listSavers returns middleware that calls save at the response's head, or after it has buffered the response.
func listSavers(save func(http.ResponseWriter)) []middleware {
	atHead := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			next.ServeHTTP(&firstHeadWriter{ResponseWriter: w, save: save}, r)
		})
	}
	atEnd := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			held := httptest.NewRecorder()
			next.ServeHTTP(held, r)
			maps.Copy(w.Header(), held.Header())
			save(w)
			w.WriteHeader(held.Code)
			w.Write(held.Body.Bytes())
		})
	}
	return []middleware{atHead, atEnd}
}

func TestOnlyADuplicatesSessionIsNotSaved(t *testing.T) {
	var saves atomic.Int32
	for _, saver := range listSavers(func(w http.ResponseWriter) { saves.Add(1); w.Header().Add("Set-Cookie", "sid="+rand.Text()) }) {
		for ofRetry, options := range map[int][]idem.Option{2: nil, 0: forForms} {
			twice := func(next http.Handler) http.Handler { return idem.Sessions(saver)(idem.Sessions(saver)(next)) }
			s := start(t, setup{options: options, outer: twice}, created)
			countSaves := func(r *http.Request) []any { return list(s.send(r), saves.Swap(0)) }
			first, page := s.post(), s.request("")
			expect(t, list(first, len(first.Cookies()), saves.Swap(0)), list(201, 2, 2))
			expect(t, s.post().body, first.body)
			// Only a form's duplicate may have an old session without having waited.
			expect(t, list(saves.Swap(0), countSaves(s.request("[]"))), list(ofRetry, list("422 key-reused", ofRetry)))
			expect(t, countSaves(s.request("{}", "Idempotency-Key", strings.Repeat("x", 300))), list("400 key-invalid", 2))
			page.Method = http.MethodGet
			expect(t, countSaves(page), list(201, 2))
		}
	}
}

// A newStatusWriter stands for middleware that reports a failure in place of the handler's success.
type newStatusWriter struct{ http.ResponseWriter }

func (w newStatusWriter) WriteHeader(int) { w.ResponseWriter.WriteHeader(http.StatusBadGateway) }

func TestTheStatusMayStillChangeAfterTheSessionIsSaved(t *testing.T) {
	for _, saver := range listSavers(func(w http.ResponseWriter) { w.Header().Add("Set-Cookie", "sid=1") }) {
		outer := func(next http.Handler) http.Handler {
			return idem.Sessions(saver)(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { next.ServeHTTP(newStatusWriter{w}, r) }))
		}
		s := start(t, setup{options: forForms, outer: outer}, func(_ *service, w http.ResponseWriter, _ *http.Request) { w.WriteHeader(303) })
		first := s.send(s.click("alice"))
		expect(t, list(first, first.Cookies()), "[502 [sid=1]]")
	}
}

func TestAFailureToSaveTheSessionReachesTheClient(t *testing.T) {
	for _, saver := range listSavers(func(w http.ResponseWriter) { http.Error(w, "not saved", 500) }) {
		for _, status := range []int{201, 500} {
			s := start(t, setup{options: forForms, outer: idem.Sessions(saver)}, func(_ *service, w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
			first := s.send(s.click("alice"))
			expect(t, list(first, first.body), list(500, "not saved\n"))
		}
	}
}

func TestSessionsAndNoteArrivalChangeNothingForOtherRequests(t *testing.T) {
	directory := t.TempDir()
	t.Setenv("TMPDIR", directory)
	for _, outer := range []middleware{idem.NoteArrival, idem.Sessions(func(next http.Handler) http.Handler { return next })} {
		mux, patterns := http.NewServeMux(), make(chan string, 3)
		mux.HandleFunc("POST /charges", func(w http.ResponseWriter, r *http.Request) {
			r.ParseMultipartForm(1)
			switch r.Header.Get("X-Way") {
			case "hijack":
				conn, _, _ := w.(http.Hijacker).Hijack()
				io.WriteString(conn, "HTTP/1.1 202 Accepted\r\nConnection: close\r\n\r\n")
				conn.Close()
			case "panic":
				if w.(interface{ CloseNotify() <-chan bool }).CloseNotify() == nil {
					return
				}
				w.(http.Flusher).Flush()
				panic(http.ErrAbortHandler)
			}
		})
		s := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			defer func() { patterns <- r.Pattern }()
			outer(mux).ServeHTTP(w, r)
		}))
		var upload strings.Builder
		form := multipart.NewWriter(&upload)
		io.WriteString(must(form.CreateFormFile("file", "a")), "content")
		form.Close()
		for way, wanted := range map[string]string{"": "200", "hijack": "202", "panic": "cut off"} {
			seen := s.send(s.request(upload.String(), "Content-Type", form.FormDataContentType(), "X-Way", way))
			expect(t, list(way, seen, receive(t, patterns), len(must(os.ReadDir(directory)))), list(way, wanted, "POST /charges", 0))
		}
	}
}

func TestBehindSessionsAnUnguardedHandlersContextEndsAsUsual(t *testing.T) {
	for wanted, limit := range map[error]time.Duration{context.Canceled: patience, context.DeadlineExceeded: time.Millisecond} {
		begun, ended := make(chan bool, 1), make(chan error, 1)
		s := serve(t, limitTime(limit)(idem.Sessions(sessions)(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			begun <- true
			<-r.Context().Done()
			ended <- r.Context().Err()
		}))))
		ctx, hangUp := context.WithCancel(t.Context())
		defer hangUp()
		s.postLater(s.request("").WithContext(ctx))
		if receive(t, begun); wanted == context.Canceled {
			hangUp()
		}
		expect(t, receive(t, ended), wanted)
	}
}

func TestAnAnswerPastTheGuardIsNoticedBehindSessions(t *testing.T) {
	type writerKey struct{}
	keepWriter := before(func(w http.ResponseWriter, r *http.Request) *http.Request {
		return r.WithContext(context.WithValue(r.Context(), writerKey{}, w))
	})
	outer := func(next http.Handler) http.Handler { return idem.Sessions(sessions)(keepWriter(next)) }
	s := start(t, setup{outer: outer}, func(_ *service, _ http.ResponseWriter, r *http.Request) {
		r.Context().Value(writerKey{}).(http.ResponseWriter).WriteHeader(http.StatusPaymentRequired)
	})
	expect(t, list(s.post(), s.post()), list(402, doubt))
	s.log.await(t, "code=sent-past")
}
