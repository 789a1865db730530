/* Sends requests with libcurl: each on a connection of its own, never twice, and never to another URL. */
#ifndef IDEM_CLI_CHECK_HTTP_H
#define IDEM_CLI_CHECK_HTTP_H

#include <stdint.h>

#include "check/request.h"
#include "check/rules.h"

#define NO_HANG_UP UINT64_MAX

struct transport {
	const char *ca_file, *certificate, *private_key; /* NULL: not given */
	bool insecure;
	bool loopback; /* no proxy is used */
	uint64_t timeout_ms;
};

/* Where a redirect leads, if not to the request's result: to a login page, or to another page. */
enum detour { DETOUR_NONE, DETOUR_LOGIN, DETOUR_OTHER };

struct reply {
	unsigned status;   /* 0: no complete response has arrived */
	const char *error; /* why no complete response has arrived; fit to print */
	bool sent;         /* the server may have got the request */
	bool hung_up;      /* we closed the connection before the response began, as hang_up_ms asked */
	bool raced;        /* the request was already under way when the first success of its batch arrived */
	bool marked;       /* a header marks the response as a replay */
	const char *location;
	enum detour detour; /* trial.c sets detour and undone */
	bool undone;        /* by the contract's rules, the body says that the request did not succeed */
	uint64_t retry_after_ms;
	uint64_t work_ms;     /* from the end of the request to the response, less the network's round trip */
	struct fields fields; /* of the body, or of the last JSON event in it; fields.text is that text */
};

/*
 * Sends up to RACERS requests at once.  Their headers are sent together, and later the last bytes of their
 * bodies.  For a single request, closes the connection if no response has begun hang_up_ms after sending,
 * unless that is NO_HANG_UP.  With 0 ms, the close reaches the server together with the request's last bytes.
 */
void http_send(const struct transport *transport, const struct request *requests, size_t count,
               uint64_t hang_up_ms, struct reply *replies);

#endif
