package idem

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"sync"

	"idem.invalid/middleware/idem/internal/driver"
)

// Sessions takes middleware that loads and saves a session, and returns the middleware to use in its
// place. With scs, serve idem.Sessions(sessionManager.LoadAndSave)(router). It includes [NoteArrival],
// and differs from the given middleware in these ways:
//
//   - The session of a second click or of a waiting duplicate is not saved. It was loaded before the
//     first request had ended, so it would bring back a cart that has been ordered.
//   - Except for GET and HEAD, the session is saved even if the client has hung up, because a guarded
//     handler then finishes too.
//   - With the [Contract] "checkout" or "double-submit", the session is saved before the response is
//     recorded. So a later request finds the new session, and a second click gets its cookie. If the
//     session cannot be saved, Idem records a 500.
//
// Give it only the session's middleware. A duplicate leaves that middleware by a panic, which Sessions
// recovers from, so only its deferred calls run.
func Sessions(loadAndSave func(http.Handler) http.Handler) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		loaded := loadAndSave(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if s := findSession(r.Context()); s != nil {
				s.serve(next, w, r)
			} else { // The middleware has replaced the request's context.
				next.ServeHTTP(w, r)
			}
		}))
		return NoteArrival(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			s := &webSession{outer: findSession(r.Context()), gate: headGate{ResponseWriter: w}}
			s.outerCookies = len(w.Header()["Set-Cookie"])
			ctx := r.Context()
			if r.Method != http.MethodGet && r.Method != http.MethodHead {
				var stop context.CancelFunc
				s.clientCtx = ctx
				ctx, stop = ignoreHangUp(ctx)
				defer stop()
			}
			inner := r.WithContext(context.WithValue(ctx, sessionKey{}, s))
			defer endCopy(inner, r)
			defer func() {
				if !s.isLeaving {
					return
				}
				if reason := recover(); reason != nil && reason != errNotSaved {
					panic(reason)
				}
			}()
			loaded.ServeHTTP(&headWatcher{ResponseWriter: &s.gate}, inner)
			s.gate.open()
		}))
	}
}

// errNotSaved is seen only by middleware that recovers from panics.
var errNotSaved = errors.New("idem: a duplicate's session is not saved: " +
	"give Sessions only the session's middleware")

type sessionKey struct{}

// A webSession is one request's way through the middleware of Sessions. It is also the writer of the
// handlers behind that middleware:
//
//	handlers --> webSession --> saver --> gate --> the writer that Sessions has got
type webSession struct {
	saver http.ResponseWriter // The middleware's writer. hasSentHead follows the first writer among the fields.

	outer        *webSession     // of other middleware, or nil
	clientCtx    context.Context // is nil unless the middleware's context ignores a hang-up
	outerCookies int             // the number of Set-Cookie lines before the middleware ran
	isLeaving    bool            // serve has panicked, to keep the middleware from saving

	// A timeout's middleware can write on another goroutine than the guard's.
	mu          sync.Mutex
	gate        headGate
	ownCookies  []string // the lines that the middleware has set before it called its handler
	hasHead     bool     // It is too late for save and discard.
	isDiscarded bool     // The response bypasses saver.
}

func findSession(ctx context.Context) *webSession {
	s, _ := ctx.Value(sessionKey{}).(*webSession)
	return s
}

func (s *webSession) serve(next http.Handler, saver http.ResponseWriter, r *http.Request) {
	lines := saver.Header()["Set-Cookie"]
	s.saver, s.ownCookies = saver, slices.Clone(lines[min(s.outerCookies, len(lines)):])
	if s.clientCtx != nil {
		original := r
		r = r.WithContext(s.restoreHangUp(r.Context()))
		defer endCopy(r, original)
	}
	next.ServeHTTP(&headWatcher{ResponseWriter: s}, r)
	s.beginHead(0)
	if s.isLeaving = s.isDiscarded; s.isLeaving {
		panic(errNotSaved)
	}
}

// restoreHangUp returns the handlers' context, which is canceled with the client's.
func (s *webSession) restoreHangUp(ctx context.Context) context.Context {
	ctx, cancel := context.WithCancelCause(ctx)
	context.AfterFunc(s.clientCtx, func() {
		// ctx has the same deadline, at which it must end with DeadlineExceeded too.
		if s.clientCtx.Err() != context.DeadlineExceeded {
			cancel(context.Cause(s.clientCtx))
		}
	})
	return ctx
}

// ---- from the guard ----

// mayHaveOldSession reports whether the verdict answers a duplicate that may have loaded its session
// before the first request had ended. A form's second click may have done so without having waited.
func (r *route) mayHaveOldSession(verdict *driver.Reply) bool {
	switch driver.Results[verdict.Result] {
	case "replayed", "in_progress", "mismatch", "in_doubt", "not_kept":
		return verdict.HasWaited || r.IsForForms
	}
	return verdict.HasWaited
}

// discardSessions keeps a request's sessions from being saved.
func discardSessions(ctx context.Context) {
	for s := findSession(ctx); s != nil; s = s.outer {
		s.discard()
	}
}

func (s *webSession) discard() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.hasHead {
		s.isDiscarded = true
	}
}

// saveSessions lets the middleware save the request's sessions now, and puts the cookies that it sets
// into rec.sessionCookies. The client gets those cookies later, with the response's head. If the
// middleware answers with an error of its own or panics, saveSessions records a 500.
func (rec *recorder) saveSessions() (areSaved bool) {
	defer func() {
		if !areSaved {
			rec.recordFailure()
		}
	}()
	for s := findSession(rec.clientCtx); s != nil; s = s.outer {
		cookies, isSaved := s.save(rec.status)
		if !isSaved {
			return false
		}
		rec.sessionCookies = append(rec.sessionCookies, listResponseFields(http.Header{"Set-Cookie": cookies})...)
	}
	return true
}

// save gives the middleware a head, at which it saves the session. The gate holds that head back.
func (s *webSession) save(status int) (cookies []string, isSaved bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hasHead || s.gate.earlyStatus != 0 {
		return nil, true
	}
	s.gate.isClosed, s.gate.earlyStatus, s.gate.added = true, status, http.Header{}
	defer func() { s.gate.isClosed = false }()
	s.saver.WriteHeader(status)
	return s.gate.added["Set-Cookie"], s.gate.isClosed
}

// ---- from the handlers ----

// beginHead returns the writer that takes the response. status is 0 unless it is being written.
func (s *webSession) beginHead(status int) http.ResponseWriter {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.hasHead {
		s.hasHead, s.gate.finalStatus = true, status
		if s.isDiscarded {
			s.copyHeadWithoutOwnCookies()
		}
	}
	if s.isDiscarded {
		return s.gate.ResponseWriter
	}
	return s.saver
}

func (s *webSession) copyHeadWithoutOwnCookies() {
	header := s.gate.Header()
	maps.Copy(header, s.saver.Header())
	header["Set-Cookie"] = slices.DeleteFunc(slices.Clone(header["Set-Cookie"]), func(line string) bool {
		return slices.Contains(s.ownCookies, line)
	})
}

func (s *webSession) Header() http.Header {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.saver.Header()
}

func (s *webSession) WriteHeader(status int) {
	w := s.beginHead(status)
	if s.gate.isHolding { // The middleware has had its head, and might save again at a second one.
		w = &s.gate
	}
	w.WriteHeader(status)
}

func (s *webSession) Write(data []byte) (int, error) { return s.beginHead(0).Write(data) }
func (s *webSession) Unwrap() http.ResponseWriter    { return s.saver }

// FlushError first writes a missing head, because the middleware may not notice a flush.
func (s *webSession) FlushError() error {
	s.mu.Lock()
	hasHead := s.hasHead
	s.mu.Unlock()
	if !hasHead {
		s.WriteHeader(http.StatusOK)
	}
	return http.NewResponseController(s.beginHead(0)).Flush()
}

// ---- from the middleware ----

// A headGate is the writer of a session's middleware. It holds back the early head that webSession.save
// has written, until the real response comes.
type headGate struct {
	http.ResponseWriter
	isClosed    bool        // webSession.save is running, and the middleware has not answered with an error
	isHolding   bool        // the early head has reached the gate, and no head has left it
	earlyStatus int         // is 0 without an early head
	finalStatus int         // is 0 unless a handler has written a status
	added       http.Header // by the middleware, for the early head
}

func (g *headGate) Header() http.Header {
	if g.isClosed {
		return g.added
	}
	return g.ResponseWriter.Header()
}

func (g *headGate) WriteHeader(status int) {
	// Any other status is the middleware's own error, which goes to the client.
	if status == g.earlyStatus {
		if g.isHolding = g.isClosed; g.isHolding {
			return
		}
		// Middleware that buffers the response may have kept the early status.
		status = cmp.Or(g.finalStatus, status)
	}
	g.isClosed = false
	header := g.ResponseWriter.Header()
	for name, lines := range g.added {
		header[name] = append(slices.Clip(header[name]), lines...)
	}
	g.isHolding, g.added = false, http.Header{}
	g.ResponseWriter.WriteHeader(status)
}

// open sends the head that is held back, unless the handlers have written a head.
func (g *headGate) open() {
	if g.isClosed = false; g.isHolding {
		g.WriteHeader(g.earlyStatus)
	}
}

func (g *headGate) Write(data []byte) (int, error) {
	g.open()
	return g.ResponseWriter.Write(data)
}

func (g *headGate) FlushError() error {
	g.open()
	return http.NewResponseController(g.ResponseWriter).Flush()
}

func (g *headGate) Unwrap() http.ResponseWriter { return g.ResponseWriter }
