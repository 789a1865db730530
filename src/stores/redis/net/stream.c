/* A non-blocking socket, plain or with TLS. */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include "../../server/trust.h"
#include "net.h"

/* Keepalive detects a dead peer after about 30 seconds, even on an idle connection. */
#define KEEPALIVE_IDLE_S 15
#define KEEPALIVE_EVERY_S 5
#define KEEPALIVE_COUNT 3

/* ---- a socket for OpenSSL ---- */

/*
 * OpenSSL's own socket BIO uses write(2).  A server that closes its connections would then kill a host that
 * does not ignore SIGPIPE.
 */

static bool
would_block(void)
{
	return errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR;
}

static bool
is_shut(void)
{
	return errno == EPIPE || errno == ECONNRESET;
}

static int
read_socket(BIO *bio, char *buf, int len)
{
	const struct stream *stream = BIO_get_data(bio);
	ssize_t n = recv(stream->fd, buf, (size_t)len, 0);

	BIO_clear_retry_flags(bio);
	if (n < 0 && would_block())
		BIO_set_retry_read(bio);
	return (int)n;
}

/*
 * Writes for OpenSSL.  After the handshake, a closed socket is no error yet, so the server's last replies can
 * still be read.
 */
static int
write_socket(BIO *bio, const char *buf, int len)
{
	struct stream *stream = BIO_get_data(bio);
	ssize_t n = send(stream->fd, buf, (size_t)len, MSG_NOSIGNAL);

	BIO_clear_retry_flags(bio);
	stream->shut = n < 0 && is_shut() && SSL_is_init_finished(stream->tls);
	if (n < 0 && (stream->shut || would_block()))
		BIO_set_retry_write(bio);
	return (int)n;
}

static long
control_socket(BIO *bio, int command, long number, void *data)
{
	(void)bio;
	(void)number;
	(void)data;
	return command == BIO_CTRL_FLUSH; /* nothing is buffered */
}

/* Makes the BIO method.  It gets no type number of its own, because those are few and never released. */
static BIO_METHOD *
make_method(void)
{
	BIO_METHOD *method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "idem socket");

	if (method != NULL && BIO_meth_set_read(method, read_socket) == 1 &&
	    BIO_meth_set_write(method, write_socket) == 1 && BIO_meth_set_ctrl(method, control_socket) == 1)
		return method;
	BIO_meth_free(method);
	return NULL;
}

static int
attach_socket(struct stream *stream, const struct tls *tls)
{
	BIO *bio = BIO_new(tls->socket);

	if (bio == NULL)
		return IDEM_E_NOMEM;
	BIO_set_data(bio, stream);
	BIO_set_init(bio, 1);
	SSL_set_bio(stream->tls, bio, bio); /* takes ownership */
	return IDEM_OK;
}

/* ---- TLS ---- */

static const char *
describe_tls_error(void)
{
	const char *reason = ERR_reason_error_string(ERR_peek_last_error());

	/* For a file that cannot be opened, the later errors only name a part of OpenSSL. */
	if (ERR_SYSTEM_ERROR(ERR_peek_error()))
		return strerror(ERR_GET_REASON(ERR_peek_error()));
	return reason != NULL ? reason : "unknown cause";
}

static int
load_certificates(SSL_CTX *tls, const struct redis_uri *uri, char *why, size_t cap)
{
	int fine = 1;

	if (uri->ca != NULL)
		fine = SSL_CTX_load_verify_locations(tls, uri->ca, NULL);
	else if (uri->verify != VERIFY_NONE)
		fine = SSL_CTX_set_default_verify_paths(tls) == 1 &&
		       (idem_host_trust.file == NULL ||
		        SSL_CTX_load_verify_locations(tls, idem_host_trust.file, NULL) == 1);
	if (fine != 1)
		return idem_say(why, cap, IDEM_E_INVALID, "cannot use the certificates in ca=%s: %s",
		                uri->ca != NULL ? uri->ca : "(the system's)", describe_tls_error());
	if (uri->cert == NULL)
		return IDEM_OK;
	if (SSL_CTX_use_certificate_chain_file(tls, uri->cert) != 1)
		return idem_say(why, cap, IDEM_E_INVALID, "cannot use the certificate in cert=%s: %s",
		                uri->cert, describe_tls_error());
	if (SSL_CTX_use_PrivateKey_file(tls, uri->key, SSL_FILETYPE_PEM) != 1)
		return idem_say(why, cap, IDEM_E_INVALID, "cannot use the private key in key=%s: %s",
		                uri->key, describe_tls_error());
	return IDEM_OK;
}

/* Refuses to give a passphrase.  OpenSSL would otherwise block the process with a prompt on its terminal. */
static int
refuse_passphrase(char *buf, int size, int rwflag, void *data)
{
	(void)buf;
	(void)size;
	(void)rwflag;
	(void)data;
	return -1;
}

static SSL_CTX *
make_context(const struct redis_uri *uri)
{
	SSL_CTX *context = SSL_CTX_new(TLS_client_method());

	if (context == NULL)
		return NULL;
	(void)SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
	(void)SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
	SSL_CTX_set_verify(context, uri->verify == VERIFY_NONE ? SSL_VERIFY_NONE : SSL_VERIFY_PEER, NULL);
	SSL_CTX_set_default_passwd_cb(context, refuse_passphrase);
	return context;
}

int
idem_redis_tls_init(struct tls *tls, const struct redis_uri *uri, char *why, size_t cap)
{
	int rc = IDEM_E_NOMEM;

	*tls = (struct tls){.uri = uri};
	if (!uri->tls)
		return IDEM_OK;
	ERR_clear_error();
	tls->context = make_context(uri);
	tls->socket = make_method();
	if (tls->context != NULL && tls->socket != NULL)
		rc = load_certificates(tls->context, uri, why, cap);
	if (rc != IDEM_OK)
		idem_redis_tls_deinit(tls);
	ERR_clear_error();
	return rc;
}

void
idem_redis_tls_deinit(struct tls *tls)
{
	SSL_CTX_free(tls->context); /* both accept NULL */
	BIO_meth_free(tls->socket);
	*tls = (struct tls){0};
}

/*
 * Accepts a certificate for a name in the URI.  Clusters and Sentinels announce servers by address, while
 * their certificates often have only that name.
 */
static int
accept_uri_name(int is_good, X509_STORE_CTX *chain)
{
	const SSL *ssl = X509_STORE_CTX_get_ex_data(chain, SSL_get_ex_data_X509_STORE_CTX_idx());
	const struct tls *tls = SSL_get_app_data(ssl);

	if (is_good || X509_STORE_CTX_get_error(chain) != X509_V_ERR_IP_ADDRESS_MISMATCH)
		return is_good;
	for (size_t i = 0; i < tls->uri->count; i++) {
		const char *name = tls->uri->addresses[i].host;

		if (!idem_redis_is_ip(name) &&
		    X509_check_host(X509_STORE_CTX_get0_cert(chain), name, 0, 0, NULL) == 1) {
			X509_STORE_CTX_set_error(chain, X509_V_OK);
			return 1;
		}
	}
	return 0;
}

/* Requires the name to be in the certificate (RFC 9525). */
static bool
expect_name(SSL *ssl, const struct tls *tls, const char *name)
{
	if (!idem_redis_is_ip(name))
		return SSL_set1_host(ssl, name) == 1;
	if (tls->uri->server_name == NULL)
		SSL_set_verify(ssl, SSL_VERIFY_PEER, accept_uri_name);
	return SSL_set_app_data(ssl, tls) == 1 &&
	       X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), name) == 1;
}

int
idem_redis_stream_secure(struct stream *stream, const struct tls *tls, const char *host)
{
	const struct redis_uri *uri = tls->uri;
	const char *name = uri->server_name != NULL ? uri->server_name : host;
	/* An address may not be sent as the server's name: RFC 6066, section 3. */
	const char *sent = idem_redis_is_ip(name) ? uri->addresses[0].host : name;

	ERR_clear_error();
	stream->tls = SSL_new(tls->context);
	if (stream->tls == NULL)
		return IDEM_E_NOMEM;
	SSL_set_connect_state(stream->tls);
	if ((uri->verify == VERIFY_FULL && !expect_name(stream->tls, tls, name)) ||
	    (!idem_redis_is_ip(sent) && SSL_set_tlsext_host_name(stream->tls, sent) != 1))
		return IDEM_E_NOMEM;
	return attach_socket(stream, tls);
}

static const char *
suggest_fix(long verified)
{
	switch (verified) {
	case X509_V_ERR_HOSTNAME_MISMATCH:
	case X509_V_ERR_IP_ADDRESS_MISMATCH:
		return CURE_WRONG_NAME;
	case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
	case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
	case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
		return CURE_UNKNOWN_AUTHORITY;
	default:
		return "";
	}
}

static ssize_t
convert_tls_result(SSL *tls, int rc, char *why, size_t cap)
{
	long verified = SSL_get_verify_result(tls);

	switch (SSL_get_error(tls, rc)) {
	case SSL_ERROR_WANT_READ:
		return STREAM_WANTS_READ;
	case SSL_ERROR_WANT_WRITE:
		return STREAM_WANTS_WRITE;
	case SSL_ERROR_ZERO_RETURN:
		return STREAM_ENDED;
	case SSL_ERROR_SYSCALL:
		if (errno == 0)
			return STREAM_ENDED;
		return idem_say(why, cap, STREAM_BROKEN, "%s", strerror(errno));
	default:
		if (verified != X509_V_OK && SSL_get_verify_mode(tls) != SSL_VERIFY_NONE)
			return idem_say(why, cap, STREAM_BROKEN, "its certificate is not to be trusted: %s%s",
			                X509_verify_cert_error_string(verified), suggest_fix(verified));
		return idem_say(why, cap, STREAM_BROKEN, "TLS: %s", describe_tls_error());
	}
}

int
idem_redis_stream_handshake(struct stream *stream, char *why, size_t cap)
{
	int rc;

	ERR_clear_error();
	errno = 0;
	rc = SSL_do_handshake(stream->tls);
	return rc == 1 ? 0 : (int)convert_tls_result(stream->tls, rc, why, cap);
}

/* ---- bytes ---- */

static ssize_t
convert_plain_result(ssize_t n, int wants, char *why, size_t cap)
{
	if (n >= 0)
		return n;
	if (would_block())
		return wants;
	if (wants == STREAM_WANTS_WRITE && is_shut())
		return STREAM_SHUT;
	return idem_say(why, cap, STREAM_BROKEN, "%s", strerror(errno));
}

ssize_t
idem_redis_stream_read(struct stream *stream, void *buf, size_t len, char *why, size_t cap)
{
	ssize_t n;

	errno = 0;
	if (stream->tls == NULL) {
		n = recv(stream->fd, buf, len, 0);
		return n == 0 ? STREAM_ENDED : convert_plain_result(n, STREAM_WANTS_READ, why, cap);
	}
	ERR_clear_error();
	n = SSL_read(stream->tls, buf, (int)len);
	return n > 0 ? n : convert_tls_result(stream->tls, (int)n, why, cap);
}

ssize_t
idem_redis_stream_write(struct stream *stream, const void *buf, size_t len, char *why, size_t cap)
{
	int n;

	errno = 0;
	if (stream->tls == NULL)
		return convert_plain_result(send(stream->fd, buf, len, MSG_NOSIGNAL), STREAM_WANTS_WRITE, why,
		                            cap);
	ERR_clear_error();
	n = SSL_write(stream->tls, buf, (int)(len < INT32_MAX ? len : INT32_MAX));
	if (n <= 0 && stream->shut)
		return STREAM_SHUT;
	return n > 0 ? n : convert_tls_result(stream->tls, n, why, cap);
}

/* ---- opening and closing ---- */

static void
set_option(int fd, int level, int option, int value)
{
	int rc = setsockopt(fd, level, option, &value, sizeof value);

	(void)rc; /* without the option, the connection is only slower, or a dead peer is noticed later */
}

int
idem_redis_stream_connect(struct stream *stream, const struct sockaddr *address, socklen_t len)
{
	int fd = socket(address->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return IDEM_E_SYSTEM;
	if (address->sa_family != AF_UNIX) {
		set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
		set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
		set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_IDLE_S);
		set_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, KEEPALIVE_EVERY_S);
		set_option(fd, IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_COUNT);
	}
	if (connect(fd, address, len) != 0 && errno != EINPROGRESS) {
		int error = errno;

		(void)close(fd);
		errno = error;
		return IDEM_E_SYSTEM;
	}
	stream->fd = fd;
	return IDEM_OK;
}

void
idem_redis_stream_close(struct stream *stream)
{
	SSL_free(stream->tls); /* NULL is allowed */
	if (stream->fd >= 0)
		(void)close(stream->fd);
	*stream = (struct stream){.fd = -1};
}
