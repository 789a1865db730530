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

/* Where a redirect leads, if not to a result. */
enum detour { DETOUR_NONE, DETOUR_LOGIN, DETOUR_OTHER };

struct reply {
	unsigned status;   /* 0: no complete response has arrived */
	const char *error; /* why not, fit to print */
	bool sent;         /* the server may have got the request */
	bool hung_up;      /* as was asked for: before the response began */
	bool raced;        /* it was under way before any request of its batch succeeded */
	bool marked;       /* as a replay, by a header */
	const char *location;
	enum detour detour; /* set by the trial, as is the next */
	bool undone;        /* by the contract, its body says that it is no success */
	uint64_t retry_after_ms;
	uint64_t work_ms;     /* from the end of the request to the response, less the network's round trip */
	struct fields fields; /* of the body, or of the last JSON event in it; fields.text is that text */
};

/*
 * Sends up to RACERS requests, whose headers leave together, and later their last bytes.  Closes the
 * connection of a single request hang_up_ms after sending it; with 0, its last bytes and the close reach the
 * server together.
 */
void http_send(const struct transport *transport, const struct request *requests, size_t count,
               uint64_t hang_up_ms, struct reply *replies);

#endif
