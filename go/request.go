package idem

import (
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"idem.invalid/middleware/idem/internal/driver"
	"idem.invalid/middleware/idem/internal/wire"
)

const (
	unpackedMax = 1 << 20 // as IDEM_ROUTE_JSON_MAX

	// At most this many bytes are allocated for a body in advance, whatever its Content-Length. The
	// buffer then grows as bytes arrive.
	firstBodySize = 64 << 10
)

var (
	errTooLarge = errors.New("the body exceeds MaxBody")
	errConsumed = errors.New("middleware before the guard has read the body, " +
		"so different requests would look equal: put the guard before that middleware, " +
		"or make the middleware restore r.Body. If it changes the body, it must also set r.ContentLength")
)

// readBody returns the body for the handler, which is never nil, and the body for the request's
// fingerprint. They differ for a form that earlier middleware has parsed.
// The caller must close both, even after an error.
func readBody(r *http.Request, limit int64) (unread, compared *bodyCopy, err error) {
	unread, err = readUpTo(r, limit)
	wasClosed := errors.Is(err, http.ErrBodyReadAfterClose)
	if err != nil && !wasClosed {
		return unread, nil, err
	}
	if form, err := encodeParsedForm(r, unread, limit); form != nil || err != nil {
		return unread, form, err
	}
	if wasClosed || wasConsumed(r, unread.size()) {
		if hasFailedToParse(r) {
			return unread, nil, errMalformed
		}
		return unread, nil, errConsumed
	}
	return unread, unread, nil
}

func readUpTo(r *http.Request, limit int64) (*bodyCopy, error) {
	if r.ContentLength > limit {
		return nil, errTooLarge
	}
	body := &bodyCopy{rest: make([]byte, 0, min(max(r.ContentLength, 0), firstBodySize)+1)}
	for r.Body != nil {
		rest := slices.Grow(body.rest, 1)
		size, err := r.Body.Read(rest[len(rest):cap(rest)])
		body.rest = rest[:len(rest)+size]
		switch {
		case body.size() > limit:
			return body, errTooLarge
		case err == io.EOF:
			return body, nil
		case err != nil:
			return body, err
		}
		body.spill()
	}
	return body, nil
}

// readStart returns the first limit bytes, or fewer if the body is shorter.
func (b *bodyCopy) readStart(limit int64) ([]byte, error) {
	if b.file == nil {
		return b.rest[:min(limit, b.size())], nil
	}
	start := make([]byte, min(limit, b.size()))
	_, err := io.ReadFull(b.open(), start)
	return start, err
}

// wasConsumed reports whether earlier middleware has read the body. size is the number of bytes that
// were left. A client cannot cause a short body: if it stops early, the read fails.
func wasConsumed(r *http.Request, size int64) bool {
	if size == 0 {
		return r.ContentLength > 0 || len(r.PostForm) > 0 || r.MultipartForm != nil
	}
	// A body that is shorter than r.ContentLength has been partly read, unless middleware has
	// decompressed it. Decompression shows as a Content-Encoding header, or as a missing
	// Content-Length header.
	return size < r.ContentLength &&
		r.Header[contentEncoding] == nil && r.Header["Content-Length"] != nil
}

// findTarget returns the path and the query as the client has sent them. Routers may have changed
// r.URL.
func findTarget(r *http.Request) string {
	if strings.HasPrefix(r.RequestURI, "/") {
		return r.RequestURI
	}
	if absolute, err := url.ParseRequestURI(r.RequestURI); err == nil {
		return absolute.RequestURI()
	}
	return r.URL.RequestURI() // The request was not received by a server, so it has no RequestURI.
}

func describeLine(r *http.Request) string { return r.Method + " " + findTarget(r) }

// findFirst is like [http.Header.Get], but spares the check that the name is canonical.
func findFirst(header http.Header, canonicalName string) string {
	if values := header[canonicalName]; len(values) > 0 {
		return values[0]
	}
	return ""
}

// listRequestFields sorts the names, so that equal requests have equal fields.
func listRequestFields(r *http.Request) []wire.Field {
	fields := make([]wire.Field, 0, len(r.Header)+1)
	fields = append(fields, wire.Field{Name: "Host", Value: r.Host})
	for name, values := range r.Header {
		for _, value := range values {
			fields = append(fields, wire.Field{Name: name, Value: value})
		}
	}
	sortFields(fields)
	return fields
}

func sortFields(fields []wire.Field) {
	slices.SortStableFunc(fields, func(a, b wire.Field) int {
		return strings.Compare(a.Name, b.Name)
	})
}

// describe builds the engine's description of a request. It calls the application's functions for the
// scope and the key.
func (g *guard) describe(r *http.Request, body *bodyCopy) *driver.Request {
	request := &driver.Request{Line: describeLine(r), Fields: listRequestFields(r), Body: body.rest}
	if body.file != nil {
		request.BodyStart = io.NewSectionReader(body.file, 0, body.fileSize)
	}
	request.Scope, request.IsVerified = g.caller.find(r, body)
	// FormerUser or FormerScope may need a login, so do not call them for a request that will be
	// refused for lack of a caller.
	if g.HasContract || !slices.Contains(request.Scope, "") {
		request.FormerScope, request.WasVerified = g.formerCaller.find(r, body)
	}
	if g.key != nil {
		request.Fields = slices.DeleteFunc(request.Fields, func(field wire.Field) bool {
			return field.Name == g.keyHeader
		})
		if key := callWithBody(g.key, r, body); key != "" {
			request.Key = driver.Name{key}
		}
	}
	if g.HasContract {
		request.Peer, request.Arrival = r.RemoteAddr, findArrival(r)
		// RemoteAddr may have no port, if middleware for proxies has replaced it.
		if host, _, err := net.SplitHostPort(r.RemoteAddr); err == nil {
			request.Peer = host
		}
		if r.Header[contentEncoding] != nil && body.size() <= unpackedMax {
			// If the file cannot be read, the request fails when its body goes to the engine.
			if packed, err := body.readStart(unpackedMax); err == nil {
				request.Unpacked = driver.Unpack(packed, unpackedMax)
			}
		}
	}
	return request
}

// find returns no name for a nil caller.
func (c *caller) find(r *http.Request, body *bodyCopy) (name driver.Name, isVerified bool) {
	if c == nil {
		return nil, false
	}
	for _, findPart := range c.parts {
		name = append(name, callWithBody(findPart, r, body))
	}
	return name, c.isVerified
}

func callWithBody(find func(*http.Request) string, r *http.Request, body *bodyCopy) string {
	copied := copyWithBody(r.Context(), r, body)
	defer removeUploads(copied, r)
	return find(copied)
}

// copyWithBody makes a request for an option's function, which can then read the body or parse the
// form.
func copyWithBody(ctx context.Context, r *http.Request, body *bodyCopy) *http.Request {
	copied := r.WithContext(ctx)
	copied.Body = body.open()
	copied.Form, copied.PostForm = maps.Clone(r.Form), maps.Clone(r.PostForm)
	return copied
}
