/*
 * The payload that a guard writes while its key has no response: the label, a note (doubt.h) and clues for
 * operators (clues.h).
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../base/clock.h"
#include "guard_internal.h"
#include "record.h"

void
idem_doubt_name_gateway(char ret_name[IDEM_GATEWAY_SIZE])
{
	char host[65] = "";

	if (gethostname(host, sizeof host - 1) != 0)
		host[0] = '\0';
	(void)snprintf(ret_name, IDEM_GATEWAY_SIZE, "%s/%d", host, (int)getpid());
}

static struct idem_bytes
name_pin(const struct idem_pin_cell *pin)
{
	return (struct idem_bytes){pin->id.b + IDEM_PIN_NAME_AT, IDEM_PIN_NAME_LEN};
}

/*
 * Encodes the clues, and adds the names of the caller's pins to them.  An operator who resolves the key may
 * be unable to compute those names.
 */
static size_t
encode_clues(const struct idem_guard *guard, struct idem_bytes label, struct idem_clues clues, uint8_t *buf)
{
	const struct idem_pin *pin = &guard->pin;

	if (idem_pin_is_for_caller(pin->kind))
		clues.pin = name_pin(&pin->cells[pin->count - 1]);
	if (pin->count > 1)
		clues.other_pin = name_pin(&pin->cells[0]);
	return idem_clues_encode(label, &clues, buf);
}

/*
 * Such a doubt gets neither this request's time, nor its request id and trace id.  They would lead the
 * operator to a request that did not run, and the operator might release the key by mistake.
 */
static bool
is_about_earlier_attempt(const struct idem_doubt *note)
{
	return strcmp(note->cause, IDEM_CAUSE_EARLIER_ATTEMPT) == 0 ||
	       strcmp(note->error, IDEM_CAUSE_EARLIER_ATTEMPT) == 0;
}

/*
 * Rewrites the guard's payload with this note (doubt.h).  No store operation may be pending, because a
 * pending operation points to the payload.  If memory runs out, the note is not written.
 */
static void
write_note(struct idem_guard *guard, const struct idem_doubt *note)
{
	struct idem_bytes label;
	struct idem_clues clues;
	uint8_t payload[IDEM_DOUBT_PAYLOAD_MAX];
	size_t len;

	if (idem_label_decode(guard->op.label, &label) != IDEM_OK ||
	    (guard->label == NULL && (guard->label = malloc(IDEM_DOUBT_PAYLOAD_MAX)) == NULL))
		return;
	clues = idem_clues_decode(label, idem_doubt_find_clues(guard->op.label));
	if (is_about_earlier_attempt(note))
		clues.request_id.len = clues.trace_id.len = 0;
	len = idem_doubt_encode(label, note, payload);
	len += encode_clues(guard, label, clues, payload + len);
	guard->op.label = (struct idem_bytes){memcpy(guard->label, payload, len), len};
}

void
idem_guard_set_gateway(struct idem_guard *guard, const char *name)
{
	struct idem_bytes label = {NULL, 0};
	struct idem_doubt note = {.sent_ms = idem_clock_ms(CLOCK_REALTIME)};
	uint8_t payload[IDEM_DOUBT_PAYLOAD_MAX];
	size_t len;

	if (guard->label != NULL ? idem_label_decode(guard->op.label, &label) != IDEM_OK
	                         : (guard->label = malloc(IDEM_DOUBT_PAYLOAD_MAX)) == NULL)
		return;
	memcpy(note.gateway, name, strnlen(name, sizeof note.gateway - 1));
	len = idem_doubt_encode(label, &note, payload);
	guard->op.label = (struct idem_bytes){memcpy(guard->label, payload, len), len};
}

bool
idem_guard_set_clues(struct idem_guard *guard, const struct idem_clues *clues)
{
	struct idem_bytes *payload = &guard->op.label, label = {0};
	uint8_t encoded[IDEM_CLUES_MAX];
	size_t len;

	if (payload->len == 0 || (guard->label != NULL && idem_label_decode(*payload, &label) != IDEM_OK))
		return false;
	len = encode_clues(guard, label, *clues, encoded);
	if (len == 0)
		return true;
	if (guard->label == NULL) {
		guard->label = malloc(IDEM_DOUBT_PAYLOAD_MAX);
		if (guard->label == NULL)
			return false;
		payload->data = memcpy(guard->label, payload->data, payload->len);
	}
	memcpy((uint8_t *)guard->label + payload->len, encoded, len);
	payload->len += len;
	return true;
}

/* Writes the clues again, with the pin's current name.  An empty work_id leaves that clue unchanged. */
static bool
rewrite_clues(struct idem_guard *guard, struct idem_bytes work_id)
{
	struct idem_bytes encoded = idem_doubt_find_clues(guard->op.label), label;
	struct idem_clues clues;

	if (idem_label_decode(guard->op.label, &label) != IDEM_OK)
		return false;
	clues = idem_clues_decode(label, encoded);
	if (work_id.len > 0)
		clues.work_id = work_id;
	guard->op.label.len -= encoded.len;
	return idem_guard_set_clues(guard, &clues);
}

bool
idem_guard_note_work_id(struct idem_guard *guard, const uint8_t id[IDEM_WORK_ID_LEN])
{
	return rewrite_clues(guard, (struct idem_bytes){id, IDEM_WORK_ID_LEN});
}

bool
idem_guard_note_pin(struct idem_guard *guard)
{
	return idem_doubt_find_clues(guard->op.label).len == 0 ||
	       rewrite_clues(guard, (struct idem_bytes){0});
}

void
idem_guard_note_claim_time(struct idem_guard *guard)
{
	uint64_t claimed_ms = guard->lease_until_ms - guard->op.policy.lease_ms;
	struct idem_doubt note = {.sent_ms = idem_clock_ms(CLOCK_REALTIME) -
	                                     (idem_guard_now(guard) - claimed_ms)};

	idem_doubt_name_gateway(note.gateway);
	write_note(guard, &note);
}

void
idem_guard_note_doubt(struct idem_guard *guard, const struct idem_doubt *why)
{
	struct idem_cell lock = {.state = IDEM_LOCKED, .payload = guard->op.label};
	struct idem_doubt before, note = *why;

	(void)idem_doubt_read(&lock, 0, &before);
	memcpy(note.gateway, before.gateway, sizeof note.gateway);
	if (is_about_earlier_attempt(&note))
		note.sent_ms = 0;
	else if (note.sent_ms == 0)
		note.sent_ms = before.sent_ms;
	if (note.gateway[0] == '\0')
		idem_doubt_name_gateway(note.gateway);
	write_note(guard, &note);
}
