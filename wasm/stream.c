/* Replaces stores/redis/net/stream.c.  A stream is one of the host's sockets, plain or with TLS. */
#include "stream.h"

#include <errno.h>
#include <poll.h>
#include <sys/un.h>
#include <unistd.h>

#include "../src/stores/redis/net/net.h"
#include "descriptors.h"
#include "fault.h"
#include "output.h"

/* Once a stream uses TLS, stream->tls points to this structure. */
struct socket {
	struct descriptor base;
	enum { CONNECTING, SECURING, FULL, READY, ENDED } state;
	struct fault fault; /* fault.words is empty if the peer has closed the socket */
};

/*
 * The descriptor for OUT_TRUST, or -1 without TLS.  Like a socket, it becomes READY or ENDED, when the host
 * has tried to load the certificates.
 */
static int trust_fd = -1;

static struct socket *
find_socket(int fd)
{
	return (struct socket *)descriptor_find(fd);
}

static void
update_readiness(struct socket *socket)
{
	socket->base.is_readable = socket->base.received.len > 0 || socket->state == ENDED;
	socket->base.is_writable = socket->state == READY || socket->state == ENDED;
}

static void
end(struct socket *socket, const struct fault *fault)
{
	if (socket->state == CONNECTING) {
		int error = fault_find_errno(fault->code);

		socket->base.error = error != 0 ? error : EIO;
	}
	socket->state = ENDED;
	socket->fault = *fault;
	socket->base.hear = NULL;
	update_readiness(socket);
}

/*
 * Ends a socket that has received bytes before the TLS handshake.  Anybody on the network could have sent
 * those bytes, and they would be mistaken for the server's.
 */
static void
refuse_early_bytes(struct socket *socket)
{
	socket->base.received.len = socket->base.taken = 0;
	end(socket, &(struct fault){.words = "the server sent unencrypted data before TLS"});
}

static void
hear(struct descriptor *descriptor, uint32_t type, struct idem_bytes rest)
{
	struct socket *socket = (struct socket *)descriptor;
	struct fault fault;

	if (type == IN_READY) {
		if (socket->state == CONNECTING)
			copy_text(rest, descriptor->peer, sizeof descriptor->peer);
		socket->state = READY;
	} else if (type == IN_FULL && socket->state == READY) {
		socket->state = FULL;
	} else if (type == IN_RECEIVED && socket->state == SECURING) {
		refuse_early_bytes(socket);
	} else if (type == IN_RECEIVED) {
		idem_wire_write_raw(&descriptor->received, rest.data, rest.len);
		if (descriptor->received.failed)
			end(socket, &(struct fault){.words = "out of memory"});
	} else if (type == IN_ENDED) {
		fault_read(&rest, &fault);
		end(socket, &fault);
	}
	update_readiness(socket);
}

/* Returns a descriptor, or -1. */
static int
open_socket(void)
{
	int fd = descriptor_open(sizeof(struct socket));

	if (fd >= 0) {
		(void)descriptor_renumber(descriptor_find(fd));
		descriptor_find(fd)->hear = hear;
	}
	return fd;
}

/* ---- TLS ---- */

int
idem_redis_tls_init(struct tls *tls, const struct redis_uri *uri, char *why, size_t cap)
{
	size_t start;

	*tls = (struct tls){.uri = uri};
	if (!uri->tls)
		return IDEM_OK;
	trust_fd = open_socket();
	if (trust_fd < 0)
		return idem_say(why, cap, IDEM_E_NOMEM, "out of memory");
	tls->context = find_socket(trust_fd);
	start = idem_wire_begin_message(&output, OUT_TRUST, tls->context->base.number);
	idem_wire_write_number(&output, uri->verify != VERIFY_NONE);
	idem_wire_write_bytes(&output, idem_bytes_of(uri->ca));
	idem_wire_write_bytes(&output, idem_bytes_of(uri->cert));
	idem_wire_write_bytes(&output, idem_bytes_of(uri->key));
	idem_wire_end_message(&output, start);
	return IDEM_OK;
}

const char *
stream_await_trust(void)
{
	if (trust_fd < 0)
		return NULL;
	(void)poll(&(struct pollfd){.fd = trust_fd, .events = POLLOUT}, 1, -1);
	return find_socket(trust_fd)->state == ENDED ? find_socket(trust_fd)->fault.words : NULL;
}

/*
 * Frees nothing: a WebAssembly instance serves only one store, so the certificates can live as long as the
 * instance.
 */
void
idem_redis_tls_deinit(struct tls *tls)
{
	*tls = (struct tls){0};
}

/*
 * If "name" is an IP address, the URI's host names are accepted too, unless uri->server_name is set.  Redis
 * clusters and Sentinels announce servers by address, but the servers' certificates have host names from the
 * URI.
 */
static void
write_accepted_names(const struct redis_uri *uri, const char *name)
{
	idem_wire_write_bytes(&output, idem_bytes_of(name));
	if (uri->server_name != NULL || !idem_redis_is_ip(name))
		return;
	for (size_t i = 0; i < uri->count; i++)
		if (!idem_redis_is_ip(uri->addresses[i].host))
			idem_wire_write_bytes(&output, idem_bytes_of(uri->addresses[i].host));
}

int
idem_redis_stream_secure(struct stream *stream, const struct tls *tls, const char *host)
{
	const struct redis_uri *uri = tls->uri;
	const char *name = uri->server_name != NULL ? uri->server_name : host;
	/* An address may not be sent as the server's name: RFC 6066, section 3. */
	const char *sent = idem_redis_is_ip(name) ? uri->addresses[0].host : name;
	struct socket *socket = find_socket(stream->fd);
	size_t start;

	stream->tls = socket;
	if (socket->base.received.len > 0)
		refuse_early_bytes(socket);
	if (socket->state == ENDED)
		return IDEM_OK; /* idem_redis_stream_handshake() reports the failure */
	socket->state = SECURING;
	update_readiness(socket);
	start = idem_wire_begin_message(&output, OUT_SECURE, socket->base.number);
	idem_wire_write_bytes(&output, idem_bytes_of(idem_redis_is_ip(sent) ? "" : sent));
	if (uri->verify == VERIFY_FULL)
		write_accepted_names(uri, name);
	idem_wire_end_message(&output, start);
	return IDEM_OK;
}

static int
report_end(const struct socket *socket, char *why, size_t cap)
{
	const struct fault *fault = &socket->fault;
	const char *cure = "";

	if (fault->words[0] == '\0')
		return STREAM_ENDED;
	if (!fault_is_distrust(fault))
		return idem_say(why, cap, STREAM_BROKEN, "%s", fault->words);
	if (strcmp(fault->code, FAULT_WRONG_NAME) == 0)
		cure = CURE_WRONG_NAME;
	else if (strcmp(fault->code, FAULT_UNKNOWN_AUTHORITY) == 0)
		cure = CURE_UNKNOWN_AUTHORITY;
	return idem_say(why, cap, STREAM_BROKEN, "its certificate is not to be trusted: %s%s", fault->words,
	                cure);
}

int
idem_redis_stream_handshake(struct stream *stream, char *why, size_t cap)
{
	const struct socket *socket = find_socket(stream->fd);

	if (socket->state == ENDED)
		return report_end(socket, why, cap);
	return socket->state == SECURING ? STREAM_WANTS_WRITE : 0;
}

/* ---- bytes ---- */

ssize_t
idem_redis_stream_read(struct stream *stream, void *buf, size_t len, char *why, size_t cap)
{
	struct socket *socket = find_socket(stream->fd);
	size_t taken = descriptor_take(&socket->base, buf, len);

	update_readiness(socket);
	if (taken > 0)
		return (ssize_t)taken;
	return socket->state == ENDED ? report_end(socket, why, cap) : STREAM_WANTS_READ;
}

/*
 * Does not fill in "why" if the socket has ended.  A later read reports the reason, after the replies that
 * arrived before the failure.
 */
ssize_t
idem_redis_stream_write(struct stream *stream, const void *buf, size_t len, char *why, size_t cap)
{
	const struct socket *socket = find_socket(stream->fd);

	(void)why;
	(void)cap;
	if (socket->state != READY)
		return socket->state == ENDED ? STREAM_SHUT : STREAM_WANTS_WRITE;
	output_post(OUT_SEND, socket->base.number, (struct idem_bytes){buf, len});
	return (ssize_t)len;
}

/* ---- opening and closing ---- */

int
idem_redis_stream_connect(struct stream *stream, const struct sockaddr *address, socklen_t len)
{
	char host[NI_MAXHOST] = "", port[8] = "0";
	size_t start;

	if (address->sa_family == AF_UNIX)
		copy_text(idem_bytes_of(((const struct sockaddr_un *)address)->sun_path), host, sizeof host);
	else if (getnameinfo(address, len, host, sizeof host, port, sizeof port, NI_NUMERICHOST) != 0)
		return IDEM_E_SYSTEM;
	stream->fd = open_socket();
	if (stream->fd < 0)
		return IDEM_E_SYSTEM;
	start = idem_wire_begin_message(&output, OUT_CONNECT, descriptor_find(stream->fd)->number);
	idem_wire_write_bytes(&output, idem_bytes_of(host));
	idem_wire_write_number(&output, strtoul(port, NULL, 10));
	idem_wire_end_message(&output, start);
	return IDEM_OK;
}

void
idem_redis_stream_close(struct stream *stream)
{
	if (stream->fd >= 0) {
		output_post(OUT_SHUT, descriptor_find(stream->fd)->number, (struct idem_bytes){0});
		(void)close(stream->fd);
	}
	*stream = (struct stream){.fd = -1};
}
