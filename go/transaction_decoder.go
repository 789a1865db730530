package idem

import (
	"context"
	"database/sql"
	"errors"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
)

// A decoder fills the targets of Scan that database/sql leaves to pgx's driver, such as slices and
// structs. It uses the types of the transaction's connection, which include the application's own.
type decoder struct {
	tx *sql.Tx

	mu       sync.Mutex
	isClosed bool        // The connection may serve another request by now.
	hasAsked bool        // for types
	types    *pgtype.Map // is nil unless the driver is pgx
	oids     map[string]uint32
}

var errNotPgx = errors.New("the driver is not pgx")

// needsDecoder reports whether a target of this type needs pgx's codecs, as in pgx's own driver.
func needsDecoder(target reflect.Type) bool {
	const depthMax = 10 // A named pointer type may point to itself.
	for range depthMax {
		switch {
		case target.Implements(reflect.TypeFor[sql.Scanner]()):
			return false
		case target == reflect.TypeFor[uuid.UUID](): // database/sql fills it from more types than pgx does.
			return false
		case target.Implements(reflect.TypeFor[pgtype.ArraySetter]()),
			target.Implements(reflect.TypeFor[pgtype.BytesScanner]()):
			return true
		}
		switch target.Kind() {
		case reflect.Pointer:
			target = target.Elem()
		case reflect.Slice:
			return target.Elem().Kind() != reflect.Uint8
		case reflect.Struct:
			return !target.ConvertibleTo(reflect.TypeFor[time.Time]())
		default:
			return target.Kind() == reflect.Array || target.Kind() == reflect.Map
		}
	}
	return true
}

// decode stores a value of the column in target, or returns errNotPgx. The caller must hold the
// transaction's lock, because statements use the same types.
func (d *decoder) decode(ctx context.Context, column *sql.ColumnType, value, target any) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.isClosed {
		return sql.ErrTxDone
	}
	if err := d.findTypes(ctx); err != nil {
		return err
	}
	oid, err := d.findOID(ctx, column.DatabaseTypeName())
	if err != nil {
		return err
	}
	switch value := value.(type) {
	case nil:
		return d.types.Scan(oid, pgtype.TextFormatCode, nil, target)
	case string:
		return d.types.Scan(oid, pgtype.TextFormatCode, []byte(value), target)
	case []byte:
		if oid != pgtype.ByteaOID {
			return d.types.Scan(oid, pgtype.TextFormatCode, value, target)
		}
	}
	// The driver has already decoded this value from PostgreSQL's binary format.
	encoded, err := d.types.Encode(oid, pgtype.BinaryFormatCode, value, []byte{})
	if err != nil {
		return err
	}
	return d.types.Scan(oid, pgtype.BinaryFormatCode, encoded, target)
}

// findTypes gets the connection's types by sending a comment, with a typeFinder as its argument. A
// sql.Tx shows its connection in no other way. Other drivers refuse that argument, and send nothing.
func (d *decoder) findTypes(ctx context.Context) error {
	if !d.hasAsked {
		_, err := d.tx.ExecContext(ctx, "-- Idem reads the connection's types.", typeFinder{&d.types})
		if err != nil && (d.types != nil || ctx.Err() != nil || errors.Is(err, sql.ErrTxDone)) {
			return err
		}
		d.hasAsked, d.oids = true, map[string]uint32{}
	}
	if d.types == nil {
		return errNotPgx
	}
	return nil
}

// A typeFinder is a [pgx.QueryRewriter], which pgx calls with its connection.
type typeFinder struct{ found **pgtype.Map }

func (f typeFinder) RewriteQuery(_ context.Context, conn *pgx.Conn, text string, _ []any) (string, []any, error) {
	*f.found = conn.TypeMap()
	return text, nil, nil
}

// findOID takes a type's name as pgx's driver gives it: in upper case, or as the OID of an unknown type.
func (d *decoder) findOID(ctx context.Context, name string) (oid uint32, err error) {
	if known, isKnown := d.types.TypeForName(strings.ToLower(name)); isKnown {
		return known.OID, nil
	}
	if number, err := strconv.ParseUint(name, 10, 32); err == nil {
		return uint32(number), nil
	}
	if d.oids[name] == 0 {
		d.oids[name], err = d.searchOID(ctx, name)
	}
	return d.oids[name], err
}

// searchOID asks PostgreSQL for a type that the application has registered under a name with capitals,
// such as `"Status"[]`. It returns 0 if there is none, which pgx treats as an unknown type.
func (d *decoder) searchOID(ctx context.Context, name string) (found uint32, err error) {
	rows, err := d.tx.QueryContext(ctx,
		"SELECT oid FROM pg_catalog.pg_type WHERE strpos($1, upper(ltrim(typname, '_'))) > 0", name)
	if err != nil {
		return 0, err
	}
	defer rows.Close()
	for rows.Next() {
		var oid uint32
		if err := rows.Scan(&oid); err != nil {
			return 0, err
		}
		if known, isKnown := d.types.TypeForOID(oid); isKnown && strings.EqualFold(known.Name, name) {
			found = oid
		}
	}
	return found, rows.Err()
}

// close must be called before the transaction gives its connection back to the pool.
func (d *decoder) close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.isClosed = true
}
