/*
 * Keeps the state file up to date: the addresses of the upstream's names, and whether the gateway drains.
 *
 * Names go through the system's resolver, so search domains and the hosts file apply.  getaddrinfo_a() looks
 * each one up in a thread, so a slow name delays neither the others nor a signal.
 */
#define _GNU_SOURCE /* getaddrinfo_a() */
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "io/message.h"
#include "serve/serve.h"

#define LOOKUP_EVERY_MS 5000
#define RETRY_MS 1000
#define POLL_MS 20
/* How long a start or a reload waits for the first DNS lookup of each upstream. */
#define FIRST_ANSWER_MS 3000

struct followed {
	struct followed *next;
	struct serve_server server;
	struct words addresses; /* ADDRESS:PORT, sorted */
	bool resolved;          /* a lookup has succeeded at least once */
	/*
	 * false once a reload has removed the server.  Old workers may still use the server, but its DNS
	 * lookups are no longer logged.
	 */
	bool current;
	bool was_current; /* before the last serve_follow() */
	int error;        /* of the last lookup */
	bool answered, pending;
	uint64_t due_ms;
	struct gaicb lookup;
};

uint64_t
serve_now_ms(void)
{
	return idem_clock_ms(CLOCK_MONOTONIC);
}

/* ---- the file ---- */

static void
put_state(FILE *out, const struct serve_state *state)
{
	(void)fputs(state->draining ? "draining\n" : "serving\n", out);
	if (state->in_delay)
		(void)fputs("listening\n", out);
	for (const struct followed *one = state->servers; one != NULL; one = one->next) {
		for (size_t i = 0; i < one->addresses.count; i++)
			(void)fprintf(out, "%s %s\n", one->server.text, one->addresses.all[i]);
		if (one->resolved && one->addresses.count == 0)
			(void)fprintf(out, "%s -\n", one->server.text);
	}
}

static bool
write_state(struct serve_state *state)
{
	char path[PATH_MAX + 16], next[PATH_MAX + 16];
	FILE *out;
	bool good;

	(void)snprintf(path, sizeof path, "%s/" STATE_FILE, state->dir);
	(void)snprintf(next, sizeof next, "%s/" STATE_FILE ".new", state->dir);
	out = fopen(next, "we");
	good = out != NULL && fchmod(fileno(out), 0644) == 0;
	if (good)
		put_state(out, state);
	good = good && fflush(out) == 0 && ferror(out) == 0;
	good = (out == NULL || fclose(out) == 0) && good && rename(next, path) == 0;
	if (!good && !state->failing)
		say("cannot write %s: %s; until it can be written, the gateway cannot follow changes of the "
		    "upstream's addresses, and cannot drain",
		    path, strerror(errno));
	state->unwritten = state->failing = !good;
	return good;
}

void
serve_start_draining(struct serve_state *state, bool in_delay)
{
	state->draining = true;
	state->in_delay = in_delay;
	(void)write_state(state);
}

/* ---- lookups ---- */

static int
compare(const void *one, const void *other)
{
	return strcmp(*(char *const *)one, *(char *const *)other);
}

/*
 * Returns a status of getaddrinfo(3).  Skips an address with a zone, such as fe80::1%eth0, because nginx
 * cannot read it.
 */
static int
list_addresses(const struct followed *one, struct words *ret)
{
	for (const struct addrinfo *each = one->lookup.ar_result; each != NULL; each = each->ai_next) {
		char host[NI_MAXHOST], text[NI_MAXHOST + 40];
		int rc = getnameinfo(each->ai_addr, each->ai_addrlen, host, sizeof host, NULL, 0,
		                     NI_NUMERICHOST);

		if (rc != 0)
			return rc;
		(void)snprintf(text, sizeof text, each->ai_family == AF_INET6 ? "[%s]:%s" : "%s:%s", host,
		               one->server.port);
		if (strchr(host, '%') == NULL && !words_have(ret, text) && !words_add(ret, "%s", text))
			return EAI_MEMORY;
	}
	if (ret->count == 0)
		return EAI_NODATA;
	qsort(ret->all, ret->count, sizeof *ret->all, compare);
	return 0;
}

static bool
are_equal(const struct words *one, const struct words *other)
{
	for (size_t i = 0; one->count == other->count && i < one->count; i++)
		if (strcmp(one->all[i], other->all[i]) != 0)
			return false;
	return one->count == other->count;
}

static void
log_answer(const struct followed *one, int error, bool changed)
{
	const char *host = one->server.host;
	size_t count = one->addresses.count;

	if (error == 0 && one->answered && (changed || one->error != 0))
		say("upstream %s is now at %s%s", host, one->addresses.all[0],
		    count > 1 ? " and other addresses" : "");
	else if (error != 0 && error != one->error)
		say("cannot resolve upstream %s: %s; %s", host, gai_strerror(error),
		    count > 0       ? "its last addresses stay in use"
		    : one->resolved ? "it gets no requests until it resolves"
		                    : "check the name; the gateway keeps trying, and is not ready until an "
		                      "upstream has an address");
}

/*
 * If the name no longer exists, its addresses are dropped, because another service may get them.  If the
 * resolver fails, the addresses stay.
 */
static void
take_answer(struct serve_state *state, struct followed *one, int error)
{
	struct words found = {0};
	bool changed;

	if (error == 0) {
		error = list_addresses(one, &found);
		freeaddrinfo(one->lookup.ar_result);
	}
	changed = (error == 0 || error == EAI_NONAME || error == EAI_NODATA || error == EAI_ADDRFAMILY) &&
	          !are_equal(&found, &one->addresses);
	words_free(changed ? &one->addresses : &found);
	if (changed)
		one->addresses = found;
	if (one->current)
		log_answer(one, error, changed);
	state->unwritten |= changed;
	one->resolved |= error == 0;
	one->error = error;
	one->answered = true;
	one->pending = false;
	one->due_ms = serve_now_ms() + (error != 0 && one->current ? RETRY_MS : LOOKUP_EVERY_MS);
}

static void
start_lookup(struct serve_state *state, struct followed *one)
{
	static const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_ADDRCONFIG};
	struct gaicb *list[] = {&one->lookup};

	one->lookup = (struct gaicb){.ar_name = one->server.host, .ar_request = &hints};
	one->pending = getaddrinfo_a(GAI_NOWAIT, list, 1, NULL) == 0;
	if (!one->pending)
		take_answer(state, one, EAI_AGAIN);
}

uint64_t
serve_update_state(struct serve_state *state)
{
	uint64_t wait_ms = RETRY_MS;

	for (struct followed *one = state->servers; one != NULL; one = one->next) {
		int error = one->pending ? gai_error(&one->lookup) : EAI_INPROGRESS;

		if (error != EAI_INPROGRESS)
			take_answer(state, one, error);
		else if (one->server.named && !one->pending && one->due_ms <= serve_now_ms())
			start_lookup(state, one);
		if (one->pending)
			wait_ms = POLL_MS;
	}
	if (state->unwritten)
		(void)write_state(state);
	return wait_ms;
}

/* ---- servers ---- */

static bool
add_server(struct serve_state *state, const char *url)
{
	struct serve_server server = serve_server_of(url);
	struct followed **link = &state->servers, *one;

	while (*link != NULL && strcasecmp((*link)->server.text, server.text) != 0)
		link = &(*link)->next;
	if (*link == NULL) {
		one = calloc(1, sizeof *one);
		if (one == NULL)
			return out_of_memory();
		*link = one;
		one->server = server;
		one->answered = !server.named;
		if (!server.named && !words_add(&one->addresses, "%s", server.text))
			return false;
	}
	(*link)->current = true;
	return true;
}

static const struct followed *
find_unanswered(const struct serve_state *state)
{
	const struct followed *one = state->servers;

	while (one != NULL && (one->answered || !one->current))
		one = one->next;
	return one;
}

bool
serve_follow(struct serve_state *state, const struct serve *serve)
{
	const struct timespec pause = {0, 1000000};
	uint64_t until_ms = serve_now_ms() + FIRST_ANSWER_MS;
	const struct followed *slow;

	for (struct followed *one = state->servers; one != NULL; one = one->next) {
		one->was_current = one->current;
		one->current = false;
	}
	for (size_t i = 0; serve_is_followed(serve) && i < serve->upstreams.count; i++)
		if (!add_server(state, serve->upstreams.all[i]))
			return false;
	while ((slow = find_unanswered(state)) != NULL && serve_now_ms() < until_ms) {
		(void)serve_update_state(state);
		(void)nanosleep(&pause, NULL);
	}
	if (slow != NULL)
		say("the resolver has not answered for upstream %s yet", slow->server.host);
	return write_state(state);
}

bool
serve_has_addresses(const struct serve_state *state)
{
	for (const struct followed *one = state->servers; one != NULL; one = one->next)
		if (one->current && !one->was_current && one->addresses.count == 0)
			return false;
	return true;
}

/* A lookup that is running cannot be cancelled, and keeps its memory until the process ends. */
void
serve_free_state(struct serve_state *state)
{
	for (struct followed *one = state->servers, *next; one != NULL; one = next) {
		next = one->next;
		words_free(&one->addresses);
		if (!one->pending)
			free(one);
	}
	state->servers = NULL;
}
