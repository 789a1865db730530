/* Carries out a request to the admin API, on the hosting program's event loop. */
#include "task.h"

#include <stdlib.h>
#include <string.h>

#include "../base/container.h"
#include "../engine/guard_submit.h"
#include "../stores/on_server.h"
#include "resolve.h"

/* A listing answers after this time with what it has. */
#define SEARCH_MS 2000

static void
set_timer(struct idem_admin_task *task, uint64_t after_ms)
{
	task->loop->ops->timer_start(task->loop, &task->timer, after_ms);
}

/* Returns the limit for the pending step. */
static uint64_t
get_step_ms(const struct idem_admin_task *task)
{
	return task->pending == IDEM_TASK_LISTING ? IDEM_LISTING_PAGE_TRIPS * task->timeout_ms
	                                          : task->timeout_ms;
}

static void
answer_with(struct idem_admin_task *task, unsigned status, json_t *body)
{
	task->answer = (struct idem_admin_answer){.status = status, .body = body};
}

/* ---- a listing ---- */

static void
take_page(struct idem_listing *listing)
{
	struct idem_admin_task *task = CONTAINER_OF(listing, struct idem_admin_task, search.listing);
	int rc = idem_search_take_page(&task->search);

	task->pending = IDEM_TASK_IDLE;
	if (rc == IDEM_E_ENCRYPTED)
		idem_admin_refuse(
			&task->answer, 409, "encrypted",
			"The filter cannot be applied, because labels or causes are encrypted. Add the "
			"key_file with their encryption key to the store's URI, or select by scope, "
			"state or age.");
	else if (rc != IDEM_OK && rc != IDEM_PENDING)
		idem_admin_fail(&task->answer, rc);
	else if (rc == IDEM_OK || task->loop->ops->now_ms(task->loop) - task->started_ms >= SEARCH_MS)
		answer_with(task, 200, idem_search_json(&task->search, task->store_name));
	/* Wait 1 ms.  With 0 ms, nginx would not poll its sockets before the next page. */
	set_timer(task, 1);
}

/*
 * Reads pages for up to IDEM_LISTING_SLICE_MS.  It uses the system's clock, because the loop's clock does not
 * advance meanwhile.
 */
static void
read_pages(struct idem_admin_task *task)
{
	uint64_t start_ms = idem_unix_ms();

	do {
		if (idem_listing_next(&task->search.listing, task->store) == IDEM_PENDING) {
			task->pending = IDEM_TASK_LISTING;
			set_timer(task, get_step_ms(task));
			return;
		}
		take_page(&task->search.listing);
	} while (task->answer.status == 0 && idem_unix_ms() - start_ms < IDEM_LISTING_SLICE_MS);
}

/* ---- one key ---- */

static json_t *
describe(const struct idem_admin_request *request, const struct idem_cell *cell)
{
	json_t *key = idem_cell_api_json(request->host, &request->id, cell);
	struct idem_response response;
	const char *warning = NULL;
	int failed = 0;

	if (idem_payload_key_name(cell->payload) != NULL) {
		warning = "the key cannot be decrypted: check the store's key_file";
	} else if (cell->state != IDEM_STORED) {
		return key;
	} else if (idem_response_decode_to_show(cell->payload, &response) != IDEM_OK) {
		warning = "the record cannot be read: run \"idem verify\"";
	} else {
		if (request->with_body && response.body.len > IDEM_ADMIN_BODY_MAX)
			warning = "the body is left out, because it exceeds 2 MB: use \"idem get\"";
		failed = json_object_set_new(
			key, "response",
			idem_response_json(&response, request->with_body && warning == NULL));
	}
	if (failed == 0 &&
	    (warning == NULL || json_object_set_new(key, "warning", json_string(warning)) == 0))
		return key;
	json_decref(key);
	return NULL;
}

static bool
may_write(struct idem_admin_task *task, const struct idem_cell *seen)
{
	const struct idem_admin_request *request = &task->request;
	enum idem_obstacle obstacle = idem_find_obstacle(seen, request->replace,
	                                                 request->verb == IDEM_ADMIN_RECORD &&
	                                                         !(task->has_keyring && request->force));
	char version[IDEM_CELL_VERSION_SIZE];

	if (obstacle == IDEM_OBSTACLE_RUNNING)
		return idem_admin_refuse(&task->answer, 409, "running",
		                         "The request is running, and its gateway will record the outcome.");
	if (!idem_cell_version(seen, version))
		return idem_admin_fail(&task->answer, IDEM_E_NOMEM);
	/*
	 * Search for a substring, to also accept a list of ETags, a weak ETag (caused by gzip), and an ETag
	 * whose quotes a shell has removed.
	 */
	if (strstr(request->if_match, version) == NULL)
		return idem_admin_refuse(&task->answer, 412, "changed",
		                         "The key has changed since it had that ETag. Check it again.");
	if (obstacle == IDEM_OBSTACLE_DONE)
		return idem_admin_refuse(
			&task->answer, 409, "done",
			"The key has a response. To correct a wrong resolution, add replace=true.");
	if (request->verb == IDEM_ADMIN_RECORD && idem_cell_is_checkout(seen))
		return idem_admin_refuse(&task->answer, 400, "invalid", IDEM_CHECKOUT_TAKES_NO_RECORD ".");
	return obstacle == IDEM_OBSTACLE_NONE ||
	       idem_admin_refuse(&task->answer, 409, "encrypted",
	                         task->has_keyring
	                                 ? "This gateway cannot decrypt the key's data, so other gateways "
	                                   "may be unable to replay a record that this one writes. Correct "
	                                   "its key_file, or add force=true if all gateways have that file's "
	                                   "first encryption key."
	                                 : "The key is encrypted, and this gateway would record in plain "
	                                   "text. Add key_file to its store.");
}

static void
follow_renewal(struct idem_pin_renewal *renewal)
{
	struct idem_admin_task *task = CONTAINER_OF(renewal, struct idem_admin_task, renewal);

	if (renewal->status != IDEM_OK)
		idem_admin_fail(&task->answer, renewal->status);
	task->is_renewing = false;
	set_timer(task, 0);
}

static void
renew_pins(struct idem_admin_task *task, const struct idem_cell *seen, uint64_t ttl_ms)
{
	task->renewal = (struct idem_pin_renewal){.loop = task->loop,
	                                          .store = task->store,
	                                          .timeout_ms = task->timeout_ms,
	                                          .done = follow_renewal};
	task->is_renewing = true;
	idem_pin_renewal_start(&task->renewal, &task->request.id, seen, ttl_ms);
}

/*
 * Prepares the write that releases the key or records the response.  A record gets the ttl that the key was
 * written with.
 */
static void
plan_write(struct idem_admin_task *task, const struct idem_cell *seen, struct idem_io *next)
{
	struct idem_cell write = {.state = IDEM_ABSENT};
	int rc = IDEM_OK;

	if (task->request.verb == IDEM_ADMIN_RECORD) {
		write = (struct idem_cell){.state = IDEM_STORED,
		                           .attempt = seen->attempt,
		                           .fingerprint = seen->fingerprint,
		                           .retain_ms = idem_cell_ttl_ms(seen)};
		rc = idem_draft_encode(&task->request.draft, idem_cell_stored_label(seen), &task->record,
		                       &write.payload.len);
		write.payload.data = task->record;
	}
	if (rc == IDEM_OK)
		rc = idem_prepare_write(&task->request.id, seen, &write, next);
	if (rc == IDEM_E_INVALID)
		IDEM_ADMIN_INVALID(&task->answer, "A header's name may have at most 255 bytes.");
	else if (rc != IDEM_OK)
		idem_admin_fail(&task->answer, rc);
	else if (write.state == IDEM_STORED)
		renew_pins(task, seen, write.retain_ms);
	task->former_state = idem_cell_state(seen);
	task->former_doubt = idem_cell_doubt(seen);
}

/*
 * Sets the answer, or prepares the next operation.  A key is read twice, because a store shows the payload
 * only to a read that has the cell's fingerprint.
 */
static void
take_read(struct idem_admin_task *task, const struct idem_io *io, struct idem_io *next)
{
	const struct idem_cell *seen = &io->seen;

	if (io->status != IDEM_OK)
		idem_admin_fail(&task->answer, io->status);
	else if (seen->state == IDEM_ABSENT)
		idem_admin_refuse(&task->answer, 404, "no-such-key",
		                  "No such key was found, but its request may have been executed. The key "
		                  "may have expired or been released. A lookup needs the exact scope and "
		                  "namespace, and the member \"unverified\" for an unverified or fallback "
		                  "scope.");
	else if (!io->want_payload ||
	         memcmp(&seen->fingerprint, &io->write.fingerprint, IDEM_FINGERPRINT_LEN) != 0)
		idem_prepare_read(&io->id, &seen->fingerprint, next);
	else if (task->request.verb == IDEM_ADMIN_GET)
		answer_with(task, 200, describe(&task->request, seen));
	else if (may_write(task, seen))
		plan_write(task, seen, next);
}

static void
lose_write(struct idem_admin_task *task)
{
	task->audit(task, false);
	idem_admin_refuse(&task->answer, 504, "unconfirmed",
	                  "The store did not confirm the write, which may still take effect. Repeat it with "
	                  "the same If-Match, then read the key.");
}

static json_t *
describe_record(const struct idem_admin_task *task, const struct idem_io *io)
{
	json_t *key = idem_cell_api_json(task->request.host, &io->id, &io->write);

	if (!task->renewal.search_failed ||
	    json_object_set_new(key, "warning", json_string(IDEM_PINS_NOT_SEARCHED)) == 0)
		return key;
	json_decref(key);
	return NULL;
}

static void
take_write(struct idem_admin_task *task, const struct idem_io *io)
{
	if (io->status == IDEM_E_INDOUBT) {
		lose_write(task);
	} else if (io->status != IDEM_OK) {
		idem_admin_fail(&task->answer, io->status);
	} else if (!io->applied) {
		idem_admin_refuse(&task->answer, 412, "changed", "The key has just changed. Check it again.");
	} else {
		task->audit(task, true);
		if (io->write.state == IDEM_ABSENT)
			answer_with(task, 204, NULL);
		else
			answer_with(task, 200, describe_record(task, io));
	}
}

static void
take_step(struct idem_admin_task *task)
{
	struct idem_io *io = &task->io;
	struct idem_io next = {0};

	if (task->pending == IDEM_TASK_WRITING)
		take_write(task, io);
	else
		take_read(task, io, &next);
	task->pending = IDEM_TASK_IDLE;
	task->store->ops->release(task->store, io);
	*io = next;
	if (!task->is_renewing)
		set_timer(task, 0);
	else if (task->timer.armed)
		task->loop->ops->timer_stop(task->loop, &task->timer);
}

static void
finish_io(struct idem_io *io)
{
	take_step(CONTAINER_OF(io, struct idem_admin_task, io));
}

static void
start_step(struct idem_admin_task *task)
{
	task->pending = task->former_state != NULL ? IDEM_TASK_WRITING : IDEM_TASK_READING;
	task->io.done = finish_io;
	if (task->store->ops->cas(task->store, &task->io) == IDEM_PENDING)
		set_timer(task, get_step_ms(task));
	else
		take_step(task);
}

/* ---- the task ---- */

static void
cancel(struct idem_admin_task *task)
{
	if (task->pending == IDEM_TASK_IDLE)
		return;
	if (task->pending == IDEM_TASK_LISTING)
		idem_listing_cancel(&task->search.listing);
	else
		task->store->ops->cancel(task->store, &task->io);
	if (task->pending == IDEM_TASK_WRITING)
		lose_write(task);
	else
		idem_admin_fail(&task->answer, IDEM_E_UNAVAILABLE);
	task->pending = IDEM_TASK_IDLE;
}

/* The timer starts each step, and ends one that takes too long. */
static void
advance(struct idem_timer *timer)
{
	struct idem_admin_task *task = CONTAINER_OF(timer, struct idem_admin_task, timer);
	uint64_t extra_ms = idem_store_get_extra_ms(task->store, get_step_ms(task));

	/* A page of large encrypted records may take long, although the store answers. */
	if (task->pending == IDEM_TASK_LISTING && idem_listing_take_progress(&task->search.listing)) {
		set_timer(task, get_step_ms(task));
		return;
	}
	if (task->pending != IDEM_TASK_IDLE && extra_ms > 0) {
		set_timer(task, extra_ms);
		return;
	}
	cancel(task);
	if (task->answer.status != 0)
		task->done(task);
	else if (task->request.verb == IDEM_ADMIN_LIST)
		read_pages(task);
	else
		start_step(task);
}

void
idem_admin_task_start(struct idem_admin_task *task)
{
	int rc = IDEM_OK;

	task->started_ms = task->loop->ops->now_ms(task->loop);
	task->timer.fire = advance;
	task->search.listing.done = take_page;
	if (task->request.verb == IDEM_ADMIN_LIST)
		rc = idem_search_begin(&task->search, &task->request, task->store, task->secret);
	else
		idem_prepare_read(&task->request.id, NULL, &task->io);
	if (rc == IDEM_E_INVALID)
		IDEM_ADMIN_INVALID(&task->answer, "The cursor must be the \"next\" value of a listing with "
		                                  "the same filters and admin token. Start again without a "
		                                  "cursor.");
	else if (rc != IDEM_OK)
		idem_admin_fail(&task->answer, rc);
	set_timer(task, 0);
}

void
idem_admin_task_deinit(struct idem_admin_task *task)
{
	cancel(task);
	if (task->timer.armed)
		task->loop->ops->timer_stop(task->loop, &task->timer);
	idem_pin_renewal_deinit(&task->renewal);
	idem_search_deinit(&task->search);
	idem_admin_request_deinit(&task->request);
	json_decref(task->answer.body);
	free(task->record);
}
