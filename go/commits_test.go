// These tests run twice: here on a mock, and through a link in tests/go on real databases. Each folder has its own type bank.

package idem_test

import (
	"bufio"
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/jackc/pgx/v5"

	"idem.invalid/middleware/idem"
)

func serve(t *testing.T, handler http.Handler) *service {
	return start(t, setup{outer: func(http.Handler) http.Handler { return handler }}, nil)
}

func (b *bank) serve(t *testing.T, handler http.HandlerFunc, options ...idem.Option) (*service, *journal) {
	i, log := open(t, b.uri, append(options, idem.User(userID))...)
	return serve(t, i.GuardTx(b.db)(handler)), log
}

// takeSteps ignores all errors. A step in upper case is SQL. A step that begins with "beside" takes a new handle, and "stale" the last
// closed one of pgx. "query" and "batch" choose pgx's method.
func takeSteps(ctx context.Context, steps []string) {
	tx, isPgx := idem.TxFrom(ctx)
	db, _ := idem.DBFrom(ctx)
	var own *sql.Tx
	var stale pgx.Tx
	for _, step := range steps {
		way, rest, _ := strings.Cut(step, " ")
		if way == "query" || way == "batch" {
			step = rest
		}
		switch step {
		case "write":
			step = "INSERT INTO entries VALUES ('" + rand.Text() + "')"
		case "violate":
			step = "INSERT INTO entries VALUES ('twin'), ('twin')"
		case "panic":
			panic(http.ErrAbortHandler)
		}
		switch {
		case way == "beside":
			takeSteps(ctx, []string{rest})
		case way == "stale":
			_, _ = stale.Exec(ctx, rest)
		case way == "query":
			_ = tx.QueryRow(ctx, step).Scan()
		case way == "batch":
			batch := &pgx.Batch{}
			batch.Queue(step)
			_ = tx.SendBatch(ctx, batch).Close()
		case isPgx && step == "begin":
			tx = must(tx.Begin(ctx))
		case isPgx && (step == "commit" || step == "rollback"):
			if step == "commit" {
				_ = tx.Commit(ctx)
			}
			_ = tx.Rollback(ctx)
			stale = tx
			tx, _ = idem.TxFrom(ctx)
		case isPgx:
			_, _ = tx.Exec(ctx, step)
		case step == "begin":
			own = must(db.BeginTx(ctx, nil))
		case step == "commit":
			_, own = own.Commit(), nil
		case step == "rollback":
			_, own = own.Rollback(), nil
		case own != nil:
			_, _ = own.Exec(step)
		default:
			_, _ = db.Exec(step)
		}
	}
}

func obeySteps(w http.ResponseWriter, r *http.Request) {
	takeSteps(r.Context(), strings.Split(r.Header.Get("X-Steps"), ", "))
	if name, value, ok := strings.Cut(r.Header.Get("X-Sets"), ": "); ok {
		w.Header().Set(name, value)
	}
	for status := range strings.FieldsSeq(r.Header.Get("X-Status")) {
		w.WriteHeader(must(strconv.Atoi(status)))
	}
	io.WriteString(w, "done")
	w.(http.Flusher).Flush()
}

func TestOnlyASuccessCommits(t *testing.T) {
	const executed, postgres, failed = "Idempotency-Outcome: executed", "pgx sql", "500 500 0"
	cases := []struct{ drivers, steps, status, sets, wanted, logs string }{
		{steps: "write", status: "201", wanted: "201 201 replayed 1"},
		{steps: "write", status: "204", wanted: "204 204 replayed 1"},
		{steps: "write", status: "400", wanted: "400 400 replayed 0"},
		{steps: "write", status: "402", wanted: "402 402 replayed 0"},
		{steps: "write", status: "429", wanted: "429 429 0"},
		{steps: "write", status: "503", wanted: "503 503 0"},
		{steps: "write", status: "429", sets: executed, wanted: "429 429 replayed 1"},
		{steps: "write", status: "200", sets: "Idempotency-Outcome: not-executed", wanted: "200 200 0"},
		{steps: "write", status: "200 500", wanted: failed, logs: "within its response"},
		{steps: "write", status: "201 400", wanted: failed},
		{steps: "write", status: "303 504", wanted: failed},
		{steps: "write", status: "200", sets: "Content-Length: 9", wanted: failed},
		{steps: "write", status: "200", sets: "Content-Type: application/grpc", wanted: failed, logs: "cannot commit a stream"},
		{steps: "write, panic", wanted: "cut off cut off 0"},
		{steps: "write", status: "302", sets: "Location: /login", wanted: "302 302 replayed 1"},
		{drivers: postgres, steps: "SELECT 1", status: "302", sets: "Location: /login", wanted: "302 302 0"},

		{steps: "write, violate", status: "409", wanted: "409 409 replayed 0"},
		{drivers: postgres, steps: "write, violate", status: "409", sets: executed, wanted: "409 409 replayed 0"},
		{drivers: postgres, steps: "write, violate", status: "201", wanted: failed, logs: "after a failed statement"},

		{steps: "begin, write, commit, begin, write, rollback, write", status: "201", wanted: "201 201 replayed 2"},
		{steps: "write, begin, violate, commit", status: "201", wanted: "201 201 replayed 1"},
		{steps: "begin, write, rollback", status: "402", wanted: "402 402 replayed 0"},
		{steps: "begin, write, commit", status: "402", wanted: "402 402 replayed 0", logs: "commit-undone"},
		{steps: "begin, write, commit", status: "500", wanted: failed},
		{steps: "begin, write", status: "201", wanted: failed, logs: "of its own open"},

		{drivers: "pgx", steps: "write, commit, write", status: "201", wanted: "201 201 replayed 2"},
		{drivers: "pgx", steps: "write, commit", status: "500", wanted: failed},
		{drivers: "pgx", steps: "SELECT 1, rollback", status: "200", wanted: "200 200 replayed 0"},
		{drivers: "pgx", steps: "write, rollback", status: "201", wanted: failed, logs: "has rolled its writes back"},
		{drivers: "pgx", steps: "write, rollback, write", status: "402", sets: executed, wanted: "402 402 replayed 1"},

		{steps: "write, COMMIT, write", status: "201", wanted: failed, logs: "must not send COMMIT"},
		{steps: "write, ROLLBACK, write", status: "201", wanted: failed},
		{steps: "write, SAVEPOINT a, write, ROLLBACK TO a", status: "201", wanted: "201 201 replayed 1"},
		{steps: "write, SELECT 1; ROLLBACK, write", status: "201", wanted: failed},
		{steps: "write, /* sqlc */ COMMIT, write", status: "201", wanted: failed},
		{steps: "INSERT INTO entries VALUES ('; commit;')", status: "201", wanted: "201 201 replayed 1"},
		{drivers: "pgx", steps: "batch COMMIT, query write", status: "201", wanted: failed},

		{steps: "begin, beside write, rollback", status: "201", wanted: failed, logs: "outside that transaction"},
		{steps: "begin, beside write, commit", status: "201", wanted: "201 201 replayed 1"},
		{steps: "write, begin, beside SELECT count(*) FROM entries, rollback", status: "201", wanted: "201 201 replayed 1"},
		{drivers: "pgx", steps: "query write, violate, commit", status: "201", wanted: failed},
		{drivers: "pgx", steps: "query violate, rollback", status: "200", wanted: "200 200 replayed 0"},
		{drivers: "pgx", steps: "batch write, beside rollback, commit", status: "201", wanted: failed},
		{drivers: "pgx", steps: "write, commit, SELECT 1, rollback", status: "201", wanted: "201 201 replayed 1"},
		{drivers: "pgx", steps: "begin, write, beside commit, rollback", status: "201", wanted: failed},
		{drivers: "pgx", steps: "begin, rollback, stale SELECT 1", status: "201", wanted: failed, logs: "after its Commit or Rollback"},
		{steps: "write", status: "200", sets: "Trailer:X-Sum: 1", wanted: failed},
		{steps: "write", status: "200", sets: "No Name: 1", wanted: "200 200 replayed 1"},
	}
	inEachBank(t, func(t *testing.T, b *bank) {
		s, log := b.serve(t, obeySteps, idem.Set("login-page", "/login"))
		s.Client().CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		for _, c := range cases {
			if c.drivers != "" && !strings.Contains(c.drivers, b.driver) {
				continue
			}
			headers := []string{"Idempotency-Key", rand.Text(), "X-Steps", c.steps, "X-Status", c.status, "X-Sets", c.sets}
			expect(t, list(c.steps, s.post(headers...), s.post(headers...), b.takeEntries()), list(c.steps, c.wanted))
			log.await(t, c.logs)
		}
		expect(t, strings.Contains(log.String(), "not-finished") || strings.Contains(log.String(), "autocommit"), false)
	})
}

func TestTheOptionOutcomeDecidesAsTheHeaderDoes(t *testing.T) {
	b := openBank(t, "postgres", "pgx")
	s, _ := b.serve(t, obeySteps, idem.Outcome(func(idem.Response) string { return "not-executed" }))
	expect(t, list(s.post("X-Steps", "write"), s.post("X-Steps", "write"), b.takeEntries()), list(200, 200, 0))
	s, _ = b.serve(t, obeySteps, idem.Outcome(func(idem.Response) string { return "executed" }))
	expect(t, list(s.post("X-Steps", "write", "X-Status", "402"), b.takeEntries()), list(402, 1))
}

func TestAContextHasItsTransactionUntilTheCommit(t *testing.T) {
	b := openBank(t, "memory", "sqlite")
	i, _ := open(t, b.uri)
	var kept context.Context
	nest := func() string {
		return describe(idem.OnceTx(kept, i, b.db, newJob(), func(context.Context, any) (string, error) { return "ran", nil }))
	}
	said := must(idem.OnceTx(t.Context(), i, b.db, newJob(), func(ctx context.Context, _ any) (string, error) {
		kept = context.WithoutCancel(ctx)
		return nest(), nil
	}))
	_, isOpen := idem.DBFrom(kept)
	expect(t, list(strings.Contains(said, "would commit separately"), isOpen, nest()), list(true, false, "ran"))
	_, err := idem.DB(new(http.Request).WithContext(kept)).Exec("SELECT 1")
	expect(t, err, "sql: database is closed")

	idem.OnceTx(t.Context(), i, b.db, newJob(), func(ctx context.Context, _ any) (string, error) {
		kept = ctx
		return "", io.EOF
	})
	_, keepsFromPool := idem.DBFrom(kept)
	expect(t, keepsFromPool, true)
}

func TestAReadHasNoTransactionButAWriteWithoutAKeyHas(t *testing.T) {
	s, _ := openBank(t, "postgres", "pgx").serve(t, func(w http.ResponseWriter, r *http.Request) {
		_, ok := idem.TxFrom(r.Context())
		w.Header().Set("X-Has-Transaction", fmt.Sprint(ok))
	}, idem.Required(false))
	for method, wanted := range map[string]bool{"GET": false, "HEAD": false, "OPTIONS": false, "POST": true, "PUT": true, "PATCH": true, "DELETE": true} {
		request := s.request("", "Idempotency-Key", "")
		request.Method = method
		expect(t, list(method, s.send(request).Header.Get("X-Has-Transaction")), list(method, wanted))
	}
}

func TestAnAnswerPastTheTransactionCommitsNothing(t *testing.T) {
	b := openBank(t, "postgres", "pgx")
	i, log := open(t, b.uri, idem.User(userID), idem.Required(false))
	guard := i.GuardTx(b.db)
	s := serve(t, http.HandlerFunc(func(outer http.ResponseWriter, r *http.Request) {
		guard(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			takeSteps(r.Context(), []string{"write"})
			http.Error(outer, "declined", http.StatusPaymentRequired)
		})).ServeHTTP(outer, r)
	}))
	expect(t, list(s.post(), s.post(), s.post("Idempotency-Key", ""), b.takeEntries()), list(402, 402, 402, 0))
	log.await(t, "past GuardTx")
}

// ---- jobs ----

func (b *bank) runJob(t *testing.T, i *idem.Idem, job idem.Job, result any, err error) string {
	return describe(idem.OnceTx(t.Context(), i, b.db, job, func(ctx context.Context, _ any) (any, error) {
		takeSteps(ctx, []string{"begin", "write", "commit"})
		return result, err
	}))
}

func TestAJobCommitsOnlyWithItsResult(t *testing.T) {
	inEachBank(t, func(t *testing.T, b *bank) {
		i, _ := open(t, b.uri, idem.MaxResponse(1024))
		job := newJob()
		expect(t, b.runJob(t, i, job, "", io.EOF), "error: EOF")
		expect(t, b.runJob(t, i.With(idem.Repeatable()), job, "", io.EOF), "error: EOF")
		expect(t, strings.Contains(b.runJob(t, i, job, make(chan int), nil), "cannot be stored"), true)
		expect(t, strings.Contains(b.runJob(t, i, job, strings.Repeat("x", 2000), nil), "exceeds MaxResponse"), true)
		func() {
			defer func() { expect(t, recover(), http.ErrAbortHandler) }()
			idem.OnceTx(t.Context(), i, b.db, job, func(ctx context.Context, _ any) (any, error) {
				takeSteps(ctx, []string{"write", "panic"})
				return nil, nil
			})
		}()
		expect(t, list(b.runJob(t, i, job, "a", nil), b.runJob(t, i, job, "b", nil), run(t, i, job, "c", nil)), "[a a a]")
		expect(t, b.takeEntries(), 1)
	})
}

func TestAJobThatFailedWithoutATransactionStaysInDoubt(t *testing.T) {
	b := openBank(t, "postgres", "pgx")
	i, _ := open(t, b.uri)
	job := newJob()
	expect(t, list(run(t, i, job, "", io.EOF), b.runJob(t, i, job, "a", nil)), list("error: EOF", "outcome-unknown"))
}

func TestPreparedStatementsAndQueriesRunInTheTransaction(t *testing.T) {
	b := openBank(t, "postgres", "sql")
	i, _ := open(t, b.uri)
	for failure, entries := range map[error]int{io.EOF: 0, nil: 1} {
		idem.OnceTx(t.Context(), i, b.db, newJob(), func(ctx context.Context, db *sql.DB) (any, error) {
			const hasWritten = "SELECT pg_current_xact_id_if_assigned() IS NOT NULL"
			var before, after bool
			must(0, db.QueryRow(hasWritten).Scan(&before))
			must(must(db.Prepare("INSERT INTO entries VALUES ($1)")).Exec("a"))
			must(0, must(db.Prepare(hasWritten)).QueryRow().Scan(&after))
			_, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelSerializable})
			expect(t, list(before, after, strings.Contains(fmt.Sprint(err), "set the level with idem.Isolated")), list(false, true, true))
			return nil, failure
		})
		expect(t, b.takeEntries(), entries)
	}
}

// ---- GuardTx and ExactlyOnce alike ----

func exactlyOnce(db *sql.DB, handler http.HandlerFunc) http.Handler {
	return idem.ExactlyOnce(db, func(w http.ResponseWriter, r *http.Request, _ *sql.Tx) error {
		handler(w, r)
		return nil
	})
}

// A teller guards handlers with a transaction.
type teller struct {
	db    *sql.DB
	idem  *idem.Idem
	log   *journal
	guard func(http.HandlerFunc) http.Handler
}

func inBothForms(t *testing.T, test func(*testing.T, teller)) {
	for _, form := range []string{"GuardTx", "ExactlyOnce"} {
		t.Run(form, func(t *testing.T) {
			b := openBank(t, "postgres", "sql")
			db := b.db.(*sql.DB)
			i, log := open(t, b.uri, idem.User(userID), idem.MaxBody(1024))
			log.expect("has not used the guard's transaction") // These handlers write nothing.
			test(t, teller{db, i, log, func(handler http.HandlerFunc) http.Handler {
				if form == "GuardTx" {
					return i.GuardTx(db)(handler)
				}
				return i.With(idem.Transaction()).Guard(exactlyOnce(db, handler))
			}})
		})
	}
}

func (s *service) expectBurstToSucceed() {
	s.t.Helper()
	var answers []<-chan answer
	for range 24 {
		answers = append(answers, s.postLater(s.request("{}", "Idempotency-Key", rand.Text(), "X-Steps", "write")))
	}
	for _, each := range answers {
		expect(s.t, receive(s.t, each), 200)
	}
}

func TestAPoolOfOneServesABurst(t *testing.T) {
	inBothForms(t, func(t *testing.T, x teller) {
		x.db.SetMaxOpenConns(1)
		serve(t, x.guard(func(http.ResponseWriter, *http.Request) {})).expectBurstToSucceed()
	})
}

func TestTransactionsTakeAllFreeConnectionsButOne(t *testing.T) {
	inBothForms(t, func(t *testing.T, x teller) {
		x.db.SetMaxOpenConns(6)
		defer must(x.db.Conn(t.Context())).Close() // as for LISTEN
		begun, gate := make(chan bool, 5), make(chan bool)
		guarded := x.guard(func(_ http.ResponseWriter, r *http.Request) {
			begun <- true
			select {
			case <-gate:
			case <-r.Context().Done():
			}
		})
		put := func(ctx context.Context) {
			guarded.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "PUT", "/", nil))
		}
		var running sync.WaitGroup
		defer running.Wait()
		defer close(gate)
		for range 4 {
			running.Go(func() { put(t.Context()) })
			receive(t, begun)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		put(ctx)
		expect(t, list(len(begun), x.db.Ping()), list(0, nil))
		x.log.await(t, "no connection of the pool has become free")
	})
}

func TestAnUploadWithoutAKeyHoldsNoConnectionAndArrivesAsItIs(t *testing.T) {
	inBothForms(t, func(t *testing.T, x teller) {
		put := func(body io.Reader) string {
			w := httptest.NewRecorder()
			x.guard(func(w http.ResponseWriter, r *http.Request) {
				body, err := io.ReadAll(r.Body)
				fmt.Fprint(w, len(body), err)
			}).ServeHTTP(w, httptest.NewRequest("PUT", "/", body))
			return w.Body.String()
		}
		body, client := io.Pipe()
		go func() {
			io.WriteString(client, "half")
			client.CloseWithError(fmt.Errorf("left with %d connections in use", x.db.Stats().InUse))
		}()
		expect(t, put(body), "4 left with 0 connections in use")
		expect(t, put(iotest.OneByteReader(strings.NewReader(strings.Repeat("x", 3000)))), "3000 <nil>")
	})
}

func TestAJobIsWarnedOfOnlyBeforeTheRoutesCommit(t *testing.T) {
	for _, isInside := range []bool{false, true} {
		inBothForms(t, func(t *testing.T, x teller) {
			later := make(chan context.Context, 1)
			serve(t, x.guard(func(_ http.ResponseWriter, r *http.Request) {
				if later <- context.WithoutCancel(r.Context()); isInside {
					must(idem.Once(r.Context(), x.idem.With(forADay), newJob(), returning("paid", nil)))
				}
			})).post()
			must(idem.Once(<-later, x.idem.With(forADay), newJob(), returning("mailed", nil)))
			must(0, x.idem.Close(t.Context())) // It writes all warnings.
			expect(t, strings.Contains(x.log.String(), "job-in-transaction"), isInside)
		})
	}
}

func TestOnceTxWithinExactlyOnceIsWarnedOfAndGetsTheLastConnection(t *testing.T) {
	b := openBank(t, "postgres", "sql")
	db := b.db.(*sql.DB)
	db.SetMaxOpenConns(2)
	i, log := open(t, b.uri, idem.User(userID))
	s := serve(t, i.With(idem.Transaction()).Guard(exactlyOnce(db, func(_ http.ResponseWriter, r *http.Request) {
		write := func(ctx context.Context) (any, error) {
			return idem.OnceTx(ctx, i, db, newJob(), func(context.Context, any) (any, error) { return nil, nil })
		}
		must(write(r.Context()))
		must(idem.Once(r.Context(), i, newJob(), write))
	})))
	expect(t, s.post(), 200)
	log.await(t, "job-in-transaction")
}

// serveFiltered guards a transaction that commits body, and then lets filter write the response.
func serveFiltered(t *testing.T, b *bank, body string, filter func(http.ResponseWriter, string), options ...idem.Option) *service {
	i, _ := open(t, b.uri, append(options, idem.User(userID))...)
	handler := exactlyOnce(b.db.(*sql.DB), func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, body) })
	s := serve(t, i.With(idem.Transaction()).Guard(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		held := httptest.NewRecorder()
		handler.ServeHTTP(held, r)
		filter(w, held.Body.String())
	})))
	s.idem = i
	return s
}

func hideSecret(w http.ResponseWriter, body string) {
	io.WriteString(w, strings.ReplaceAll(body, "secret", "******"))
}

func TestClientsGetABodyAsItWasChangedAfterTheCommit(t *testing.T) {
	b := openBank(t, "postgres", "sql")
	for _, start := range []string{"", strings.Repeat("x", 2000)} {
		s := serveFiltered(t, b, start+"secret", hideSecret, idem.MaxResponse(1024))
		expect(t, s.post().body, start+"******")
		// Only a record in PostgreSQL can exceed MaxResponse.
		if retry := s.post(); start == "" || b.uri != "memory:" {
			expect(t, list(retry, retry.body), list("200 replayed", start+"******"))
		}
	}
}

func TestClientsGetTheStatusThatWasSetAfterTheCommit(t *testing.T) {
	b := openBank(t, "postgres", "sql")
	for status, body := range map[int]string{200: "", 201: "******", 403: "forbidden"} {
		s := serveFiltered(t, b, "secret", func(w http.ResponseWriter, _ string) {
			w.WriteHeader(status)
			io.WriteString(w, body)
		})
		first, retry := s.post(), s.post()
		expect(t, list(first, first.body, retry, retry.body), list(status, body, status, "replayed", body))
	}
}

func TestADuplicateAfterTheCommitWaitsForTheFinalBody(t *testing.T) {
	committed, gate := make(chan bool, 1), make(chan bool)
	s := serveFiltered(t, openBank(t, "postgres", "sql"), "secret", func(w http.ResponseWriter, body string) {
		committed <- true
		<-gate
		hideSecret(w, body)
	})
	openGate := sync.OnceFunc(func() { close(gate) })
	defer openGate()
	first := s.postLater(s.request("{}"))
	receive(t, committed)
	duplicate := s.postLater(s.request("{}"))
	await(t, "the duplicate", func() bool { return len(duplicate) > 0 || s.idem.Stats(t.Context()).Waiters > 0 })
	openGate()
	expect(t, list(receive(t, first).body, receive(t, duplicate).body), "[****** ******]")
}

func TestAHandlerBeginsInTimeToExtendTheDeadlineOfItsUpload(t *testing.T) {
	inBothForms(t, func(t *testing.T, x teller) {
		for _, ctx := range []context.Context{
			context.WithValue(t.Context(), http.ServerContextKey, &http.Server{ReadTimeout: time.Nanosecond}),
			context.WithValue(t.Context(), http.ServerContextKey, &http.Server{ReadTimeout: 20 * time.Millisecond}),
			context.WithValue(t.Context(), http.ServerContextKey, &http.Server{WriteTimeout: 20 * time.Millisecond}),
			nearDeadline{t.Context()},
		} {
			start := time.Now()
			rest, client := io.Pipe()
			defer client.Close()
			begun, read := make(chan bool, 1), make(chan string, 1)
			go func() {
				w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "PUT", "/", io.MultiReader(strings.NewReader("one "), rest))
				if server, ok := ctx.Value(http.ServerContextKey).(*http.Server); ok && server.WriteTimeout > 0 {
					r.ProtoMajor = 2
				}
				x.guard(func(w http.ResponseWriter, r *http.Request) {
					begun <- true
					io.Copy(w, r.Body)
				}).ServeHTTP(w, r)
				read <- w.Body.String()
			}()
			for len(begun) == 0 && time.Since(start) < 10*time.Second {
				client.Write(nil) // ends one read
			}
			receive(t, begun)
			io.WriteString(client, "two ")
			io.WriteString(client, "three")
			client.Close()
			expect(t, receive(t, read), "one two three")
		}
	})
}

// This also checks that HTTP/1 lets an expired deadline be extended before the first write, which net/http does not promise.
func TestAnUploadThatOutlastsTheWriteTimeoutOfHTTP1HoldsNoConnection(t *testing.T) {
	inBothForms(t, func(t *testing.T, x teller) {
		var arrived strings.Builder
		var controller *http.ResponseController
		handler := x.guard(func(w http.ResponseWriter, _ *http.Request) {
			must(0, controller.SetWriteDeadline(time.Time{}))
			io.WriteString(w, arrived.String())
		})
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			controller = http.NewResponseController(w)
			r.Body = io.NopCloser(io.TeeReader(iotest.OneByteReader(r.Body), &arrived))
			handler.ServeHTTP(w, r)
		}))
		server.Config.WriteTimeout = time.Nanosecond
		server.Start()
		defer server.Close()
		response := must(server.Client().Do(must(http.NewRequest("PUT", server.URL, strings.NewReader("whole")))))
		defer response.Body.Close()
		expect(t, string(must(io.ReadAll(response.Body))), "whole")
	})
}

// A nearDeadline never comes, however busy the machine is.
type nearDeadline struct{ context.Context }

func (nearDeadline) Deadline() (time.Time, bool) { return time.Now().Add(time.Second), true }

// putHalf sends half a body, and then stalls or closes its side of the connection.
func putHalf(handler http.Handler, closes bool) (status int) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !closes {
			must(0, http.NewResponseController(w).SetReadDeadline(time.Now().Add(10*time.Millisecond)))
		}
		handler.ServeHTTP(w, r)
	}))
	defer server.Close()
	client := must(net.Dial("tcp", server.Listener.Addr().String())).(*net.TCPConn)
	defer client.Close()
	io.WriteString(client, "PUT / HTTP/1.1\r\nHost: shop\r\nContent-Length: 8\r\n\r\nhalf")
	if closes {
		must(0, client.CloseWrite())
	}
	return must(http.ReadResponse(bufio.NewReader(client), nil)).StatusCode
}

func TestAHandlerAnswersAFailedUploadItself(t *testing.T) {
	inBothForms(t, func(t *testing.T, x teller) {
		for _, closes := range []bool{false, true} {
			status := putHalf(x.guard(func(w http.ResponseWriter, r *http.Request) {
				before := r.Context().Err()
				body, err := io.ReadAll(r.Body)
				expect(t, list(before, string(body), err != nil, r.Context().Err()), list(nil, "half", true, context.Canceled))
				w.WriteHeader(http.StatusRequestTimeout)
			}), closes)
			expect(t, status, 408)
		}
	})
}

func TestAFailedUploadCommitsNothing(t *testing.T) {
	inEachBank(t, func(t *testing.T, b *bank) {
		i, _ := open(t, b.uri, idem.User(userID))
		for answered, wanted := range map[int]int{201: 500, 400: 400} {
			status := putHalf(i.GuardTx(b.db)(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				takeSteps(r.Context(), []string{"write"})
				io.Copy(io.Discard, r.Body)
				w.WriteHeader(answered)
			})), false)
			expect(t, list(status, b.takeEntries()), list(wanted, 0))
		}
	})
}

func TestNoTransactionBeginsWhileAnUploadIsSilent(t *testing.T) {
	inBothForms(t, func(t *testing.T, x teller) {
		ctx := context.WithValue(t.Context(), http.ServerContextKey, &http.Server{ReadTimeout: time.Second})
		body, client := io.Pipe()
		defer client.Close()
		silence := time.AfterFunc(700*time.Millisecond, func() { client.Close() })
		hasWaited := false
		x.guard(func(http.ResponseWriter, *http.Request) {
			hasWaited = !silence.Stop()
			client.Close()
		}).ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "PUT", "/", body))
		expect(t, hasWaited, true)
	})
}

func TestAnUploadWithoutAKeyIsNotHeldInMemory(t *testing.T) {
	b := openBank(t, "postgres", "sql")
	i, _ := open(t, b.uri, idem.User(userID))
	large := strings.Repeat("x", 15<<20)
	measure := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	var heaps []int64
	handler := i.GuardTx(b.db)(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		takeSteps(r.Context(), []string{"write"})
		heaps = append(heaps, measure())
		expect(t, must(io.Copy(io.Discard, r.Body)), r.ContentLength)
	}))
	for _, body := range []string{large[:2<<20], large} {
		handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("PUT", "/", strings.NewReader(body)))
	}
	runtime.KeepAlive(large)
	expect(t, heaps[1]-heaps[0] < 5<<20, true)
}
