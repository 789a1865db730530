/*
 * Clues: what an operator needs to find a request in doubt in the API's log.
 *
 * They are stored in a lock's payload, after the note (doubt.h), so they survive a crash.  Records have none.
 * Not part of the library's interface.
 */
#ifndef IDEM_ENGINE_CLUES_H
#define IDEM_ENGINE_CLUES_H

#include "pin.h"
#include "work_id.h"

#define IDEM_REQUEST_ID_MAX 128
#define IDEM_TRACE_ID_MAX 32
#define IDEM_CALLER_MAX 255
#define IDEM_CLUES_MAX                                                                                       \
	(9 + 2 * IDEM_PIN_NAME_LEN + IDEM_WORK_ID_LEN + IDEM_REQUEST_ID_MAX + IDEM_TRACE_ID_MAX +            \
	 IDEM_CALLER_MAX)

/* Unknown parts are empty.  Each may hold any bytes. */
struct idem_clues {
	struct idem_bytes key; /* the client's key; known only if the label contains it */
	struct idem_bytes request_id, trace_id, caller;
	struct idem_bytes pin;       /* the name of the caller's pin; the guard sets this member */
	struct idem_bytes work_id;   /* an earlier attempt's work id (work_id.h), which the guard adds */
	struct idem_bytes other_pin; /* like pin, if the caller has two; 0.14 does not read it */
};

/*
 * Writes clues to buf, which holds IDEM_CLUES_MAX bytes.  Returns the length, which is 0 if there are none.
 * A text that is too long is left out, because a truncated text could name another request or caller.
 */
size_t idem_clues_encode(struct idem_bytes label, const struct idem_clues *clues, uint8_t *buf);

/* The result points into the arguments. */
struct idem_clues idem_clues_decode(struct idem_bytes label, struct idem_bytes encoded);

/*
 * Appends the clues (struct idem_clues) to the payload of the guard's lock.  Call this once, after
 * idem_guard_set_gateway().  Returns false if memory runs out.
 */
bool idem_guard_set_clues(struct idem_guard *guard, const struct idem_clues *clues) IDEM_MUST_CHECK;

#endif
