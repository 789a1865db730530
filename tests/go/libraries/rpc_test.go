package idem_test

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"idem.invalid/middleware/idem"
	"idem.invalid/middleware/idem/idemgrpc"
)

const chargeMethod = "/shop.Payments/Charge"

type (
	order   = structpb.Struct // which is a map
	receipt = wrapperspb.StringValue
)

// makeOrder takes the code with which the call ends, and the names of further entries.
func makeOrder(code codes.Code, names ...string) *order {
	entries := map[string]any{"code": int(code)}
	for _, name := range names {
		entries[name] = true
	}
	return must(structpb.NewStruct(entries))
}

// A shop fails a call that has a deadline, because that would cancel its work.
type shop struct{ executions atomic.Int32 }

func (s *shop) charge(ctx context.Context, in any) (any, error) {
	s.executions.Add(1)
	if _, hasDeadline := ctx.Deadline(); hasDeadline {
		return nil, status.Error(codes.OutOfRange, "the client's deadline has reached the handler")
	}
	return wrapperspb.String(rand.Text()), status.Error(codes.Code(in.(*order).Fields["code"].GetNumberValue()), rand.Text())
}

func (s *shop) makeServer(t *testing.T, options ...grpc.ServerOption) *grpc.Server {
	handler := func(_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
		in := &order{}
		if must(0, decode(in)); intercept == nil {
			return s.charge(ctx, in)
		}
		return intercept(ctx, in, &grpc.UnaryServerInfo{FullMethod: chargeMethod}, s.charge)
	}
	server := grpc.NewServer(options...)
	server.RegisterService(&grpc.ServiceDesc{ServiceName: "shop.Payments", Methods: []grpc.MethodDesc{{MethodName: "Charge", Handler: handler}}}, nil)
	t.Cleanup(server.Stop)
	return server
}

// dial returns a function that makes a call, and returns its code and its receipt or message.
func dial(t *testing.T, address net.Addr, security credentials.TransportCredentials) func(key string, in *order) (codes.Code, string) {
	conn := must(grpc.NewClient("passthrough:///"+address.String(), grpc.WithTransportCredentials(security), grpc.WithNoProxy()))
	t.Cleanup(func() { conn.Close() })
	return func(key string, in *order) (codes.Code, string) {
		ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(t.Context(), "idempotency-key", key, "x-user", "alice",
			"authorization", "Bearer "+rand.Text(), "x-forwarded-host", "shop.invalid", "trace-bin", "\x00\n"), patience)
		defer cancel()
		var out receipt
		end := status.Convert(conn.Invoke(ctx, chargeMethod, in, &out))
		return end.Code(), out.Value + end.Message()
	}
}

func TestGRPCThroughTheGuardIsReplayedWithItsStatus(t *testing.T) {
	server := new(shop).makeServer(t)
	s := start(t, setup{isHTTP2: true}, func(_ *service, w http.ResponseWriter, r *http.Request) { server.ServeHTTP(w, r) })
	trusted := x509.NewCertPool()
	trusted.AddCert(s.Certificate())
	call := dial(t, s.Listener.Addr(), credentials.NewClientTLSFromCert(trusted, ""))
	for _, code := range []codes.Code{codes.OK, codes.NotFound, codes.Unavailable} {
		first, text := call(code.String(), makeOrder(code))
		expect(t, list(first, list(call(code.String(), makeOrder(code)))), list(code, list(code, text)))
	}
}

func TestTheInterceptorComparesMapsAndJudgesCodes(t *testing.T) {
	i, _ := open(t, "memory:", idem.User(func(*http.Request) string { return "alice" }))
	payments, listener := &shop{}, must(net.Listen("tcp", "127.0.0.1:0"))
	go payments.makeServer(t, grpc.ChainUnaryInterceptor(idemgrpc.Wrap(i.Guard, chargeMethod))).Serve(listener)
	call := dial(t, listener.Addr(), insecure.NewCredentials())
	_, first := call("map", makeOrder(codes.OK, "a", "b", "c"))
	for range 200 {
		expect(t, list(call("map", makeOrder(codes.OK, "a", "b", "c"))), list(codes.OK, first))
	}
	code, message := call("map", makeOrder(codes.OK, "a", "b"))
	expect(t, list(code, strings.HasPrefix(message, "key-reused: ")), list(codes.InvalidArgument, true))
	for code, wanted := range map[codes.Code]string{
		codes.NotFound: "[NotFound 1]", codes.Internal: "[Internal 1]", codes.Unauthenticated: "[Unauthenticated 2]",
		codes.ResourceExhausted: "[ResourceExhausted 2]", codes.Unavailable: "[FailedPrecondition 1]",
	} {
		payments.executions.Store(0)
		first, _ := call(code.String(), makeOrder(code))
		retry, _ := call(code.String(), makeOrder(code))
		expect(t, list(first, list(retry, payments.executions.Load())), list(code, wanted))
	}
}

func startConnect(t *testing.T, options ...idem.Option) *service {
	return start(t, setup{isHTTP2: true, options: options}, func(s *service, w http.ResponseWriter, r *http.Request) {
		connect.NewUnaryHandler(chargeMethod, func(ctx context.Context, in *connect.Request[order]) (*connect.Response[receipt], error) {
			<-s.gate
			out, err := new(shop).charge(ctx, in.Msg)
			if err != nil || ctx.Err() != nil {
				return nil, connect.NewError(connect.Code(status.Code(err)), errors.Join(err, ctx.Err()))
			}
			return connect.NewResponse(out.(*receipt)), nil
		}).ServeHTTP(w, r)
	})
}

func (s *service) callConnect(ctx context.Context, in *order, protocol connect.ClientOption) error {
	request := connect.NewRequest(in)
	request.Header().Set("Idempotency-Key", s.key)
	request.Header().Set("X-User", "alice")
	_, err := connect.NewClient[order, receipt](s.Client(), s.URL+chargeMethod, protocol).CallUnary(ctx, request)
	return err
}

func TestAConnectHandlerOutlivesItsClientInEachProtocol(t *testing.T) {
	for _, protocol := range []connect.ClientOption{connect.WithClientOptions(), connect.WithGRPC(), connect.WithGRPCWeb()} {
		s, ended := startConnect(t), make(chan error)
		ctx, giveUp := context.WithTimeout(t.Context(), patience)
		go func() { ended <- s.callConnect(ctx, makeOrder(codes.OK), protocol) }()
		s.awaitExecution()
		giveUp()
		expect(t, connect.CodeOf(receive(t, ended)), connect.CodeCanceled)
		s.openGate()
		expect(t, list(s.callConnect(t.Context(), makeOrder(codes.OK), protocol), s.executions.Load()), list(nil, 1))

		s.key = "declined"
		first := s.callConnect(t.Context(), makeOrder(codes.AlreadyExists), protocol)
		expect(t, list(connect.CodeOf(first), s.callConnect(t.Context(), makeOrder(codes.AlreadyExists), protocol)), list(connect.CodeAlreadyExists, first))
	}
}

func TestConnectsJSONMayHaveMaps(t *testing.T) {
	s := startConnect(t, idem.Set("fingerprint-body", "json"))
	s.openGate()
	for range 50 {
		expect(t, list(s.callConnect(t.Context(), makeOrder(codes.OK, "a", "b", "c"), connect.WithProtoJSON()), s.executions.Load()), list(nil, 1))
	}
}
