package idem

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"reflect"
)

// heldRows keeps a whole query result in memory. Code that was written for a pool may run statements
// while it reads rows, which a single connection cannot do.
type heldRows struct {
	ctx     context.Context // of the query
	owner   *transaction
	types   []*sql.ColumnType
	values  [][]any // the rows after the current one
	current []any
}

func (r *heldRows) read(rows *sql.Rows, err error) (driver.Rows, error) {
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	if r.types, err = rows.ColumnTypes(); err != nil {
		return nil, err
	}
	targets := make([]any, len(r.types))
	for rows.Next() {
		row := make([]any, len(targets))
		for n := range row {
			targets[n] = &row[n]
		}
		if err := rows.Scan(targets...); err != nil {
			return nil, err
		}
		r.values = append(r.values, row)
	}
	if rows.NextResultSet() {
		return nil, errors.New("idem: a query has several results: send its statements one by one")
	}
	return r, rows.Err()
}

func (r *heldRows) Columns() []string {
	names := make([]string, len(r.types))
	for n, column := range r.types {
		names[n] = column.Name()
	}
	return names
}

// Next is never called, because database/sql prefers NextRow.
func (r *heldRows) Next([]driver.Value) error { return errors.ErrUnsupported }

func (r *heldRows) NextRow() error {
	if len(r.values) == 0 {
		return io.EOF
	}
	r.current, r.values = r.values[0], r.values[1:]
	return nil
}

// ScanColumn fills target as the real driver would.
func (r *heldRows) ScanColumn(scan driver.ScanContext, n int, target any) error {
	pointer := reflect.ValueOf(target)
	if pointer.IsValid() && !pointer.IsZero() && needsDecoder(pointer.Type()) {
		r.owner.mu.Lock()
		defer r.owner.mu.Unlock()
		if err := r.owner.decoder.decode(r.ctx, r.types[n], r.current[n], target); err != errNotPgx {
			return err
		}
	}
	return sql.ConvertAssign(scan, target, r.current[n])
}

func (r *heldRows) Close() error                            { return nil }
func (r *heldRows) ColumnTypeDatabaseTypeName(n int) string { return r.types[n].DatabaseTypeName() }
func (r *heldRows) ColumnTypeScanType(n int) reflect.Type   { return r.types[n].ScanType() }
