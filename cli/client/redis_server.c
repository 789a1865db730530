/* The servers that the URI of a Redis store leads to, asked for what is none of the store's own steps. */
#include "client/redis_server.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <idem/encryption.h>

#include "stores/redis/ops/ops.h"
#include "stores/server/password.h"

/* Of a command. */
#define WORDS_MAX 16

static bool
fail(struct redis_server *server, const char *what)
{
	(void)snprintf(server->why, sizeof server->why, "%s", what);
	return false;
}

/* ---- what the URI says ---- */

bool
redis_access_read(struct redis_access *access, const char *uri, uint64_t timeout_ms, char why[REDIS_WHY_MAX])
{
	int rc;

	*access = (struct redis_access){.timeout_ms = timeout_ms};
	why[0] = '\0';
	rc = idem_redis_uri_parse(&access->uri, uri, why, REDIS_WHY_MAX);
	if (rc == IDEM_OK) {
		rc = idem_redis_tls_init(&access->tls, &access->uri, why, REDIS_WHY_MAX);
		if (rc == IDEM_OK)
			return true;
		idem_redis_uri_free(&access->uri);
	}
	if (why[0] == '\0')
		(void)snprintf(why, REDIS_WHY_MAX, "%s", idem_strerror(rc));
	return false;
}

void
redis_access_free(struct redis_access *access)
{
	idem_redis_tls_deinit(&access->tls);
	idem_redis_uri_free(&access->uri);
}

/* ---- bytes ---- */

static bool
await(struct redis_server *server, ssize_t wants)
{
	struct pollfd poll_fd = {.fd = server->stream.fd,
	                         .events = wants == STREAM_WANTS_WRITE ? POLLOUT : POLLIN};
	int rc;

	do
		rc = poll(&poll_fd, 1, server->timeout_ms);
	while (rc == -1 && errno == EINTR);
	if (rc > 0)
		return true;
	return fail(server, rc == 0 ? "no answer in time" : strerror(errno));
}

/* After a step that did not get on: is it to be tried again? */
static bool
go_on(struct redis_server *server, ssize_t rc)
{
	if (rc == STREAM_WANTS_READ || rc == STREAM_WANTS_WRITE)
		return await(server, rc);
	if (rc == STREAM_ENDED || rc == STREAM_SHUT)
		return fail(server, "the server closed the connection");
	return false; /* why was said */
}

static bool
put(struct redis_server *server, const char *bytes, size_t len)
{
	while (len > 0) {
		ssize_t n =
			idem_redis_stream_write(&server->stream, bytes, len, server->why, sizeof server->why);

		if (n > 0) {
			bytes += n;
			len -= (size_t)n;
		} else if (!go_on(server, n)) {
			return false;
		}
	}
	return true;
}

static redisReply *
get(struct redis_server *server)
{
	redisReader *reader = server->context->reader;
	char bytes[16384];
	void *reply;

	for (;;) {
		ssize_t n;

		if (redisReaderGetReply(reader, &reply) != REDIS_OK) {
			(void)fail(server, reader->errstr);
			return NULL;
		}
		if (reply != NULL)
			return reply;
		n = idem_redis_stream_read(&server->stream, bytes, sizeof bytes, server->why,
		                           sizeof server->why);
		if (n > 0 && redisReaderFeed(reader, bytes, (size_t)n) != REDIS_OK)
			(void)fail(server, reader->errstr);
		else if (n > 0 || go_on(server, n))
			continue;
		return NULL;
	}
}

redisReply *
redis_server_ask(struct redis_server *server, const char *const words[])
{
	const char *arguments[WORDS_MAX];
	redisReply *reply = NULL;
	int count = 0, len;
	char *bytes;

	while (count < WORDS_MAX && words[count] != NULL) {
		arguments[count] = words[count];
		count++;
	}
	len = (int)redisFormatCommandArgv(&bytes, count, arguments, NULL);
	if (len < 0) {
		(void)fail(server, "out of memory");
		return NULL;
	}
	if (put(server, bytes, (size_t)len))
		reply = get(server);
	redisFreeCommand(bytes);
	if (reply == NULL || reply->type != REDIS_REPLY_ERROR)
		return reply;
	(void)fail(server, reply->str);
	freeReplyObject(reply);
	return NULL;
}

/* ---- a connection ---- */

static bool
tell(struct redis_server *server, const char *const words[])
{
	redisReply *reply = redis_server_ask(server, words);

	freeReplyObject(reply);
	return reply != NULL;
}

/* The server's words are not repeated: where it knows no AUTH, they quote the password. */
static bool
authenticate(struct redis_server *server, const char *user, const char *password)
{
	const char *const with_user[] = {"AUTH", user, password, NULL};
	const char *const alone[] = {"AUTH", password, NULL};

	return password == NULL || tell(server, user != NULL ? with_user : alone) ||
	       fail(server, "the server rejected the URI's user or password");
}

static bool
authenticate_from_file(struct redis_server *server, const struct login *login)
{
	char password[PASSWORD_MAX];
	bool is_in = idem_password_read(login->file_option, login->password_file, password, server->why,
	                                sizeof server->why) == IDEM_OK &&
	             authenticate(server, login->user, password);

	explicit_bzero(password, sizeof password);
	return is_in;
}

static bool
log_in(struct redis_server *server, const struct redis_uri *uri, bool sentinel)
{
	const struct login *login = sentinel ? &uri->sentinel_login : &uri->login;
	char database[16];
	const char *const choose[] = {"SELECT", database, NULL};

	(void)snprintf(database, sizeof database, "%u", uri->database);
	if (!(login->password_file != NULL ? authenticate_from_file(server, login)
	                                   : authenticate(server, login->user, login->password)))
		return false;
	return sentinel || uri->database == 0 || tell(server, choose);
}

static bool
secure(struct redis_server *server, const struct redis_access *access, const char *name)
{
	int rc;

	if (access->tls.context == NULL)
		return true;
	if (idem_redis_stream_secure(&server->stream, &access->tls, name) != IDEM_OK)
		return fail(server, "out of memory");
	do
		rc = idem_redis_stream_handshake(&server->stream, server->why, sizeof server->why);
	while (rc != 0 && go_on(server, rc));
	return rc == 0;
}

static bool
connect_to(struct redis_server *server, const struct redis_access *access, const struct address *address)
{
	const struct timeval timeout = {.tv_sec = (time_t)(access->timeout_ms / 1000),
	                                .tv_usec = (suseconds_t)(access->timeout_ms % 1000 * 1000)};
	int flags;

	server->context = address->port == 0
	                          ? redisConnectUnixWithTimeout(address->host, timeout)
	                          : redisConnectWithTimeout(address->host, (int)address->port, timeout);
	if (server->context == NULL)
		return fail(server, "out of memory");
	if (server->context->err != 0)
		return fail(server, server->context->errstr);
	server->stream.fd = server->context->fd;
	flags = fcntl(server->stream.fd, F_GETFL);
	if (flags == -1 || fcntl(server->stream.fd, F_SETFL, flags | O_NONBLOCK) == -1)
		return fail(server, strerror(errno));
	return true;
}

bool
redis_server_connect(struct redis_server *server, const struct redis_access *access,
                     const struct address *address, bool sentinel)
{
	*server = (struct redis_server){.stream.fd = -1};
	server->timeout_ms = access->timeout_ms < INT32_MAX ? (int)access->timeout_ms : INT32_MAX;
	if (connect_to(server, access, address) && secure(server, access, address->host) &&
	    log_in(server, &access->uri, sentinel))
		return true;
	redis_server_close(server);
	return false;
}

void
redis_server_close(struct redis_server *server)
{
	SSL_free(server->stream.tls); /* NULL is allowed */
	if (server->context != NULL)
		redisFree(server->context); /* closes the descriptor */
	server->stream = (struct stream){.fd = -1};
	server->context = NULL;
}

/* ---- the masters of a cluster ---- */

/* Counts through the id's last bytes.  With a hash tag in the prefix, one master has all keys. */
static bool
find_id(const struct redis_store *store, const struct node *master, struct idem_id *id)
{
	char name[NAME_MAX_LEN + 1];

	for (uint32_t n = 0; n < 8 * SLOTS; n++) {
		size_t len;

		memcpy(id->b + sizeof id->b - sizeof n, &n, sizeof n);
		len = idem_redis_cell_name(store->shared.uri.prefix, id, name);
		if (store->topology.cluster->slots[idem_redis_compute_slot(name, len)] == master)
			return true;
	}
	return false;
}

bool
redis_id_on_next_master(struct idem_store *open, unsigned *slot, struct idem_id *id)
{
	struct redis_store *store = (struct redis_store *)idem_store_unwrap(open);
	const struct node *master;

	while (store->topology.cluster != NULL &&
	       (master = idem_redis_cluster_find_next(&store->topology, *slot, slot)) != NULL) {
		++*slot;
		if (find_id(store, master, id))
			return true;
	}
	return false;
}
