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

// Isolated gives the transactions in db an isolation level. A conflict fails the work, and its
// retry runs.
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
			return pool{}, errors.New("the database is the transaction of other work, " +
				"which commits later: use its pool")
		}
		return pool{sql: db}, nil
	case interface{ DB() (*sql.DB, error) }:
		inner, err := db.DB()
		if err != nil {
			return pool{}, err
		}
		return findPool(inner)
	}
	return pool{}, fmt.Errorf("the database must be a *pgxpool.Pool of pgx 5, a *sql.DB or a *gorm.DB, not %T", db)
}

// handleType returns the type in which the work gets its transaction.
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
