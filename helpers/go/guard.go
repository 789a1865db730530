package idem

import (
	"bytes"
	"errors"
	"io"
	"strings"
)

// COMMIT runs the query of each open cursor WITH HOLD. The guard is such a cursor whose query fails, so PostgreSQL rolls back instead.
// It never outlives its transaction, which makes it safe behind PgBouncer.
const (
	early        = "idem: the handler must not commit: the helper commits the work together with its response"
	declareGuard = "DECLARE idem_guard CURSOR WITH HOLD FOR SELECT current_setting('" + early + "')"
	closeGuard   = "CLOSE idem_guard"
)

// cameTooLate reports whether err says that the guard has taken the transaction's snapshot before SET TRANSACTION.
func cameTooLate(err error) bool {
	const activeTransaction = "25001"
	var state interface{ SQLState() string }
	if errors.As(err, &state) {
		return state.SQLState() == activeTransaction
	}
	return err != nil && strings.Contains(err.Error(), "must be called before any query")
}

// A keptBody keeps what is read of a request's body, up to maxKept bytes.
type keptBody struct {
	io.ReadCloser
	kept []byte
}

const maxKept = 1 << 20

func (b *keptBody) Read(buffer []byte) (int, error) {
	n, err := b.ReadCloser.Read(buffer)
	if len(b.kept) <= maxKept {
		b.kept = append(b.kept, buffer[:n]...)
	}
	return n, err
}

// Close leaves the body to the server, which closes it.
func (b *keptBody) Close() error { return nil }

// rewind returns the whole body, or nil if too much of it was read.
func (b *keptBody) rewind() io.ReadCloser {
	if len(b.kept) > maxKept {
		return nil
	}
	return io.NopCloser(io.MultiReader(bytes.NewReader(b.kept), b.ReadCloser))
}
