// This file has the interceptor that users of 0.9.0 have pasted. idemgrpc shares its records.

package idem_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
)

// Use it as in grpc.ChainUnaryInterceptor(login, guardCalls(i.Guard, "/shop.Payments/Charge")).
func guardCalls(wrap func(http.Handler) http.Handler, methods ...string) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, in any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		if !slices.Contains(methods, info.FullMethod) {
			return handler(ctx, in)
		}
		body, err := proto.MarshalOptions{Deterministic: true}.Marshal(in.(proto.Message))
		if err != nil {
			return nil, err
		}
		ctx = context.WithoutCancel(ctx) // The call finishes even after its client's deadline.
		r, err := http.NewRequestWithContext(ctx, "POST", info.FullMethod, bytes.NewReader(body))
		if err != nil {
			return nil, err
		}
		r.Header["Idempotency-Key"] = metadata.ValueFromIncomingContext(ctx, "idempotency-key")
		w := httptest.NewRecorder()
		wrap(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			out, err := handler(r.Context(), in)
			writeReply(w, out, err)
		})).ServeHTTP(w, r)
		return readReply(w)
	}
}

// Idem judges an error by its HTTP status. All other codes count as 409, which is replayed.
var statuses = map[codes.Code]int{
	codes.Unauthenticated: 401, codes.ResourceExhausted: 429,
	codes.Unknown: 500, codes.Internal: 500, codes.Aborted: 500, codes.DataLoss: 500,
	codes.Unavailable: 503, codes.DeadlineExceeded: 504, codes.Canceled: 504,
}

func writeReply(w http.ResponseWriter, out any, err error) {
	code := 200
	if err != nil {
		failure, isStatus := status.FromError(err)
		if !isStatus {
			failure = status.FromContextError(err)
		}
		out, code = failure.Proto(), cmp.Or(statuses[failure.Code()], 409)
	}
	var body []byte
	packed, err := anypb.New(out.(proto.Message))
	if err == nil {
		body, err = proto.Marshal(packed)
	}
	if err != nil {
		http.Error(w, err.Error(), 500)
		return
	}
	w.Header().Set("Content-Type", "application/protobuf")
	w.WriteHeader(code)
	w.Write(body)
}

var refusals = map[string]codes.Code{
	"in-progress": codes.Unavailable, "store-unavailable": codes.Unavailable,
	"outcome-unknown": codes.FailedPrecondition, "caller-changed": codes.FailedPrecondition,
	"scope-missing": codes.Unauthenticated, "response-not-kept": codes.AlreadyExists,
}

func readReply(w *httptest.ResponseRecorder) (any, error) {
	if w.Header().Get("Content-Type") != "application/protobuf" {
		var problem struct{ Code, Detail string }
		if json.Unmarshal(w.Body.Bytes(), &problem) != nil {
			return nil, status.Error(codes.Internal, w.Body.String())
		}
		code := cmp.Or(refusals[problem.Code], codes.InvalidArgument)
		return nil, status.Error(code, problem.Code+": "+problem.Detail)
	}
	var packed anypb.Any
	if err := proto.Unmarshal(w.Body.Bytes(), &packed); err != nil {
		return nil, err
	}
	out, err := packed.UnmarshalNew()
	if failure, isStatus := out.(*spb.Status); isStatus && w.Code != 200 {
		return nil, status.ErrorProto(failure)
	}
	return out, err
}
