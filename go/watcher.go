package idem

import (
	"bufio"
	"net"
	"net/http"
)

// A headWatcher passes an unguarded response on, and calls onHead just before its head is sent.
type headWatcher struct {
	http.ResponseWriter
	onHead func(status int) // is set to nil after its call
}

func (w *headWatcher) noteHead(status int) {
	if onHead := w.onHead; onHead != nil && status >= http.StatusOK {
		w.onHead = nil
		onHead(status)
	}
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
	w.onHead = nil
	return http.NewResponseController(w.ResponseWriter).Hijack()
}

// CloseNotify is for Gin's Stream, which needs it.
func (w *headWatcher) CloseNotify() <-chan bool {
	if notifier, ok := w.ResponseWriter.(interface{ CloseNotify() <-chan bool }); ok {
		return notifier.CloseNotify()
	}
	return nil
}
