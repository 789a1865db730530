/* Connects to a server: resolves its name, opens the socket and does the TLS handshake. */
#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>

#include "net.h"

/* An attempt ends if the host neither accepts nor refuses the connection in this time. */
#define CONNECT_MS 500

static void connect_next(struct link *link);

/* ---- connecting ---- */

static void
try_next_address(struct link *link, const char *why)
{
	if (link->next == NULL) {
		idem_connection_fail(&link->base, why);
		return;
	}
	(void)idem_connection_set_events(&link->base, 0);
	idem_redis_stream_close(&link->stream);
	connect_next(link);
}

static void
continue_handshake(struct link *link)
{
	char why[WHY_MAX];
	int rc = idem_redis_stream_handshake(&link->stream, why, sizeof why);
	bool fine = true;

	if (rc == STREAM_WANTS_READ)
		fine = idem_connection_set_events(&link->base, IDEM_READABLE);
	else if (rc == STREAM_WANTS_WRITE)
		fine = idem_connection_set_events(&link->base, IDEM_WRITABLE);
	else if (rc < 0)
		idem_redis_wire_fail(link, rc, why);
	else
		idem_redis_log_in(link);
	if (!fine)
		idem_connection_fail(&link->base, "out of memory");
}

static void
finish_connect(struct link *link)
{
	int error = 0;
	socklen_t len = sizeof error;

	if (link->stream.tls != NULL) {
		continue_handshake(link);
		return;
	}
	if (getsockopt(link->stream.fd, SOL_SOCKET, SO_ERROR, &error, &len) != 0)
		error = errno;
	if (error != 0) {
		try_next_address(link, strerror(error));
		return;
	}
	if (link->shared->tls.context == NULL) {
		idem_redis_log_in(link);
		return;
	}
	idem_connection_arm(&link->base, idem_redis_get_step_ms(link, link->shared->core.options.timeout_ms));
	if (idem_redis_stream_secure(&link->stream, &link->shared->tls, link->address.host) != IDEM_OK)
		idem_connection_fail(&link->base, "out of memory");
	else
		continue_handshake(link);
}

static int
begin_connect(struct link *link, const struct sockaddr *address, socklen_t len)
{
	int rc = idem_redis_stream_connect(&link->stream, address, len);

	if (rc != IDEM_OK)
		return rc;
	link->base.watch.fd = link->stream.fd;
	if (idem_connection_set_events(&link->base, IDEM_WRITABLE))
		return IDEM_OK;
	idem_redis_stream_close(&link->stream);
	errno = ENOMEM;
	return IDEM_E_SYSTEM;
}

static void
connect_next(struct link *link)
{
	uint64_t limit_ms = link->shared->core.options.timeout_ms < CONNECT_MS
	                            ? link->shared->core.options.timeout_ms
	                            : CONNECT_MS;

	while (link->next != NULL) {
		struct addrinfo *found = link->next;

		link->next = found->ai_next;
		/* Only the last address gets more time, so a silent one does not hide the next. */
		idem_connection_arm(&link->base,
		                    link->next != NULL ? limit_ms : idem_redis_get_step_ms(link, limit_ms));
		if (begin_connect(link, found->ai_addr, found->ai_addrlen) == IDEM_OK)
			return;
	}
	idem_connection_fail(&link->base, strerror(errno));
}

static void
connect_path(struct link *link)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};

	/* The URI's parser refuses a path that does not fit.  The terminating zero is there already. */
	memcpy(address.sun_path, link->address.host,
	       strnlen(link->address.host, sizeof address.sun_path - 1));
	if (begin_connect(link, (const struct sockaddr *)&address, sizeof address) != IDEM_OK)
		idem_connection_fail(&link->base, strerror(errno));
}

static void
handle_resolved(void *data, struct addrinfo *found, const char *error)
{
	struct link *link = data;
	char why[WHY_MAX];

	link->resolution = NULL;
	link->found = link->next = found;
	if (error == NULL) {
		connect_next(link);
		return;
	}
	(void)snprintf(why, sizeof why, "its name cannot be resolved: %s", error);
	idem_connection_fail(&link->base, why);
}

static void
dial(struct connection *connection)
{
	struct link *link = (struct link *)connection;
	struct addrinfo *found;

	idem_connection_arm(connection, idem_redis_get_step_ms(link, connection->core->options.timeout_ms));
	if (link->address.port == 0) {
		connect_path(link);
		return;
	}
	link->resolution = idem_resolve(link->shared->core.options.loop, link->address.host,
	                                link->address.port, AI_ADDRCONFIG, handle_resolved, link, &found);
	if (link->resolution != NULL)
		return;
	link->found = link->next = found;
	if (found != NULL)
		connect_next(link);
	else
		idem_connection_fail(&link->base, "out of memory");
}

/* ---- for the server store ---- */

static void
handle_ready(struct connection *connection, unsigned readiness)
{
	if (connection->state == CONNECTION_DIALING)
		finish_connect((struct link *)connection);
	else
		idem_redis_wire_handle_ready((struct link *)connection, readiness);
}

static void
handle_timeout(struct connection *connection)
{
	struct link *link = (struct link *)connection;

	if (link->reading != NULL)
		idem_connection_fail(connection, "the password file was not read in time");
	else if (connection->state != CONNECTION_DIALING)
		idem_redis_wire_handle_timeout(link);
	else if (link->resolution != NULL)
		idem_connection_fail(connection, "its name was not resolved in time");
	else if (link->stream.tls == NULL)
		try_next_address(link, "no connection in time");
	else
		idem_connection_fail(connection, "no TLS in time");
}

static void
drop(struct connection *connection)
{
	struct link *link = (struct link *)connection;

	if (link->resolution != NULL)
		idem_resolve_cancel(link->resolution);
	link->resolution = NULL;
	if (link->reading != NULL)
		idem_offload_cancel(link->reading);
	link->reading = NULL;
	if (link->found != NULL)
		freeaddrinfo(link->found);
	link->found = link->next = NULL;
	idem_redis_stream_close(&link->stream);
	idem_redis_wire_close(link);
}

static bool
is_busy(const struct connection *connection)
{
	const struct link *link = (const struct link *)connection;

	return link->pending > 0;
}

/* An error is a sign of life, too. */
static void
handle_pong(struct command *command, const redisReply *reply)
{
	struct link *link = CONTAINER_OF(command, struct link, ping);

	link->awaits_pong = false;
	if (reply == NULL)
		return;
	idem_server_store_end_opening(link->base.core);
	idem_server_store_schedule_turn(link->base.core);
}

static void
send_ping(struct connection *connection)
{
	static const struct idem_bytes word = {"PING", 4};
	struct link *link = (struct link *)connection;

	if (link->awaits_pong)
		return;
	link->ping.replied = handle_pong;
	link->awaits_pong = idem_redis_send(link, &link->ping, 1, &word) == IDEM_OK;
	if (!link->awaits_pong) /* without memory, the link goes unchecked */
		idem_server_store_end_opening(connection->core);
}

static const struct connection_ops ops = {.dial = dial,
                                          .ready = handle_ready,
                                          .time_is_over = handle_timeout,
                                          .drop = drop,
                                          .is_busy = is_busy,
                                          .ping = send_ping};

void
idem_redis_link_init(struct link *link, struct redis_shared *shared, enum link_kind kind,
                     const struct connection_user *user, void *user_data)
{
	*link = (struct link){.shared = shared, .kind = kind, .stream.fd = -1, .last = &link->first};
	idem_connection_init(&link->base, &shared->core, &ops, user, user_data);
}

void
idem_redis_link_mark_up(struct link *link)
{
	if (link->address.port != 0)
		idem_connection_follow(&link->base, link->address.host);
	link->refusals = 0;
	idem_connection_mark_up(&link->base);
}

void
idem_redis_link_set_address(struct link *link, const struct address *address)
{
	link->address = *address;
	idem_redis_address_text(address, link->base.server, sizeof link->base.server);
}

void
idem_redis_link_open(struct link *link, const struct address *address)
{
	idem_redis_link_set_address(link, address);
	idem_connection_open(&link->base);
}
