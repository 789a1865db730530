package idem

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"reflect"
)

// heldRows keeps a whole query result in memory. Code that was written for a pool may run statements
// while it reads rows, which a single connection cannot do.
type heldRows struct {
	types  []*sql.ColumnType
	values [][]any
}

func readRows(rows *sql.Rows, err error) (driver.Rows, error) {
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	held := &heldRows{}
	if held.types, err = rows.ColumnTypes(); err != nil {
		return nil, err
	}
	targets := make([]any, len(held.types))
	for rows.Next() {
		row := make([]any, len(targets))
		for n := range row {
			targets[n] = &row[n]
		}
		if err := rows.Scan(targets...); err != nil {
			return nil, err
		}
		held.values = append(held.values, row)
	}
	if rows.NextResultSet() {
		return nil, errors.New("idem: a query has several results: send its statements one by one")
	}
	return held, rows.Err()
}

func (r *heldRows) Columns() []string {
	names := make([]string, len(r.types))
	for n, column := range r.types {
		names[n] = column.Name()
	}
	return names
}

func (r *heldRows) Next(row []driver.Value) error {
	if len(r.values) == 0 {
		return io.EOF
	}
	for n, value := range r.values[0] {
		row[n] = value
	}
	r.values = r.values[1:]
	return nil
}

func (r *heldRows) Close() error                            { return nil }
func (r *heldRows) ColumnTypeDatabaseTypeName(n int) string { return r.types[n].DatabaseTypeName() }
func (r *heldRows) ColumnTypeScanType(n int) reflect.Type   { return r.types[n].ScanType() }
