package idem_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"idem.invalid/middleware/idem"
	"idem.invalid/middleware/idem/idemgrpc"
)

var asAlice = idemgrpc.User(func(context.Context) string { return "alice" })

func (s *shop) listen(t *testing.T, guard grpc.UnaryServerInterceptor) func(string, *order) (codes.Code, string) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go s.makeServer(t, grpc.ChainUnaryInterceptor(guard)).Serve(listener)
	return dial(t, listener.Addr(), insecure.NewCredentials())
}

// intercept makes a call as a server does, and returns its error.
func intercept(ctx context.Context, guard middleware, key string, handler func(context.Context) (any, error)) error {
	if key != "" {
		ctx = metadata.NewIncomingContext(ctx, metadata.Pairs("idempotency-key", key))
	}
	info := &grpc.UnaryServerInfo{FullMethod: health.Health_Check_FullMethodName}
	_, err := idemgrpc.Wrap(guard, info.FullMethod)(ctx, &order{}, info, func(ctx context.Context, _ any) (any, error) { return handler(ctx) })
	return err
}

var succeed = returning[any](&receipt{}, nil)

func TestGRPCRunsConcurrentDuplicatesOnce(t *testing.T) {
	i, _ := open(t, "memory:", idem.User(userID)) // Metadata are headers.
	payments := &shop{}
	call := payments.listen(t, idemgrpc.Wrap(i.Guard, chargeMethod))
	var clients sync.WaitGroup
	for number := range 40 {
		clients.Go(func() {
			if code, text := call(fmt.Sprint(number%4), makeOrder(codes.OK)); code != codes.OK {
				t.Error(code, text)
			}
		})
	}
	clients.Wait()
	expect(t, payments.executions.Load(), 4)
}

func TestGRPCKeepsUsersApart(t *testing.T) {
	i, _ := open(t, "memory:", idemgrpc.User(func(ctx context.Context) string { return ctx.Value(userKey{}).(string) }))
	call := func(user string, code codes.Code) codes.Code {
		return status.Code(intercept(context.WithValue(t.Context(), userKey{}, user), i.Guard, "1", returning[any](&receipt{}, status.Error(code, ""))))
	}
	expect(t, list(call("alice", codes.NotFound), call("bob", codes.OK), call("alice", codes.OK), call("", codes.OK)), "[NotFound OK NotFound Unauthenticated]")
}

func TestGRPCHidesTheClientsEndOnlyFromAGuardedHandler(t *testing.T) {
	i, _ := open(t, "memory:", asAlice, idem.Required(false))
	for _, key := range []string{"", "1"} {
		ctx, hangUp := context.WithTimeout(t.Context(), patience)
		defer hangUp()
		err := intercept(ctx, i.Guard, key, func(ctx context.Context) (any, error) {
			hangUp()
			_, hasDeadline := ctx.Deadline()
			expect(t, list(hasDeadline, ctx.Err() != nil), list(key == "", key == ""))
			return nil, io.EOF
		})
		expect(t, err, io.EOF)
	}
}

func TestGRPCAnswersTheRetryOfEachEnd(t *testing.T) {
	i, _ := open(t, "memory:", asAlice, idem.MaxResponse(4096))
	for _, each := range []struct {
		out     any
		err     error
		outcome string
		retry   codes.Code // It is OK if the retry runs.
	}{
		{err: status.Error(codes.ResourceExhausted, "slow down"), retry: codes.OK},
		{err: status.Error(codes.ResourceExhausted, "slow down"), outcome: "executed", retry: codes.ResourceExhausted},
		{err: status.Error(codes.ResourceExhausted, "received message larger than max"), retry: codes.ResourceExhausted},
		{err: status.Error(codes.Unavailable, ""), outcome: "not-executed", retry: codes.OK},
		{err: status.Error(codes.NotFound, "\xff"), retry: codes.NotFound},
		{err: context.DeadlineExceeded, retry: codes.FailedPrecondition},
		{out: wrapperspb.Bytes(make([]byte, 200_000)), retry: codes.AlreadyExists},
		{out: "no message", retry: codes.Internal},
	} {
		key := rand.Text()
		first := intercept(t.Context(), i.Guard, key, func(ctx context.Context) (any, error) {
			if each.outcome != "" {
				idemgrpc.SetOutcome(ctx, each.outcome)
			}
			return each.out, each.err
		})
		expect(t, list(first, status.Code(intercept(t.Context(), i.Guard, key, succeed))), list(each.err, each.retry))
	}
}

func TestGRPCPassesOnlyAHandlersPanicOn(t *testing.T) {
	aborting := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			next.ServeHTTP(w, r)
			panic(http.ErrAbortHandler)
		})
	}
	expect(t, status.Code(intercept(t.Context(), aborting, "1", succeed)), codes.Unavailable)

	i, _ := open(t, "memory:", asAlice)
	defer func() {
		expect(t, list(recover(), status.Code(intercept(t.Context(), i.Guard, "1", succeed))), "[a bug Internal]")
	}()
	intercept(t.Context(), i.Guard, "1", func(context.Context) (any, error) { panic("a bug") })
}

func TestGRPCCommitsOnlyASuccess(t *testing.T) {
	i, _ := open(t, os.Getenv("IDEM_TEST_POSTGRES"), asAlice)
	pool, key := must(pgxpool.New(t.Context(), os.Getenv("IDEM_TEST_DATABASE"))), rand.Text()
	defer pool.Close()
	must(pool.Exec(t.Context(), "CREATE TABLE IF NOT EXISTS calls (key text)"))
	for _, failure := range []error{io.EOF, nil, nil} {
		expect(t, intercept(t.Context(), i.GuardTx(pool), key, func(ctx context.Context) (any, error) {
			tx, _ := idem.TxFrom(ctx)
			must(tx.Exec(ctx, "INSERT INTO calls VALUES ($1)", key))
			return &receipt{}, failure
		}), failure)
	}
	expect(t, must(pool.Exec(t.Context(), "DELETE FROM calls WHERE key = $1", key)).RowsAffected(), 1)
}

func TestGRPCRefusesANameThatWouldGuardNothing(t *testing.T) {
	i, _ := open(t, "memory:", asAlice)
	for _, name := range []string{"Check", "grpc.health.v1.Health/Check", "/grpc.health.v1.Health/check", health.Health_Watch_FullMethodName} {
		t.Run(name, func(t *testing.T) {
			defer func() { expect(t, strings.HasPrefix(fmt.Sprint(recover()), "idem: "), true) }()
			idemgrpc.Wrap(i.Guard, name)
		})
	}
}
