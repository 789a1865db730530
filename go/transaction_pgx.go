package idem

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// Tx returns the transaction of a handler behind [Idem.GuardTx] with a pgxpool, and panics in any
// other handler.
//
// The handler need not commit. If it calls Begin, Commit or Rollback, those work on savepoints.
func Tx(r *http.Request) pgx.Tx {
	tx, ok := findHandle[pgx.Tx](r.Context())
	if !ok {
		panic("idem: Tx found no transaction. The handler must be behind GuardTx with a pgxpool, " +
			"and a GET has no transaction even there. With database/sql or GORM, use DB.")
	}
	return tx
}

// TxFrom is like [Tx], for code that has only the context of a handler or of [OnceTx].
// TxFrom reports false without a transaction, and after its commit.
func TxFrom(ctx context.Context) (pgx.Tx, bool) { return findUncommitted[pgx.Tx](ctx) }

// When the work calls Rollback on the result of Tx, the transaction returns to this savepoint. Commit
// releases the savepoint and sets it again.
const baseSavepoint = "idem_work"

func (t *transaction) beginInPgx(ctx context.Context, p pool) error {
	tx, err := p.pgx.BeginTx(ctx, pgx.TxOptions{IsoLevel: pgx.TxIsoLevel(spellLevel(p.level))})
	if err != nil {
		return err
	}
	t.session = pgxSession{tx}
	t.makeHandle = func() any { return &pgxHandle{Tx: tx, owner: t} }
	return t.exec(ctx, declareGuard+"; SAVEPOINT "+baseSavepoint)
}

type pgxSession struct{ tx pgx.Tx }

func (s pgxSession) exec(ctx context.Context, statement string, arguments ...any) error {
	_, err := s.tx.Exec(ctx, statement, arguments...)
	return err
}

func (s pgxSession) scan(ctx context.Context, query string, result any) error {
	return s.tx.QueryRow(ctx, query).Scan(result)
}

func (s pgxSession) commit(ctx context.Context) error { return s.tx.Commit(ctx) }

func (s pgxSession) rollBack(ctx context.Context) { _ = s.tx.Rollback(ctx) }

// A pgxHandle is a pgx.Tx that cannot end the real transaction.
type pgxHandle struct {
	pgx.Tx
	owner    *transaction
	point    *savepoint // is nil unless the work has called Begin
	isClosed bool
}

// check abandons the transaction if this handle must not send a statement. pgx then returns ErrTxClosed
// for the statement. The caller must hold the lock.
func (h *pgxHandle) check(ctx context.Context) {
	const idle = 'I'
	switch t := h.owner; {
	case t.isOver.Load(): // Do not touch the connection, which may already serve another request.
	case t.fault != nil:
		t.abandon(ctx, t.fault)
	case h.isClosed || (h.point != nil && !slices.Contains(t.savepoints, h.point)):
		t.abandon(ctx, errClosed)
	case h.Conn().PgConn().TxStatus() == idle:
		t.abandon(ctx, errEndedInSQL)
	}
}

// note checks a statement before it is sent, and counts it if it may write. It is for statements whose
// result is read later, as with Query. Calling retract undoes the count.
func (h *pgxHandle) note(ctx context.Context, statement string) (retract func()) {
	h.owner.mu.Lock()
	defer h.owner.mu.Unlock()
	h.check(ctx)
	return h.owner.note(ctx, h.point, statement)
}

func (h *pgxHandle) Exec(
	ctx context.Context, statement string, arguments ...any,
) (tag pgconn.CommandTag, err error) {
	err = h.owner.run(ctx, h.point, statement, func() error {
		h.check(ctx)
		tag, err = h.Tx.Exec(ctx, statement, arguments...)
		return err
	})
	return tag, err
}

func (h *pgxHandle) Query(
	ctx context.Context, statement string, arguments ...any,
) (pgx.Rows, error) {
	h.note(ctx, statement)
	return h.Tx.Query(ctx, statement, arguments...)
}

func (h *pgxHandle) QueryRow(ctx context.Context, statement string, arguments ...any) pgx.Row {
	retract := h.note(ctx, statement)
	row := h.Tx.QueryRow(ctx, statement, arguments...)
	return &pgxRow{Row: row, owner: h.owner, retract: retract}
}

func (h *pgxHandle) SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults {
	for _, queued := range batch.QueuedQueries {
		h.note(ctx, queued.SQL)
	}
	return h.Tx.SendBatch(ctx, batch)
}

func (h *pgxHandle) CopyFrom(
	ctx context.Context, table pgx.Identifier, columns []string, rows pgx.CopyFromSource,
) (int64, error) {
	h.note(ctx, "COPY")
	return h.Tx.CopyFrom(ctx, table, columns, rows)
}

func (h *pgxHandle) Begin(ctx context.Context) (pgx.Tx, error) {
	h.owner.mu.Lock()
	defer h.owner.mu.Unlock()
	h.check(ctx)
	point, err := h.owner.openSavepoint(ctx, h.point)
	if err != nil {
		return nil, err
	}
	return &pgxHandle{Tx: h.Tx, owner: h.owner, point: point}, nil
}

func (h *pgxHandle) Commit(ctx context.Context) error { return h.close(ctx, true) }

func (h *pgxHandle) Rollback(ctx context.Context) error { return h.close(ctx, false) }

func (h *pgxHandle) close(ctx context.Context, commits bool) error {
	t := h.owner
	t.mu.Lock()
	defer t.mu.Unlock()
	if slices.Contains(t.savepoints, h.point) {
		return t.closeSavepoint(ctx, h.point, commits)
	}
	if h.point != nil || h.isClosed {
		return pgx.ErrTxClosed
	}
	if len(t.savepoints) > 0 {
		t.abandon(ctx, errOverlap)
		return errOverlap
	}
	if commits {
		if err := t.exec(ctx, "RELEASE "+baseSavepoint+"; SAVEPOINT "+baseSavepoint); err != nil {
			return err
		}
		h.isClosed, t.hasCommitted, t.base = true, true, savepoint{}
		return nil
	}
	// If this rollback undoes writes, do not let the work report success, because the loss may be a
	// mistake. Another function may have written through Tx, or the handler may have deferred
	// Rollback and forgotten Commit.
	if t.base.writes+t.base.writesBeside > 0 && !t.hasNoWrites(ctx) {
		t.isUndone = true
	}
	h.isClosed, t.base = true, savepoint{}
	return t.undo(ctx, baseSavepoint)
}

// A pgxRow calls retract if PostgreSQL refuses the statement, so that the statement does not count as a
// write.
type pgxRow struct {
	pgx.Row
	owner   *transaction
	retract func()
}

func (r *pgxRow) Scan(targets ...any) error {
	err := r.Row.Scan(targets...)
	var refusal *pgconn.PgError
	if errors.As(err, &refusal) {
		r.owner.mu.Lock()
		defer r.owner.mu.Unlock()
		r.retract()
		r.retract = func() {}
	}
	return err
}
