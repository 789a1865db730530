package idem

import (
	"database/sql"
	"errors"
	"log"
	"net/http"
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
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		held := &heldResponse{header: w.Header().Clone()}
		if err := o.transact(db, work, held, r); err != nil {
			log.Printf("idem: %s %q: %v", r.Method, r.URL.Path, err)
			http.Error(w, http.StatusText(http.StatusInternalServerError), http.StatusInternalServerError)
			return
		}
		for name := range w.Header() {
			delete(w.Header(), name)
		}
		for name, values := range held.header {
			w.Header()[name] = values
		}
		w.WriteHeader(held.status)
		_, _ = w.Write(held.body) // If the answer is lost, the gateway sends the record.
	})
}

func (o Options) transact(db *sql.DB, work HandlerFunc, held *heldResponse, r *http.Request) error {
	tx, err := db.BeginTx(r.Context(), o.TxOptions)
	if err != nil {
		return err
	}
	defer tx.Rollback()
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
	if _, set := h.header["Content-Type"]; !set && len(h.body) > 0 && h.header.Get("Content-Encoding") == "" {
		h.header.Set("Content-Type", http.DetectContentType(h.body))
	}
}
