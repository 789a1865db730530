// tests/go/libraries has the interceptor with real servers and clients.
package rpc

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"idem.invalid/middleware/idem"
	"idem.invalid/middleware/idem/idemgrpc"
)

const charge, refund = health.Health_Check_FullMethodName, health.Health_List_FullMethodName

// makeOrder returns a message with a map, whose entries Go orders at random.
func makeOrder(cents float64) proto.Message {
	prices := map[string]*structpb.Value{}
	for item := range 50 {
		prices[fmt.Sprint(item)] = structpb.NewNumberValue(cents)
	}
	return &structpb.Struct{Fields: prices}
}

func TestOnlyAnEqualCallOfTheSameUserIsReplayed(t *testing.T) {
	type userKey struct{}
	i, err := idem.Open("memory:", idemgrpc.User(func(ctx context.Context) string { return ctx.Value(userKey{}).(string) }))
	if err != nil {
		t.Fatal(err)
	}
	defer i.Close(context.Background())
	guard, executions := idemgrpc.Wrap(i.Guard, charge, refund), int32(0)
	handle := func(context.Context, any) (any, error) {
		executions++
		return wrapperspb.Int32(executions), nil
	}

	for number, each := range []struct {
		user, method string
		cents        float64
		code         codes.Code
		execution    int32
	}{
		{"alice", charge, 100, codes.OK, 1},
		{"alice", charge, 100, codes.OK, 1},
		{"alice", charge, 200, codes.InvalidArgument, 0},
		{"alice", refund, 100, codes.InvalidArgument, 0},
		{"bob", charge, 100, codes.OK, 2},
		{"alice", charge, 100, codes.OK, 1},
	} {
		ctx := metadata.NewIncomingContext(context.WithValue(t.Context(), userKey{}, each.user), metadata.Pairs("idempotency-key", "order-1"))
		out, err := guard(ctx, makeOrder(each.cents), &grpc.UnaryServerInfo{FullMethod: each.method}, handle)
		if reply, _ := out.(*wrapperspb.Int32Value); status.Code(err) != each.code || reply.GetValue() != each.execution {
			t.Errorf("call %d: %v, %v", number, out, err)
		}
	}
}

// notingWriter closes answered when it gets a status.
type notingWriter struct {
	http.ResponseWriter
	answered chan struct{}
}

func (w notingWriter) WriteHeader(code int) {
	w.ResponseWriter.WriteHeader(code)
	close(w.answered)
}

func TestAReplyAfterTheTimeoutsAnswerIsReplayed(t *testing.T) {
	i, err := idem.Open("memory:", idemgrpc.User(func(context.Context) string { return "alice" }), idem.Timeout(100*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer i.Close(context.Background())
	answered := make(chan struct{})
	noting := func(next http.Handler) http.Handler {
		guarded := i.Guard(next)
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { guarded.ServeHTTP(notingWriter{w, answered}, r) })
	}
	ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs("idempotency-key", "1"))
	info := &grpc.UnaryServerInfo{FullMethod: charge}

	_, err = idemgrpc.Wrap(noting, charge)(ctx, makeOrder(1), info, func(context.Context, any) (any, error) {
		select {
		case <-answered:
		case <-time.After(time.Minute):
			t.Error("the timeout has not answered")
		}
		return wrapperspb.Int32(1), nil
	})
	if status.Code(err) != codes.Unavailable {
		t.Errorf("the first call gets %v", err)
	}
	out, err := idemgrpc.Wrap(i.Guard, charge)(ctx, makeOrder(1), info, func(context.Context, any) (any, error) { return wrapperspb.Int32(2), nil })
	if err != nil || !proto.Equal(out.(proto.Message), wrapperspb.Int32(1)) {
		t.Errorf("the retry gets %v, %v", out, err)
	}
}
