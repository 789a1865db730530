/* Moves a connection when its host's name no longer resolves to the address that it is connected to. */
#include <netdb.h>
#include <netinet/in.h>
#include <string.h>

#include "store.h"

/* A connection that must reconnect is checked this often, until its calls have ended. */
#define DRAIN_MS 5

static bool
is_same_host(const struct sockaddr *a, const struct sockaddr_storage *b)
{
	if (a->sa_family != b->ss_family)
		return false;
	if (a->sa_family == AF_INET)
		return ((const struct sockaddr_in *)(const void *)a)->sin_addr.s_addr ==
		       ((const struct sockaddr_in *)b)->sin_addr.s_addr;
	return memcmp(&((const struct sockaddr_in6 *)(const void *)a)->sin6_addr,
	              &((const struct sockaddr_in6 *)b)->sin6_addr, sizeof(struct in6_addr)) == 0;
}

static bool
has_moved(const struct connection *connection, const struct addrinfo *found)
{
	struct sockaddr_storage peer = {0};
	socklen_t len = sizeof peer;

	if (getpeername(connection->watch.fd, (struct sockaddr *)&peer, &len) != 0)
		return false; /* the connection is broken, which the Redis or PostgreSQL code will notice */
	for (; found != NULL; found = found->ai_next)
		if (is_same_host(found->ai_addr, &peer))
			return false;
	return true;
}

/*
 * Marks the connection for reconnecting if the host name no longer resolves to its peer's address.  A failed
 * lookup changes nothing.
 */
static void
handle_addresses(void *data, struct addrinfo *found, const char *error)
{
	struct connection *connection = data;

	connection->follow.resolution = NULL;
	if (error == NULL) {
		connection->leaving = has_moved(connection, found);
		freeaddrinfo(found);
	}
	idem_server_store_arm(connection->core, &connection->follow.timer,
	                      connection->leaving ? 0 : RESOLVE_MS);
}

/*
 * If connection->leaving is set, reconnects once the connection is idle.  Otherwise resolves the host name
 * again.
 */
static void
resolve_or_renew(struct idem_timer *timer)
{
	struct connection *connection = CONTAINER_OF(timer, struct connection, follow.timer);
	struct addrinfo *found;

	if (connection->leaving) {
		if (connection->ops->is_busy(connection))
			idem_server_store_arm(connection->core, timer, DRAIN_MS);
		else
			idem_connection_renew(connection);
		return;
	}
	/* AI_ADDRCONFIG is not set: it could hide the address that libpq has connected to, such as ::1. */
	connection->follow.resolution = idem_resolve(connection->core->options.loop, connection->follow.host,
	                                             0, 0, handle_addresses, connection, &found);
	if (found != NULL)
		freeaddrinfo(found); /* the host is an address, which cannot move */
	else if (connection->follow.resolution == NULL)
		idem_server_store_arm(connection->core, timer, RESOLVE_MS);
}

void
idem_connection_follow(struct connection *connection, const char *host)
{
	size_t len = strlen(host);

	idem_connection_unfollow(connection);
	if (len >= sizeof connection->follow.host)
		return;
	memcpy(connection->follow.host, host, len + 1);
	connection->follow.timer.fire = resolve_or_renew;
	idem_server_store_arm(connection->core, &connection->follow.timer, RESOLVE_MS);
}

void
idem_connection_move(struct connection *connection)
{
	if (connection->state != CONNECTION_UP)
		return;
	idem_connection_unfollow(connection);
	connection->leaving = true;
	connection->follow.timer.fire = resolve_or_renew;
	idem_server_store_arm(connection->core, &connection->follow.timer, 0);
}
