package idemgin

import (
	"net/http"

	"github.com/gin-gonic/gin"
)

// unansweredHeader marks the record of a request that has no route, and that no handler has
// answered. It is not sent.
const unansweredHeader = "Idem-Unanswered"

// unrouted is the client's writer for a request without a route. It leaves a marked response
// unwritten, also in a replay, because only then does Gin add the body of its 404 or 405.
type unrouted struct {
	gin.ResponseWriter
	isUnanswered bool
}

func (w *unrouted) WriteHeader(status int) {
	if header := w.Header(); header.Get(unansweredHeader) != "" {
		w.isUnanswered = true
		header.Del(unansweredHeader)
		header.Del("Content-Length")
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *unrouted) Write(data []byte) (int, error) {
	if w.isUnanswered && len(data) == 0 {
		return 0, nil
	}
	return w.ResponseWriter.Write(data)
}

func (w *unrouted) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// watched is the handlers' writer. It tells a 200 that answers an error from Gin's default. A 200
// from before the error does not count, because c.JSON sets it before it can fail.
type watched struct {
	gin.ResponseWriter
	c           *gin.Context
	knownErrors int // c had so many when the status was last set.
}

func (w *watched) WriteHeader(status int) {
	if status > 0 { // Gin ignores the others.
		w.knownErrors = len(w.c.Errors)
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *watched) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// answered keeps outer middleware from rendering the errors a second time.
type answered struct{ gin.ResponseWriter }

func (answered) Write(data []byte) (int, error)       { return len(data), nil }
func (answered) WriteString(text string) (int, error) { return len(text), nil }
