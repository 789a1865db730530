package idem

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"time"
)

var (
	errStreamed = errors.New("GuardTx cannot commit a stream, trailers or gRPC: " +
		"use Guard for this route, and OnceTx in its handler")
	errHalfway  = errors.New("the handler has failed within its response, so its work is rolled back")
	errBypassed = errors.New("the handler has answered past GuardTx, so its work is rolled back: " +
		"use the recipe in docs/packages/go-frameworks.md")
)

// GuardTx returns middleware like [Idem.Guard] that also runs each request in a transaction of db.
// The handler gets that transaction from [Tx] or [DB]. The handler's writes and its response commit
// together. So after an error or a crash, the retry either gets that response or runs again, and no
// operator needs to resolve the key. Effects outside the transaction, such as a mail, can happen twice.
//
// Only a success commits. A panic or a status of 400 or above rolls back all writes, even those that
// the handler has committed. To keep the writes of a 4xx, send the header "Idempotency-Outcome:
// executed". The client gets nothing before the commit, so the response cannot be a stream. GET,
// HEAD and OPTIONS pass without a transaction.
//
// GuardTx is for handlers that only write rows. A handler's own Commit only releases a savepoint, so
// other connections do not see its rows yet. If the handler releases a lock, sends a message or makes a
// payment after its Commit, use [OnceTx] with [RequestID] behind a guard with [Repeatable] instead.
//
// The store must be the PostgreSQL database of db. In tests it can be memory:, and a *sql.DB can
// then be SQLite. GuardTx panics if it cannot use the store or db, so call it when the program starts.
func (i *Idem) GuardTx(db Database) func(http.Handler) http.Handler {
	source, err := findPool(db)
	if err != nil {
		panic(fmt.Errorf("idem: %w", err))
	}
	i = i.With(Transaction())
	source.warnOfResolver(i.requests)
	return func(next http.Handler) http.Handler {
		refuseAdapter(next)
		return i.Guard(&transactor{route: i.requests, pool: source, next: next})
	}
}

// A transactor is the handler between a guard and the application's handler. It runs that handler in a
// transaction, and holds the response back until the transaction has ended.
type transactor struct {
	route *route
	pool  pool
	next  http.Handler
}

func (x *transactor) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, isGuarded := x.route.Methods[r.Method]
	onlyReads := r.Method == http.MethodGet ||
		r.Method == http.MethodHead ||
		r.Method == http.MethodOptions
	if !isGuarded && onlyReads {
		x.next.ServeHTTP(w, r)
		return
	}
	response := &pendingResponse{heldResponse: hold(w.Header()), outer: w}
	response.open, response.close = context.WithCancel(r.Context())
	defer response.close()
	switch err := x.transact(response, r); err {
	case nil:
		response.sendHead(w)
		sendBody(w, response.body)
	case errBypassed:
		logFailure(r, err.Error())
	default:
		logFailure(r, err.Error())
		fail(w)
	}
}

func (x *transactor) transact(response *pendingResponse, r *http.Request) error {
	running := findWork(r.Context())
	if running.route != x.route {
		return errors.New("GuardTx lies within another guard, whose key it cannot commit: keep only one")
	}
	running.usesHelper.Store(true)
	from := running.describeHost(x.route)
	outer := r
	r, body, endUpload := from.awaitUpload(r)
	defer endUpload()
	ctx := r.Context()
	t, err := x.pool.begin(ctx, x.route)
	if err != nil {
		return err
	}
	defer t.end(ctx)
	defer x.watchUse(t, response)

	inner := r.WithContext(context.WithValue(ctx, transactionKey{}, t))
	inner.Body = body
	defer removeUploads(inner, r)
	defer func() { outer.Pattern = inner.Pattern }()
	x.next.ServeHTTP(response, inner)
	if err := response.complete(); err != nil {
		return err
	}

	if !x.commits(t, from, r, response.heldResponse) {
		return nil
	}
	err = t.finish(ctx, from, response.status, response.header, response.body)
	if err == errCaught && response.status >= http.StatusBadRequest {
		logFailure(r, err.Error())
		return nil
	}
	return err
}

// commits reports whether to commit the transaction. Even after a rollback, the guard derives the key's
// outcome from the response.
func (x *transactor) commits(t *transaction, from host, r *http.Request, held *heldResponse) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if held.status >= http.StatusInternalServerError {
		// Log the cause, because the handler may have seen only that its transaction is closed.
		if t.fault != nil {
			logFailure(r, t.fault.Error())
		}
		return false
	}
	stated := strings.ToLower(strings.TrimSpace(held.header.Get(outcomeHeader)))
	if held.status >= http.StatusBadRequest {
		if stated == "" {
			stated = from.chooseOutcome(held)
		}
		if stated == "" && t.hasCommitted && t.mayHaveWritten(r.Context()) {
			x.route.logger.Warn("commit-undone", "A handler behind GuardTx has committed "+
				"and then answered with a 4xx, so its "+
				`writes are rolled back. To keep them, send "Idempotency-Outcome: executed".`, nil)
		}
		return stated == "executed"
	}
	outcome, leadsToLogin := from.findRollback(r, held)
	// Commit if the handler may have written before redirecting to the login page, as a sign-up
	// does.
	if leadsToLogin && t.mayHaveWritten(r.Context()) {
		outcome = "executed"
	}
	if outcome != "" {
		held.header.Set(outcomeHeader, outcome)
	}
	return !isRolledBack(outcome)
}

// watchUse warns if the handler has never asked for its transaction, and so may be using the pool
// directly. A 4xx causes no warning, because it often comes before any use of the database.
func (x *transactor) watchUse(t *transaction, response *pendingResponse) {
	if !t.isTaken.Load() && response.status/100 != 4 {
		x.route.logger.Warn("not-finished", "A handler behind GuardTx has not used the guard's "+
			"transaction, so a retry can repeat what the handler writes elsewhere. "+
			"Call idem.Tx(r) or idem.DB(r) at the start of the handler, and write through the result. "+
			"Or use Guard instead of GuardTx.", nil)
	}
}

// A pendingResponse is the ResponseWriter of a handler in a transaction. Its Flush has no effect.
type pendingResponse struct {
	*heldResponse
	outer     http.ResponseWriter
	hasFailed bool // The handler has written an error status after a success status.

	open  context.Context // ends once further writes are useless
	close context.CancelFunc
}

func (p *pendingResponse) WriteHeader(status int) {
	if status < 100 || status > 999 {
		panic("invalid WriteHeader code " + strconv.Itoa(status)) // as net/http does
	}
	if p.status >= http.StatusOK && p.status < http.StatusBadRequest && status >= http.StatusBadRequest {
		p.hasFailed = true
	}
	p.heldResponse.WriteHeader(status)
}

func (p *pendingResponse) Write(data []byte) (int, error) {
	switch {
	case p.isStream():
		p.close()
		return 0, errStreamed
	case len(data) > 0 && !hasBody(p.status):
		return 0, http.ErrBodyNotAllowed
	}
	return p.heldResponse.Write(data)
}

// CloseNotify is for Gin's Stream, which needs it.
func (p *pendingResponse) CloseNotify() <-chan bool { return notifyOfEnd(p.open) }

// SetWriteDeadline is for [http.ResponseController].
func (p *pendingResponse) SetWriteDeadline(deadline time.Time) error {
	return http.NewResponseController(p.outer).SetWriteDeadline(deadline)
}

// SetReadDeadline is for [http.ResponseController].
func (p *pendingResponse) SetReadDeadline(deadline time.Time) error {
	return http.NewResponseController(p.outer).SetReadDeadline(deadline)
}

// isStream recognizes event streams, gRPC and Connect streams, which have the status 200 even after a
// failure.
func (p *pendingResponse) isStream() bool {
	kind := p.header.Get("Content-Type")
	return isEventStream(p.header) ||
		strings.HasPrefix(kind, "application/grpc") ||
		strings.HasPrefix(kind, "application/connect+")
}

// isBypassed reports whether the handler has answered through an outer ResponseWriter instead of p.
func (p *pendingResponse) isBypassed() bool {
	if p.status > http.StatusOK || len(p.body) > 0 {
		return false
	}
	if rec, isRecorded := p.outer.(*recorder); isRecorded {
		return rec.isBypassed()
	}
	return hasSentHead(p.outer)
}

// complete fails unless the handler has written a whole response.
func (p *pendingResponse) complete() error {
	p.setDefaults()
	length, err := strconv.Atoi(p.header.Get("Content-Length"))
	switch {
	case p.isBypassed():
		return errBypassed
	case p.isStream(), len(findTrailers(p.header, p.header)) > 0:
		return errStreamed
	case p.hasFailed, err == nil && hasBody(p.status) && length != len(p.body):
		return errHalfway
	}
	// Clean the header as net/http would when sending it, because PostgreSQL refuses a record with
	// invalid lines.
	fields := listResponseFields(p.header)
	maps.DeleteFunc(p.header, func(_ string, lines []string) bool { return len(lines) > 0 })
	for _, field := range fields {
		p.header[field.Name] = append(p.header[field.Name], field.Value)
	}
	return nil
}
