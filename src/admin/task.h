/* Carries out a request to the admin API, on the hosting program's event loop. */
#ifndef IDEM_ADMIN_TASK_H
#define IDEM_ADMIN_TASK_H

#include "describe.h"
#include "pins.h"
#include "search.h"

/* The caller zeroes this struct, sets the members from "request" to "done", and must not move the struct. */
struct idem_admin_task {
	struct idem_admin_request request;
	struct idem_loop *loop;
	struct idem_store *store;
	const char *store_name;
	uint64_t timeout_ms; /* of one call to the store */
	bool has_keyring;
	const uint8_t *secret; /* see idem_search_begin() */

	/*
	 * Is called for each write that took effect, or may have.  idem_admin_task_deinit() can call it too.
	 */
	void (*audit)(struct idem_admin_task *task, bool confirmed);
	/* Is called once, from a timer, when the answer is ready.  It may call deinit(). */
	void (*done)(struct idem_admin_task *task);

	struct idem_admin_answer answer;
	/* For audit(): the key before the write. */
	const char *former_state;
	struct idem_doubt former_doubt;

	/* Private. */
	enum { IDEM_TASK_IDLE, IDEM_TASK_LISTING, IDEM_TASK_READING, IDEM_TASK_WRITING } pending;
	struct idem_timer timer;
	struct idem_search search;
	struct idem_pin_renewal renewal;
	bool is_renewing; /* the write waits until the pins are renewed */
	struct idem_io io;
	void *record;
	uint64_t started_ms;
};

void idem_admin_task_start(struct idem_admin_task *task);

/* Cancels what is pending, and frees the request and the answer.  The task need not have been started. */
void idem_admin_task_deinit(struct idem_admin_task *task);

#endif
