/*
 * Sends commands over a link, and matches the replies to them in order.
 *
 * This file does the I/O, and hiredis only parses the replies (RESP).  Its asynchronous layer is not used.
 * In the oldest version that we support, that layer resolves names in the caller's thread, has no timeout,
 * and aborts (assert(3)) on an unexpected reply.  When memory is short, it also loses a command's callback,
 * so the reply goes to another command.
 *
 * hiredis's formatting of commands would take a quarter of the gateway's time per request.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "net.h"

#define READ_BYTES ((size_t)64 << 10)
/* An output buffer that is larger than this is freed when it is empty. */
#define OUT_KEPT_BYTES ((size_t)256 << 10)

/* ---- opening and closing ---- */

/*
 * The longest array that is accepted in a reply.  Redis sends us none that is longer.  Without a limit, a
 * server that is not Redis could make hiredis allocate any amount of memory.
 */
#define ELEMENTS_MAX 100000

#if HIREDIS_MAJOR == 0
static void *
create_short_array(const redisReadTask *task, int count)
{
	const struct link *link = task->privdata;

	return count <= ELEMENTS_MAX ? link->create_array(task, count) : NULL;
}
#endif

bool
idem_redis_wire_open(struct link *link)
{
	redisReader *reader = redisReaderCreate();

	if (reader == NULL)
		return false;
#if HIREDIS_MAJOR == 0
	link->functions = *reader->fn;
	link->create_array = link->functions.createArray;
	link->functions.createArray = create_short_array;
	reader->fn = &link->functions;
	reader->privdata = link;
#else
	reader->maxelements = ELEMENTS_MAX;
#endif
	link->reader = reader;
	return true;
}

static struct command *
take_command(struct link *link)
{
	struct command *command = link->first;

	if (command == NULL)
		return NULL;
	link->first = command->next;
	if (link->first == NULL)
		link->last = &link->first;
	link->pending--;
	return command;
}

void
idem_redis_wire_close(struct link *link)
{
	struct command *command;

	if (link->reader != NULL)
		redisReaderFree(link->reader);
	link->reader = NULL;
	link->listens = false;
	OPENSSL_clear_free(link->out, link->out_cap); /* there may be a password in it */
	link->out = NULL;
	link->out_len = link->out_sent = link->out_cap = 0;
	while ((command = take_command(link)) != NULL)
		command->replied(command, NULL);
}

/* ---- commands out ---- */

/*
 * If the URI has several Sentinels, a link to a Sentinel gets no extra time beyond usual_ms, because the next
 * Sentinel can be asked instead.
 */
uint64_t
idem_redis_get_step_ms(const struct link *link, uint64_t usual_ms)
{
	if (link->kind == LINK_FOR_SENTINEL && link->shared->uri.count > 1)
		return usual_ms;
	return idem_connection_get_step_ms(&link->base, usual_ms);
}

/* Sets the timer to the deadline of the oldest command, or stops it if there is none. */
static void
update_timeout(struct link *link)
{
	uint64_t now, until;

	if (link->listens)
		return; /* a listening link uses its timer to send PING */
	if (link->first == NULL) {
		idem_server_store_disarm(link->base.core, &link->base.timer);
		return;
	}
	now = idem_server_store_read_clock_ms(link->base.core);
	until = link->first->since_ms + link->shared->core.options.timeout_ms + link->shared->uri.wait_ms;
	idem_connection_arm(&link->base, idem_redis_get_step_ms(link, until > now ? until - now : 0));
}

static bool
reserve(struct link *link, size_t len)
{
	size_t cap = link->out_cap > 0 ? link->out_cap : 4096;
	char *out;

	if (link->out_sent > 0 && link->out_sent == link->out_len)
		link->out_sent = link->out_len = 0;
	while (cap - link->out_len < len)
		cap *= 2;
	if (cap == link->out_cap)
		return true;
	out = OPENSSL_clear_realloc(link->out, link->out_cap, cap);
	if (out == NULL)
		return false;
	link->out = out;
	link->out_cap = cap;
	return true;
}

static char *
put(char *p, const void *bytes, size_t len)
{
	memcpy(p, bytes, len);
	return p + len;
}

static char *
put_number(char *p, char kind, size_t number)
{
	*p++ = kind;
	idem_redis_decimal(number, p);
	return put(p + strlen(p), "\r\n", 2);
}

/* The most bytes that put_number() writes, plus the CRLF after an argument. */
#define FRAME_MAX (1 + DECIMAL_MAX + 2 + 2)

/*
 * Appends a command as an array of strings.  hiredis could format it, but in its own memory and at ten times
 * the cost.
 */
static bool
append_command(struct link *link, size_t count, const struct idem_bytes *words)
{
	size_t len = FRAME_MAX;
	char *p;

	for (size_t i = 0; i < count; i++)
		len += FRAME_MAX + words[i].len;
	if (!reserve(link, len))
		return false;
	p = put_number(link->out + link->out_len, '*', count);
	for (size_t i = 0; i < count; i++) {
		p = put_number(p, '$', words[i].len);
		p = put(p, words[i].data, words[i].len);
		p = put(p, "\r\n", 2);
	}
	link->out_len = (size_t)(p - link->out);
	return true;
}

int
idem_redis_send(struct link *link, struct command *command, size_t count, const struct idem_bytes *words)
{
	static const struct idem_bytes asking = {"ASKING", 6};
	size_t before = link->out_len;

	if ((command != NULL && command->asking && !append_command(link, 1, &asking)) ||
	    !append_command(link, count, words) ||
	    !idem_connection_set_events(&link->base, IDEM_READABLE | IDEM_WRITABLE)) {
		link->out_len = before;
		return IDEM_E_NOMEM;
	}
	if (command == NULL)
		return IDEM_OK; /* a listening link expects no reply */
	command->next = NULL;
	command->since_ms = idem_server_store_read_clock_ms(link->base.core);
	*link->last = command;
	link->last = &command->next;
	link->pending++;
	if (!link->base.timer.armed)
		update_timeout(link);
	return IDEM_OK;
}

int
idem_redis_listen(struct link *link, size_t count, const struct idem_bytes *words)
{
	int rc = idem_redis_send(link, NULL, count, words);

	if (rc != IDEM_OK || link->listens)
		return rc;
	link->listens = true;
	idem_connection_arm(&link->base, PING_MS);
	return IDEM_OK;
}

/* ---- bytes ---- */

void
idem_redis_wire_fail(struct link *link, ssize_t n, const char *why)
{
	idem_connection_fail(&link->base, n == STREAM_ENDED ? "the server closed the connection" : why);
}

/* Writes the output buffer.  Returns false if the connection has ended. */
static bool
write_out(struct link *link)
{
	char why[WHY_MAX];

	if (link->base.state == CONNECTION_UP && link->before_write != NULL && !link->before_write(link)) {
		idem_connection_fail(&link->base, "out of memory");
		return false;
	}
	while (link->out_sent < link->out_len) {
		ssize_t n = idem_redis_stream_write(&link->stream, link->out + link->out_sent,
		                                    link->out_len - link->out_sent, why, sizeof why);

		if (n == STREAM_WANTS_WRITE || n == STREAM_WANTS_READ)
			return true;
		if (n == STREAM_SHUT) {
			(void)idem_connection_set_events(
				&link->base,
				IDEM_READABLE); /* otherwise the loop reports "writable" forever */
			return true;
		}
		if (n < 0) {
			idem_redis_wire_fail(link, n, why);
			return false;
		}
		link->out_sent += (size_t)n;
	}
	link->out_len = link->out_sent = 0;
	if (link->out_cap > OUT_KEPT_BYTES) {
		OPENSSL_clear_free(link->out, link->out_cap);
		link->out = NULL;
		link->out_cap = 0;
	}
	/* if this fails, the loop only reports one more writable event */
	(void)idem_connection_set_events(&link->base, IDEM_READABLE);
	return true;
}

/* ---- replies in ---- */

/* Passes a reply to its command, or to pushed().  Returns false if the connection has ended. */
static bool
deliver_reply(struct link *link, const redisReply *reply)
{
	unsigned life = link->base.life;
	struct command *command;

	if (link->listens) {
		link->pushed(link, reply);
	} else if (link->first != NULL && link->first->asking) {
		/* ignore the reply to ASKING: if ASKING has failed, the command after it fails too */
		link->first->asking = false;
	} else {
		command = take_command(link);
		if (command == NULL) {
			idem_connection_fail(&link->base,
			                     reply->type == REDIS_REPLY_ERROR
			                             ? reply->str
			                             : "unexpected reply; check that the server is Redis");
			return false;
		}
		command->replied(command, reply);
	}
	return link->base.life == life;
}

static bool
read_replies(struct link *link)
{
	void *reply;
	bool goes_on = true;

	while (goes_on) {
		if (redisReaderGetReply(link->reader, &reply) != REDIS_OK) {
			idem_connection_fail(&link->base,
			                     link->reader->err == REDIS_ERR_OOM
			                             ? "out of memory"
			                             : "invalid reply; check that the server is Redis");
			return false;
		}
		if (reply == NULL)
			return true;
		goes_on = deliver_reply(link, reply);
		freeReplyObject(reply);
	}
	return false;
}

static void
read_in(struct link *link)
{
	static const size_t turns = 16; /* other connections must not starve */
	char buf[READ_BYTES], why[WHY_MAX];

	for (size_t i = 0; i < turns; i++) {
		ssize_t n = idem_redis_stream_read(&link->stream, buf, sizeof buf, why, sizeof why);

		if (n == STREAM_WANTS_READ || n == STREAM_WANTS_WRITE)
			break;
		if (n < 0) {
			idem_redis_wire_fail(link, n, why);
			return;
		}
		link->received_ms = idem_server_store_read_clock_ms(link->base.core);
		if (redisReaderFeed(link->reader, buf, (size_t)n) != REDIS_OK) {
			idem_connection_fail(&link->base, "out of memory");
			return;
		}
		if (!read_replies(link))
			return;
		/* A short read means that no input is left, except with TLS, which may have buffered more. */
		if ((size_t)n < sizeof buf && link->stream.tls == NULL)
			break;
	}
	update_timeout(link);
}

/* ---- events ---- */

void
idem_redis_wire_handle_ready(struct link *link, unsigned readiness)
{
	if ((!(readiness & IDEM_WRITABLE) || write_out(link)) && readiness & IDEM_READABLE)
		read_in(link);
}

static void
ping(struct link *link)
{
	static const struct idem_bytes word = {"PING", 4};

	if (idem_server_store_read_clock_ms(link->base.core) - link->received_ms >
	    PING_MS + link->shared->core.options.timeout_ms) {
		idem_connection_fail(&link->base, "the server does not answer");
		return;
	}
	idem_connection_arm(&link->base, PING_MS);
	if (idem_redis_send(link, NULL, 1, &word) != IDEM_OK)
		idem_connection_fail(&link->base, "out of memory");
}

void
idem_redis_wire_handle_timeout(struct link *link)
{
	if (link->listens)
		ping(link);
	else
		idem_connection_fail(&link->base, "no answer in time");
}
