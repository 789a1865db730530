package idem

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"idem.invalid/middleware/idem/internal/driver"
	"idem.invalid/middleware/idem/internal/wire"
)

// answer sends a replay or one of Idem's own responses. It keeps the headers of outer middleware,
// such as those of CORS.
func (r *route) answer(w http.ResponseWriter, reply *driver.Reply) {
	reply = r.changeAnswer(reply)
	header, body := w.Header(), reply.Body
	// If outer middleware encodes the body later, the final Content-Length is not known here.
	isEncodedLater := header[contentEncoding] != nil
	mergeFields(header, reply.Fields)
	if reply.Coding != "" {
		if decoded := reply.Decode(); decoded != nil {
			body = decoded
		} else {
			r.logger.warnByRow("NOT_DECODED", "", nil)
			header.Set(contentEncoding, reply.Coding)
		}
	}
	if _, isSet := header["Content-Type"]; !isSet {
		// The first response had none, so the server must not guess one.
		header["Content-Type"] = nil
	}
	delete(header, "Content-Length")
	for _, trailer := range reply.Trailers {
		header.Add(http.TrailerPrefix+trailer.Name, trailer.Value)
	}
	needsChunks := len(reply.Trailers) > 0 || header["Trailer"] != nil
	if hasBody(reply.Status) && !isEncodedLater && !needsChunks {
		header["Content-Length"] = []string{strconv.Itoa(len(body))}
	}
	w.WriteHeader(reply.Status)
	sendBody(w, body)
}

// sendBody does not write an empty body, because outer compression middleware would then add a
// Content-Type and a Content-Encoding. Gin's writer is the exception: until the first write, Gin lets
// outer middleware change the status.
func sendBody(w http.ResponseWriter, body []byte) {
	outer := w
	if watcher, isWatched := w.(*headWatcher); isWatched {
		outer = watcher.ResponseWriter
	}
	if _, isGins := outer.(ginWriter); isGins || len(body) > 0 {
		_, _ = w.Write(body) // If the answer is lost, the client retries.
	}
}

// mergeFields adds fields to header, replacing existing lines of the same name. A Set-Cookie field
// replaces only a line that sets the same cookie.
func mergeFields(header http.Header, fields []wire.Field) {
	for _, field := range fields {
		if name := http.CanonicalHeaderKey(field.Name); name != "Set-Cookie" {
			delete(header, name)
		} else if header[name] != nil {
			cookie, _, _ := strings.Cut(field.Value, "=")
			header[name] = slices.DeleteFunc(slices.Clone(header[name]), func(line string) bool {
				return strings.HasPrefix(line, cookie+"=")
			})
		}
	}
	for _, field := range fields {
		header.Add(field.Name, field.Value)
	}
}

func hasBody(status int) bool {
	return status != http.StatusNoContent && status != http.StatusNotModified
}
