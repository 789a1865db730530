package idem

import (
	"bufio"
	"net"
	"net/http"
	"strings"
)

// A headWatcher passes an unguarded response on, and calls onHead just before its head is sent.
type headWatcher struct {
	http.ResponseWriter
	onHead       func(status int) // may be nil
	hidesOutcome bool             // The client must not get the header Idempotency-Outcome.
	hasHead      bool
}

func (w *headWatcher) noteHead(status int) {
	if w.hasHead || status < http.StatusOK {
		return
	}
	w.hasHead = true
	w.hideOutcome(w.Header())
	if w.onHead != nil {
		w.onHead(status)
	}
}

func (w *headWatcher) hideOutcome(header http.Header) {
	if !w.hidesOutcome {
		return
	}
	for name := range header {
		if strings.EqualFold(strings.TrimPrefix(name, http.TrailerPrefix), outcomeHeader) {
			delete(header, name)
		}
	}
}

// Bypass is for adapter.Bypass.
func (w *headWatcher) Bypass() (_ http.ResponseWriter, beforeHead func(http.Header)) {
	if w.onHead != nil {
		return w, nil
	}
	return w.ResponseWriter, w.hideOutcome
}

func (w *headWatcher) WriteHeader(status int) {
	w.noteHead(status)
	w.ResponseWriter.WriteHeader(status)
}

func (w *headWatcher) Write(data []byte) (int, error) {
	w.noteHead(http.StatusOK)
	return w.ResponseWriter.Write(data)
}

// The methods below expose the wrapped writer. Unwrap alone is not enough, because many handlers look
// for Flush or Hijack directly on their writer.

func (w *headWatcher) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *headWatcher) Flush() { _ = w.FlushError() }

func (w *headWatcher) FlushError() error {
	w.noteHead(http.StatusOK)
	return http.NewResponseController(w.ResponseWriter).Flush()
}

func (w *headWatcher) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	w.hasHead = true
	return http.NewResponseController(w.ResponseWriter).Hijack()
}

// CloseNotify is for Gin's Stream, which needs it.
func (w *headWatcher) CloseNotify() <-chan bool {
	for inner := w.ResponseWriter; ; {
		switch each := inner.(type) {
		case interface{ CloseNotify() <-chan bool }:
			return each.CloseNotify()
		case interface{ Unwrap() http.ResponseWriter }:
			inner = each.Unwrap()
		default:
			return nil
		}
	}
}
