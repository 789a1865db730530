/*
 * Decides when a gateway sends a probe, and when a claimed request may go to the backend.
 *
 * Behind a proxy, a request to a restarting backend gets a 502, which proves nothing and leaves the key in
 * doubt.  So a request goes only to a backend that has just answered something.  Otherwise it is held, and a
 * probe is sent.  The file probe.c has the reasons for the rules.
 *
 * A worker keeps its held requests in their order of arrival, and calls idem_probe_decide() only for the
 * first.  It has at most one probe under way.  Times are milliseconds of a monotonic clock that all workers
 * share.  A status of 0 means that the backend has not answered.  These functions do no I/O and allocate
 * nothing.
 */
#ifndef IDEM_HTTP_PROBE_H
#define IDEM_HTTP_PROBE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* A probe that takes longer has failed. */
#define IDEM_PROBE_TIMEOUT_MS 2000

/*
 * The state that all workers share.  It starts zeroed.  It has no lock, so the death of a worker cannot block
 * the others.
 */
struct idem_probe_shared {
	atomic_ulong failures; /* of probes */
	atomic_uint unseen;    /* counts requests that failed in a row while probes passed */
	atomic_uint errors;    /* counts probes that passed without a 2xx, until the first 2xx */
	atomic_uint passes;    /* probes that have passed outside of an outage */
	/* a probe has got a 2xx, so a 404 means that a proxy has dropped the route */
	atomic_bool has_succeeded;
	atomic_bool is_ignored; /* requests are not held, because the probe seems to be wrong */
	atomic_bool is_silent;  /* in this outage, probes have only timed out, and no trial has failed */
	/* a held request's client has disconnected; reset by a trial and at an outage's end */
	atomic_bool has_client_left;
	_Atomic uint64_t failed_ms;     /* when a probe last failed; 0 after the outage */
	_Atomic uint64_t down_since_ms; /* when the outage's first probe was sent */
	_Atomic uint64_t trial_due_ms, trial_gap_ms, trial_ends_ms;
};

/* One worker's part.  The host zeroes it, and sets the first two members. */
struct idem_probe {
	struct idem_probe_shared *shared;
	uint64_t patience_ms;   /* how long a request that was sent would wait for its response */
	unsigned long failures; /* the value of shared->failures that this worker last saw */
	unsigned owed;          /* good probes in a row that are still needed */
	bool is_down;           /* a probe has failed, and this worker has not yet resumed sending requests */
	bool began_ignored;     /* shared->is_ignored was set when the current probe began */
	bool is_wanted;         /* a probe is needed */
	bool wants_extra;       /* an extra probe is wanted, for which no request waits */
	uint64_t proven_ms;     /* when the latest request or probe that got a good answer was sent */
	uint64_t answered_ms;   /* like proven_ms, but only for requests */
	uint64_t due_ms;        /* of the next probe */
	uint64_t mixed_ms;      /* when a probe last failed just after a good one */
	uint64_t resumed_ms;    /* when the last outage ended */
	uint64_t oldest_ms;     /* the arrival time of the oldest request that was still held at resumed_ms */
};

enum idem_probe_step {
	IDEM_PROBE_SEND,
	IDEM_PROBE_TRY,    /* send the request although probes fail, to test whether the backend works */
	IDEM_PROBE_REFUSE, /* it has waited too long */
	IDEM_PROBE_HOLD,   /* ask again after a probe's end, and at *ret_wake_ms */
};

/* Decides about the first of the requests that wait.  It was claimed at came_ms. */
enum idem_probe_step idem_probe_decide(struct idem_probe *probe, uint64_t came_ms, uint64_t now_ms,
                                       uint64_t *ret_wake_ms);

/*
 * Call this instead of idem_probe_decide() if no request waits.  Returns true during an outage: then call it
 * again at *ret_wake_ms.
 */
bool idem_probe_watch(struct idem_probe *probe, uint64_t now_ms, uint64_t *ret_wake_ms);

/* Notes that the client of a held request has left. */
void idem_probe_note_departure(struct idem_probe *probe);

/* Returns for how long an outage has been holding requests, or 0. */
uint64_t idem_probe_held_ms(const struct idem_probe_shared *shared, uint64_t now_ms);

/*
 * Returns true if a probe must be sent now.  Call this after idem_probe_decide(), idem_probe_watch() or
 * idem_probe_end(), unless a probe is under way.
 */
bool idem_probe_begin(struct idem_probe *probe, uint64_t now_ms);

/* What the operator must be told. */
enum idem_probe_fault {
	IDEM_PROBE_NO_FAULT,
	IDEM_PROBE_FAILS_WRONGLY, /* the probe fails although the backend works */
	/* no probe gets a 2xx; a 301 or 404 may come from a proxy, and prove nothing about the backend */
	IDEM_PROBE_NEVER_SUCCEEDS,
};

/* Notes the end of a probe. */
enum idem_probe_fault idem_probe_end(struct idem_probe *probe, uint64_t sent_ms, uint64_t now_ms,
                                     unsigned status);

/* Notes the start of a response.  True: probes pass although requests fail, so tell the operator. */
bool idem_probe_note_request(struct idem_probe *probe, bool is_trial, uint64_t sent_ms, unsigned status);

#endif
