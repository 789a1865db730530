//go:build unix && !aix && !solaris

package engine

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"idem.invalid/middleware/idem/internal/wire"
)

// mockSQLite is a driver, its connection, its statement and its rows. Each statement calls duringStatement.
type mockSQLite struct{ driver.Stmt }

var duringStatement func() error

func (m mockSQLite) Open(string) (driver.Conn, error)          { return m, nil }
func (m mockSQLite) Prepare(string) (driver.Stmt, error)       { return m, nil }
func (m mockSQLite) Query([]driver.Value) (driver.Rows, error) { return m, duringStatement() }
func (mockSQLite) Begin() (driver.Tx, error)                   { return nil, errors.ErrUnsupported }
func (mockSQLite) NumInput() int                               { return 0 }
func (mockSQLite) Columns() []string                           { return nil }
func (mockSQLite) Next([]driver.Value) error                   { return io.EOF }
func (mockSQLite) Close() error                                { return nil }

func init() { sql.Register("sqlite", mockSQLite{}) }

func TestAConnectionThatHasWaitedOrFailedGoesOnTakingAndFreeingTheSecondLock(t *testing.T) {
	path, one, other := filepath.Join(t.TempDir(), "idem.sqlite3"), &database{}, &database{}
	for _, d := range []*database{one, other} {
		if answer, text := d.obey(wire.OutSqlOpen, []byte(path)); answer != wire.InSqlDone {
			t.Fatal(answer, string(text))
		}
		defer d.close()
	}
	run := func(d *database, wanted uint32, meanwhile func() error) {
		t.Helper()
		duringStatement = meanwhile
		if answer, text := d.obey(wire.OutSqlRun, wire.Writer{}.Text("INSERT").Text("")); answer != wanted {
			t.Fatalf("the answer is %d instead of %d: %s", answer, wanted, text)
		}
	}
	succeed := func() error { return nil }
	keepEachOtherOut := func() {
		t.Helper()
		run(one, wire.InSqlDone, func() error { run(other, wire.InSqlBusy, succeed); return nil })
		run(other, wire.InSqlDone, func() error { run(one, wire.InSqlBusy, succeed); return nil })
	}
	keepEachOtherOut()
	keepEachOtherOut()

	run(one, wire.InSqlFailed, func() error { return errors.New("disk I/O error") })
	keepEachOtherOut()

	// A directory cannot be opened for writing, so the lock fails.
	if err := errors.Join(os.Remove(path+"-lock"), os.Mkdir(path+"-lock", 0o700)); err != nil {
		t.Fatal(err)
	}
	run(one, wire.InSqlFailed, succeed)
	if err := os.Remove(path + "-lock"); err != nil {
		t.Fatal(err)
	}
	keepEachOtherOut()
}
