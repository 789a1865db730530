package idem

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

var (
	errEndedInSQL = errors.New("the work must not send COMMIT or ROLLBACK, " +
		"because Idem commits it together with its record: use the methods Begin, " +
		"Commit and Rollback")
	errOverlap = errors.New("the work has begun a second transaction while its first is open. " +
		"Both would be savepoints on one connection, so end the first before you begin the second")
	errBeside = errors.New("the work has rolled back a transaction, and with it a write made " +
		"outside that transaction, because both share one connection: write before the " +
		"transaction's Begin, or after its Rollback")
	errClosed   = errors.New("the work has used a transaction after its Commit or Rollback: call idem.Tx again")
	errLeftOpen = errors.New("the work has succeeded, but has left a transaction of its own " +
		"open: call Commit or Rollback")
	errUndone = errors.New("the work reports success, but has rolled its writes back: " +
		"call Commit before Rollback, or call Begin for the part that may be rolled back")
	errCaught = errors.New("the work has continued after a failed statement, but that failure undoes " +
		"all its writes: return the error, or call Begin to get a savepoint for the part that may fail")
)

// A session is an open transaction of pgx or of database/sql.
type session interface {
	exec(ctx context.Context, statement string, arguments ...any) error
	scan(ctx context.Context, query string, result any) error
	commit(ctx context.Context) error
	rollBack(ctx context.Context) // A failure closes the connection, which rolls back too.
}

// A transaction holds the writes of a handler or a job, and commits them together with the record.
type transaction struct {
	session
	// isPostgres is true if the database is known to be PostgreSQL. With the in-memory store, a
	// *sql.DB may be another database.
	isPostgres bool

	leave                        func() // frees the slot in the pool that admit() has granted
	isTaken, isOver, isCommitted atomic.Bool
	makeHandle                   func() any // returns a pgx.Tx or a *sql.DB
	db                           *sql.DB    // is nil with pgx
	decoder                      *decoder   // is nil with pgx

	mu           sync.Mutex
	base         savepoint    // counts the writes that belong to no open savepoint
	isUsed       bool         // The work has sent a statement.
	savepoints   []*savepoint // the open ones, the outermost first
	hasCommitted bool         // The work has called Commit, and so expects its writes to be kept.
	isUndone     bool         // The work has undone writes by calling Rollback on the result of Tx.
	fault        error        // forbids the commit
}

type transactionKey struct{}

// begin starts a transaction. Unless it fails, the caller must call t.end.
func (p pool) begin(ctx context.Context, r *route) (t *transaction, err error) {
	t = &transaction{isPostgres: p.pgx != nil || !r.isOrdinary}
	defer time.AfterFunc(connectionPatience, func() { r.logger.Warn("store", longWait, nil) }).Stop()
	db, begin := any(p.sql), t.beginInSQL
	if p.pgx != nil {
		db, begin = p.pgx, t.beginInPgx
	}
	gauge := findGauge(db)
	if p.isNested {
		gauge = gaugeNothing
	}
	t.leave, err = admit(ctx, db, gauge, func() error { return begin(ctx, p) })
	if err != nil {
		t.end(ctx)
		return nil, fmt.Errorf("cannot begin the transaction: %w", err)
	}
	return t, nil
}

// end rolls back, unless the transaction has been committed.
func (t *transaction) end(ctx context.Context) {
	defer t.leave()
	t.isOver.Store(true)
	if t.session != nil {
		t.rollBack(ctx)
	}
	if t.db != nil {
		// Ignore the error, because the connections of t.db only relay statements, and hold no
		// resources.
		_ = t.db.Close()
	}
}

func findTransaction(ctx context.Context) *transaction {
	return findInRequest[transaction](ctx, transactionKey{})
}

func findHandle[Handle any](ctx context.Context) (handle Handle, ok bool) {
	if t := findTransaction(ctx); t != nil {
		if handle, ok = t.makeHandle().(Handle); ok {
			t.isTaken.Store(true)
		}
	}
	return handle, ok
}

// findUncommitted returns the transaction's handle. ok is false if there is no transaction or it has
// committed, and the application can then use its own pool. After a rollback, ok is still true, so that
// the application's writes fail. Through the pool they would succeed, and the retry would repeat them.
func findUncommitted[Handle any](ctx context.Context) (handle Handle, ok bool) {
	if t := findTransaction(ctx); t == nil || t.isCommitted.Load() {
		return handle, false
	}
	return findHandle[Handle](ctx)
}

// abandon rolls back, so that all later statements fail. Otherwise the database would autocommit the
// statements that follow the work's own COMMIT or ROLLBACK. The caller must hold the lock.
func (t *transaction) abandon(ctx context.Context, fault error) {
	if t.fault == nil {
		t.fault = fault
	}
	t.rollBack(ctx)
}

// note checks a statement before the work sends it, and counts it if it may write. point is the
// savepoint through which the work sends it, or nil. If the statement fails, call retract. Both note
// and retract need the lock.
func (t *transaction) note(
	ctx context.Context, point *savepoint, statement string,
) (retract func()) {
	t.isUsed = true
	endsTransaction, mayWrite := readStatement(statement)
	if endsTransaction {
		t.abandon(ctx, errEndedInSQL)
	}
	if !mayWrite {
		return func() {}
	}
	count := &t.innermost().writes
	if point == nil && len(t.savepoints) > 0 {
		count = &t.innermost().writesBeside
	}
	*count++
	return func() { *count-- }
}

// run sends a statement whose result is known when send returns.
func (t *transaction) run(
	ctx context.Context, point *savepoint, statement string, send func() error,
) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	retract := t.note(ctx, point, statement)
	err := send()
	if err == nil {
		return nil
	}
	retract()
	if strings.Contains(err.Error(), early) {
		t.abandon(ctx, errEndedInSQL)
	}
	if t.fault != nil {
		return fmt.Errorf("%w: %w", t.fault, err)
	}
	return err
}

func hasSQLState(err error, states ...string) bool {
	var failure interface{ SQLState() string }
	return errors.As(err, &failure) && slices.Contains(states, failure.SQLState())
}

// hasNoWrites reports whether PostgreSQL confirms that the transaction has written nothing.
func (t *transaction) hasNoWrites(ctx context.Context) bool {
	var hasID bool
	return t.scan(context.WithoutCancel(ctx), findWrites, &hasID) == nil && !hasID
}

// mayHaveWritten asks PostgreSQL whether the transaction has written. It returns true if the database
// cannot answer, but false for an aborted transaction, whose writes are already lost.
func (t *transaction) mayHaveWritten(ctx context.Context) bool {
	var hasID bool
	if err := t.scan(ctx, findWrites, &hasID); err != nil {
		return !isAborted(err)
	}
	return hasID
}

// finish commits the work together with its record.
func (t *transaction) finish(
	ctx context.Context, from host, status int, header http.Header, body []byte,
) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isOver.Store(true)
	// If the savepoint's context has ended, database/sql is about to roll it back. Do that now, so
	// that it does not count as left open.
	if point := t.innermost(); point.ctx != nil && point.ctx.Err() != nil {
		// A failure sets t.fault, which is checked below.
		_ = t.closeSavepoint(ctx, point, false)
	}
	switch {
	case t.fault != nil:
		return t.fault
	case len(t.savepoints) > 0:
		return errLeftOpen
	case t.isUndone && status < http.StatusBadRequest:
		return errUndone
	}
	fields, err := from.encodeHeader(header, body)
	if err == nil && t.isPostgres {
		closing := closeGuard
		// Give the transaction an id, in case the work has only read. Without an id, the SQL
		// function finish() would warn of autocommit.
		if t.isUsed {
			closing += "; SELECT pg_current_xact_id()"
		}
		err = t.exec(ctx, closing)
	}
	if err == nil && !from.isOrdinary {
		err = t.exec(ctx, fmt.Sprintf(statement, from.schema), from.claim, status, string(fields), body)
	}
	if err == nil {
		err = t.commit(ctx)
	}
	const noCursor, noSchema, noFunction, noPermission = "34000", "3F000", "42883", "42501"
	switch {
	case isAborted(err):
		return errCaught
	case hasSQLState(err, noCursor):
		return errEndedInSQL
	case hasSQLState(err, noSchema, noFunction):
		return fmt.Errorf("cannot write the record: Idem's store must be in the database "+
			"that the work uses: %w", err)
	case hasSQLState(err, noPermission):
		return fmt.Errorf("cannot write the record, because the role lacks a permission: undo any "+
			"SET LOCAL ROLE before the work returns, or allow the role to call Idem's finish(): %w", err)
	case err != nil:
		return fmt.Errorf("cannot commit: %w", err)
	}
	from.noteRecord(body)
	t.isCommitted.Store(true)
	return nil
}

// ---- the work's own transactions, whose functions need the lock ----

// A savepoint stands for a transaction that the work has begun.
type savepoint struct {
	name string
	ctx  context.Context // With database/sql, the savepoint is rolled back when ctx ends.

	// writes and writesBeside count statements that may have written. writesBeside is for those
	// that the work sent while this savepoint was open, but not through it. The work expects them
	// to use another connection and survive the savepoint's rollback, as they would without Idem.
	writes, writesBeside int
}

func (t *transaction) innermost() *savepoint {
	if len(t.savepoints) == 0 {
		return &t.base
	}
	return t.savepoints[len(t.savepoints)-1]
}

func (s *savepoint) takeWrites(inner *savepoint) {
	s.writes += inner.writes
	s.writesBeside += inner.writesBeside
}

// openSavepoint opens a savepoint within parent, which is nil for the outermost one.
func (t *transaction) openSavepoint(ctx context.Context, parent *savepoint) (*savepoint, error) {
	if slices.Index(t.savepoints, parent) != len(t.savepoints)-1 {
		return nil, errOverlap
	}
	point := &savepoint{name: "idem_" + strconv.Itoa(len(t.savepoints))}
	if err := t.exec(ctx, "SAVEPOINT "+point.name); err != nil {
		return nil, err
	}
	t.savepoints = append(t.savepoints, point)
	return point, nil
}

// closeSavepoint commits or rolls back an open savepoint, and all savepoints within it. As in a real
// transaction, a failed commit rolls back.
func (t *transaction) closeSavepoint(
	ctx context.Context, point *savepoint, commits bool,
) (err error) {
	at := slices.Index(t.savepoints, point)
	for _, inner := range t.savepoints[at+1:] {
		point.takeWrites(inner)
	}
	t.savepoints = t.savepoints[:at]
	release := "RELEASE SAVEPOINT " + point.name
	if commits {
		if err = t.exec(ctx, release); err == nil {
			t.innermost().takeWrites(point)
			t.hasCommitted = t.hasCommitted || len(t.savepoints) == 0
			return nil
		}
	}
	if t.fault == nil && point.writesBeside > 0 && !t.hasNoWrites(ctx) {
		t.fault = errBeside
	}
	if failure := t.undo(ctx, point.name); failure != nil {
		return failure
	}
	return errors.Join(err, t.exec(context.WithoutCancel(ctx), release))
}

// undo rolls back to the named savepoint, even after ctx has ended. Applications tend to ignore a
// rollback's error, so a failure also sets t.fault, which prevents the commit.
func (t *transaction) undo(ctx context.Context, name string) error {
	err := t.exec(context.WithoutCancel(ctx), "ROLLBACK TO SAVEPOINT "+name)
	if err != nil && t.fault == nil {
		t.fault = fmt.Errorf("a rollback of the work has failed: %w", err)
	}
	return err
}
