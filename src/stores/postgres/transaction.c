/* finish(), for services that are written in C: one statement in their own transaction. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <idem/postgres_transaction.h>

#include "internal.h"

static int
fail(int status, char *why, size_t cap, const char *sentence)
{
	(void)snprintf(why, cap, "%s", sentence);
	return status;
}

/* ---- the record ---- */

/* A line that ends in the middle would let its writer put fields of his own behind it. */
static bool
is_one_line(struct idem_bytes bytes)
{
	const unsigned char *p = bytes.data;

	for (size_t i = 0; i < bytes.len; i++)
		if ((p[i] < ' ' && p[i] != '\t') || p[i] == 0x7f)
			return false;
	return true;
}

static bool
fields_are_lines(const struct idem_response *response)
{
	for (size_t i = 0; i < response->field_count; i++)
		if (response->fields[i].name.len == 0 || !is_one_line(response->fields[i].name) ||
		    !is_one_line(response->fields[i].value))
			return false;
	return is_one_line(response->reason);
}

/* NULL: memory is short. */
static struct idem_field *
kept_fields(const struct idem_response *response, size_t *ret_count)
{
	struct idem_field *kept = malloc((response->field_count + 1) * sizeof *kept);
	size_t count = 0;

	if (kept == NULL)
		return NULL;
	for (size_t i = 0; i < response->field_count; i++)
		if (!idem_response_field_left_out(response->fields[i].name))
			kept[count++] = response->fields[i];
	*ret_count = count;
	return kept;
}

/* From malloc(3). */
static int
encode(const struct idem_response *response, unsigned char **ret_record, size_t *ret_len)
{
	unsigned char *record;
	size_t head = response->status >= 200 ? idem_response_head_len(response) : 0;

	if (head == 0 || head + response->body.len > IDEM_POSTGRES_PAYLOAD_MAX)
		return IDEM_E_INVALID;
	record = malloc(head + response->body.len);
	if (record == NULL)
		return IDEM_E_NOMEM;
	idem_response_encode_head(response, record);
	if (response->body.len > 0)
		memcpy(record + head, response->body.data, response->body.len);
	*ret_record = record;
	*ret_len = head + response->body.len;
	return IDEM_OK;
}

static int
make_record(const struct idem_response *response, unsigned char **ret_record, size_t *ret_len)
{
	struct idem_response kept = {.status = response->status,
	                             .reason = response->reason,
	                             .body_kept = true,
	                             .body = response->body};
	struct idem_field *fields;
	int rc;

	if (!fields_are_lines(response))
		return IDEM_E_INVALID;
	fields = kept_fields(response, &kept.field_count);
	if (fields == NULL)
		return IDEM_E_NOMEM;
	kept.fields = fields;
	rc = encode(&kept, ret_record, ret_len);
	free(fields);
	return rc;
}

/* ---- the statement ---- */

/* "SELECT SCHEMA.finish($1, $2)"; from malloc(3), or NULL. */
static char *
make_statement(PGconn *conn, const char *schema)
{
	char *quoted = PQescapeIdentifier(conn, schema, strlen(schema)), *text = NULL;
	size_t cap;

	if (quoted == NULL)
		return NULL;
	cap = strlen(quoted) + sizeof "SELECT .finish($1, $2)";
	text = malloc(cap);
	if (text != NULL)
		(void)snprintf(text, cap, "SELECT %s.finish($1, $2)", quoted);
	PQfreemem(quoted);
	return text;
}

static int
judge(const PGconn *conn, const PGresult *result, char *why, size_t cap)
{
	const char *sqlstate = PQresultErrorField(result, PG_DIAG_SQLSTATE);
	const char *message = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);

	if (PQresultStatus(result) == PGRES_TUPLES_OK)
		return fail(IDEM_OK, why, cap, "");
	if (message == NULL)
		message = PQerrorMessage(conn);
	if (cap > 0)
		idem_postgres_join_lines(message, why, cap);
	if (sqlstate != NULL && (strcmp(sqlstate, "ID003") == 0 || strcmp(sqlstate, "ID004") == 0))
		return IDEM_E_LOST;
	return IDEM_E_UNAVAILABLE;
}

static int
ask(PGconn *conn, const char *schema, const struct idem_claim *claim, const unsigned char *record, size_t len,
    char *why, size_t cap)
{
	static const Oid types[] = {OID_TEXT, OID_BYTEA};
	char text[IDEM_CLAIM_TEXT_LEN + 1];
	const char *const values[] = {text, (const char *)record};
	const int lengths[] = {0, (int)len}, formats[] = {0, 1};
	char *statement = make_statement(conn, schema);
	PGresult *result;
	int rc;

	if (statement == NULL)
		return fail(IDEM_E_NOMEM, why, cap, "out of memory");
	idem_claim_encode(claim, text);
	result = PQexecParams(conn, statement, 2, types, values, lengths, formats, 0);
	rc = judge(conn, result, why, cap);
	PQclear(result);
	free(statement);
	return rc;
}

int
idem_postgres_finish_in_transaction(PGconn *conn, const char *schema, const struct idem_claim *claim,
                                    const struct idem_response *response, char *why, size_t cap)
{
	unsigned char *record = NULL;
	size_t len = 0;
	int rc;

	if (PQtransactionStatus(conn) != PQTRANS_INTRANS)
		return fail(IDEM_E_INVALID, why, cap,
		            "no transaction is open: run BEGIN and do the work before you finish the claim");
	rc = make_record(response, &record, &len);
	if (rc == IDEM_E_INVALID)
		return fail(rc, why, cap,
		            "the response cannot be recorded: its status or a header is invalid, or it is "
		            "too large");
	if (rc != IDEM_OK)
		return fail(rc, why, cap, "out of memory");
	rc = ask(conn, schema != NULL ? schema : "idem", claim, record, len, why, cap);
	free(record);
	return rc;
}
