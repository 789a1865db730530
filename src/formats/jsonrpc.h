/* JSON-RPC 2.0: reads what a request calls, and adapts a recorded response to a retry with another id. */
#ifndef IDEM_JSONRPC_H
#define IDEM_JSONRPC_H

#include <idem/fingerprint.h>

#include "json.h"

enum idem_jsonrpc_kind {
	IDEM_JSONRPC_OTHER, /* the request calls none of the guarded methods */
	IDEM_JSONRPC_CALL,  /* a single request that calls a guarded method */
	IDEM_JSONRPC_BATCH, /* a batch that calls at least one guarded method */
};

/* Since MCP's revision 2026-07-28, each result must have a resultType. */
enum idem_mcp_revision {
	IDEM_MCP_UNSTATED,
	IDEM_MCP_UNTYPED,
	IDEM_MCP_TYPED,
};

/* Which round of an MCP call a request is. */
struct idem_mcp_round {
	bool is_later;                  /* it has requestState or inputResponses */
	uint8_t state[IDEM_SHA256_LEN]; /* the digest of its requestState, or zeros */
};

/* Each text is a string or a number as the request spells it, or empty.  The id may be null. */
struct idem_jsonrpc_call {
	enum idem_jsonrpc_kind kind;
	struct idem_bytes id;
	struct idem_bytes progress_token; /* MCP's params._meta.progressToken */
	/*
	 * The header MCP-Protocol-Version gives the revision.  idem_jsonrpc_read() sees only the body, and
	 * sets IDEM_MCP_UNSTATED.
	 */
	enum idem_mcp_revision revision;
	struct idem_mcp_round round;
};

/* IDEM_OK: *ret_call points into body.  IDEM_E_INVALID: it is no JSON.  IDEM_E_NOMEM. */
int idem_jsonrpc_read(struct idem_bytes body, const struct idem_bytes *methods, size_t method_count,
                      struct idem_jsonrpc_call *ret_call) IDEM_MUST_CHECK;

enum idem_mcp_answer {
	IDEM_MCP_FINAL,
	IDEM_MCP_QUESTION, /* input_required: the server needs something from the client */
	IDEM_MCP_PAUSE,    /* input_required with only a requestState, which stands for the work so far */
};

/* Tells whether an MCP response is final, or asks the client to call again. */
enum idem_mcp_answer idem_jsonrpc_read_answer(const struct idem_json *response);

struct idem_jsonrpc_record {
	struct idem_bytes body;
	bool is_packed; /* with gzip or deflate */
	bool is_stream; /* of events; otherwise JSON */
};

/*
 * A recorded response, adapted to a retry, that is read piece by piece.  It holds no copy of the text, only a
 * list of edits.  That list may be as large as the record's body, or 1 MB if that is more.
 */
struct idem_jsonrpc_replay;

/*
 * Adapts record to the retry described by call, which must have an id.  Responses get the retry's id, and
 * progress notifications get its token.  Leaves out the server's own requests, which have already been
 * answered, and progress events if the retry has no token.  Adds a resultType if the retry's MCP revision
 * needs one.  All other bytes stay as they are.  The texts of call and record must outlive *ret_replay.
 *
 * Returns IDEM_OK, IDEM_E_NOMEM, or:
 *  - IDEM_E_FULL if the body unpacks to more than max bytes, or the edits add more than max bytes or are too
 *    many;
 *  - IDEM_E_INVALID if the body cannot be unpacked;
 *  - IDEM_E_VERSION if the retry's MCP revision cannot express the recorded result.
 */
int idem_jsonrpc_replay_new(const struct idem_jsonrpc_call *call, const struct idem_jsonrpc_record *record,
                            size_t max, struct idem_jsonrpc_replay **ret_replay) IDEM_MUST_CHECK;

/* Tells whether the record contains a result or an error. */
bool idem_jsonrpc_replay_answers(const struct idem_jsonrpc_replay *replay);

/*
 * Tells whether the recorded result asks the client to call again, and has the same "requestState" as the
 * retry.
 */
bool idem_jsonrpc_replay_awaits_call(const struct idem_jsonrpc_replay *replay);

/* The number of bytes that have not been read. */
size_t idem_jsonrpc_replay_left(const struct idem_jsonrpc_replay *replay);

/* Reads exactly size bytes.  IDEM_OK; IDEM_E_INVALID: fewer are left; IDEM_E_NOMEM. */
int idem_jsonrpc_replay_read(struct idem_jsonrpc_replay *replay, void *buffer, size_t size) IDEM_MUST_CHECK;

/* Accepts NULL. */
void idem_jsonrpc_replay_free(struct idem_jsonrpc_replay *replay);

#endif
