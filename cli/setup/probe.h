/*
 * Reaches the API and the issuer as a gateway would, but only with GET and HEAD.  Each function prints its
 * findings, and returns false or NULL after a problem.
 */
#ifndef IDEM_CLI_SETUP_PROBE_H
#define IDEM_CLI_SETUP_PROBE_H

#include "doctor/doctor.h"
#include "io/pool.h"
#include "serve/serve.h"
#include "tokens/keyset.h"

struct probe_request {
	const char *upstream;
	const char *host;            /* the host name that clients use; or NULL */
	const char *path;            /* NULL: a HEAD for the root */
	const struct words *headers; /* "Name: value"; or NULL */
	const char *wanted_header;   /* the name of a response header to return; or NULL */
	/* send the headers of the gateway's health probe, and report no failure */
	bool is_trial;
	bool as_https; /* say that the client has used TLS */
	/* repeat the request, unless the response says that the connection closes */
	bool tries_reuse;
	uint64_t timeout_ms;
};

/* Its strings are allocated with io/pool.h, so do not free them. */
struct probe_response {
	long status;
	const char *location; /* printable, and without its query; or NULL */
	const char *header;   /* the value of wanted_header; NULL unless it came exactly once */
	const char *servers;  /* the values of Server and Via */
	struct text body;
	bool has_reconnected; /* the repeated request of tries_reuse needed a new connection */
};

/* Follows no redirect, so a credential reaches only the upstream. */
bool probe_send(struct findings *findings, const struct serve *serve, const struct probe_request *request,
                struct probe_response *ret_response);
/* Sends the gateway's health probe to the first upstream, and prints nothing.  "host" may be NULL. */
bool probe_try(const struct serve *serve, const char *host, const char *path,
               struct probe_response *ret_response);
/*
 * Tells whether a made-up path gets the same response as "response".  If so, a proxy may be answering.  If
 * "response" is NULL, tells whether the made-up path gets a 200.
 */
bool probe_is_catch_all(const struct serve *serve, const char *host, const struct probe_response *response);

enum probe_reuse {
	REUSE_IS_SAFE,    /* each upstream keeps its connections, or says that it closes them */
	REUSE_IS_UNKNOWN, /* an upstream does not answer */
	REUSE_FAILS,      /* an upstream closes its connections without saying so, as uWSGI does */
};

/* Finds out whether a gateway may reuse connections, and prints nothing.  host may be NULL. */
enum probe_reuse probe_try_reuse(const struct serve *serve, const char *host, uint64_t timeout_ms);
/* Tries each upstream, and shows where the routes are sent.  Call it after serve_complete(). */
bool probe_api(struct findings *findings, const struct serve *serve, uint64_t timeout_ms);
/* Only tries each upstream, with the host name that clients use. */
bool probe_api_as(struct findings *findings, const struct serve *serve, const char *host,
                  uint64_t timeout_ms);
/* Tells whether the response looks like an API's refusal of the Host header. */
bool probe_may_need_host(const struct probe_response *response);
/*
 * Reads a key set from a URL or a file.  The caller frees the result.  For issuer, see jwks_download_start().
 */
struct idem_keyset *probe_keys(struct findings *findings, const struct serve *serve, const char *source,
                               const char *issuer);
/* Downloads each key set of a gateway, after serve_complete(). */
bool probe_issuer(struct findings *findings, const struct serve *serve);

/* Returns the start of an untrusted text, with "?" in the place of each control character. */
const char *probe_show(struct idem_bytes text);

/* destination.c */

/*
 * Returns the segments that both end the URL and begin the path, or NULL.  Example: "/v1" for "http://api/v1"
 * and "/v1/orders".
 */
const char *destination_find_doubled(const char *url, const char *path);
/* Returns the URL at which the API gets a request for this path. */
const char *destination_join(const char *url, const char *path);
/*
 * Shows the URLs to which the routes and guards are sent, and warns of a doubled prefix.  Call it after
 * serve_complete().
 */
void destination_show(struct findings *findings, const struct serve *serve);

#endif
