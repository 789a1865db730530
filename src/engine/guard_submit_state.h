/* What guard_submit.c and guard_window.c share. */
#ifndef IDEM_ENGINE_GUARD_SUBMIT_STATE_H
#define IDEM_ENGINE_GUARD_SUBMIT_STATE_H

#include "guard_internal.h"

enum idem_submit_stage {
	IDEM_SUBMIT_IDLE,
	IDEM_SUBMIT_TAKING_TURN,
	IDEM_SUBMIT_READING_RECORD,
	IDEM_SUBMIT_READING_COOKIES,
	IDEM_SUBMIT_MARKING_TURN,
	IDEM_SUBMIT_WRITING,
	IDEM_SUBMIT_ENDING_REJECTED_TURN,
	IDEM_SUBMIT_STARTING_WINDOW,
};

/* The state of guard_window.c.  Its times are those of the loop's clock. */
struct idem_window {
	int64_t arrived_ms;
	uint64_t asked_ms;                     /* when the latest swap began */
	uint64_t replaced_until_ms;            /* when the record that the guard replaces would expire */
	struct idem_fingerprint found_request; /* the true fingerprint of a checkout's latest cell */
	unsigned unsure_reads;
	bool has_met_lock;
};

struct idem_submit_state {
	struct idem_submit given;
	struct idem_window window;
	enum idem_submit_stage stage;
	bool owes_browsers_turn;
	bool has_begun, has_sought_cookies, owes_cookies, withholds_record;
	struct idem_tag turn;     /* the tag of the request's "turn" cell (guard_submit.h) */
	struct idem_id caller_id; /* the id that the request has, or would have, without a key */
	void *cookies;            /* an encoded response whose fields are the cookies, or NULL */
	size_t cookies_len;
	void *backends_record; /* a copy of the record that the backend has committed, or NULL */

	/* Of a request with two turns, the one that is taken first.  Its state is IDEM_ABSENT until then. */
	struct idem_cell first_turn;
	struct idem_id first_turn_id;
	uint32_t next_click; /* the mark that first_turn is still to get, or 0 */
};

/* guard_window.c */

enum idem_window_verdict {
	IDEM_WINDOW_REPLAY,
	IDEM_WINDOW_REPLACE, /* the request is a new one, and runs */
	IDEM_WINDOW_REFUSE,  /* another checkout was running when this one arrived */
	IDEM_WINDOW_READ_AGAIN,
	IDEM_WINDOW_WAIT, /* the backend has committed a checkout's record, but not yet answered */
};

/* Decides what the record in op.found means for the request. */
enum idem_window_verdict idem_window_judge(struct idem_guard *guard);

/* Tells whether the request arrived at least span_ms after a write whose cell, just read, has this age. */
bool idem_window_arrived_after(const struct idem_guard *guard, uint64_t age_ms, uint64_t span_ms);

/* Works as idem_guard_replace().  A checkout's record must have its payload. */
int idem_window_replace(struct idem_guard *guard, const struct idem_cell *record) IDEM_MUST_CHECK;

#endif
