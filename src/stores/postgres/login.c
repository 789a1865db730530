/* Logs in at one host of a URI, and finds out what server it is. */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "internal.h"

/* ---- statements ---- */

/* What the statements of a login have found. */
struct facts {
	bool read_only;
	struct lineage lineage;
};

/* Reads a result into facts.  The column names show which statement it answers.  An error has no columns. */
static void
take_result(const PGresult *result, struct facts *facts)
{
	char timeline[9];

	if (PQntuples(result) != 1)
		return;
	if (PQfnumber(result, "read_only") == 0) {
		facts->read_only = strcmp(PQgetvalue(result, 0, 0), "on") == 0;
	} else if (PQfnumber(result, "started") == 0) {
		(void)snprintf(facts->lineage.started, sizeof facts->lineage.started, "%s",
		               PQgetvalue(result, 0, 0));
	} else if (PQfnumber(result, "wal_file") == 1) {
		/* The name of a WAL file begins with the timeline, in 8 hexadecimal digits. */
		(void)snprintf(timeline, sizeof timeline, "%.8s", PQgetvalue(result, 0, 1));
		facts->lineage.timeline = (uint32_t)strtoul(timeline, NULL, 16);
		facts->lineage.system = strtoull(PQgetvalue(result, 0, 0), NULL, 10);
	}
}

/*
 * Runs the statements, and reads their results into facts.  Returns false if the connection fails, or the
 * server does not answer in time.
 */
static bool
ask(PGconn *conn, const char *statements, uint64_t until_ms, struct facts *facts)
{
	if (PQsendQuery(conn, statements) == 0)
		return false;
	for (;;) {
		PGresult *result;

		while (PQisBusy(conn) != 0)
			if (idem_postgres_read_clock_ms() >= until_ms ||
			    !idem_postgres_await(conn, POLLIN, until_ms) || PQconsumeInput(conn) == 0)
				return false;
		result = PQgetResult(conn);
		if (result == NULL)
			return true;
		take_result(result, facts);
		PQclear(result);
	}
}

/*
 * Asks for the server's system identifier and timeline.  Not every server or role can answer this query.  If
 * it fails, the server's timeline is not compared with those of other servers.
 */
#define ASK_LINEAGE                                                                                          \
	"SELECT system_identifier, CASE WHEN NOT pg_catalog.pg_is_in_recovery() THEN "                       \
	"pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_lsn()) END AS wal_file "                       \
	"FROM pg_catalog.pg_control_system()"
#define ASK_STARTED "SELECT EXTRACT(epoch FROM pg_catalog.pg_postmaster_start_time()) AS started"

/*
 * Configures the session and fills in *facts.  Uses one query for both, because a worker's first request is
 * waiting.  Returns false if the server does not answer.
 *
 * The query overrides the settings that would abort our statements or force us to repeat them.  Behind a
 * connection pooler, the query changes no setting, because other clients share the session.  The new settings
 * are committed first, so that they survive an error in ASK_LINEAGE or ASK_STARTED.  An error skips the rest
 * of the query, so ASK_STARTED may need a round trip of its own.
 */
static bool
prepare_session(PGconn *conn, uint64_t until_ms, struct facts *facts)
{
	char statements[1024];

	(void)snprintf(statements, sizeof statements,
	               "BEGIN; SELECT pg_catalog.set_config(name, value, false) FROM (VALUES "
	               "('statement_timeout', '0'), ('transaction_timeout', '0'), "
	               "('default_transaction_isolation', 'read committed')) AS ours (name, value) "
	               "WHERE pg_catalog.current_setting(name, true) IS NOT NULL "
	               "AND pg_catalog.pg_backend_pid() OPERATOR(pg_catalog.=) %d; "
	               "SELECT pg_catalog.current_setting('transaction_read_only') AS read_only; "
	               "COMMIT; " ASK_LINEAGE "; " ASK_STARTED,
	               PQbackendPID(conn));
	return ask(conn, statements, until_ms, facts) &&
	       (PQtransactionStatus(conn) != PQTRANS_INERROR ||
	        ask(conn, "ROLLBACK; " ASK_LINEAGE, until_ms, facts)) &&
	       (facts->lineage.started[0] != '\0' || ask(conn, ASK_STARTED, until_ms, facts));
}

/* ---- the connection ---- */

/*
 * Tells whether libpq has rejected the server as read-only, because target_session_attrs is "read-write" or
 * "primary".
 */
static bool
seems_read_only(const PGconn *conn)
{
	const char *message = PQerrorMessage(conn);

	return strstr(message, "session is read-only") != NULL ||
	       strstr(message, "is in hot standby mode") != NULL;
}

/* Tells from the error text whether the server has refused the login.  libpq gives no SQLSTATE for that. */
static bool
was_refused(const struct login *login, const PGconn *conn)
{
	static const char *const refusals[] = {"authentication failed", "no password supplied",
	                                       "no such user", "not permitted to log in"};
	const char *message = PQerrorMessage(conn);

	for (size_t i = 0; i < sizeof refusals / sizeof *refusals; i++)
		if (strstr(message, refusals[i]) != NULL)
			return true;
	/*
	 * With several hosts, a pg_hba.conf error is not a refused login: that file may block an old primary
	 * during a failover.
	 */
	if (strstr(message, "pg_hba.conf") != NULL)
		return login->only_host;
	if (PQconnectionUsedPassword(conn) == 0 || idem_postgres_is_at_limit(message))
		return false;
	/* An error in another language still names the role.  Look for that name after libpq's own prefix. */
	for (const char *next; (next = strstr(message, "failed: ")) != NULL;)
		message = next + 1;
	return strstr(message, PQuser(conn)) != NULL;
}

static bool
is_set(PGconn *conn, const char *name, const char *value)
{
	PQconninfoOption *settings = PQconninfo(conn);
	bool is = false;

	for (const PQconninfoOption *each = settings; each != NULL && each->keyword != NULL; each++)
		is |= strcmp(each->keyword, name) == 0 && each->val != NULL && strcmp(each->val, value) == 0;
	PQconninfoFree(settings);
	return is;
}

/*
 * Connects with the certificate authorities that the runtime, such as Node, trusts.  If the server's
 * certificate is not trusted, tries again with the system's authorities, because libpq takes only one source
 * at a time.
 *
 * If the second connection also fails with a certificate error, the first error is reported.  libpq 15 fails
 * in that way, because it treats "system" as a file name.
 */
static PGconn *
dial(const struct login *login, const char *session_attrs, char *why, size_t cap)
{
	PGconn *conn = idem_postgres_dial(login, session_attrs, why, cap), *second;
	struct login with_system = *login;
	char second_why[WHY_MAX] = "";

	if (PQstatus(conn) == CONNECTION_OK || login->authorities == NULL || !login->may_trust_system ||
	    strstr(why, "certificate verify failed") == NULL)
		return conn;
	with_system.authorities = "system";
	second = idem_postgres_dial(&with_system, session_attrs, second_why, sizeof second_why);
	if (strstr(second_why, "certificate") != NULL) {
		PQfinish(second);
		return conn;
	}
	PQfinish(conn);
	(void)snprintf(why, cap, "%s", second_why);
	return second;
}

void
idem_postgres_login(const struct login *login, struct reached *ret)
{
	char why[WHY_MAX] = "";
	PGconn *conn = dial(login, NULL, why, sizeof why);
	bool must_write = is_set(conn, "target_session_attrs", "read-write") ||
	                  is_set(conn, "target_session_attrs", "primary");
	struct facts facts = {0};
	uint64_t until_ms;

	/*
	 * libpq trusts the read-only status that is sent at login, but a pooler repeats the old status long
	 * after a promotion.  So connect without libpq's check, and let prepare_session() ask the server.
	 */
	if (PQstatus(conn) != CONNECTION_OK && seems_read_only(conn)) {
		PQfinish(conn);
		conn = dial(login, "any", why, sizeof why);
	}
	*ret = (struct reached){.unheard = true};
	until_ms = idem_postgres_read_clock_ms() + login->timeout_ms;
	/* extend the deadline, because a connection pooler accepts the login before its server is awake */
	if (until_ms < login->patient_until_ms)
		until_ms = login->patient_until_ms;
	if (PQstatus(conn) != CONNECTION_OK) {
		memcpy(ret->why, why, sizeof why);
		ret->refused = was_refused(login, conn);
	} else if (!prepare_session(conn, until_ms, &facts)) {
		(void)snprintf(ret->why, sizeof ret->why, "%s:%s: no answer in time", PQhost(conn),
		               PQport(conn));
	} else if (facts.read_only && must_write) {
		(void)snprintf(ret->why, sizeof ret->why,
		               "%s:%s: session is read-only: if the server is a standby, name all hosts in "
		               "the URI; if default_transaction_read_only is on for this role, turn it off",
		               PQhost(conn), PQport(conn));
		ret->unheard = false;
	} else {
		ret->conn = conn;
		ret->lineage = facts.lineage;
		ret->unheard = false;
		ret->by_name = PQhost(conn)[0] != '/' && PQhost(conn)[0] != '@' && !login->has_address;
		return;
	}
	PQfinish(conn);
}
