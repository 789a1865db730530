package idem

import (
	"context"
	"io"
	"math"
	"net/http"
	"time"
)

const defaultMaxBody = 16 << 20 // as in the middleware

// awaitUpload reads the body before a transaction begins, so that a slow client holds no database
// connection. It returns the request to use from now on, and a body that gives the handler the same
// bytes and the same error. Bytes that exceed maxBody or arrive late are left for the handler to read.
// Call end after the transaction, and before answering.
func (h host) awaitUpload(r *http.Request) (_ *http.Request, body io.ReadCloser, end func()) {
	// A request with a claim needs no waiting, because Idem has already read its whole body.
	if h.claim != "" || r.Body == nil || r.Body == http.NoBody || r.Context().Err() != nil {
		return r, r.Body, func() {}
	}
	u := &upload{ReadCloser: r.Body, cancel: func() {}}
	// Read ahead for at most half of the request's time limit. The handler needs some of that time
	// too, at least to extend its deadline.
	start := u.readAhead(h.maxBody, findTimeLimit(r)/2)
	u.start = start.drain()
	if u.err == nil || u.err == io.EOF || r.Context().Err() == nil {
		return r, u, start.close
	}
	// A read has failed, so the server has canceled the request. Give the handler a context that is
	// canceled only when its own reading reaches that error.
	ctx := context.WithoutCancel(r.Context())
	if deadline, ok := r.Context().Deadline(); ok {
		ctx, u.cancel = context.WithDeadline(ctx, deadline)
	} else {
		ctx, u.cancel = context.WithCancel(ctx)
	}
	inner := r.WithContext(ctx)
	return inner, u, func() {
		u.cancel()
		start.close()
		// Let the server remove the form's temporary files.
		r.MultipartForm = inner.MultipartForm
	}
}

// findTimeLimit returns the shortest limit that the server or the context sets for a request.
func findTimeLimit(r *http.Request) time.Duration {
	limit := time.Duration(math.MaxInt64)
	if deadline, ok := r.Context().Deadline(); ok {
		limit = time.Until(deadline)
	}
	if server, ok := r.Context().Value(http.ServerContextKey).(*http.Server); ok {
		timeouts := []time.Duration{server.ReadTimeout}
		// Count WriteTimeout only from HTTP/2 on. In HTTP/1, it does not stop a stalled upload,
		// and a handler that starts late can still extend the write deadline.
		if r.ProtoMajor > 1 {
			timeouts = append(timeouts, server.WriteTimeout)
		}
		for _, timeout := range timeouts {
			if timeout > 0 {
				limit = min(limit, timeout)
			}
		}
	}
	return limit
}

// An upload is a body whose start has been read.
type upload struct {
	io.ReadCloser
	start  io.Reader // of what readAhead has read
	err    error     // the error that stopped readAhead
	cancel func()    // is called when the handler gets err
}

// readAhead reads up to maxBody bytes into a new copy, and stops once the duration "patience" has passed.
// It checks the time only between reads, so a silent client keeps it waiting, but holds no database
// connection.
func (u *upload) readAhead(maxBody int64, patience time.Duration) *bodyCopy {
	start, begun, piece := &bodyCopy{}, time.Now(), make([]byte, 4096)
	for left := maxBody; left > 0 && u.err == nil && time.Since(begun) < patience; {
		var size int
		size, u.err = u.ReadCloser.Read(piece[:min(left, int64(len(piece)))])
		_, _ = start.Write(piece[:size]) // It never fails.
		left -= int64(size)
	}
	return start
}

func (u *upload) Read(data []byte) (int, error) {
	if size, err := u.start.Read(data); err != io.EOF {
		return size, err
	} else if size > 0 {
		return size, nil
	}
	if u.err != nil {
		u.cancel()
		return 0, u.err
	}
	return u.ReadCloser.Read(data)
}
