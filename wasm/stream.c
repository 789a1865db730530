/* In the place of stores/redis/net/stream.c: a socket of node:net, plain or with TLS. */
#include <stdio.h>
#include <sys/un.h>

#include "../src/stores/redis/net/net.h"

/* lib/wasm/stream.js knows these numbers. */
_Static_assert(STREAM_WANTS_READ == -1 && STREAM_WANTS_WRITE == -2 && STREAM_BROKEN == -3 &&
                       STREAM_ENDED == -4,
               "");
_Static_assert(VERIFY_FULL == 0 && VERIFY_NONE == 2, "");

SSL_CTX *IMPORTED(tls_load)(const char *ca, const char *cert, const char *key, enum verify verify, char *why,
                            size_t cap);
/* Accepts a certificate for this name from a server that is known only by its address. */
void IMPORTED(tls_accept_name)(SSL_CTX *context, const char *name);
/* Without a port, host is a path. */
int IMPORTED(stream_connect)(const char *host, const char *port);
void IMPORTED(stream_secure)(int fd, SSL_CTX *context, const char *expected_name, const char *sent_name);
int IMPORTED(stream_handshake)(int fd, char *why, size_t cap);
ssize_t IMPORTED(stream_read)(int fd, void *buf, size_t len, char *why, size_t cap);
ssize_t IMPORTED(stream_write)(int fd, const void *buf, size_t len);
void IMPORTED(stream_close)(int fd);

int
idem_redis_tls_init(struct tls *tls, const struct redis_uri *uri, char *why, size_t cap)
{
	*tls = (struct tls){.uri = uri};
	if (!uri->tls)
		return IDEM_OK;
	tls->context = tls_load(uri->ca, uri->cert, uri->key, uri->verify, why, cap);
	if (tls->context == NULL)
		return IDEM_E_INVALID;
	for (size_t i = 0; i < uri->count && uri->server_name == NULL; i++)
		if (!idem_redis_is_ip(uri->addresses[i].host))
			tls_accept_name(tls->context, uri->addresses[i].host);
	return IDEM_OK;
}

/* The settings go with the instance, which has only this store. */
void
idem_redis_tls_deinit(struct tls *tls)
{
	*tls = (struct tls){0};
}

int
idem_redis_stream_connect(struct stream *stream, const struct sockaddr *address, socklen_t len)
{
	char host[NI_MAXHOST], port[8];

	if (address->sa_family == AF_UNIX)
		stream->fd = stream_connect(((const struct sockaddr_un *)address)->sun_path, NULL);
	else if (getnameinfo(address, len, host, sizeof host, port, sizeof port, NI_NUMERICHOST) == 0)
		stream->fd = stream_connect(host, port);
	return stream->fd >= 0 ? IDEM_OK : IDEM_E_SYSTEM;
}

int
idem_redis_stream_secure(struct stream *stream, const struct tls *tls, const char *host)
{
	const char *name = tls->uri->server_name != NULL ? tls->uri->server_name : host;

	stream->tls = tls->context;
	stream_secure(stream->fd, tls->context, name,
	              idem_redis_is_ip(name) ? tls->uri->addresses[0].host : name);
	return IDEM_OK;
}

int
idem_redis_stream_handshake(struct stream *stream, char *why, size_t cap)
{
	return stream_handshake(stream->fd, why, cap);
}

ssize_t
idem_redis_stream_read(struct stream *stream, void *buf, size_t len, char *why, size_t cap)
{
	return stream_read(stream->fd, buf, len, why, cap);
}

/* The next read reports a failure, after the replies that came before it. */
ssize_t
idem_redis_stream_write(struct stream *stream, const void *buf, size_t len, char *why, size_t cap)
{
	ssize_t n = stream_write(stream->fd, buf, len);

	(void)why;
	(void)cap;
	return n == STREAM_ENDED ? STREAM_SHUT : n;
}

void
idem_redis_stream_close(struct stream *stream)
{
	if (stream->fd >= 0)
		stream_close(stream->fd);
	*stream = (struct stream){.fd = -1};
}
