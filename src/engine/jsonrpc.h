/* JSON-RPC 2.0: what a request calls, and a recorded response as the answer to a retry with another id. */
#ifndef IDEM_JSONRPC_H
#define IDEM_JSONRPC_H

#include <idem/types.h>

enum idem_jsonrpc_kind {
	IDEM_JSONRPC_OTHER, /* it calls none of the methods */
	IDEM_JSONRPC_CALL,  /* it calls one */
	IDEM_JSONRPC_BATCH, /* it is a batch that calls one or more */
};

/* Each text is a string or a number as the request spells it, or empty.  The id may be null. */
struct idem_jsonrpc_call {
	enum idem_jsonrpc_kind kind;
	struct idem_bytes id;
	struct idem_bytes progress_token; /* MCP's params._meta.progressToken */
};

/* IDEM_OK: *ret_call points into body.  IDEM_E_INVALID: it is no JSON.  IDEM_E_NOMEM. */
int idem_jsonrpc_read(struct idem_bytes body, const struct idem_bytes *methods, size_t method_count,
                      struct idem_jsonrpc_call *ret_call) IDEM_MUST_CHECK;

struct idem_jsonrpc_replay {
	char *text; /* the caller frees it */
	size_t len;
	bool answers; /* it has a result or an error */
};

/*
 * Gives the responses in body, which is JSON or an event stream, the id of call, and its progress
 * notifications the token.  Leaves out the events that no retry may see: the server's own requests, which
 * have been answered, and progress if call has no token.  All other bytes stay.  call has an id.
 * IDEM_OK; IDEM_E_FULL: the text would exceed max bytes; IDEM_E_NOMEM.
 */
int idem_jsonrpc_replay(const struct idem_jsonrpc_call *call, struct idem_bytes body, bool is_stream,
                        size_t max, struct idem_jsonrpc_replay *ret_replay) IDEM_MUST_CHECK;

#endif
