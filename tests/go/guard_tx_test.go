package idem_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"io"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"idem.invalid/middleware/idem"
)

// A bank is a store, and a database with the table "entries".
type bank struct {
	uri, driver string
	db          idem.Database
	reader      *sql.DB
}

func openBank(t *testing.T, store, driver string) *bank {
	b := &bank{uri: "memory:", driver: driver}
	if store != "memory" {
		b.uri = findURI(t, store)
	}
	if driver == "sqlite" {
		b.reader = must(sql.Open("sqlite3", filepath.Join(t.TempDir(), "db")+"?_sync=0"))
	} else {
		b.reader = must(sql.Open("pgx", findURI(t, "database")))
	}
	t.Cleanup(func() { b.reader.Close() })
	must(b.reader.Exec("DROP TABLE IF EXISTS entries; CREATE TABLE entries (name text PRIMARY KEY)"))
	if b.db = b.reader; driver == "pgx" {
		pool := must(pgxpool.New(t.Context(), findURI(t, "database")))
		t.Cleanup(pool.Close)
		b.db = pool
	}
	return b
}

func inEachBank(t *testing.T, test func(*testing.T, *bank)) {
	for _, name := range []string{"postgres pgx", "postgres sql", "memory pgx", "memory sql", "memory sqlite"} {
		store, driver, _ := strings.Cut(name, " ")
		t.Run(name, func(t *testing.T) { test(t, openBank(t, store, driver)) })
	}
}

// takeEntries empties the table, and returns the number of its rows.
func (b *bank) takeEntries() int64 {
	return must(must(b.reader.Exec("DELETE FROM entries")).RowsAffected())
}

// A program keeps a connection for itself, as for LISTEN.
func TestHandlersThatAlsoUseThePoolDoNotFreezeIt(t *testing.T) {
	for size, kept := range map[int]int{2: 0, 4: 1} {
		b := openBank(t, "memory", "pgx")
		pool := must(pgxpool.New(t.Context(), findURI(t, "database")+"?pool_max_conns="+strconv.Itoa(size)))
		t.Cleanup(pool.Close)
		for range kept {
			defer must(pool.Acquire(t.Context())).Release()
		}
		b.db = pool
		s, _ := b.serve(t, func(w http.ResponseWriter, r *http.Request) {
			obeySteps(w, r)
			must(0, pool.Ping(t.Context()))
		})
		s.expectBurstToSucceed()
	}
}

func TestOnlyTheFirstClientOfATransactionGetsAHiddenHeader(t *testing.T) {
	s, _ := openBank(t, "postgres", "pgx").serve(t, obeySteps, idem.Set("hide-headers", "X-Token"))
	for _, wanted := range []string{"new", ""} {
		expect(t, s.post("X-Steps", "write", "X-Sets", "X-Token: new").Header.Get("X-Token"), wanted)
	}
}

func TestACommittedPageKeepsThePolicyThatAllowsItsScript(t *testing.T) {
	const name = "Content-Security-Policy"
	b := openBank(t, "postgres", "pgx")
	i, _ := open(t, b.uri, idem.User(userID))
	page := i.GuardTx(b.db)(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		idem.Tx(r)
		io.WriteString(w, w.Header().Get(name))
	}))
	s := serve(t, before(func(w http.ResponseWriter, r *http.Request) *http.Request {
		w.Header().Set(name, "script-src 'nonce-"+rand.Text()+"'")
		return r
	})(page))
	first, retry := s.post(), s.post()
	expect(t, list(retry, retry.Header.Get(name)), list("200 replayed", first.body))
}

func TestPostgresRefusesACommitWithinOtherSQL(t *testing.T) {
	for _, driver := range []string{"pgx", "sql"} {
		b := openBank(t, "postgres", driver)
		s, _ := b.serve(t, obeySteps)
		expect(t, list(s.post("X-Steps", "write, SELECT 1; END, write"), b.takeEntries()), list(500, 0))
	}
}

func TestAHandlerThatFailsOutsideItsTransactionIsWarnedOf(t *testing.T) {
	s, log := openBank(t, "postgres", "pgx").serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(500) })
	s.post()
	log.await(t, "has not used the guard's transaction")

	alone := setup{uri: findURI(t, "postgres"), with: []idem.Option{idem.Transaction()}}
	s = start(t, alone, func(_ *service, w http.ResponseWriter, _ *http.Request) { w.WriteHeader(500) })
	s.post()
	s.log.await(t, "Use GuardTx instead")
}

// A lossyPool loses the answer to each commit.
type (
	lossyPool struct{ *pgxpool.Pool }
	lossyTx   struct{ pgx.Tx }
)

func (p lossyPool) BeginTx(ctx context.Context, options pgx.TxOptions) (pgx.Tx, error) {
	return lossyTx{must(p.Pool.BeginTx(ctx, options))}, nil
}

func (tx lossyTx) Commit(ctx context.Context) error { return errors.Join(tx.Tx.Commit(ctx), io.EOF) }

func TestACommitCountsAlthoughItsAnswerIsLost(t *testing.T) {
	b := openBank(t, "postgres", "pgx")
	b.db = lossyPool{b.db.(*pgxpool.Pool)}
	s, _ := b.serve(t, obeySteps)
	i, _ := open(t, b.uri)
	expect(t, list(s.post("X-Steps", "write"), b.runJob(t, i, newJob(), "a", nil), b.takeEntries()), list(200, "a", 2))
}

// ---- databases ----

func withDB(t *testing.T, db idem.Database, work func(*sql.DB) error) string {
	i, _ := open(t, findURI(t, "postgres"))
	return describe(idem.OnceTx(t.Context(), i, db, newJob(), func(_ context.Context, db *sql.DB) (string, error) { return "done", work(db) }))
}

func TestTheTransactionServesCodeThatWasWrittenForAPool(t *testing.T) {
	b := openBank(t, "postgres", "sql")
	expect(t, withDB(t, b.db, func(db *sql.DB) error {
		insert := must(db.Prepare("INSERT INTO entries VALUES ($1)"))
		defer insert.Close()
		var group sync.WaitGroup
		defer group.Wait()
		rows := must(db.Query("SELECT unnest($1::text[]), NULL::int, ''::bytea", []string{"a", "b", "c"}))
		for rows.Next() {
			var name string
			var missing *int
			var empty []byte
			expect(t, list(rows.Scan(&name, &missing, &empty), missing == nil, empty != nil), list(nil, true, true))
			must(insert.Exec(name))
			group.Go(func() { must(insert.Exec(name + name)) })
		}
		return rows.Err()
	}), "done")
	expect(t, b.takeEntries(), 6)
}

func TestWhatASavepointCannotDoIsRefused(t *testing.T) {
	b := openBank(t, "postgres", "sql")
	serialize := func(db *sql.DB) error {
		tx, err := db.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelSerializable})
		if err != nil {
			return err
		}
		return tx.Commit()
	}
	overlap := func(db *sql.DB) error {
		defer must(db.Begin()).Rollback()
		_, err := db.Begin()
		return err
	}
	for words, said := range map[string]string{
		"done":                             withDB(t, idem.Isolated(b.db, sql.LevelSerializable), serialize),
		"set the level with idem.Isolated": withDB(t, b.db, serialize),
		"second transaction":               withDB(t, b.db, overlap),
		"of another handler or job":        withDB(t, b.db, func(db *sql.DB) error { return errors.New(withDB(t, db, nil)) }),
		"must take a pgx.Tx":               withDB(t, &pgxpool.Pool{}, nil),
		"not *sql.Tx":                      withDB(t, &sql.Tx{}, nil),
		"is nil":                           withDB(t, (*sql.DB)(nil), nil),
	} {
		if !strings.Contains(said, words) {
			t.Errorf("%q lacks %q", said, words)
		}
	}
}
