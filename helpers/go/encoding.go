package idem

import (
	"bytes"
	"compress/flate"
	"compress/zlib"
	"io"
	"strings"
)

const contentEncoding = "Content-Encoding"

// lacksEncoding reports whether body is certainly not in that content coding.
func lacksEncoding(body []byte, coding string) bool {
	switch strings.ToLower(coding) {
	case "gzip", "x-gzip":
		return !bytes.HasPrefix(body, []byte("\x1f\x8b"))
	case "zstd":
		return !bytes.HasPrefix(body, []byte("\x28\xb5\x2f\xfd"))
	case "deflate": // Servers send it with and without zlib's header.
		if _, err := zlib.NewReader(bytes.NewReader(body)); err == nil {
			return false
		}
		_, err := io.Copy(io.Discard, flate.NewReader(bytes.NewReader(body)))
		return err != nil
	}
	return false
}
