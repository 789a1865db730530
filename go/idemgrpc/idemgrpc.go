// Package idemgrpc guards the unary methods of grpc-go 1.64 or later.
//
//	i, err := idem.Open(uri, idemgrpc.User(userID))
//	guard := idemgrpc.Wrap(i.Guard, pb.Payments_Charge_FullMethodName)
//	server := grpc.NewServer(grpc.ChainUnaryInterceptor(login, guard))
//
// A client sends its key as the metadata "idempotency-key".
package idemgrpc

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"idem.invalid/middleware/idem"
	"idem.invalid/middleware/idem/internal/adapter"
)

// User is [idem.User] for a login that keeps its user in the call's context.
func User(id func(context.Context) string, more ...func(context.Context) string) idem.Option {
	return idem.User(From(id), adapter.ConvertAll(more, From)...)
}

// From converts a function for another option, as in idem.Scope(idemgrpc.From(apiKey)).
func From(find func(context.Context) string) func(*http.Request) string {
	if find == nil {
		return nil // The option that gets this nil reports the mistake.
	}
	return func(r *http.Request) string { return find(r.Context()) }
}

// SetOutcome lets a handler override the outcome that Idem derives from the gRPC status. With
// "executed", the handler's error is replayed. With "not-executed", the retry runs. SetOutcome does
// nothing in a call that has not passed [Wrap].
func SetOutcome(ctx context.Context, outcome string) {
	if current, ok := ctx.Value(callKey{}).(*call); ok {
		current.outcome.Store(&outcome)
	}
}

// Wrap makes an interceptor from i.Guard or i.GuardTx(db), for the methods with these full names.
// Put it after the login and all permission checks, because a replay skips what follows it. Put it
// before an interceptor that turns errors into statuses, because Idem must see the status.
//
// A retry gets the first call's message or status, but not its metadata. A guarded handler has no
// deadline and is not canceled, so that it finishes for the retry.
//
// Wrap panics if the guard lacks an option, or a name is not that of a unary method.
func Wrap(guard func(http.Handler) http.Handler, method string, more ...string) grpc.UnaryServerInterceptor {
	methods := append([]string{method}, more...)
	for _, name := range methods {
		checkMethod(name)
	}
	guarded := guard(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Context().Value(callKey{}).(*call).run(w, r)
	}))
	return func(ctx context.Context, in any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		if !slices.Contains(methods, info.FullMethod) {
			return handler(ctx, in)
		}
		current := &call{ctx: ctx, in: in, handler: handler}
		r, err := current.makeRequest(info.FullMethod)
		if err != nil {
			return nil, status.Errorf(codes.Internal, "idem: cannot compare the request: %v", err)
		}
		return current.serve(guarded, r)
	}
}

// checkMethod looks for a wrong name, which would leave its method unguarded.
func checkMethod(name string) {
	parts := strings.Split(name, "/")
	if len(parts) != 3 || parts[0] != "" || parts[1] == "" || parts[2] == "" {
		panic(fmt.Sprintf(`idem: %q is not a full method name: write it as "/shop.Payments/Charge"`, name))
	}
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(parts[1]))
	service, isService := found.(protoreflect.ServiceDescriptor)
	// Only warn about an unknown service, because it may be written by hand instead of generated.
	if err != nil || !isService {
		slog.Warn("idem: this method's service is not in any generated protobuf code. "+
			"Check the name's spelling, because a wrong name guards nothing.", "method", name)
		return
	}
	method := service.Methods().ByName(protoreflect.Name(parts[2]))
	if method == nil || method.IsStreamingClient() || method.IsStreamingServer() {
		panic(fmt.Sprintf("idem: %s has no unary method %s, and only those can be guarded", parts[1], parts[2]))
	}
}

// A call is one gRPC call, which is presented to the guard as an HTTP request.
type call struct {
	ctx     context.Context
	in      any
	handler grpc.UnaryHandler
	outcome atomic.Pointer[string]

	// out and err are the handler's results, and own is their encoding as an HTTP response. own is
	// nil until the handler returns.
	out any
	err error
	own *response
}

type callKey struct{}

// withoutDeadline hides its parent's deadline, but is still canceled with the parent, so that a
// duplicate stops waiting when its client leaves. The guard does not pass that cancellation on to the
// handler.
type withoutDeadline struct{ context.Context }

func (withoutDeadline) Deadline() (time.Time, bool) { return time.Time{}, false }

// makeRequest turns the call into an HTTP request. It re-encodes the message deterministically, so that
// a retry has the same bytes. Clients encode map entries in random order.
func (current *call) makeRequest(method string) (*http.Request, error) {
	message, err := asMessage(current.in)
	if err != nil {
		return nil, err
	}
	body, err := proto.MarshalOptions{Deterministic: true}.Marshal(message)
	if err != nil {
		return nil, err
	}
	ctx := context.WithValue(withoutDeadline{current.ctx}, callKey{}, current)
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, method, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	incoming, _ := metadata.FromIncomingContext(ctx)
	for name, values := range incoming {
		// Leave out the transport's headers. Idem stores a call without a content type or a
		// host, so a retry that included either would count as a different request.
		isOfTransport := strings.HasPrefix(name, ":") || strings.HasPrefix(name, "content-") ||
			name == "x-forwarded-host"
		if !isOfTransport && !strings.HasSuffix(name, "-bin") {
			r.Header[http.CanonicalHeaderKey(name)] = values
		}
	}
	return r, nil
}

func (current *call) serve(guarded http.Handler, r *http.Request) (out any, err error) {
	// The guard can abort a large response with a panic. Recover from it here, because gRPC, unlike
	// net/http, does not recover from panics.
	defer func() {
		if current.own == nil {
			return
		}
		if reason := recover(); reason == http.ErrAbortHandler {
			out, err = nil, status.Error(codes.Unavailable, "The reply was lost. Retry with the same key.")
		} else if reason != nil {
			panic(reason)
		}
	}()
	answer := &response{header: http.Header{}}
	guarded.ServeHTTP(answer, r)
	if own := current.own; own != nil && own.status == answer.status && bytes.Equal(own.body, answer.body) {
		return current.out, current.err // Outer interceptors get the handler's own error.
	}
	if replayed := answer.header.Get("Idempotent-Replayed"); replayed != "" {
		// This fails if the client has left, or an outer interceptor has sent the header.
		_ = grpc.SetHeader(current.ctx, metadata.Pairs("idempotent-replayed", replayed))
	}
	return answer.decode()
}

func (current *call) run(w http.ResponseWriter, r *http.Request) {
	ctx := r.Context()
	isGuarded := r.Header.Get("Idempotency-Attempt") != ""
	if deadline, ok := current.ctx.Deadline(); ok && !isGuarded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}
	current.out, current.err = current.handler(ctx, current.in)
	current.own = encode(current.out, current.err)
	if outcome := current.outcome.Load(); outcome != nil {
		w.Header().Set("Idempotency-Outcome", *outcome)
	}
	w.Header().Set("Content-Type", protobufType)
	w.WriteHeader(current.own.status)
	_, _ = w.Write(current.own.body) // If this write fails, the guard sends its own answer.
}
