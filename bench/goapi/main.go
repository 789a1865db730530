// One API, alone or behind a guard. Each guard has every option that makes it safer. bench/go.py runs it.
//
// Usage:
//
//	api GUARD PORT REDIS-SOCKET LEDGER LOCK-MS
//	api open STORE-URI
//	api features PORT
//
// POST /charges answers 201 with a new id. The header Authorization names the caller. A request with X-Work-Ms first appends
// its key to the ledger, and then takes that long. After that, it panics if it has X-Panic. GET /executions counts the charges.
//
// With IDEM_BENCH_PPROF=127.0.0.1:6060, that address serves net/http/pprof.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	_ "net/http/pprof"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

const day = 24 * time.Hour

type api struct {
	address, redisSocket string
	ledger               *os.File
	lock                 time.Duration // if it is shorter than a day, a dead request's key is free after that time
	executions           atomic.Int64
}

// Each of these serves the API until it fails.
var servers = map[string]func(*api) error{
	"none":       func(a *api) error { return a.serve(func(next http.Handler) http.Handler { return next }) },
	"idem":       serveWithIdem,
	"setnx":      func(a *api) error { return a.serve(setNX(a.connect(), a.lock)) },
	"fiber-none": func(a *api) error { return a.serveFiber() },
	"fiber":      func(a *api) error { return a.serveFiber(fibersGuard(a.connect())) },
}

func main() {
	if len(os.Args) == 3 && os.Args[1] == "open" {
		must(timeOpen(os.Args[2]))
		return
	}
	if address := os.Getenv("IDEM_BENCH_PPROF"); address != "" {
		go func() { must(http.ListenAndServe(address, nil)) }()
	}
	if len(os.Args) == 3 && os.Args[1] == "features" {
		must(serveFeatures(os.Args[2]))
		return
	}
	if len(os.Args) != 6 || servers[os.Args[1]] == nil {
		log.Fatal("usage: api GUARD PORT REDIS-SOCKET LEDGER LOCK-MS, or: api open STORE-URI, or: api features PORT")
	}
	ledger, err := os.OpenFile(os.Args[4], os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	must(err)
	lock, err := time.ParseDuration(os.Args[5] + "ms")
	must(err)
	must(servers[os.Args[1]](&api{address: "127.0.0.1:" + os.Args[2], redisSocket: os.Args[3], ledger: ledger, lock: lock}))
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// connect allows a connection for each concurrent request of the benchmark, so that none waits for the pool.
func (a *api) connect() *redis.Client {
	return redis.NewClient(&redis.Options{Network: "unix", Addr: a.redisSocket, PoolSize: 64})
}

func caller(r *http.Request) string { return r.Header.Get("Authorization") }

type order struct {
	ID       string `json:"id"`
	Amount   int    `json:"amount"`
	Currency string `json:"currency"`
	Status   string `json:"status"`
	Binary   bool   `json:"binary,omitempty"`
}

var pid = os.Getpid()

// charge returns the response's type and body. Like a call to a payment provider, it gives up when ctx ends, although the
// charge has been made by then.
func (a *api) charge(ctx context.Context, header func(string) string, o order) (string, []byte, error) {
	o.ID, o.Status = fmt.Sprintf("ch_%d_%d", pid, a.executions.Add(1)), "succeeded"
	if work := header("X-Work-Ms"); work != "" {
		ms, err := strconv.Atoi(work)
		if err != nil {
			return "", nil, err
		}
		if _, err := fmt.Fprintln(a.ledger, header("Idempotency-Key")); err != nil {
			return "", nil, err
		}
		select {
		case <-time.After(time.Duration(ms) * time.Millisecond):
		case <-ctx.Done():
			return "", nil, ctx.Err()
		}
		if header("X-Panic") != "" {
			panic("the request has X-Panic")
		}
	}
	if o.Binary {
		body := []byte(o.ID)
		for b := range 256 {
			body = append(body, byte(b))
		}
		return "application/octet-stream", body, nil
	}
	body, err := json.Marshal(o)
	return "application/json", body, err
}

func (a *api) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var o order
	if err := json.NewDecoder(r.Body).Decode(&o); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	contentType, body, err := a.charge(r.Context(), r.Header.Get, o)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", contentType)
	w.WriteHeader(http.StatusCreated)
	w.Write(body)
}

func (a *api) serve(guard func(http.Handler) http.Handler) error {
	mux := http.NewServeMux()
	mux.Handle("POST /charges", guard(a))
	mux.HandleFunc("GET /executions", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, a.executions.Load()) })
	return http.ListenAndServe(a.address, mux)
}
