package driver

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"io"
	"slices"
	"strings"

	"idem.invalid/middleware/idem/internal/engine"
	"idem.invalid/middleware/idem/internal/wire"
)

const decodedMax = 32 << 20 // as IDEM_HTTP_DECODED_MAX

// Decode returns the body that the client of a reply with a Coding gets, or nil if it cannot be decoded.
func (r *Reply) Decode() []byte {
	body := Unpack(r.Body, decodedMax)
	if body == nil || r.lastEvent == "" {
		return body
	}
	result, err := engine.Compute(wire.FunctionEvents, wire.Writer{}.Text(r.lastEvent).Bytes(body))
	if err != nil {
		return nil
	}
	return body[result.Number():]
}

func hasCoding(fields []wire.Field) bool {
	return slices.ContainsFunc(fields, func(field wire.Field) bool {
		return strings.EqualFold(field.Name, "Content-Encoding")
	})
}

// Unpack follows the rule in src/host/channel.h. It returns nil unless data is whole gzip or deflate, with
// at most limit plain bytes.
func Unpack(data []byte, limit int64) []byte {
	source := bytes.NewReader(data)
	var decoder io.Reader
	var err error
	if bytes.HasPrefix(data, []byte("\x1f\x8b")) {
		decoder, err = gzip.NewReader(source)
	} else {
		decoder, err = zlib.NewReader(source)
	}
	if err != nil {
		return nil
	}
	decoded, err := io.ReadAll(io.LimitReader(decoder, limit+1))
	if err != nil || int64(len(decoded)) > limit || source.Len() > 0 {
		return nil
	}
	return decoded
}
