/*
 * The payload that a guard writes while its key has no response: the label, a note (doubt.h) and clues for
 * operators (clues.h).
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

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

/*
 * Encodes the clues, and adds the name of the caller's pin to them.  An operator who resolves the key may be
 * unable to compute that name.
 */
static size_t
encode_clues(const struct idem_guard *guard, struct idem_bytes label, struct idem_clues clues, uint8_t *buf)
{
	if (idem_pin_is_for_caller(guard->pin.kind))
		clues.pin = (struct idem_bytes){guard->pin.id.b + IDEM_PIN_NAME_AT, IDEM_PIN_NAME_LEN};
	return idem_clues_encode(label, &clues, buf);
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
	/*
	 * The doubt is about an earlier attempt, so drop this request's request id and trace id.  They would
	 * lead the operator to a request that did not run, and the operator might release the key by mistake.
	 */
	if (strcmp(note->cause, IDEM_CAUSE_EARLIER_ATTEMPT) == 0 ||
	    strcmp(note->error, IDEM_CAUSE_EARLIER_ATTEMPT) == 0)
		clues.request_id.len = clues.trace_id.len = 0;
	len = idem_doubt_encode(label, note, payload);
	len += encode_clues(guard, label, clues, payload + len);
	guard->op.label = (struct idem_bytes){memcpy(guard->label, payload, len), len};
}

/*
 * Every request calls this, so each thread encodes the gateway's name once and caches it.  The cached bytes
 * must never change, because a guard without a label uses them as its payload, without a copy.
 */
void
idem_guard_set_gateway(struct idem_guard *guard, const char *name)
{
	static _Thread_local struct {
		struct idem_doubt note;
		uint8_t payload[IDEM_DOUBT_PAYLOAD_MAX];
		size_t head_len, len;
	} own;

	if (own.len == 0) {
		(void)snprintf(own.note.gateway, sizeof own.note.gateway, "%s", name);
		own.head_len = idem_record_put_label_only((struct idem_bytes){NULL, 0}, own.payload);
		own.len = idem_doubt_encode((struct idem_bytes){NULL, 0}, &own.note, own.payload);
	}
	if (strcmp(name, own.note.gateway) != 0) {
		struct idem_doubt note = {0};

		(void)snprintf(note.gateway, sizeof note.gateway, "%s", name);
		write_note(guard, &note);
	} else if (guard->label == NULL) {
		guard->op.label = (struct idem_bytes){own.payload, own.len};
	} else {
		memcpy((uint8_t *)guard->label + guard->op.label.len, own.payload + own.head_len,
		       own.len - own.head_len);
		guard->op.label.len += own.len - own.head_len;
	}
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

bool
idem_guard_note_work_id(struct idem_guard *guard, const uint8_t id[IDEM_WORK_ID_LEN])
{
	struct idem_bytes encoded = idem_doubt_find_clues(guard->op.label), label;
	struct idem_clues clues;

	if (idem_label_decode(guard->op.label, &label) != IDEM_OK)
		return false;
	clues = idem_clues_decode(label, encoded);
	clues.work_id = (struct idem_bytes){id, IDEM_WORK_ID_LEN};
	guard->op.label.len -= encoded.len;
	return idem_guard_set_clues(guard, &clues);
}

void
idem_guard_note_doubt(struct idem_guard *guard, const struct idem_doubt *why)
{
	struct idem_cell lock = {.state = IDEM_LOCKED, .payload = guard->op.label};
	struct idem_doubt before, note = *why;

	(void)idem_doubt_read(&lock, 0, &before);
	memcpy(note.gateway, before.gateway, sizeof note.gateway);
	if (note.gateway[0] == '\0')
		idem_doubt_name_gateway(note.gateway);
	write_note(guard, &note);
}
