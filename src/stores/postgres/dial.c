/*
 * Connects like PQconnectdbParams(), but in non-blocking steps, so that exit(3) can stop the thread between
 * two steps.
 *
 * In non-blocking mode, libpq ignores connect_timeout, and cannot be told to try a host's next address.  So
 * after a timeout, this file starts a new connection with a list of the other addresses.
 */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "../../base/clock.h"
#include "internal.h"

const char *const idem_postgres_parts[PARTS] = {"host", "hostaddr", "port"};

uint64_t
idem_postgres_read_clock_ms(void)
{
	return idem_clock_ms(CLOCK_MONOTONIC);
}

const PQconninfoOption *
idem_postgres_find_setting(const PQconninfoOption *settings, const char *name)
{
	while (strcmp(settings->keyword, name) != 0)
		settings++;
	return settings;
}

bool
idem_postgres_await(const PGconn *conn, short events, uint64_t until_ms)
{
	struct pollfd socket = {.fd = PQsocket(conn), .events = events};
	int ready;

	idem_offload_thread_pause();
	do {
		uint64_t now_ms = idem_postgres_read_clock_ms();
		uint64_t left_ms = until_ms > now_ms ? until_ms - now_ms : 0;

		ready = poll(&socket, 1, left_ms < INT_MAX ? (int)left_ms : INT_MAX);
	} while (ready < 0 && errno == EINTR);
	idem_offload_thread_resume();
	return ready > 0;
}

/* ---- the other addresses ---- */

struct others {
	PGconn *silent;
	const char *default_port;
	char *lists[PARTS]; /* each element has a comma before it */
	bool has_met_silent, has_failed;
};

static const char *
port_or_default(const struct others *others, const char *port)
{
	return port[0] != '\0' ? port : others->default_port;
}

/*
 * Tells whether this is the address that has timed out.  An empty address means a Unix socket, and an empty
 * host means the socket's default directory.
 */
static bool
is_silent(const struct others *others, const char *host, const char *address, const char *port)
{
	return strcmp(port, port_or_default(others, PQport(others->silent))) == 0 &&
	       strcmp(address, PQhostaddr(others->silent)) == 0 &&
	       (host[0] == '\0' || strcmp(host, PQhost(others->silent)) == 0);
}

static void
add_address(struct others *others, const char *host, const char *address, const char *port)
{
	const char *const elements[PARTS] = {host, address, port};

	if (is_silent(others, host, address, port)) {
		others->has_met_silent = true;
		return;
	}
	for (size_t i = 0; i < PARTS; i++) {
		size_t len = others->lists[i] != NULL ? strlen(others->lists[i]) : 0;
		size_t more = strlen(elements[i]) + sizeof ",";
		char *longer = realloc(others->lists[i], len + more);

		if (longer == NULL) {
			others->has_failed = true;
			return;
		}
		(void)snprintf(longer + len, more, ",%s", elements[i]);
		others->lists[i] = longer;
	}
}

/* Like libpq, it skips a name that cannot be resolved. */
static void
add_host(struct others *others, const char *host, const char *address, const char *port)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	const char *name = address[0] != '\0' ? address : host;
	struct addrinfo *found;
	char text[NI_MAXHOST];

	if (name[0] == '\0' || name[0] == '/' || name[0] == '@') {
		/*
		 * Add a Unix socket twice.  Its host or address may be empty, and libpq would ignore a list
		 * that has only one empty element.
		 */
		add_address(others, host, "", port);
		add_address(others, host, "", port);
		return;
	}
	if (getaddrinfo(name, port, &hints, &found) != 0)
		return;
	for (const struct addrinfo *each = found; each != NULL; each = each->ai_next)
		if (getnameinfo(each->ai_addr, each->ai_addrlen, text, sizeof text, NULL, 0,
		                NI_NUMERICHOST) == 0)
			add_address(others, host[0] != '\0' ? host : address, text, port);
	freeaddrinfo(found);
}

/*
 * Fills others->lists with all addresses but the one that has timed out.  Returns false if there are no
 * others, that address is not found, or allocation fails.  The caller always frees the lists.
 */
static bool
list_others(struct others *others)
{
	PQconninfoOption *settings = PQconninfo(others->silent);
	const char *elements[PARTS] = {"", "", ""};
	char *rest[PARTS];

	if (settings == NULL)
		return false;
	others->default_port = idem_postgres_find_setting(settings, "port")->compiled;
	for (size_t i = 0; i < PARTS; i++)
		rest[i] = idem_postgres_find_setting(settings, idem_postgres_parts[i])->val;
	while (rest[PART_HOST] != NULL || rest[PART_ADDRESS] != NULL) {
		for (size_t i = 0; i < PARTS; i++)
			if (rest[i] != NULL) /* otherwise keep the last value: one port can serve all hosts */
				elements[i] = strsep(&rest[i], ",");
		add_host(others, elements[PART_HOST], elements[PART_ADDRESS],
		         port_or_default(others, elements[PART_PORT]));
	}
	PQconninfoFree(settings);
	return others->has_met_silent && !others->has_failed && others->lists[PART_HOST] != NULL;
}

/* ---- the connection ---- */

/* Discards a notice of the server, which libpq would otherwise write to standard error. */
static void
hear_nothing(void *data, const PGresult *notice)
{
	(void)data;
	(void)notice;
}

static PGconn *
start(const struct login *login, const char *session_attrs)
{
	char patience_ms[24];
	/*
	 * A later setting overrides an earlier one, unless its value is NULL or empty.  So the URI, passed as
	 * "dbname", overrides the settings above it.
	 */
	const char *const settings[][2] = {{"target_session_attrs", "read-write"},
	                                   {"connect_timeout", "0"}, /* overrides the environment */
	                                   {"tcp_user_timeout", patience_ms},
	                                   {"fallback_application_name", "idem"},
	                                   {"dbname", login->conninfo},
	                                   {"host", login->parts[PART_HOST]},
	                                   {"hostaddr", login->parts[PART_ADDRESS]},
	                                   {"port", login->parts[PART_PORT]},
	                                   {"password", login->password},
	                                   {"target_session_attrs", session_attrs},
	                                   {"sslrootcert", login->authorities},
	                                   {"sslmode", login->authorities != NULL ? "verify-full" : NULL},
	                                   {"client_encoding", "UTF8"},
	                                   {NULL, NULL}};
	const char *names[sizeof settings / sizeof *settings], *values[sizeof settings / sizeof *settings];
	PGconn *conn;

	for (size_t i = 0; i < sizeof settings / sizeof *settings; i++) {
		names[i] = settings[i][0];
		values[i] = settings[i][1];
	}
	(void)snprintf(patience_ms, sizeof patience_ms, "%" PRIu64, login->timeout_ms);
	conn = PQconnectStartParams(names, values, 1);
	(void)PQsetNoticeReceiver(conn, hear_nothing, NULL);
	return conn;
}

/*
 * Starts a new connection that skips the address at which the connection "silent" has timed out.  Returns
 * NULL if there is no other address.
 */
static PGconn *
start_at_other_address(const struct login *login, const char *session_attrs, PGconn *silent)
{
	struct others others = {.silent = silent};
	struct login next = *login;
	PGconn *conn = NULL;

	if (list_others(&others)) {
		for (size_t i = 0; i < PARTS; i++)
			next.parts[i] = others.lists[i] + 1;
		conn = start(&next, session_attrs);
	}
	for (size_t i = 0; i < PARTS; i++)
		free(others.lists[i]);
	return conn;
}

/*
 * Runs until the login has succeeded or failed.  need is what libpq waits for.  False: an address has used up
 * its time.
 */
static bool
take_steps(PGconn *conn, PostgresPollingStatusType *need, uint64_t timeout_ms)
{
	char address[NI_MAXHOST], previous[NI_MAXHOST] = "";
	uint64_t until_ms = 0;

	while (PQstatus(conn) != CONNECTION_BAD && *need != PGRES_POLLING_OK &&
	       *need != PGRES_POLLING_FAILED) {
		(void)snprintf(address, sizeof address, "%s %s %s", PQhostaddr(conn), PQport(conn),
		               PQhost(conn));
		if (strcmp(address, previous) != 0) {
			memcpy(previous, address, sizeof previous);
			until_ms = idem_postgres_read_clock_ms() + timeout_ms;
		}
		if (!idem_postgres_await(conn, *need == PGRES_POLLING_READING ? POLLIN : POLLOUT, until_ms))
			return false;
		*need = PQconnectPoll(conn);
	}
	return true;
}

PGconn *
idem_postgres_dial(const struct login *login, const char *session_attrs, char *why, size_t cap)
{
	PostgresPollingStatusType need = PGRES_POLLING_WRITING;
	PGconn *conn = start(login, session_attrs);
	uint64_t timeout_ms = login->address_ms;
	bool is_late = false;

	while (!is_late && !take_steps(conn, &need, timeout_ms)) {
		PGconn *next = start_at_other_address(login, session_attrs, conn);
		uint64_t now_ms = idem_postgres_read_clock_ms();

		if (next != NULL) {
			PQfinish(conn);
			conn = next;
			need = PGRES_POLLING_WRITING;
		} else if (now_ms < login->patient_until_ms) {
			/* Wait longer for this address, because its server may be waking up. */
			timeout_ms = login->patient_until_ms - now_ms;
		} else {
			is_late = true;
		}
	}
	if (PQstatus(conn) != CONNECTION_OK)
		idem_postgres_explain_connection(conn, why, cap);
	/* Append to libpq's text, which already says "connection to server ... failed:". */
	if (is_late)
		(void)snprintf(why + strlen(why), cap - strlen(why),
		               " timeout expired: if the server is slow to wake, raise connect_timeout");
	return conn;
}
