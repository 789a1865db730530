package idem

import (
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"idem.invalid/middleware/idem/internal/driver"
	"idem.invalid/middleware/idem/internal/wire"
)

// A client is the real side of a guarded response. The lock of its recorder guards it.
//
//	nothing -- a flush, an event stream or a large body --> aStream
//	nothing -- a timeout, or Idem was closed -------------> anAnswer
type client struct {
	http.ResponseWriter
	got     received
	hasLeft bool
	isBusy  atomic.Bool // a write is under way; it needs no lock, and neither does cutOff
}

type received int

const (
	nothing received = iota
	aStream
	anAnswer
)

// sendHead sends the handler's head, with the fields that the driver adds. It returns how many
// cookies those set.
func (c *client) sendHead(status int, head http.Header, added []wire.Field) (cookies int) {
	header := c.Header()
	clear(header)
	c.addFields(head)
	mergeFields(header, added)
	cookies = len(header["Set-Cookie"])
	c.WriteHeader(status)
	return cookies
}

// send hides a failure, so that the handler finishes its work.
func (c *client) send(data []byte) (hasJustLeft bool) {
	return len(data) > 0 && c.try(func() error {
		_, err := c.Write(data)
		return err
	})
}

func (c *client) flush() (hasJustLeft bool) {
	return c.try(http.NewResponseController(c.ResponseWriter).Flush)
}

func (c *client) try(write func() error) (hasJustLeft bool) {
	if c.hasLeft {
		return false
	}
	c.isBusy.Store(true)
	defer c.isBusy.Store(false)
	err := write()
	c.hasLeft = err != nil && !errors.Is(err, http.ErrNotSupported)
	return c.hasLeft
}

// findTrailers takes the handler's header when its head was complete, and at its end. A trailer's
// name keeps its [http.TrailerPrefix].
func findTrailers(head, header http.Header) (trailers http.Header) {
	add := func(name string) {
		// With only such trailers, Go's HTTP/2 server would never end the response.
		if len(header[name]) == 0 {
			return
		}
		if trailers == nil {
			trailers = http.Header{}
		}
		trailers[name] = header[name]
	}
	for _, line := range head["Trailer"] {
		for name := range strings.SplitSeq(line, ",") {
			add(http.CanonicalHeaderKey(strings.TrimSpace(name)))
		}
	}
	for name := range header {
		if strings.HasPrefix(name, http.TrailerPrefix) {
			add(name)
		}
	}
	return trailers
}

func listTrailers(trailers http.Header) []wire.Field {
	plain := http.Header{}
	for name, values := range trailers {
		plain[strings.TrimPrefix(name, http.TrailerPrefix)] = values
	}
	return listResponseFields(plain)
}

// addFields leaves out the fields that only Idem may send.
func (c *client) addFields(fields http.Header) {
	header := c.Header()
	for name, values := range fields {
		plain := strings.TrimPrefix(name, http.TrailerPrefix)
		isIdems := strings.EqualFold(plain, outcomeHeader) ||
			strings.EqualFold(plain, "Idempotent-Replayed")
		if !isIdems {
			header[name] = values
		}
	}
}

// dismiss answers while the handler still runs. The connection is busy until then, so the client
// must not use it again.
func (c *client) dismiss(r *route, reply *driver.Reply, isHTTP1 bool) {
	c.got = anAnswer
	if isHTTP1 {
		c.Header().Set("Connection", "close")
	}
	r.answer(c.ResponseWriter, reply)
	c.flush()
}

// cutOff makes writes fail, also one that is under way. So outer middleware that recovers from a
// panic cannot make a stream look complete.
func (c *client) cutOff() {
	_ = http.NewResponseController(c.ResponseWriter).SetWriteDeadline(time.Unix(1, 0))
}
