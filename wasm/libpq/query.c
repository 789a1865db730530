/*
 * Sends one query at a time through the host program's PostgreSQL driver, and receives the server's results,
 * notices and notifications.
 */
#include <poll.h>
#include <stdarg.h>

#include "../fault.h"
#include "../output.h"
#include "connection.h"
#include "result.h"

void
connection_add_error(PGconn *conn, const char *format, ...)
{
	size_t len = strlen(conn->error);
	va_list args;

	va_start(args, format);
	(void)vsnprintf(conn->error + len, sizeof conn->error - len, format, args);
	va_end(args);
}

char *
PQerrorMessage(const PGconn *conn)
{
	return conn != NULL ? (char *)conn->error : "";
}

/*
 * Records that the connection is lost.  The store first gets any answer that has already arrived, and sees
 * the loss in a later call.
 */
static void
note_loss(PGconn *conn, struct idem_bytes why)
{
	copy_text(why, conn->why_lost, sizeof conn->why_lost);
	conn->is_lost = true;
	conn->base.is_readable = true;
	conn->base.hear = NULL;
}

static void
fail_if_lost(PGconn *conn)
{
	if (!conn->is_lost || conn->status != CONNECTION_OK)
		return;
	connection_add_error(conn, "%s", conn->why_lost);
	conn->status = CONNECTION_BAD;
	conn->is_busy = false;
}

/* ---- from the server ---- */

static void
take_notice(PGconn *conn, struct idem_bytes in)
{
	PGresult *notice = result_read_report(&in);

	/*
	 * If the notice cannot be read, treat the connection as lost.  The notice might be a WARNING, after
	 * which the store must not trust that a write succeeded.
	 */
	if (notice == NULL)
		note_loss(conn, idem_bytes_of("a notice from PostgreSQL cannot be read"));
	else if (conn->receive_notice != NULL)
		conn->receive_notice(conn->notice_data, notice);
	PQclear(notice);
}

void
connection_hear(struct descriptor *descriptor, uint32_t type, struct idem_bytes rest)
{
	PGconn *conn = (PGconn *)descriptor;

	if (type == IN_ANSWER && conn->is_busy) {
		conn->transaction = (int)idem_wire_read_number(&rest);
		idem_wire_write_raw(&descriptor->received, rest.data, rest.len);
		conn->is_busy = descriptor->received.failed;
		conn->has_news = true;
	} else if (type == IN_NOTIFICATION) {
		idem_wire_write_bytes(&conn->notifications, rest);
		conn->has_news = true;
	} else if (type == IN_NOTICE) {
		take_notice(conn, rest);
	} else if (type == IN_LOST) {
		note_loss(conn, rest);
	}
	if (descriptor->received.failed || conn->notifications.failed)
		note_loss(conn, idem_bytes_of("out of memory"));
	descriptor->is_readable |= conn->has_news;
}

/*
 * If an answer arrived before the connection was lost, this call still succeeds.  The next call reports the
 * loss.
 */
int
PQconsumeInput(PGconn *conn)
{
	if (!conn->has_news)
		fail_if_lost(conn);
	conn->has_news = false;
	conn->base.is_readable = conn->is_lost;
	return conn->status == CONNECTION_OK;
}

int
PQisBusy(PGconn *conn)
{
	return conn->is_busy;
}

PGresult *
PQgetResult(PGconn *conn)
{
	struct descriptor *answer = &conn->base;
	struct idem_bytes rest = {answer->received.bytes, answer->received.len};
	PGresult *result = NULL;

	(void)idem_bytes_take(&rest, answer->taken);
	if (rest.len > 0) {
		result = result_read(&rest);
		if (result == NULL) {
			note_loss(conn, idem_bytes_of("a result from PostgreSQL cannot be read"));
			fail_if_lost(conn);
		}
	}
	answer->taken = answer->received.len - rest.len;
	if (result == NULL) {
		free(answer->received.bytes);
		answer->received = (struct idem_writer){0};
		answer->taken = 0;
		conn->is_active = false;
	} else if (PQresultStatus(result) == PGRES_FATAL_ERROR) {
		connection_add_error(conn, "%s", PQresultErrorMessage(result));
	}
	return result;
}

PGnotify *
PQnotifies(PGconn *conn)
{
	struct idem_bytes rest = {conn->notifications.bytes, conn->notifications.len}, payload;

	(void)idem_bytes_take(&rest, conn->notifications_taken);
	if (rest.len == 0) {
		conn->notifications.len = conn->notifications_taken = 0;
		return NULL;
	}
	payload = idem_wire_read_bytes(&rest);
	conn->notifications_taken = conn->notifications.len - rest.len;
	return (PGnotify *)strndup(payload.data, payload.len);
}

void
PQsetNoticeReceiver(PGconn *conn, void (*receive)(void *, const PGresult *), void *data)
{
	if (conn == NULL)
		return;
	conn->receive_notice = receive;
	conn->notice_data = data;
}

int
PQtransactionStatus(const PGconn *conn)
{
	if (PQstatus(conn) != CONNECTION_OK)
		return PQTRANS_UNKNOWN;
	return conn->is_active ? PQTRANS_ACTIVE : conn->transaction;
}

/* ---- to the server ---- */

/* Marks the connection as busy with a new query.  Returns false if it is unusable or already has a query. */
static bool
begin_query(PGconn *conn)
{
	fail_if_lost(conn);
	if (conn->status != CONNECTION_OK || conn->is_active)
		return false;
	conn->error[0] = '\0';
	conn->is_active = conn->is_busy = true;
	return true;
}

int
PQsendQuery(PGconn *conn, const char *statements)
{
	if (!begin_query(conn))
		return 0;
	output_post(OUT_SCRIPT, conn->base.number, idem_bytes_of(statements));
	return 1;
}

int
PQsendQueryParams(PGconn *conn, const char *statement, int count, const Oid *types, const char *const *values,
                  const int *lengths, const int *formats, int result_format)
{
	size_t start;

	if (!begin_query(conn))
		return 0;
	start = idem_wire_begin_message(&output, OUT_STATEMENT, conn->base.number);
	idem_wire_write_bytes(&output, idem_bytes_of(statement));
	idem_wire_write_number(&output, result_format != 0);
	for (int i = 0; i < count; i++) {
		bool is_binary = formats != NULL && formats[i] != 0;

		idem_wire_write_number(&output, types != NULL ? types[i] : 0);
		idem_wire_write_number(&output, is_binary);
		if (values[i] == NULL)
			idem_wire_write_number(&output, IDEM_WIRE_NONE);
		else if (is_binary)
			idem_wire_write_bytes(&output, (struct idem_bytes){values[i], (size_t)lengths[i]});
		else
			idem_wire_write_bytes(&output, idem_bytes_of(values[i]));
	}
	idem_wire_end_message(&output, start);
	return 1;
}

int
PQcancel(PGcancel *conn, char *error, int cap)
{
	(void)error;
	(void)cap;
	output_post(OUT_CANCEL, conn->base.number, (struct idem_bytes){0});
	return 1;
}

/* ---- for threads ---- */

/* Returns NULL if the connection breaks. */
static PGresult *
await_last_result(PGconn *conn)
{
	struct pollfd socket = {.fd = conn->fd, .events = POLLIN};
	PGresult *last = NULL, *result;

	while (PQisBusy(conn) != 0)
		if (poll(&socket, 1, -1) < 0 || PQconsumeInput(conn) == 0)
			return NULL;
	while ((result = PQgetResult(conn)) != NULL) {
		PQclear(last);
		last = result;
	}
	if (conn->status == CONNECTION_OK)
		return last;
	PQclear(last);
	return NULL;
}

PGresult *
PQexec(PGconn *conn, const char *statements)
{
	return PQsendQuery(conn, statements) != 0 ? await_last_result(conn) : NULL;
}

PGresult *
PQexecParams(PGconn *conn, const char *statement, int count, const Oid *types, const char *const *values,
             const int *lengths, const int *formats, int result_format)
{
	if (PQsendQueryParams(conn, statement, count, types, values, lengths, formats, result_format) == 0)
		return NULL;
	return await_last_result(conn);
}
