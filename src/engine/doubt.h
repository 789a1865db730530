/*
 * Why a key is in doubt: the note that follows the label in the payload of a lock or a doubt.
 *
 * A lock's note says only which gateway has the request, and when it arrived.  A gateway adds the rest when
 * it leaves the key in doubt.  Not part of the library's interface.
 */
#ifndef IDEM_ENGINE_DOUBT_H
#define IDEM_ENGINE_DOUBT_H

#include <idem/guard.h>

#include "clues.h"

/*
 * The fixed causes of a doubt.  If a response's status leaves the outcome unknown, the cause is that status
 * instead, as in "status-503" or "grpc-14".
 */
#define IDEM_CAUSE_TIMEOUT "timeout"
#define IDEM_CAUSE_RESET "reset"
#define IDEM_CAUSE_REFUSED_STREAM "refused-stream"
#define IDEM_CAUSE_TRUNCATED "truncated"
#define IDEM_CAUSE_BAD_RESPONSE "bad-response"
#define IDEM_CAUSE_NO_RESULT "no-result"
#define IDEM_CAUSE_BACKEND_SAID "backend-said"
#define IDEM_CAUSE_CONFIGURED "configured"
#define IDEM_CAUSE_EARLIER_ATTEMPT "earlier-attempt"
#define IDEM_CAUSE_GAVE_UP "gave-up"
#define IDEM_CAUSE_THREW "threw"
#define IDEM_CAUSE_GATEWAY_STOPPED "gateway-stopped"
#define IDEM_CAUSE_GATEWAY_DIED "gateway-died"
#define IDEM_CAUSE_UNFINISHED                                                                                \
	"unfinished" /* a transaction, or work that is set as "repeatable", failed; a retry will run */
/* These three are never stored. */
#define IDEM_CAUSE_ABANDONED "abandoned"   /* an "unfinished" key whose retry is overdue */
#define IDEM_CAUSE_UNRECORDED "unrecorded" /* there is no note, as in an older doubt */
#define IDEM_CAUSE_ENCRYPTED "encrypted"

/* The sizes of the texts, with their NUL. */
#define IDEM_CAUSE_SIZE 24
#define IDEM_GATEWAY_SIZE 80
#define IDEM_BACKEND_SIZE 120
#define IDEM_ERROR_SIZE 48

/* The texts are printable UTF-8, and a cause has only a-z, 0-9 and "-".  Unknown parts are "" or 0. */
struct idem_doubt {
	char cause[IDEM_CAUSE_SIZE];
	char gateway[IDEM_GATEWAY_SIZE]; /* "HOST/PID" */
	char backend[IDEM_BACKEND_SIZE]; /* the address that got the request */
	/* the code of the error that a job threw, or why the work is unfinished */
	char error[IDEM_ERROR_SIZE];
	uint64_t sent_ms;  /* when the request arrived, in Unix time */
	uint64_t since_ms; /* when the doubt began */
};

/* The longest payload of a lock or a doubt. */
#define IDEM_DOUBT_PAYLOAD_MAX                                                                               \
	(IDEM_LABEL_PAYLOAD_MAX + 13 + IDEM_CAUSE_SIZE + IDEM_GATEWAY_SIZE + IDEM_BACKEND_SIZE +             \
	 IDEM_ERROR_SIZE + IDEM_CLUES_MAX)

/* Tells whether the cell is a doubt, or a lock whose lease has expired. */
bool idem_cell_is_in_doubt(const struct idem_cell *cell) IDEM_MUST_CHECK;

/*
 * Reads the note of a cell in doubt.  The result always has a cause.  If the note has no since_ms, that is
 * computed from the cell's age and now_ms, the Unix time.
 *
 * Returns false if the result or the clues (clues.h) may be incomplete, because the payload is encrypted or
 * was truncated by a scan of the store.
 */
bool idem_doubt_read(const struct idem_cell *cell, uint64_t now_ms, struct idem_doubt *ret_doubt);

/*
 * Changes a doubt's cause to "unfinished", after work with the setting "repeatable" has failed.  The old
 * cause is copied to note->error, unless that is already set.
 */
void idem_doubt_mark_unfinished(struct idem_doubt *note);

/*
 * Marks the doubt of a transaction that has committed nothing.  The cause becomes "unfinished", so that
 * alerts ignore the doubt.  The error becomes "rolled back: " followed by the old cause.  Such a key is
 * never reported as "abandoned".
 */
void idem_doubt_mark_rolled_back(struct idem_doubt *note);
bool idem_doubt_is_rolled_back(const struct idem_doubt *note);

/* Returns the bytes after the payload's note, for idem_clues_decode().  The result may be empty. */
struct idem_bytes idem_doubt_find_clues(struct idem_bytes payload);

/* Tells whether the text may be stored as a cause.  An empty one may. */
bool idem_cause_is_valid(const char *text) IDEM_MUST_CHECK;

/* Writes a label and a note to buf, which holds IDEM_DOUBT_PAYLOAD_MAX bytes.  Returns the length. */
size_t idem_doubt_encode(struct idem_bytes label, const struct idem_doubt *note, void *buf);

/*
 * Copies the payload of a cell in doubt to buf, which holds IDEM_DOUBT_PAYLOAD_MAX bytes, and adds when the
 * doubt began.  The cell can then be written again, although that resets its age.  now_ms is the Unix time.
 * Returns the length, or 0 if the payload is encrypted.
 */
size_t idem_doubt_copy_dated(const struct idem_cell *cell, uint64_t now_ms, void *buf);

/* Writes "HOST/PID", the name of this process in locks and doubts. */
void idem_doubt_name_gateway(char ret_name[IDEM_GATEWAY_SIZE]);

/*
 * Puts the gateway's name and the present time into every lock and doubt that the guard writes.  Call this
 * once, before idem_guard_begin().  Without this call, or if memory runs out, a lock has neither.
 */
void idem_guard_set_gateway(struct idem_guard *guard, const char *name);

/* Does what idem_guard_give_up() does, and records why.  The gateway in the note is ignored. */
int idem_guard_give_up_noting(struct idem_guard *guard, const struct idem_doubt *note) IDEM_MUST_CHECK;

#endif
