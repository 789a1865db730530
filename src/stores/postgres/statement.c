/*
 * One statement at a time over a link.
 *
 * A statement has ended when the server is ready for the next one, not when its rows are here: it commits in
 * between.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "internal.h"

void
idem_postgres_fail(struct link *link, const char *why)
{
	char line[WHY_MAX];

	idem_postgres_join_lines(why, line, sizeof line);
	idem_connection_fail(&link->base, line);
}

void
idem_postgres_statement_end(struct link *link, enum ending ending)
{
	statement_ended *ended = link->current;
	PGresult *result = link->result;

	link->current = NULL;
	link->result = NULL;
	ended(link, ending, result);
	PQclear(result);
}

/* ---- statements out ---- */

/* Flushes libpq's output.  Returns false if the connection has failed. */
static bool
write_out(struct link *link)
{
	int rc = PQflush(link->conn);

	if (rc < 0) {
		idem_postgres_fail(link, PQerrorMessage(link->conn));
		return false;
	}
	if (idem_connection_set_events(&link->base, rc > 0 ? IDEM_READABLE | IDEM_WRITABLE : IDEM_READABLE))
		return true;
	idem_postgres_fail(link, "out of memory");
	return false;
}

int
idem_postgres_send(struct link *link, statement_ended *ended, const char *text, int count,
                   const struct parameter *parameters)
{
	char whole[4096]; /* the longest statement, that of survey.c, fills less than half of this */
	Oid types[COLUMNS + 1];
	const char *values[COLUMNS + 1];
	int lengths[COLUMNS + 1], formats[COLUMNS + 1];

	(void)snprintf(whole, sizeof whole, text, link->shared->uri.schema);
	for (int i = 0; i < count; i++) {
		types[i] = parameters[i].type;
		values[i] = parameters[i].data;
		lengths[i] = (int)parameters[i].len;
		formats[i] = 1;
	}
	/*
	 * Unsent bytes are flushed later, when the socket is ready, so that no callback runs inside this
	 * function.
	 */
	if (!idem_connection_set_events(&link->base, IDEM_READABLE | IDEM_WRITABLE) ||
	    PQsendQueryParams(link->conn, whole, count, types, values, lengths, formats, 1) == 0) {
		/* Half a message may be on its way: this connection is no use any more. */
		idem_connection_arm(&link->base, 0);
		return PQstatus(link->conn) == CONNECTION_BAD ? IDEM_E_UNAVAILABLE : IDEM_E_NOMEM;
	}
	link->current = ended;
	link->warned = false;
	idem_connection_arm(&link->base,
	                    idem_connection_get_step_ms(&link->base, link->shared->core.options.timeout_ms));
	return IDEM_OK;
}

bool
idem_postgres_link_is_free(const struct link *link)
{
	/*
	 * An armed timer without a statement means that idem_postgres_send() has failed, and the link is
	 * about to fail.
	 */
	return link->base.state == CONNECTION_UP && link->current == NULL && !link->base.timer.armed &&
	       !link->base.leaving;
}

/* ---- results in ---- */

/*
 * Tells how a statement has ended.  An error normally rolls the transaction back, so nothing was written.
 * But an error that ends the connection, or that a pooler generates (class 08), may come after the commit.
 */
static enum ending
ending_of(const PGresult *result)
{
	const char *severity, *sqlstate;

	if (result == NULL)
		return ENDED_LOST;
	switch (PQresultStatus(result)) {
	case PGRES_COMMAND_OK:
	case PGRES_TUPLES_OK:
		return ENDED_DONE;
	case PGRES_FATAL_ERROR:
		break;
	default:
		return ENDED_LOST;
	}
	severity = PQresultErrorField(result, PG_DIAG_SEVERITY_NONLOCALIZED);
	sqlstate = PQresultErrorField(result, PG_DIAG_SQLSTATE);
	if (severity == NULL || sqlstate == NULL || strcmp(severity, "ERROR") != 0 ||
	    strncmp(sqlstate, "08", 2) == 0)
		return ENDED_LOST;
	return ENDED_REFUSED;
}

/* Returns false if a callback has ended the connection. */
static bool
read_results(struct link *link)
{
	unsigned life = link->base.life;
	PGresult *result;

	while (link->current != NULL && PQisBusy(link->conn) == 0) {
		result = PQgetResult(link->conn);
		if (result != NULL) {
			/* keep only the last result, because a commit error can follow the rows */
			PQclear(link->result);
			link->result = result;
			continue;
		}
		if (PQstatus(link->conn) != CONNECTION_OK)
			return true; /* read_in() handles the broken connection */
		idem_server_store_disarm(link->base.core, &link->base.timer);
		idem_postgres_statement_end(link, link->warned ? ENDED_LOST : ending_of(link->result));
		if (link->base.life != life)
			return false;
	}
	return true;
}

static bool
read_notices(struct link *link)
{
	unsigned life = link->base.life;
	PGnotify *notice;

	while (link->base.life == life && (notice = PQnotifies(link->conn)) != NULL) {
		if (link->notified != NULL)
			link->notified(link, notice);
		PQfreemem(notice);
	}
	return link->base.life == life;
}

static void
read_in(struct link *link)
{
	bool ended = PQconsumeInput(link->conn) == 0;

	if (!read_results(link) || !read_notices(link))
		return;
	if (ended || PQstatus(link->conn) != CONNECTION_OK)
		idem_postgres_fail(link, PQerrorMessage(link->conn));
	else if (link->base.state == CONNECTION_UP && link->current == NULL && link->idle != NULL)
		link->idle(link);
}

void
idem_postgres_handle_ready(struct connection *connection, unsigned readiness)
{
	struct link *link = (struct link *)connection;

	if ((!(readiness & IDEM_WRITABLE) || write_out(link)) && readiness & IDEM_READABLE)
		read_in(link);
}
