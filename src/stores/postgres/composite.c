/*
 * Expands a function's composite result into a row.  Letting the server do that, with "SELECT * FROM
 * function()", would cost it much more.
 */
#include <arpa/inet.h>
#include <string.h>

#include "internal.h"

struct reader {
	char *at;
	int left;
};

static bool
read_int4(struct reader *reader, int32_t *ret)
{
	uint32_t word;

	if (reader->left < 4)
		return false;
	memcpy(&word, reader->at, 4);
	*ret = (int32_t)ntohl(word);
	reader->at += 4;
	reader->left -= 4;
	return true;
}

/*
 * The binary form is the number of fields, then each field's type, length (-1 for NULL) and bytes.  The type
 * swapped_one ends with a field that is not needed.
 */
static bool
add_row(PGresult *rows, struct reader reader)
{
	int32_t count, type, len;

	if (!read_int4(&reader, &count) || count != CELL_FIELDS + 1)
		return false;
	for (int field = 0; field < count; field++) {
		if (!read_int4(&reader, &type) || !read_int4(&reader, &len) || len < -1 || len > reader.left)
			return false;
		if (field < CELL_FIELDS && PQsetvalue(rows, 0, field, reader.at, len) == 0)
			return false;
		if (len > 0) {
			reader.at += len;
			reader.left -= len;
		}
	}
	return reader.left == 0;
}

PGresult *
idem_postgres_expand_composite(const PGresult *result)
{
	PGresAttDesc fields[CELL_FIELDS] = {0};
	PGresult *rows;

	if (PQntuples(result) != 1 || PQnfields(result) != 1)
		return NULL;
	rows = PQmakeEmptyPGresult(NULL, PGRES_TUPLES_OK);
	if (rows != NULL && PQsetResultAttrs(rows, CELL_FIELDS, fields) != 0 &&
	    (PQgetisnull(result, 0, 0) != 0 ||
	     add_row(rows, (struct reader){PQgetvalue(result, 0, 0), PQgetlength(result, 0, 0)})))
		return rows;
	PQclear(rows);
	return NULL;
}
