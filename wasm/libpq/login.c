/*
 * Logs in to PostgreSQL through the host program's PostgreSQL driver, trying one address after another.  The
 * error messages here use libpq's wording, because the store's login.c and why.c recognize some of libpq's
 * messages.
 */
#include <netdb.h>
#include <unistd.h>

#include "../fault.h"
#include "../output.h"
#include "../process.h"
#include "connection.h"
#include "options.h"

/* How long an address may take to accept a connection, if another address remains to be tried. */
#define REACH_MS 1000

/* The most options that one login passes to the host program's PostgreSQL driver. */
#define FIELDS_MAX 48

#define INVALID_PASSWORD "28P01"

/* ---- the targets ---- */

static void
add_target(PGconn *conn, const char *host, const char *address, const char *port)
{
	struct target *target = calloc(1, sizeof *target + strlen(host) + 1), **end = &conn->targets;

	if (target == NULL) {
		connection_add_error(conn, "out of memory\n");
		return;
	}
	memcpy(target->host, host, strlen(host) + 1);
	copy_text(idem_bytes_of(address), target->address, sizeof target->address);
	copy_text(idem_bytes_of(port), target->port, sizeof target->port);
	while (*end != NULL)
		end = &(*end)->next;
	*end = target;
}

static void
add_host(PGconn *conn, const char *host, const char *address, const char *port)
{
	const struct addrinfo hints = {.ai_flags = address[0] != '\0' ? AI_NUMERICHOST : 0};
	const char *name = address[0] != '\0' ? address : host;
	struct addrinfo *found;
	char text[INET6_ADDRSTRLEN];
	int rc;

	if (name[0] == '\0' || name[0] == '/' || name[0] == '@') {
		add_target(conn, host, "", port);
		return;
	}
	rc = getaddrinfo(name, port, &hints, &found);
	if (rc != 0) {
		connection_add_error(conn, "could not translate host name \"%s\" to address: %s\n", name,
		                     gai_strerror(rc));
		return;
	}
	for (const struct addrinfo *each = found; each != NULL; each = each->ai_next)
		if (getnameinfo(each->ai_addr, each->ai_addrlen, text, sizeof text, NULL, 0,
		                NI_NUMERICHOST) == 0)
			add_target(conn, host[0] != '\0' ? host : address, text, port);
	freeaddrinfo(found);
}

static void
list_targets(PGconn *conn)
{
	struct idem_bytes hosts = idem_bytes_of(options_get(conn->options, "host"));
	struct idem_bytes addresses = idem_bytes_of(options_get(conn->options, "hostaddr"));
	struct idem_bytes ports = idem_bytes_of(options_get(conn->options, "port"));
	bool shares_port = strchr(ports.data, ',') == NULL;

	do {
		char host[NI_MAXHOST], address[NI_MAXHOST], port[16];

		copy_text(idem_bytes_split(&hosts, ','), host, sizeof host);
		copy_text(idem_bytes_split(&addresses, ','), address, sizeof address);
		copy_text(shares_port ? ports : idem_bytes_split(&ports, ','), port, sizeof port);
		add_host(conn, host[0] == '\0' && address[0] == '\0' ? process.default_host : host, address,
		         port[0] != '\0' ? port : DEFAULT_PORT);
	} while (hosts.len > 0 || addresses.len > 0);
}

/* ---- one login ---- */

static void
take_failure(PGconn *conn, struct idem_bytes in)
{
	struct fault fault;

	fault_read(&in, &fault);
	/*
	 * Some PostgreSQL drivers do not report whether a password was used, so also infer that from the
	 * error code.
	 */
	conn->used_password |= strcmp(fault.code, INVALID_PASSWORD) == 0;
	if (fault_is_distrust(&fault))
		connection_add_error(conn, "certificate verify failed (%s)\n", fault.words);
	else
		connection_add_error(conn, "%s\n", fault.words);
	conn->tries_next_target = conn->target->next != NULL && fault_find_errno(fault.code) != 0;
	if (!conn->tries_next_target)
		conn->status = CONNECTION_BAD;
}

static void
hear_login(struct descriptor *descriptor, uint32_t type, struct idem_bytes rest)
{
	PGconn *conn = (PGconn *)descriptor;

	if (type != IN_LOGIN && type != IN_NO_LOGIN)
		return;
	copy_text(idem_wire_read_bytes(&rest), conn->user, sizeof conn->user);
	conn->used_password = idem_wire_read_number(&rest) != 0;
	descriptor->is_writable = true;
	if (type == IN_NO_LOGIN) {
		descriptor->hear = NULL;
		take_failure(conn, rest);
		return;
	}
	descriptor->hear = connection_hear;
	memcpy(descriptor->peer, conn->target->address, sizeof descriptor->peer);
	conn->process = (int)idem_wire_read_number(&rest);
	conn->status = CONNECTION_OK;
	conn->transaction = PQTRANS_IDLE;
	conn->error[0] = '\0';
}

/* Returns the value to pass to the host program's PostgreSQL driver, or "" to omit the option. */
static const char *
choose_value(const PGconn *conn, const PQconninfoOption *option)
{
	if (strcmp(option->keyword, "host") == 0)
		return conn->target->host;
	if (strcmp(option->keyword, "hostaddr") == 0)
		return conn->target->address;
	/*
	 * If no port is set, pass none, so that the PostgreSQL driver can take the port from a service file.
	 */
	if (strcmp(option->keyword, "port") == 0 && option->val != NULL)
		return conn->target->port;
	if (option->val == NULL || !options_suit_driver(option->keyword))
		return "";
	/*
	 * Replace any value of target_session_attrs by "any".  The store itself checks whether the server is
	 * a standby, so that it does not depend on the PostgreSQL driver's error message.
	 */
	return strcmp(option->keyword, "target_session_attrs") == 0 ? "any" : option->val;
}

static void
log_in(PGconn *conn, struct target *target)
{
	struct idem_field fields[FIELDS_MAX];
	size_t count = 0, start;

	conn->target = target;
	conn->base.hear = hear_login;
	conn->base.is_writable = false;
	/* Begins the error message in advance.  The store appends the reason if it gives up waiting. */
	if (target->address[0] != '\0' && strcmp(target->address, target->host) != 0)
		connection_add_error(conn,
		                     "connection to server at \"%s\" (%s), port %s failed: ", target->host,
		                     target->address, target->port);
	else
		connection_add_error(conn, "connection to server at \"%s\", port %s failed: ", target->host,
		                     target->port);
	for (const PQconninfoOption *each = conn->options; each->keyword != NULL && count < FIELDS_MAX;
	     each++) {
		fields[count] = (struct idem_field){idem_bytes_of(each->keyword),
		                                    idem_bytes_of(choose_value(conn, each))};
		count += fields[count].value.len > 0;
	}
	start = idem_wire_begin_message(&output, OUT_LOGIN, descriptor_renumber(&conn->base));
	idem_wire_write_number(&output, target->next != NULL ? REACH_MS : 0);
	idem_wire_write_fields(&output, (struct idem_fields){fields, count});
	idem_wire_end_message(&output, start);
}

/* ---- as libpq has them ---- */

/*
 * The store's connect.c passes an invalid target_session_attrs on purpose, so that the options are parsed but
 * no connection is made.  It then looks for the error message below.
 */
static void
check_session(PGconn *conn)
{
	const char *value = options_get(conn->options, "target_session_attrs");

	if (value[0] != '\0' && strcmp(value, "any") != 0 && strcmp(value, "read-write") != 0 &&
	    strcmp(value, "primary") != 0)
		connection_add_error(conn, "target_session_attrs must be one of any, read-write, primary");
}

PGconn *
PQconnectStartParams(const char *const *names, const char *const *values, int expands)
{
	int fd = descriptor_open(sizeof(PGconn));
	PGconn *conn = (PGconn *)descriptor_find(fd);

	(void)expands;
	if (conn == NULL)
		return NULL;
	conn->fd = fd;
	conn->options = options_gather(names, values, conn->error, sizeof conn->error);
	if (conn->options == NULL) {
		PQfinish(conn);
		return NULL;
	}
	if (conn->error[0] == '\0')
		check_session(conn);
	if (conn->error[0] == '\0')
		list_targets(conn);
	conn->status = conn->targets != NULL ? CONNECTION_STARTED : CONNECTION_BAD;
	if (conn->targets != NULL)
		log_in(conn, conn->targets);
	return conn;
}

PostgresPollingStatusType
PQconnectPoll(PGconn *conn)
{
	if (conn->tries_next_target) {
		conn->tries_next_target = false;
		output_post(OUT_LOGOUT, conn->base.number, (struct idem_bytes){0});
		log_in(conn, conn->target->next);
	}
	if (conn->status == CONNECTION_STARTED)
		return PGRES_POLLING_WRITING;
	return conn->status == CONNECTION_OK ? PGRES_POLLING_OK : PGRES_POLLING_FAILED;
}

void
PQfinish(PGconn *conn)
{
	if (conn == NULL)
		return;
	if (conn->target != NULL)
		output_post(OUT_LOGOUT, conn->base.number, (struct idem_bytes){0});
	for (struct target *next; conn->targets != NULL; conn->targets = next) {
		next = conn->targets->next;
		free(conn->targets);
	}
	PQconninfoFree(conn->options);
	free(conn->notifications.bytes);
	/*
	 * A duplicate of conn->fd may keep this structure alive after close(), so stop handling messages for
	 * it.
	 */
	conn->base.hear = NULL;
	(void)close(conn->fd);
}

PQconninfoOption *
PQconninfo(PGconn *conn)
{
	return conn != NULL ? options_copy(conn->options) : NULL;
}

ConnStatusType
PQstatus(const PGconn *conn)
{
	return conn != NULL ? conn->status : CONNECTION_BAD;
}

int
PQsocket(const PGconn *conn)
{
	return conn != NULL ? conn->fd : -1;
}

char *
PQhost(const PGconn *conn)
{
	return conn != NULL && conn->target != NULL ? conn->target->host : "";
}

char *
PQhostaddr(const PGconn *conn)
{
	return conn != NULL && conn->target != NULL ? conn->target->address : "";
}

char *
PQport(const PGconn *conn)
{
	return conn != NULL && conn->target != NULL ? conn->target->port : "";
}

char *
PQuser(const PGconn *conn)
{
	return conn != NULL ? (char *)conn->user : "";
}

int
PQbackendPID(const PGconn *conn)
{
	return conn != NULL ? conn->process : 0;
}

int
PQconnectionUsedPassword(const PGconn *conn)
{
	return conn != NULL && conn->used_password;
}
