/* gRPC and its relatives.  gRPC-Web and Connect's streams put their status into the body's last frame. */
#ifndef IDEM_RPC_H
#define IDEM_RPC_H

#include <idem/judge.h>

#include "../formats/json.h"

enum idem_rpc {
	IDEM_RPC_NONE,
	IDEM_RPC_GRPC,
	/* the request has Connect-Protocol-Version, but no RPC-specific Content-Type */
	IDEM_RPC_CONNECT_UNARY,
	IDEM_RPC_CONNECT_STREAM,
	IDEM_RPC_WEB,
	IDEM_RPC_WEB_TEXT, /* in base64 */
};

/* A frame begins with a byte of flags, and four of length. */
#define IDEM_RPC_FRAME_HEAD 5
#define IDEM_RPC_CONNECT_END 0x02
#define IDEM_RPC_WEB_END 0x80

static inline bool
idem_rpc_has_end_frame(enum idem_rpc rpc)
{
	return rpc >= IDEM_RPC_CONNECT_STREAM;
}

/*
 * Call this if the response had a message before its gRPC status.  The work has then begun, so
 * RESOURCE_EXHAUSTED and UNAUTHENTICATED cannot mean "not executed".
 */
static inline void
idem_rpc_note_message(struct idem_evidence *evidence)
{
	if (evidence->grpc_status == 8 || evidence->grpc_status == 16)
		evidence->grpc_status = 2; /* gRPC's UNKNOWN, which is judged like any server error */
}

/*
 * Libraries and proxies also send RESOURCE_EXHAUSTED for a reply that is too large, or a stream that they
 * have reset.  Only the error's text distinguishes those cases from a rate limit.  Call this with that text,
 * after setting evidence->grpc_status.
 */
void idem_rpc_note_text(struct idem_bytes text, struct idem_evidence *evidence);

/*
 * Like idem_rpc_note_text(), for the JSON body of a 429, which is RESOURCE_EXHAUSTED in a unary Connect call.
 */
void idem_rpc_note_unary_error(const struct idem_json *error, struct idem_evidence *evidence);

/* type is the value of Content-Type. */
enum idem_rpc idem_rpc_of_type(struct idem_bytes type);

/* The gRPC status for one of Idem's own answers, and Connect's name of that status. */
unsigned idem_rpc_status_of(enum idem_problem_code code);
const char *idem_rpc_status_name(unsigned status);

/*
 * Adds the gRPC status and the Idempotency-Outcome from the end frame to the evidence, if body is a complete
 * series of frames.  Overwrites body and the byte after it.  Returns IDEM_OK, or an error of idem_gunzip().
 */
int idem_rpc_note_end(enum idem_rpc rpc, char *body, size_t len,
                      struct idem_evidence *evidence) IDEM_MUST_CHECK;

#endif
