// Package idem runs an HTTP handler or a job at most once for each key, and gives every retry the
// first result.
//
// A client sends the header Idempotency-Key with a POST, and repeats it when it retries. Put a
// guard between your login and your handler:
//
//	i, err := idem.Open(os.Getenv("IDEM_STORE_URI"), idem.User(userID))
//	if err != nil {
//		log.Fatal(err)
//	}
//	defer i.Close(context.Background())
//
//	mux.Handle("POST /charges", login(i.Guard(charge)))
//
// userID returns the id that your login has checked, or "" for a guest. The store is redis://HOST
// or postgres://HOST/DATABASE, and all replicas must share it. In tests, use "memory:".
//
// # Keys in doubt
//
// If the process dies in a handler, Idem cannot know whether the work was done. The key is then in
// doubt, and its retries get 409 until an operator resolves it with [RunCommand]. An
// unresolved doubt lasts seven days, or its [TTL] if that is longer. A ttl below one day is obeyed
// exactly. If all the work is in PostgreSQL, [Idem.GuardTx] and [OnceTx] avoid doubts.
//
// # Beyond keys
//
// [Contract] recognizes the duplicates of webhooks and of double clicks, which have no key. [Once]
// runs a job from a queue, and needs a [TTL]. If middleware saves your sessions, give it to [Sessions].
//
// # Other libraries
//
// The subpackages idemgin, idemecho4, idemecho5 and idemgrpc put a guard into those frameworks, and
// idemprometheus exports metrics. The page docs/go.md of Idem's manual has a complete program.
package idem
