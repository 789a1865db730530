package idemgrpc_test

import (
	"context"
	"fmt"
	"log"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"idem.invalid/middleware/idem"
	"idem.invalid/middleware/idem/idemgrpc"
)

func Example() {
	const uri = "memory:" // In production, use Redis or PostgreSQL.
	type userKey struct{}
	userID := func(ctx context.Context) string {
		id, _ := ctx.Value(userKey{}).(string) // Your login has put it there.
		return id
	}
	i, err := idem.Open(uri, idemgrpc.User(userID))
	if err != nil {
		log.Fatal(err)
	}
	defer i.Close(context.Background())

	// Use it as in grpc.NewServer(grpc.ChainUnaryInterceptor(login, guard)).
	guard := idemgrpc.Wrap(i.Guard, "/shop.Payments/Charge")

	// The rest stands in for that server and its client.
	var charges int32
	charge := func(context.Context, any) (any, error) {
		charges++
		return wrapperspb.Int32(charges), nil
	}
	ctx := context.WithValue(context.Background(), userKey{}, "7")
	ctx = metadata.NewIncomingContext(ctx, metadata.Pairs("idempotency-key", "order-1"))
	method := &grpc.UnaryServerInfo{FullMethod: "/shop.Payments/Charge"}
	for range 2 {
		reply, err := guard(ctx, wrapperspb.String("10 EUR"), method, charge)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println("charge", reply.(*wrapperspb.Int32Value).Value)
	}
	// Output:
	// charge 1
	// charge 1
}
