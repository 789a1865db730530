package idem_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"reflect"
	"sync"
	"testing"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/stdlib"

	"idem.invalid/middleware/idem"
)

type (
	parcel struct {
		Name  string
		Grams int
	}
	mood   string
	digits []byte

	// cents scans itself in pgx's way.
	cents struct{ Count int64 }

	// A fussyScanner refuses every value, which pgx's codec for JSON would accept.
	fussyScanner struct{ Name string }
)

func (c *cents) ScanInt64(value pgtype.Int8) error { c.Count = value.Int64; return nil }
func (*fussyScanner) Scan(any) error               { return errors.New("refused") }

var scans = []struct {
	query  string
	target any // a pointer to the type
}{
	{"'{1,2}'::bigint[]", new([]int64)},
	{`'{"a,b",NULL,""}'::text[]`, new([]*string)},
	{"'{{1,2},{3,4}}'::int[]", new([][]int)},
	{"'{1,2}'::int[]", new([2]int)},
	{"'{1,2}'::int2[]", new(pgtype.FlatArray[byte])},
	{"'{1,2}'::int2[]", new([]byte)},
	{"'{1,2}'::int2[]", new(digits)},
	{"'{}'::int[]", new([]int)},
	{"NULL::int[]", new([]int)},
	{"NULL::int[]", new(*[]int)},
	{"'{NULL}'::int[]", new([]int)},
	{"'{a}'::text[]", new([]int)},
	{"'{2027-01-02 03:04:05+01}'::timestamptz[]", new([]time.Time)},
	{`'{"\\x00ff"}'::bytea[]`, new([][]byte)},
	{`'{"Name":"a","Grams":2}'::jsonb`, new(parcel)},
	{`'{"Name":"a"}'::json`, new(*parcel)},
	{`'{"Name":"a"}'::json`, new(map[string]any)},
	{`'{"Name":"a"}'::json`, new(json.RawMessage)},
	{`'{"Name":"a"}'::json`, new(*fussyScanner)},
	{`'"a"'::json`, new(string)},
	{`'["a"]'::jsonb`, new([]string)},
	{`NULL::jsonb`, new(parcel)},
	{"int4range(1, 5)", new(pgtype.Range[pgtype.Int4])},
	{"'10.0.0.0/8'::cidr", new(netip.Prefix)},
	{"'0f8fad5b-d9cb-469f-a165-70867728950e'::uuid", new(uuid.UUID)},
	{"'0f8fad5b-d9cb-469f-a165-70867728950e'::uuid", new([16]byte)},
	{"7::bigint", new(cents)},
	{"7::int2", new(string)},
	{"7.5", new(int)},
	{"NULL::int", new(int)},
	{"NULL::int", new(sql.Null[int])},
	{`'\x00ff'::bytea`, new(pgtype.PreallocBytes)},
	{"'1 hour'::interval", new(time.Duration)},
	{"'2027-01-02'::date", new(*time.Time)},
	{"'{1}'::int[]", new(any)},

	// The application has registered these types with its connections.
	{"ROW('a', 2)::parcel", new(parcel)},
	{"ARRAY[ROW('a', 2)::parcel]", new([]parcel)},
	{`'glad'::"Mood"`, new(mood)},
	{`'{glad,sad}'::"Mood"[]`, new([]mood)},

	// It has not registered this type.
	{"'{s,m}'::size[]", new([]string)},
}

func openWithOwnTypes(t *testing.T) *sql.DB {
	must(openBank(t, "memory", "sql").reader.Exec(`DROP TYPE IF EXISTS parcel, "Mood", size;
		CREATE TYPE parcel AS (name text, grams int);
		CREATE TYPE "Mood" AS ENUM ('glad', 'sad');
		CREATE TYPE size AS ENUM ('s', 'm')`))
	db := stdlib.OpenDB(*must(pgx.ParseConfig(findURI(t, "database"))), stdlib.OptionAfterConnect(func(ctx context.Context, conn *pgx.Conn) error {
		for _, name := range []string{"parcel", "_parcel", `"Mood"`, `"Mood"[]`} {
			conn.TypeMap().RegisterType(must(conn.LoadType(ctx, name)))
		}
		return nil
	}))
	t.Cleanup(func() { db.Close() })
	return db
}

// scanAll returns each value or error of scans.
func scanAll(db *sql.DB) (results []string) {
	for _, each := range scans {
		target := reflect.New(reflect.TypeOf(each.target).Elem()).Interface()
		err := db.QueryRow("SELECT " + each.query).Scan(target)
		results = append(results, fmt.Sprintf("%s into %T: %s %v", each.query, target, must(json.Marshal(target)), err))
	}
	return results
}

func TestATransactionScansWhatPgxScansWithoutIdem(t *testing.T) {
	db := openWithOwnTypes(t)
	b := &bank{uri: findURI(t, "postgres"), db: db}
	s, _ := b.serve(t, func(w http.ResponseWriter, r *http.Request) { json.NewEncoder(w).Encode(scanAll(idem.DB(r))) })
	var ofHandler []string
	expect(t, json.Unmarshal([]byte(s.post().body), &ofHandler), nil)
	i, _ := open(t, b.uri)
	ofJob := must(idem.OnceTx(t.Context(), i, db, newJob(), func(_ context.Context, tx *sql.DB) ([]string, error) { return scanAll(tx), nil }))
	for n, wanted := range scanAll(db) {
		if ofHandler[n] != wanted || ofJob[n] != wanted {
			t.Errorf("\nwithout Idem: %s\nGuardTx:      %s\nOnceTx:       %s", wanted, ofHandler[n], ofJob[n])
		}
	}
}

func TestGoroutinesMayScanArraysBetweenOtherStatements(t *testing.T) {
	b := &bank{uri: findURI(t, "postgres"), db: openWithOwnTypes(t)}
	s, _ := b.serve(t, func(w http.ResponseWriter, r *http.Request) {
		db, workers := idem.DB(r), sync.WaitGroup{}
		for range 4 {
			workers.Go(func() {
				rows := must(must(db.Prepare(`SELECT ARRAY[n], '{sad}'::"Mood"[] FROM generate_series(1, 5) AS n`)).Query())
				for rows.Next() {
					var numbers []int
					var moods []mood
					must(0, rows.Scan(&numbers, &moods))
					must(db.Exec(`INSERT INTO entries SELECT gen_random_uuid() WHERE $1::int[] > '{3}' AND $2::"Mood"[] = '{sad}'`, numbers, moods))
				}
			})
		}
		workers.Wait()
		var count string
		must(0, db.QueryRow("SELECT count(*) FROM entries").Scan(&count))
		io.WriteString(w, count)
	})
	expect(t, s.post().body, 8)
}

func TestRowsThatOutliveTheirTransactionDoNotUseItsConnection(t *testing.T) {
	b, left := openBank(t, "memory", "sql"), make(chan *sql.Rows, 1)
	var numbers []int
	s, _ := b.serve(t, func(_ http.ResponseWriter, r *http.Request) {
		rows := must(idem.DB(r).Query("SELECT '{1}'::int[]"))
		rows.Next()
		must(0, rows.Scan(&numbers))
		left <- rows
	})
	expect(t, s.post(), 200)
	rows := receive(t, left)
	defer rows.Close()
	expect(t, errors.Is(rows.Scan(&numbers), sql.ErrTxDone), true)
}

// Bare pgx refuses this, but behind a wrapper of its driver, database/sql does it.
func TestATextColumnFillsAUUID(t *testing.T) {
	const text = "0f8fad5b-d9cb-469f-a165-70867728950e"
	s, _ := openBank(t, "memory", "sql").serve(t, func(w http.ResponseWriter, r *http.Request) {
		var id uuid.UUID
		err := idem.DB(r).QueryRow("SELECT $1::text", text).Scan(&id)
		fmt.Fprint(w, id, err)
	})
	expect(t, s.post().body, text+" <nil>")
}

func TestAnotherDriverScansAsWithoutIdem(t *testing.T) {
	b := openBank(t, "memory", "sqlite")
	s, _ := b.serve(t, func(w http.ResponseWriter, r *http.Request) {
		var id uuid.UUID
		must(0, idem.DB(r).QueryRow("SELECT '0f8fad5b-d9cb-469f-a165-70867728950e'").Scan(&id))
		fmt.Fprint(w, id, idem.DB(r).QueryRow("SELECT '[1]'").Scan(new([]int)))
	})
	expect(t, s.post().body, fmt.Sprint("0f8fad5b-d9cb-469f-a165-70867728950e ", b.reader.QueryRow("SELECT '[1]'").Scan(new([]int))))
}
