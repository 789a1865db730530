package engine

import (
	"cmp"

	"github.com/jackc/pgx/v5/pgproto3"

	"idem.invalid/middleware/idem/internal/wire"
)

// results collects PostgreSQL's answers to one query, and encodes them as a wire.InAnswer message for
// the engine.
type results struct {
	encoded wire.Writer

	// These fields describe the table that is being read.
	hasTable   bool
	tableStart int
	rowCountAt int
	rowCount   uint32
}

func (r *results) beginTable(columns []pgproto3.FieldDescription) {
	r.hasTable, r.tableStart, r.rowCount = true, len(r.encoded), 0
	r.encoded = r.encoded.Number(wire.ResultRows).Count(len(columns))
	r.rowCountAt = len(r.encoded)
	r.encoded = r.encoded.Number(0)
	for _, column := range columns {
		r.encoded = r.encoded.Text(string(column.Name))
	}
}

func (r *results) addRow(cells [][]byte) {
	r.rowCount++
	for _, cell := range cells {
		r.encoded = r.encoded.Bytes(cell)
	}
}

func (r *results) complete() {
	if r.hasTable {
		r.encoded.Patch(r.rowCountAt, r.rowCount)
	} else {
		r.encoded = r.encoded.Number(wire.ResultCommand)
	}
	r.hasTable = false
}

// fail drops the rows that the failed statement has sent.
func (r *results) fail(report *pgproto3.ErrorResponse) {
	if r.hasTable {
		r.encoded = r.encoded[:r.tableStart]
	}
	r.encoded, r.hasTable = appendReport(r.encoded.Number(wire.ResultError), report), false
}

// take returns the collected results. They are valid until the next result is added, which reuses the
// buffer.
func (r *results) take() []byte {
	taken := r.encoded
	*r = results{}
	if cap(taken) <= readSize {
		r.encoded = taken[:0]
	}
	return taken
}

func appendReport(w wire.Writer, report *pgproto3.ErrorResponse) wire.Writer {
	severity := cmp.Or(report.SeverityUnlocalized, report.Severity)
	return w.Text(severity).Text(report.Code).Text(report.Message).Text(formatReport(report))
}

// formatReport formats a server's error or notice as libpq does.
func formatReport(report *pgproto3.ErrorResponse) string {
	text := report.Severity + ":  " + report.Message + "\n"
	if report.Detail != "" {
		text += "DETAIL:  " + report.Detail + "\n"
	}
	if report.Hint != "" {
		text += "HINT:  " + report.Hint + "\n"
	}
	return text
}
