package idem

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"idem.invalid/middleware/idem/internal/driver"
	"idem.invalid/middleware/idem/internal/wire"
)

// The gateway sends these request headers to its backend, and the guard sends them to the handler. If a
// client sends them, they are dropped.
const (
	attemptHeader  = "Idempotency-Attempt"
	rollbackHeader = "Idempotency-Rollback"
)

var handlerHeaders = []string{attemptHeader, claimHeader, rollbackHeader}

// With these headers, Connect and gRPC cancel a handler at the client's deadline. The guard removes
// them, so that the handler finishes, as it does after a hang-up.
var deadlineHeaders = []string{"Connect-Timeout-Ms", "Grpc-Timeout"}

var errSecondGuard = errors.New("the request has reached a second guard, where it would wait for itself: " +
	"keep only one. Code between the two guards may have had an effect, " +
	`so the key keeps this error until you free it with "idem resolve"`)

// Guard returns a handler that runs next at most once for each key, and replays its response to
// every retry. It has the signature of middleware, so chi takes it as r.With(i.Guard). POST and
// PATCH need a key. PUT and DELETE are guarded if they have one, and other methods pass.
//
// A replay does not run next, so check the login and all permissions before the guard. Earlier
// middleware may parse a form, but must leave any other body readable. If the guard sees that such
// a body was consumed, it answers 500.
//
// The context of next keeps its values and its deadline, but a client's hang-up does not cancel it.
// The handler thus finishes, and the retry gets its response.
//
// Let next answer only when its work is durable, because a retry gets the replay even if a crash has
// lost that work.
//
// The client gets the response once the store has it. A response that next flushes is passed on at
// once instead, and only its end waits for the store. Most responses are recorded, including a 500
// and, as a 500, a panic. After a status that says that nothing was done, such as 401 or 429, the
// retry runs. After 502, 504, or 503 without Retry-After, the key is in doubt.
//
// The key is also in doubt after a panic in a stream or with [net/http.ErrAbortHandler], and if
// middleware behind the guard writes a 5xx after a 2xx has begun. chi's Timeout does that whenever
// a handler ends late, so put it before the guard.
//
// If next is a [net/http/httputil.ReverseProxy], give its transport DisableKeepAlives. Otherwise Go
// sends a request without a body again when a connection breaks, because it has the header
// Idempotency-Key.
//
// Guard panics unless i has [User], [Scope], or a [Contract] that needs neither.
func (i *Idem) Guard(next http.Handler) http.Handler {
	refuseAdapter(next)
	if i.requests.caller == nil && i.requests.IsOn("needs_scope") {
		panic("idem: give Open the option User, which returns the id that your login has checked. " +
			"Without it, one caller could get the response of another. " +
			"For callers without a login, use Scope.")
	}
	return &guard{
		route:             i.requests,
		store:             i.store,
		next:              next,
		isInFibersAdapter: isInFibersAdapter(),
	}
}

type guard struct {
	*route
	store *store
	next  http.Handler

	isInFibersAdapter bool
}

func (g *guard) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	method, isGuarded := g.Methods[r.Method]
	if !isGuarded {
		g.pass(w, r, nil, false, &trail{})
		return
	}
	var t trail
	defer g.store.report(r.Context(), g.route, &t, Result{Request: r})
	defer g.findPattern(r, r.Pattern)
	g.serve(w, r, method, &t)
}

func (g *guard) serve(w http.ResponseWriter, r *http.Request, method driver.Method, t *trail) {
	outer := findWork(r.Context())
	if outer != nil {
		outer.hasInnerGuard.Store(true)
	}
	if err := g.checkGin(w); err != nil {
		g.logMistake(r, err)
		return
	}
	if g.key == nil && !method.NeedsExchange && r.Header[g.keyHeader] == nil {
		t.standIn = keylessReply
		g.pass(w, r, nil, !method.IsOptional, t)
		return
	}
	if g.isInFibersAdapter {
		g.refuseMistake(w, r, errFibersAdapter)
		return
	}
	if g.IsCheckout && findArrival(r).IsZero() {
		g.refuseMistake(w, r, errNoArrival)
		return
	}
	body, compared, err := readBody(r, g.MaxBody)
	defer body.close()
	defer compared.close()
	if err != nil {
		g.refuseBody(w, r, err)
		return
	}
	request := g.describe(r, compared)
	if outer != nil && outer.line == request.Line && outer.key == g.findKey(r, request) {
		t.isLeftToOuter = true
		g.refuseMistake(w, r, errSecondGuard)
		return
	}
	g.watchCallers(request)
	channel := g.store.enter(r.Context())
	if channel == nil {
		t.standIn = g.Unopened
		g.answer(w, g.Unopened)
		return
	}
	defer g.store.leave()
	t.exchange = channel.Begin(g.Route, g.logger, request)
	switch verdict := g.awaitVerdict(r, compared, t.exchange); {
	case verdict == nil:
		http.Error(w, "The request's time has run out. Nothing was executed.",
			http.StatusServiceUnavailable)
	case verdict.Kind == wire.ReplyExecute:
		g.execute(w, r, body, request, t.exchange, verdict)
	case verdict.Kind == wire.ReplyPass:
		g.pass(w, r, body, verdict.Reason == "keyless" && !method.IsOptional, t)
	case verdict.Code == "name-invalid":
		g.refuseMistake(w, r, errors.New(string(verdict.Body)))
	default:
		if g.mayHaveOldSession(verdict) {
			discardSessions(r.Context())
		}
		g.answer(w, verdict)
	}
}

// findPattern sets r.Pattern if the guard has answered without calling the ServeMux behind it. Outer
// metrics middleware names the route by that field.
func (g *guard) findPattern(r *http.Request, outerPattern string) {
	if mux, isMux := g.next.(*http.ServeMux); isMux && r.Pattern == outerPattern {
		_, r.Pattern = mux.Handler(r)
	}
}

func (g *guard) findKey(r *http.Request, request *driver.Request) string {
	if g.key != nil {
		return strings.Join(request.Key, "")
	}
	return findFirst(r.Header, g.keyHeader)
}

// watchCallers warns if a request has a credential, but User or Scope has not yet found a caller for
// any request.
func (g *guard) watchCallers(request *driver.Request) {
	switch {
	case g.hasSeenCaller.Load() || !g.IsOn("needs_scope"):
	case !slices.Contains(request.Scope, ""):
		g.hasSeenCaller.Store(true)
	case wire.Find(request.Fields, "Authorization") != "" ||
		wire.Find(request.Fields, "Cookie") != "":
		g.logger.Warn("caller-not-found", `The function of User or Scope has returned "" for `+
			"every request so far, although one had credentials. "+
			"If they were valid, put the guard after your login.", nil)
	}
}

// awaitVerdict waits until the engine has decided whether the request runs. If the request may run but
// its deadline has passed, awaitVerdict releases the key and returns nil. Otherwise the handler would
// fail at once, and all retries would get that failure. A request may still run after its client has
// left.
func (g *guard) awaitVerdict(
	r *http.Request, body *bodyCopy, exchange *driver.Exchange,
) (verdict *driver.Reply) {
	ctx := r.Context()
	select {
	case verdict = <-exchange.Replies:
	case <-ctx.Done():
		exchange.Command(wire.CommandLeave)
		verdict = <-exchange.Replies
	}
	if verdict.Kind == wire.ReplyAsk {
		verdict = g.askAboutRequest(r, body, exchange, verdict)
	}
	deadline, hasDeadline := ctx.Deadline()
	if hasDeadline && verdict.Kind == wire.ReplyExecute && time.Until(deadline) <= 0 {
		exchange.Withdraw()
		return nil
	}
	return verdict
}

func (g *guard) execute(
	w http.ResponseWriter,
	r *http.Request,
	body *bodyCopy,
	request *driver.Request,
	exchange *driver.Exchange,
	verdict *driver.Reply,
) {
	running := &work{
		line:    request.Line,
		key:     g.findKey(r, request),
		id:      &requestID{},
		route:   g.route,
		earlier: listResponseFields(w.Header()),
	}
	running.id.read(verdict)
	// The record can omit the headers of outer middleware (running.earlier). Make it keep their
	// cookies, because the second request of a double click must get all cookies that the first
	// got.
	if g.IsForForms {
		running.earlier = slices.DeleteFunc(running.earlier, func(field wire.Field) bool {
			return field.Name == "Set-Cookie"
		})
	}
	ctx, stop := ignoreHangUp(r.Context())
	defer stop()
	ctx, cancel := context.WithCancelCause(context.WithValue(ctx, workKey{}, running))
	defer cancel(nil)

	inner := r.WithContext(ctx)
	inner.Body, inner.Header = body.drain(), copyWithoutClaim(r.Header)
	for _, name := range deadlineHeaders {
		delete(inner.Header, name)
	}
	inner.Header[attemptHeader] = []string{strconv.Itoa(verdict.Attempt)}
	running.takeClaim(verdict, inner.Header)
	defer endCopy(inner, r)
	rec := &recorder{
		route:      g.route,
		exchange:   exchange,
		clientCtx:  r.Context(),
		handlerCtx: ctx,
		cancel:     cancel,
		header:     w.Header().Clone(),
		earlier:    running.earlier,
		client:     client{ResponseWriter: w},
		body:       []byte{},
		progressAt: time.Now(),
	}
	rec.run(g.next, inner)
}

// ignoreHangUp returns a context with the values and the deadline of ctx, but without its cancellation.
func ignoreHangUp(ctx context.Context) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok {
		return context.WithDeadline(context.WithoutCancel(ctx), deadline)
	}
	return context.WithoutCancel(ctx), func() {}
}

// pass calls the handler unguarded. body is nil unless the guard has read it. isKeyless says that the
// request should have had a key, but has none.
func (g *guard) pass(
	w http.ResponseWriter, original *http.Request, body *bodyCopy, isKeyless bool, t *trail,
) {
	r := g.prepareUnguarded(original, body)
	defer endCopy(r, original)
	t.passed = findWork(r.Context())
	if t.exchange != nil {
		t.passed.id.read(t.exchange.Latest())
	}
	// An outer guard or a gateway needs the handler's Idempotency-Outcome. So does a gateway's
	// lookup, which is a GET.
	_, isGuarded := g.Methods[r.Method]
	hasOuter := original.Header[attemptHeader] != nil
	watcher := &headWatcher{ResponseWriter: w, hidesOutcome: isGuarded && !hasOuter}
	if isKeyless {
		watcher.onHead = func(status int) { g.reportKeyless(r, status) }
	} else if !watcher.hidesOutcome {
		g.next.ServeHTTP(w, r)
		return
	}
	g.next.ServeHTTP(watcher, r)
	watcher.noteHead(http.StatusOK)
	watcher.hideOutcome(w.Header()) // It may be a trailer.
}

func (g *guard) reportKeyless(r *http.Request, status int) {
	if channel := g.store.enter(r.Context()); channel != nil {
		defer g.store.leave()
		channel.ReportKeyless(g.Route, status, describeLine(r), listRequestFields(r))
	}
}

// refuseMistake logs err and answers 500. It is for a request that cannot be guarded because of a
// mistake in the application.
func (g *guard) refuseMistake(w http.ResponseWriter, r *http.Request, err error) {
	g.logMistake(r, err)
	fail(w)
}

func (g *guard) logMistake(r *http.Request, err error) {
	g.logger.writeNow(r.Context(), slog.LevelError, err.Error(),
		"method", r.Method, "pattern", r.Pattern)
}

func (g *guard) refuseBody(w http.ResponseWriter, r *http.Request, err error) {
	var ofOuterLimit *http.MaxBytesError
	switch {
	case errors.Is(err, errTooLarge):
		g.answer(w, g.TooLarge)
	case errors.Is(err, errConsumed):
		g.refuseMistake(w, r, err)
	case errors.Is(err, errMalformed):
		if !g.logger.warnings.isRepeat(err.Error()) {
			g.logger.write(err.Error())
		}
		http.Error(w, "The request's form cannot be read. Nothing was executed.",
			http.StatusBadRequest)
	case errors.As(err, &ofOuterLimit):
		http.Error(w, "The request's body is too large. Nothing was executed.",
			http.StatusRequestEntityTooLarge)
	case errors.Is(err, os.ErrDeadlineExceeded):
		http.Error(w, "The request's body has arrived too slowly. Nothing was executed.",
			http.StatusRequestTimeout)
	default:
		http.Error(w, "The request's body has ended early. Nothing was executed.",
			http.StatusBadRequest)
	}
}

// ---- copies of a request, since a handler must not change its own ----

func copyWithoutClaim(header http.Header) http.Header {
	copied := make(http.Header, len(header)+1)
	maps.Copy(copied, header)
	for _, name := range handlerHeaders {
		delete(copied, name)
	}
	return copied
}

// prepareUnguarded returns the request to give to an unguarded handler, or r itself if nothing needs to
// change. It removes any handlerHeaders that the client has sent, and keeps those that an outer guard
// has set.
func (g *guard) prepareUnguarded(r *http.Request, body *bodyCopy) *http.Request {
	hasClaim := slices.ContainsFunc(handlerHeaders, func(name string) bool {
		return r.Header[name] != nil
	})
	_, isGuarded := g.Methods[r.Method]
	needsWork := isGuarded || hasClaim || g.hasTransaction || g.IsOn("repeatable")
	outer := findWork(r.Context())
	if needsWork && (outer == nil || outer.line != describeLine(r)) {
		passing := &work{id: &requestID{}, route: g.route}
		r = r.WithContext(context.WithValue(r.Context(), workKey{}, passing))
		if hasClaim {
			r.Header = copyWithoutClaim(r.Header)
		}
	}
	if body != nil {
		r = r.WithContext(r.Context())
		r.Body = body.drain()
	}
	return r
}

// endCopy is called after the handler. It passes the router's Pattern back to the original request,
// where outer middleware such as otelhttp reads it.
func endCopy(copied, original *http.Request) {
	if original.Pattern != copied.Pattern {
		original.Pattern = copied.Pattern
	}
	removeUploads(copied, original)
}

// removeUploads removes the temporary files of a copy's form. The server removes only those of its
// own request.
func removeUploads(copied, original *http.Request) {
	if copied.MultipartForm != nil && copied.MultipartForm != original.MultipartForm {
		_ = copied.MultipartForm.RemoveAll()
	}
}
