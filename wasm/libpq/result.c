/* The results of statements.  As in libpq, the functions that read one also take NULL. */
#include "result.h"

#include <limits.h>

#include "../../src/base/bytes.h"
#include "../../src/base/grow.h"
#include "../../src/host/wire.h"
#include "../engine.h"

/* The parts of a PostgreSQL error or notice (a "report" in engine.h). */
enum { SEVERITY, SQLSTATE, PRIMARY, WHOLE, REPORT_TEXTS };

struct value {
	size_t at; /* the value's offset in the result's "text" */
	int len;   /* -1: NULL */
};

/*
 * For an error or a notice, "values" has the texts of the report.  For rows, it has the names of the columns,
 * and then the cells.
 */
struct pg_result {
	ExecStatusType status;
	size_t columns;
	struct value *values;
	size_t count, capacity;
	struct idem_writer text; /* all values, each followed by a NUL */
};

/* Adds SQL's NULL if bytes.data is NULL. */
static bool
add_value(PGresult *result, struct idem_bytes bytes)
{
	struct value *values =
		idem_grow(result->values, &result->capacity, result->count + 1, sizeof *values);

	if (values == NULL)
		return false;
	result->values = values;
	values[result->count] = (struct value){result->text.len, bytes.data != NULL ? (int)bytes.len : -1};
	idem_wire_write_raw(&result->text, bytes.data, bytes.len);
	idem_wire_write_raw(&result->text, "", 1);
	result->count += !result->text.failed;
	return !result->text.failed;
}

static char *
find_text(const PGresult *result, const struct value *value)
{
	return (char *)result->text.bytes + value->at;
}

/* ---- making results ---- */

PGresult *
PQmakeEmptyPGresult(PGconn *conn, ExecStatusType status)
{
	PGresult *result = calloc(1, sizeof *result);

	(void)conn;
	if (result != NULL)
		result->status = status;
	return result;
}

void
PQclear(PGresult *result)
{
	if (result == NULL)
		return;
	free(result->values);
	free(result->text.bytes);
	free(result);
}

int
PQsetResultAttrs(PGresult *result, int count, PGresAttDesc *fields)
{
	(void)fields;
	for (; result->columns < (size_t)count; result->columns++)
		if (!add_value(result, idem_bytes_of("")))
			return 0;
	return 1;
}

int
PQsetvalue(PGresult *result, int row, int field, char *value, int len)
{
	if (result->count != (size_t)(row + 1) * result->columns + (size_t)field)
		return 0;
	return add_value(result, len < 0 ? (struct idem_bytes){0} : (struct idem_bytes){value, (size_t)len});
}

/* A value that is cut short is refused, because a part of a record could pass for the whole. */
static bool
read_value(PGresult *result, struct idem_bytes *in)
{
	uint32_t len;

	if (in->len < sizeof len)
		return false;
	len = idem_wire_read_number(in);
	if (len == IDEM_WIRE_NONE)
		return add_value(result, (struct idem_bytes){0});
	return len <= in->len && len <= INT_MAX && add_value(result, idem_bytes_take(in, len));
}

static PGresult *
read_values(ExecStatusType status, size_t columns, uint64_t count, struct idem_bytes *in)
{
	PGresult *result = PQmakeEmptyPGresult(NULL, status);

	if (result == NULL)
		return NULL;
	result->columns = columns;
	while (result->count < count)
		if (!read_value(result, in)) {
			PQclear(result);
			return NULL;
		}
	return result;
}

PGresult *
result_read_report(struct idem_bytes *in)
{
	return read_values(PGRES_FATAL_ERROR, 0, REPORT_TEXTS, in);
}

PGresult *
result_read(struct idem_bytes *in)
{
	uint32_t kind = idem_wire_read_number(in), columns;

	if (kind == RESULT_ERROR)
		return result_read_report(in);
	if (kind == RESULT_COMMAND)
		return PQmakeEmptyPGresult(NULL, PGRES_COMMAND_OK);
	if (kind != RESULT_ROWS || in->len < 2 * sizeof columns)
		return NULL;
	columns = idem_wire_read_number(in);
	return read_values(PGRES_TUPLES_OK, columns, columns * (1 + (uint64_t)idem_wire_read_number(in)), in);
}

/* ---- reports ---- */

ExecStatusType
PQresultStatus(const PGresult *result)
{
	return result != NULL ? result->status : PGRES_FATAL_ERROR;
}

/* Returns NULL if the result has no such text, or the text is empty. */
static char *
find_in_report(const PGresult *result, size_t which)
{
	if (result == NULL || result->status != PGRES_FATAL_ERROR || which >= result->count ||
	    result->values[which].len <= 0)
		return NULL;
	return find_text(result, &result->values[which]);
}

char *
PQresultErrorMessage(const PGresult *result)
{
	char *message = find_in_report(result, WHOLE);

	return message != NULL ? message : "";
}

char *
PQresultErrorField(const PGresult *result, int code)
{
	switch (code) {
	case PG_DIAG_SEVERITY_NONLOCALIZED:
		return find_in_report(result, SEVERITY);
	case PG_DIAG_SQLSTATE:
		return find_in_report(result, SQLSTATE);
	case PG_DIAG_MESSAGE_PRIMARY:
		return find_in_report(result, PRIMARY);
	default:
		return NULL;
	}
}

/* ---- rows ---- */

int
PQnfields(const PGresult *result)
{
	return result != NULL ? (int)result->columns : 0;
}

int
PQntuples(const PGresult *result)
{
	return PQnfields(result) > 0 ? (int)(result->count / result->columns) - 1 : 0;
}

int
PQfnumber(const PGresult *result, const char *name)
{
	for (int i = 0; i < PQnfields(result); i++)
		if (strcmp(find_text(result, &result->values[i]), name) == 0)
			return i;
	return -1;
}

/* Returns NULL if there is no such cell, or the cell is SQL's NULL. */
static const struct value *
find_cell(const PGresult *result, int row, int field)
{
	const struct value *cell;

	if (row < 0 || row >= PQntuples(result) || field < 0 || field >= PQnfields(result))
		return NULL;
	cell = &result->values[(size_t)(row + 1) * result->columns + (size_t)field];
	return cell->len >= 0 ? cell : NULL;
}

char *
PQgetvalue(const PGresult *result, int row, int field)
{
	const struct value *cell = find_cell(result, row, field);

	return cell != NULL ? find_text(result, cell) : "";
}

int
PQgetlength(const PGresult *result, int row, int field)
{
	const struct value *cell = find_cell(result, row, field);

	return cell != NULL ? cell->len : 0;
}

int
PQgetisnull(const PGresult *result, int row, int field)
{
	return find_cell(result, row, field) == NULL;
}
