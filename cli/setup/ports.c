/* Chooses the "listen" and "status" ports, unless flags have set them. */
#include <errno.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "io/text.h"
#include "setup/setup.h"

#define STATUS_HOST "127.0.0.1:"

enum { LISTEN_PORT = 8080, STATUS_PORT = 8081, PORT_STEP = 10 };

/*
 * Tells whether the address is in use.  Binds with SO_REUSEADDR, as nginx does, so that an earlier server's
 * closed connections do not make it look taken.
 */
static bool
is_bound(const struct addrinfo *address)
{
	const int on = 1;
	int fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	bool is_in_use;

	if (fd == -1)
		return false;
	is_in_use = setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
	            bind(fd, address->ai_addr, address->ai_addrlen) == -1 && errno == EADDRINUSE;
	(void)close(fd);
	return is_in_use;
}

/*
 * Tells whether a program listens on [ADDRESS:]PORT.  Other faults of the address are reported later, when
 * the written file is checked.  With --no-check it returns false, because the file may be for another
 * machine.
 */
static bool
is_taken(const struct setup *setup, const char *listener)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
	struct serve_server server;
	struct addrinfo *found;
	bool taken = false;

	if (setup->no_check)
		return false;
	if (strncmp(listener, "*:", 2) == 0)
		listener += 2;
	if (strchr(listener, ':') == NULL)
		listener = pool_printf("0.0.0.0:%s", listener);
	server = serve_server_of(pool_printf("http://%s", listener));
	if (server.port[0] == '\0' || getaddrinfo(server.host, server.port, &hints, &found) != 0)
		return false;
	for (const struct addrinfo *each = found; each != NULL; each = each->ai_next)
		taken |= is_bound(each);
	freeaddrinfo(found);
	return taken;
}

/* Compares whole numbers, so that a URL with port 38081 does not contain 8081. */
static bool
contains_number(const char *text, unsigned number)
{
	for (char *end; (text = strpbrk(text, "0123456789")) != NULL; text = end)
		if (strtoul(text, &end, 10) == number)
			return true;
	return false;
}

/*
 * Counts up from "port" in steps of PORT_STEP, and returns the first number that occurs in no setting.  For
 * example, the upstream's URL often has port 8080.
 */
static unsigned
find_unnamed_port(const struct serve *serve, unsigned port)
{
	for (;; port += PORT_STEP) {
		bool is_named = false;

		for (size_t i = 0; i < serve->origins.count; i++)
			is_named |= contains_number(serve->origins.all[i].value, port);
		if (!is_named)
			return port;
	}
}

static unsigned
find_free_port(const struct setup *setup, const char *host, unsigned port)
{
	for (;; port += PORT_STEP) {
		port = find_unnamed_port(&setup->serve, port);
		if (!is_taken(setup, pool_printf("%s%u", host, port)))
			return port;
	}
}

bool
setup_choose_ports(struct setup *setup)
{
	struct serve *serve = &setup->serve;
	unsigned status_port;

	if (serve->listens.count == 0 &&
	    !words_add(&serve->listens, "%u", find_unnamed_port(serve, LISTEN_PORT)))
		return false;
	if (serve->status != NULL)
		return true;

	/*
	 * If the listen port is taken, this configuration may be meant to replace a running gateway.  Clients
	 * and health checks then need the same two ports, so the usual status port is chosen even if it is
	 * taken.
	 */
	if (is_taken(setup, serve->listens.all[0]))
		status_port = find_unnamed_port(serve, STATUS_PORT);
	else
		status_port = find_free_port(setup, STATUS_HOST, STATUS_PORT);
	return set_text(&serve->status, STATUS_HOST "%u", status_port);
}

/* Returns the same [ADDRESS:]PORT with a free port. */
static const char *
find_free_listener(const struct setup *setup, const char *listener, unsigned first_port)
{
	const char *colon = strrchr(listener, ':');
	const char *host = colon != NULL ? pool_copy(listener, (size_t)(colon + 1 - listener)) : "";

	return pool_printf("%s%u", host, find_free_port(setup, host, first_port));
}

void
setup_warn_of_ports(struct setup *setup)
{
	const char *listener = setup->serve.listens.all[0], *status = setup->serve.status, *lines;

	if (!is_taken(setup, listener))
		return;
	lines = pool_printf("\"listen %s\"", find_free_listener(setup, listener, LISTEN_PORT));
	if (is_taken(setup, status))
		lines = pool_printf("%s and \"status %s\"", lines,
		                    find_free_listener(setup, status, STATUS_PORT));
	(void)putchar('\n');
	found_warning(
		&setup->findings,
		pool_printf("unless this gateway replaces that program, write %s in %s", lines, setup->file),
		"another program listens on %s", listener);
}
