package rpc

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"idem.invalid/middleware/idem/idemgrpc"
)

// Stores hold these bytes, and two versions can share a store. So do not adapt them to new code.
func TestRepliesAndErrorsKeepTheirStoredFormat(t *testing.T) {
	const mediaType = "application/protobuf"
	for _, each := range []struct {
		out    proto.Message
		err    error
		status int
		body   string
	}{
		{wrapperspb.Int32(7), nil, 200, "\x0a\x2etype.googleapis.com/google.protobuf.Int32Value\x12\x02\x08\x07"},
		{nil, status.Error(codes.NotFound, "gone"), 409, "\x0a\x25type.googleapis.com/google.rpc.Status\x12\x08\x08\x05\x12\x04gone"},
	} {
		// This guard notes what the handler writes, and then replays the fixed record.
		written := httptest.NewRecorder()
		guard := func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if written.Body.Len() == 0 {
					next.ServeHTTP(written, r)
				}
				w.Header().Set("Content-Type", mediaType)
				w.WriteHeader(each.status)
				io.WriteString(w, each.body)
			})
		}
		call := func() (any, error) {
			handle := func(context.Context, any) (any, error) { return each.out, each.err }
			return idemgrpc.Wrap(guard, charge)(t.Context(), makeOrder(1), &grpc.UnaryServerInfo{FullMethod: charge}, handle)
		}

		call()
		if written.Code != each.status || written.Header().Get("Content-Type") != mediaType || written.Body.String() != each.body {
			t.Errorf("the record is %d, %v, %q", written.Code, written.Header(), written.Body)
		}
		out, err := call()
		reply, _ := out.(proto.Message)
		if !proto.Equal(reply, each.out) || !proto.Equal(status.Convert(err).Proto(), status.Convert(each.err).Proto()) {
			t.Errorf("the record %q is replayed as %v, %v", each.body, out, err)
		}
	}
}
