package idem_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"idem.invalid/middleware/idem"
)

func TestTheRoundTripsOfOneInsert(t *testing.T) {
	for _, driver := range []string{"pgx", "sql"} {
		t.Run(driver, func(t *testing.T) {
			store, database := startRelay(t, findURI(t, "postgres")), startRelay(t, findURI(t, "database"))
			t.Setenv("IDEM_TEST_POSTGRES", store.uri)
			t.Setenv("IDEM_TEST_DATABASE", database.uri)
			b := openBank(t, "postgres", driver)
			i, _ := open(t, b.uri, idem.User(userID))
			s := serve(t, i.GuardTx(b.db)(http.HandlerFunc(obeySteps)))
			write := func(ctx context.Context, _ any) (any, error) {
				takeSteps(ctx, []string{"write"})
				return nil, nil
			}
			for name, insert := range map[string]func(){
				"route": func() { s.post("Idempotency-Key", rand.Text(), "X-Steps", "write") },
				"job":   func() { must(idem.OnceTx(t.Context(), i, b.db, newJob(), write)) },
			} {
				var counts []int32 // Some also have a login, a preparation or periodic work.
				for range 32 {
					store.trips.Store(0)
					database.trips.Store(0)
					insert()
					counts = append(counts, store.trips.Load()+database.trips.Load())
				}
				slices.Sort(counts)
				expect(t, list(name, counts[len(counts)/4], b.takeEntries()), list(name, map[string]int{"route": 9, "job": 8}[name], 32))
			}
		})
	}
}

// A receipt counts how often it is decoded.
type receipt struct{ Total int }

var receiptsDecoded int

func (r *receipt) UnmarshalJSON([]byte) error {
	receiptsDecoded++
	r.Total = 7
	return nil
}

func TestATransactionDecodesItsResultOnce(t *testing.T) {
	b, job := openBank(t, "postgres", "pgx"), newJob()
	i, _ := open(t, b.uri)
	write := func(ctx context.Context, _ any) (receipt, error) {
		takeSteps(ctx, []string{"write"})
		return receipt{7}, nil
	}
	for range 2 {
		receiptsDecoded = 0
		result := must(idem.OnceTx(t.Context(), i, b.db, job, write))
		expect(t, list(result.Total, receiptsDecoded), list(7, 1))
	}
	expect(t, b.takeEntries(), 1)
}

func TestTransactionsWorkBehindPgBouncer(t *testing.T) {
	for _, mode := range []string{"exec", "simple_protocol", "cache_describe"} {
		b := openBank(t, "postgres", "pgx")
		pool := must(pgxpool.New(t.Context(), findURI(t, "pooler")+"?pool_max_conns=8&default_query_exec_mode="+mode))
		t.Cleanup(pool.Close)
		b.db = pool
		s, _ := b.serve(t, obeySteps)
		expect(t, list(s.post("X-Steps", "write, SELECT 1; END"), b.takeEntries()), list(500, 0))
		s.expectBurstToSucceed()
		expect(t, b.takeEntries(), 24)
	}
}

// A statementLog is a tracer of pgx.
type statementLog struct{ journal }

func (l *statementLog) TraceQueryStart(ctx context.Context, _ *pgx.Conn, query pgx.TraceQueryStartData) context.Context {
	fmt.Fprintln(l, query.SQL)
	return ctx
}

func (*statementLog) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// Pgpool-II follows a transaction by these two statements.
func TestBeginAndCommitAreStatementsOfTheirOwn(t *testing.T) {
	b, sent := openBank(t, "postgres", "pgx"), &statementLog{}
	config := must(pgxpool.ParseConfig(findURI(t, "database")))
	config.ConnConfig.Tracer = sent
	pool := must(pgxpool.NewWithConfig(t.Context(), config))
	t.Cleanup(pool.Close)
	b.db = pool
	s, _ := b.serve(t, obeySteps)
	expect(t, s.post("X-Steps", "write"), 200)
	statements := strings.Split(strings.TrimSpace(sent.String()), "\n")
	expect(t, list(statements[0], statements[len(statements)-1]), list("begin", "commit"))
}

// Each job takes a lock of the program before its first statement, and PgBouncer has three connections.
func TestManyJobsFinishBehindASmallPoolOfPgBouncer(t *testing.T) {
	const jobs = 32
	b := openBank(t, "postgres", "pgx")
	i, _ := open(t, b.uri)
	pool := must(pgxpool.New(t.Context(), findURI(t, "pooler")+"?pool_max_conns=10&default_query_exec_mode=exec"))
	t.Cleanup(pool.Close)
	var stock sync.Mutex
	results := make(chan string, jobs)
	for range jobs {
		go func() {
			results <- describe(idem.OnceTx(t.Context(), i, pool, newJob(), func(ctx context.Context, _ pgx.Tx) (string, error) {
				for range 2 {
					stock.Lock()
					takeSteps(ctx, []string{"write"})
					stock.Unlock()
				}
				return "done", nil
			}))
		}()
	}
	for range jobs {
		expect(t, receive(t, results), "done")
	}
	expect(t, b.takeEntries(), 2*jobs)
}

// With the simple protocol, pgx writes the values into a statement's text.
func TestAnIdleConnectionShowsNoCookie(t *testing.T) {
	b := openBank(t, "postgres", "pgx")
	pool := must(pgxpool.New(t.Context(), findURI(t, "database")+"?application_name=cookies&pool_max_conns=1&default_query_exec_mode=simple_protocol"))
	t.Cleanup(pool.Close)
	b.db = pool
	s, _ := b.serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Set-Cookie", "session=secret")
		obeySteps(w, r)
	})
	expect(t, s.post("X-Steps", "write"), 200)
	var shown string
	err := b.reader.QueryRow("SELECT query FROM pg_stat_activity WHERE application_name = 'cookies'").Scan(&shown)
	expect(t, list(shown, err), list("commit", nil))
}

func TestARollbackThatIdemCannotSeeLeavesNoRecord(t *testing.T) {
	b := openBank(t, "postgres", "pgx")
	i, _ := open(t, b.uri)
	job := newJob()
	said := describe(idem.OnceTx(t.Context(), i, b.db, job, func(ctx context.Context, tx pgx.Tx) (string, error) {
		_, err := tx.Conn().Exec(ctx, "ROLLBACK")
		return "lost", err
	}))
	expect(t, list(strings.Contains(said, "must not send COMMIT"), b.runJob(t, i, job, "again", nil)), list(true, "again"))
}

type serializablePool struct{ *pgxpool.Pool }

func (p serializablePool) BeginTx(ctx context.Context, options pgx.TxOptions) (pgx.Tx, error) {
	options.IsoLevel = pgx.Serializable
	return p.Pool.BeginTx(ctx, options)
}

func TestATransactionKeepsItsIsolationLevel(t *testing.T) {
	b := openBank(t, "postgres", "pgx")
	i, _ := open(t, b.uri)
	for _, db := range []idem.Database{idem.Isolated(b.db, sql.LevelSerializable), serializablePool{b.db.(*pgxpool.Pool)}} {
		expect(t, describe(idem.OnceTx(t.Context(), i, db, newJob(), func(ctx context.Context, tx pgx.Tx) (level string, err error) {
			err = tx.QueryRow(ctx, "SHOW transaction_isolation").Scan(&level)
			return level, err
		})), "serializable")
	}
}
