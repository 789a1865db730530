package main

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"idem.invalid/middleware/idem"
)

type receiptLine struct {
	Number int     `json:"number"`
	SKU    string  `json:"sku"`
	Text   string  `json:"text"`
	Net    float64 `json:"net"`
}

type receipt struct {
	ID    int64         `json:"id"`
	Lines []receiptLine `json:"lines"`
}

// features is the API of ../features/README.md.
type features struct {
	idem       *idem.Idem // nil without a store
	pool       *pgxpool.Pool
	executions atomic.Int64
}

func readNumber(r *http.Request, name string) int {
	number, _ := strconv.Atoi(r.URL.Query().Get(name)) // A missing number counts as 0.
	return number
}

func (f *features) makeReceipt(r *http.Request) receipt {
	lines := make([]receiptLine, 10*readNumber(r, "kb"))
	for n := range lines {
		lines[n] = receiptLine{n, "SKU-" + strconv.Itoa(n*7919%1000000), "Blue cotton shirt, size M, with a pocket", 19.99 + float64(n)}
	}
	return receipt{f.executions.Add(1), lines}
}

func (f *features) insert(ctx context.Context, tx pgx.Tx, r *http.Request) (receipt, error) {
	_, err := tx.Exec(ctx, "INSERT INTO orders (total) VALUES (1)")
	return f.makeReceipt(r), err
}

func (f *features) insertAndCommit(r *http.Request, _ any) (result receipt, err error) {
	err = pgx.BeginFunc(r.Context(), f.pool, func(tx pgx.Tx) (err error) {
		result, err = f.insert(r.Context(), tx, r)
		return err
	})
	return result, err
}

func respond(w http.ResponseWriter, result receipt, err error) {
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(result)
}

// handleJSON parses the request, and sends the receipt that work makes.
func handleJSON(work func(r *http.Request, order any) (receipt, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var order any
		var result receipt
		err := json.NewDecoder(r.Body).Decode(&order)
		if err == nil {
			result, err = work(r, order)
		}
		respond(w, result, err)
	}
}

func (f *features) sendEvents(w http.ResponseWriter, r *http.Request) {
	event := []byte("data: " + strings.Repeat("x", 192) + "\n\n")
	io.Copy(io.Discard, r.Body)
	f.executions.Add(1)
	w.Header().Set("Content-Type", "text/event-stream")
	for range readNumber(r, "events") {
		w.Write(event)
		http.NewResponseController(w).Flush()
	}
}

func (f *features) takeUpload(w http.ResponseWriter, r *http.Request) {
	file, _, err := r.FormFile("file")
	if err == nil {
		defer file.Close()
		_, err = io.Copy(io.Discard, file)
	}
	respond(w, f.makeReceipt(r), err)
}

func (f *features) takeForm(w http.ResponseWriter, r *http.Request) {
	respond(w, f.makeReceipt(r), r.ParseForm())
}

func findCart(r *http.Request) string {
	cookie, err := r.Cookie("cart")
	if err != nil {
		return ""
	}
	return cookie.Value
}

type gzipWriter struct {
	http.ResponseWriter
	compressor *gzip.Writer
}

func (w gzipWriter) WriteHeader(status int) {
	w.Header().Del("Content-Length")
	w.ResponseWriter.WriteHeader(status)
}

func (w gzipWriter) Write(data []byte) (int, error) { return w.compressor.Write(data) }

func compress(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		compressor := gzip.NewWriter(w)
		defer compressor.Close()
		w.Header().Set("Content-Encoding", "gzip")
		next.ServeHTTP(gzipWriter{w, compressor}, r)
	}
}

func (f *features) guard(next http.HandlerFunc, options ...idem.Option) http.Handler {
	if f.idem == nil {
		return next
	}
	return f.idem.With(options...).Guard(next)
}

func (f *features) addJobsAndTransactions(mux *http.ServeMux) {
	jobs := f.idem.With(idem.TTL(30 * day))
	describe := func(r *http.Request, order any) idem.Job {
		return idem.Job{Queue: "receipt", Key: r.Header.Get("Idempotency-Key"), Input: order}
	}
	mux.Handle("POST /jobs", handleJSON(func(r *http.Request, order any) (receipt, error) {
		return idem.Once(r.Context(), jobs, describe(r, order), func(context.Context) (receipt, error) { return f.makeReceipt(r), nil })
	}))
	if f.pool == nil {
		return
	}
	mux.Handle("POST /job-transactions", handleJSON(func(r *http.Request, order any) (receipt, error) {
		return idem.OnceTx(r.Context(), jobs, f.pool, describe(r, order), func(ctx context.Context, tx pgx.Tx) (receipt, error) { return f.insert(ctx, tx, r) })
	}))
	mux.Handle("POST /transactions", f.idem.GuardTx(f.pool)(handleJSON(func(r *http.Request, _ any) (receipt, error) {
		return f.insert(r.Context(), idem.Tx(r), r)
	})))
}

func serveFeatures(port string) (err error) {
	f := &features{}
	if store := os.Getenv("STORE"); store != "" {
		if f.idem, err = idem.Open(store, idem.User(caller)); err != nil {
			return err
		}
	}
	if database := os.Getenv("DATABASE"); database != "" {
		if f.pool, err = pgxpool.New(context.Background(), database); err != nil {
			return err
		}
	}
	order := handleJSON(func(r *http.Request, _ any) (receipt, error) { return f.makeReceipt(r), nil })

	mux := http.NewServeMux()
	mux.HandleFunc("GET /executions", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, f.executions.Load()) })
	mux.HandleFunc("GET /health", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	mux.Handle("POST /orders", f.guard(order))
	mux.Handle("POST /compressed", compress(f.guard(order)))
	mux.Handle("POST /streams", f.guard(f.sendEvents))
	mux.Handle("POST /uploads", f.guard(f.takeUpload))
	mux.Handle("POST /slow", f.guard(func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(20 * time.Millisecond)
		order(w, r)
	}))
	mux.Handle("POST /hooks", f.guard(order, idem.Contract("stripe-webhooks")))
	mux.Handle("POST /forms", f.guard(f.takeForm, idem.Contract("double-submit"), idem.User(caller)))
	mux.Handle("POST /checkouts", idem.NoteArrival(f.guard(f.takeForm, idem.Contract("checkout"), idem.Key(findCart))))
	if f.idem != nil {
		f.addJobsAndTransactions(mux)
	} else {
		mux.Handle("POST /jobs", order)
		mux.Handle("POST /job-transactions", handleJSON(f.insertAndCommit))
		mux.Handle("POST /transactions", handleJSON(f.insertAndCommit))
	}
	return http.ListenAndServe("127.0.0.1:"+port, mux)
}
