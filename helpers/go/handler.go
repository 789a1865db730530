package idem

import (
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"sync/atomic"
)

// A HandlerFunc does a request's work in tx and writes the response. It does not commit.
type HandlerFunc func(w http.ResponseWriter, r *http.Request, tx *sql.Tx) error

// ExactlyOnce commits the work together with its response, and answers after that.
// An error, a panic or a 5xx rolls the work back. An error is logged, and answered with 500.
func ExactlyOnce(db *sql.DB, work HandlerFunc) http.Handler {
	return Options{}.ExactlyOnce(db, work)
}

// ExactlyOnce is like the function [ExactlyOnce].
func (o Options) ExactlyOnce(db *sql.DB, work HandlerFunc) http.Handler {
	var unguarded atomic.Bool
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		held, err := o.serve(db, work, w.Header(), r, &unguarded)
		if err != nil {
			log.Printf("idem: %s %q: %v", r.Method, r.URL.Path, err)
			http.Error(w, http.StatusText(http.StatusInternalServerError), http.StatusInternalServerError)
			return
		}
		for name := range w.Header() {
			if name != contentEncoding {
				delete(w.Header(), name)
			}
		}
		for name, values := range held.header {
			w.Header()[name] = values
		}
		w.WriteHeader(held.status)
		_, _ = w.Write(held.body) // If the answer is lost, the gateway sends the record.
	})
}

// serve runs the work under the guard. Work that sets its isolation level in SQL fails there at its first statement, so it runs
// again without the guard, as a retry would run it.
func (o Options) serve(db *sql.DB, work HandlerFunc, outer http.Header, r *http.Request, unguarded *atomic.Bool) (*heldResponse, error) {
	held := hold(outer)
	if unguarded.Load() {
		return held, o.transact(db, work, held, r, false)
	}
	body := &keptBody{ReadCloser: http.NoBody}
	if r.Body != nil {
		body.ReadCloser = r.Body
	}
	defer func(original io.ReadCloser) { r.Body = original }(r.Body)
	r.Body = body
	err := o.transact(db, work, held, r, true)
	if !cameTooLate(err) {
		return held, err
	}
	if r.Body = body.rewind(); r.Body != nil {
		held = hold(outer)
		if err = o.transact(db, work, held, r, false); cameTooLate(err) { // The guard was not the cause.
			return held, err
		}
	}
	log.Print("idem: the handler sets the isolation level, so it runs without the guard against commits: use Options.TxOptions")
	unguarded.Store(true)
	return held, err
}

func (o Options) transact(db *sql.DB, work HandlerFunc, held *heldResponse, r *http.Request, guarded bool) error {
	tx, err := db.BeginTx(r.Context(), o.TxOptions)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if guarded {
		if _, err := tx.ExecContext(r.Context(), declareGuard); err != nil {
			return err
		}
	}
	if err := work(held, r, tx); err != nil {
		return err
	}
	if held.flushed {
		return errors.New("a streamed response cannot be recorded: do not call Flush")
	}
	held.setDefaults()
	if held.status >= 500 {
		return nil
	}
	if guarded {
		_, err := tx.ExecContext(r.Context(), closeGuard)
		if errors.Is(err, sql.ErrTxDone) && held.status >= 400 { // The work has rolled back, and says so.
			if tx, err = db.BeginTx(r.Context(), o.TxOptions); err != nil {
				return err
			}
			defer tx.Rollback()
		}
		if err != nil {
			return fmt.Errorf("the transaction has ended or failed in the handler, which must not commit: %w", err)
		}
	}
	if _, err := o.Finish(tx, r, held.status, held.header, held.body); err != nil {
		return err
	}
	return tx.Commit()
}

// A heldResponse keeps a response in memory until its transaction has ended.
type heldResponse struct {
	status  int
	header  http.Header
	body    []byte
	flushed bool
}

// hold starts with the headers of outer middleware. If that has announced an encoding, it applies it later, and not to the record.
func hold(outer http.Header) *heldResponse {
	header := outer.Clone()
	header.Del(contentEncoding)
	return &heldResponse{header: header}
}

func (h *heldResponse) Header() http.Header { return h.header }

func (h *heldResponse) Flush() { h.flushed = true }

func (h *heldResponse) WriteHeader(status int) {
	if h.status < 200 { // The first final status counts.
		h.status = status
	}
}

func (h *heldResponse) Write(data []byte) (int, error) {
	h.WriteHeader(http.StatusOK)
	h.body = append(h.body, data...)
	return len(data), nil
}

// setDefaults adds what net/http would add while it sends.
func (h *heldResponse) setDefaults() {
	h.WriteHeader(http.StatusOK)
	if _, set := h.header["Content-Type"]; !set && len(h.body) > 0 && h.header.Get(contentEncoding) == "" {
		h.header.Set("Content-Type", http.DetectContentType(h.body))
	}
}
