package idem

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/jackc/pgx/v5"
)

// A Database is where [Idem.GuardTx] and [OnceTx] begin their transactions. It is a *pgxpool.Pool,
// a *sql.DB, a type that embeds one of those, a *gorm.DB, or the result of [Isolated].
type Database any

// Isolated sets the isolation level of the transactions that Idem begins in db. If a transaction
// conflicts with another, its work fails, and runs again on a retry.
func Isolated(db Database, level sql.IsolationLevel) Database { return isolated{db, level} }

type isolated struct {
	db    Database
	level sql.IsolationLevel
}

type pgxPool interface {
	BeginTx(context.Context, pgx.TxOptions) (pgx.Tx, error)
}

type sqlPool interface {
	BeginTx(context.Context, *sql.TxOptions) (*sql.Tx, error)
}

// A pool is a Database that has been checked. Either pgx or sql is nil.
type pool struct {
	pgx   pgxPool
	sql   sqlPool
	level sql.IsolationLevel

	hasResolver bool
	// The caller is already in a transaction, so the new transaction may use the pool's last free
	// connection.
	isNested bool
}

func findPool(db Database) (pool, error) {
	if value := reflect.ValueOf(db); value.Kind() == reflect.Pointer && value.IsNil() {
		return pool{}, errors.New("the database is nil: open it first")
	}
	switch db := db.(type) {
	case isolated:
		found, err := findPool(db.db)
		found.level = db.level
		return found, err
	case *pgx.Conn:
		return pool{}, errors.New("a *pgx.Conn has only one transaction at a time: use a *pgxpool.Pool")
	case pgxPool:
		return pool{pgx: db}, nil
	case *sql.Conn:
		return pool{}, errors.New("a *sql.Conn has only one transaction at a time: use its *sql.DB")
	case sqlPool:
		if isWithinTransaction(db) {
			return pool{}, errors.New("the database argument is the transaction of another handler or job, " +
				"which commits later: pass the pool instead")
		}
		return pool{sql: db}, nil
	case interface{ DB() (*sql.DB, error) }:
		inner, err := db.DB()
		if err != nil {
			return pool{}, err
		}
		found, err := findPool(inner)
		found.hasResolver = hasResolver(db)
		return found, err
	}
	return pool{}, fmt.Errorf("the database must be a *pgxpool.Pool of pgx 5, a *sql.DB or a *gorm.DB, not %T", db)
}

// hasResolver looks for dbresolver in the public field Plugins of a *gorm.DB.
func hasResolver(db any) bool {
	orm := reflect.Indirect(reflect.ValueOf(db))
	if orm.Kind() != reflect.Struct {
		return false
	}
	field, isFound := orm.Type().FieldByName("Plugins")
	name := reflect.ValueOf("gorm:db_resolver")
	if !isFound || field.Type.Kind() != reflect.Map || field.Type.Key() != name.Type() {
		return false
	}
	plugins, err := orm.FieldByIndexErr(field.Index)
	return err == nil && plugins.MapIndex(name).IsValid()
}

func (p pool) warnOfResolver(r *route) {
	if p.hasResolver {
		r.logger.Warn("not-finished", "GORM's plugin dbresolver sends statements outside Idem's "+
			"transaction, so a failure does not roll their rows back, and a retry writes them again. "+
			"Give GuardTx, OnceTx and their work a *gorm.DB without that plugin "+
			"(docs/packages/go-frameworks.md).", nil)
	}
}

// findGauge finds the method Stat of a pgxpool by its name. Importing pgxpool would give every user
// of Idem its dependencies.
func findGauge(db any) poolGauge {
	if !reflect.ValueOf(db).Comparable() { // admit uses db as a map key, so db must be comparable.
		return gaugeNothing
	}
	if opened, ok := db.(interface{ Stats() sql.DBStats }); ok {
		return gaugeSQL(opened)
	}
	stat := reflect.ValueOf(db).MethodByName("Stat")
	if !stat.IsValid() || stat.Type().NumIn() != 0 || stat.Type().NumOut() != 1 {
		return gaugeNothing
	}
	return func() (size, inUse int) {
		if counts, ok := stat.Call(nil)[0].Interface().(pgxCounts); ok {
			return int(counts.MaxConns()), int(counts.AcquiredConns())
		}
		return 0, 0
	}
}

type pgxCounts interface {
	MaxConns() int32
	AcquiredConns() int32
}

func gaugeNothing() (size, inUse int) { return 0, 0 }

// handleType returns the type of the transaction handle that is passed to the work.
func (p pool) handleType() reflect.Type {
	if p.pgx != nil {
		return reflect.TypeFor[pgx.Tx]()
	}
	return reflect.TypeFor[*sql.DB]()
}

// spellLevel returns PostgreSQL's name of an isolation level, or "" for the default.
func spellLevel(level sql.IsolationLevel) string {
	switch level {
	case sql.LevelDefault:
		return ""
	case sql.LevelSnapshot:
		return "repeatable read"
	}
	return strings.ToLower(level.String())
}
