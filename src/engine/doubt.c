/*
 * The stored form of the note that says why a key is in doubt.  The payload of a lock or a doubt begins like
 * a record (response.c), with a head that has the status 0, and a label.  The note follows the label.
 *
 *   offset  bytes
 *   0       1  version (1)
 *   1       6  sent_ms
 *   7       6  since_ms
 *   13         cause, gateway and backend, each after its length (1)
 *              the error likewise, if there is one
 *              clues, if there are any (clues.c)
 */
#include "doubt.h"

#include <stdio.h>
#include <string.h>

#include "../base/utf8.h"
#include "record.h"

#define NOTE_VERSION 1
#define TIME_LEN 6
#define NOTE_FIXED_LEN (1 + 2 * TIME_LEN)
#define RETRY_DUE_MS 3600000

/*
 * The prefix of a note's error after a rollback.  Stored notes depend on it.  A job's error code never
 * contains a space, so it cannot have this prefix.
 */
#define ROLLED_BACK "rolled back: "

bool
idem_cell_is_in_doubt(const struct idem_cell *cell)
{
	return cell->state == IDEM_DOUBT || (cell->state == IDEM_LOCKED && cell->age_ms >= cell->lease_ms);
}

bool
idem_cause_is_valid(const char *text)
{
	size_t len = strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789-");

	return len < IDEM_CAUSE_SIZE && text[len] == '\0';
}

static uint8_t *
put_time(uint8_t *p, uint64_t ms)
{
	for (unsigned i = 0; i < TIME_LEN; i++)
		*p++ = (uint8_t)(ms >> (8 * i));
	return p;
}

static uint8_t *
put_text(uint8_t *p, const char *text, size_t size)
{
	size_t len = strnlen(text, size - 1);

	*p++ = (uint8_t)len;
	memcpy(p, text, len);
	return p + len;
}

size_t
idem_doubt_encode(struct idem_bytes label, const struct idem_doubt *note, void *buf)
{
	uint8_t *start = buf, *p = start + idem_record_put_label_only(label, buf);

	*p++ = NOTE_VERSION;
	p = put_time(put_time(p, note->sent_ms), note->since_ms);
	p = put_text(p, note->cause, sizeof note->cause);
	p = put_text(p, note->gateway, sizeof note->gateway);
	p = put_text(p, note->backend, sizeof note->backend);
	if (note->error[0] != '\0')
		p = put_text(p, note->error, sizeof note->error);
	return (size_t)(p - start);
}

static uint64_t
get_time(const uint8_t *p)
{
	uint64_t ms = 0;

	for (unsigned i = 0; i < TIME_LEN; i++)
		ms |= (uint64_t)p[i] << (8 * i);
	return ms;
}

/*
 * Reads a text after its length byte.  Replaces unprintable characters by "?", because anybody who can write
 * to the store can put them there.
 */
static bool
take_text(struct idem_bytes *rest, char *ret_text, size_t size)
{
	const uint8_t *p = rest->data;

	if (rest->len == 0 || p[0] >= size || p[0] >= rest->len)
		return false;
	(void)idem_utf8_show((struct idem_bytes){p + 1, p[0]}, ret_text, size);
	*rest = (struct idem_bytes){p + 1 + p[0], rest->len - 1 - p[0]};
	return true;
}

static bool
take_note(struct idem_bytes *rest, struct idem_doubt *ret_note)
{
	const uint8_t *p = rest->data;
	struct idem_doubt note = {0};

	if (rest->len < NOTE_FIXED_LEN || p[0] != NOTE_VERSION)
		return false;
	note.sent_ms = get_time(p + 1);
	note.since_ms = get_time(p + 1 + TIME_LEN);
	*rest = (struct idem_bytes){p + NOTE_FIXED_LEN, rest->len - NOTE_FIXED_LEN};
	if (!take_text(rest, note.cause, sizeof note.cause) ||
	    !take_text(rest, note.gateway, sizeof note.gateway) ||
	    !take_text(rest, note.backend, sizeof note.backend) || !idem_cause_is_valid(note.cause))
		return false;
	if (rest->len > 0 && *(const uint8_t *)rest->data != 0)
		(void)take_text(rest, note.error, sizeof note.error);
	if (strcmp(note.cause, IDEM_CAUSE_THREW) != 0 && strcmp(note.cause, IDEM_CAUSE_UNFINISHED) != 0)
		note.error[0] = '\0';
	*ret_note = note;
	return true;
}

struct idem_bytes
idem_doubt_find_clues(struct idem_bytes payload)
{
	struct idem_bytes rest;
	struct idem_doubt note;

	if (payload.len == 0 || !idem_record_skip_label_only(payload, &rest) || !take_note(&rest, &note))
		return (struct idem_bytes){0};
	return rest;
}

void
idem_doubt_mark_unfinished(struct idem_doubt *note)
{
	if (note->error[0] == '\0')
		memcpy(note->error, note->cause, sizeof note->cause);
	memcpy(note->cause, IDEM_CAUSE_UNFINISHED, sizeof IDEM_CAUSE_UNFINISHED);
}

void
idem_doubt_mark_rolled_back(struct idem_doubt *note)
{
	(void)snprintf(note->error, sizeof note->error, ROLLED_BACK "%s", note->cause);
	idem_doubt_mark_unfinished(note);
}

bool
idem_doubt_is_rolled_back(const struct idem_doubt *note)
{
	return strncmp(note->error, ROLLED_BACK, sizeof ROLLED_BACK - 1) == 0;
}

static bool
needs_retry(const struct idem_doubt *note)
{
	return strcmp(note->cause, IDEM_CAUSE_UNFINISHED) == 0 && !idem_doubt_is_rolled_back(note);
}

/*
 * Each retry rewrites the cell, so the cell's age is the time since the last attempt.  A retry is overdue
 * after RETRY_DUE_MS, or after half of the cell's lifetime, so that the key is reported before it expires.
 */
static bool
is_retry_overdue(const struct idem_cell *cell)
{
	return cell->age_ms >= RETRY_DUE_MS || cell->age_ms >= cell->retain_ms / 2;
}

bool
idem_doubt_read(const struct idem_cell *cell, uint64_t now_ms, struct idem_doubt *ret_doubt)
{
	struct idem_doubt doubt = {0};
	struct idem_bytes rest = {NULL, 0};
	/* Unless it is encrypted, the payload of a lock or a doubt begins like a record with status 0. */
	bool plain = cell->payload.len == 0 || idem_record_skip_label_only(cell->payload, &rest);
	bool noted = plain && take_note(&rest, &doubt);
	uint64_t ago_ms = cell->age_ms;

	if (cell->state == IDEM_LOCKED)
		ago_ms = cell->age_ms > cell->lease_ms ? cell->age_ms - cell->lease_ms : 0;
	if (cell->state == IDEM_LOCKED || (noted && doubt.cause[0] == '\0'))
		memcpy(doubt.cause, IDEM_CAUSE_GATEWAY_DIED, sizeof IDEM_CAUSE_GATEWAY_DIED);
	else if (!plain)
		memcpy(doubt.cause, IDEM_CAUSE_ENCRYPTED, sizeof IDEM_CAUSE_ENCRYPTED);
	else if (!noted)
		memcpy(doubt.cause, IDEM_CAUSE_UNRECORDED, sizeof IDEM_CAUSE_UNRECORDED);
	else if (needs_retry(&doubt) && is_retry_overdue(cell))
		memcpy(doubt.cause, IDEM_CAUSE_ABANDONED, sizeof IDEM_CAUSE_ABANDONED);
	if (doubt.since_ms == 0 && now_ms > ago_ms)
		doubt.since_ms = now_ms - ago_ms;
	/* A renewal would have added a note.  A lock without a lease is a copy, with the age of that copy. */
	if (cell->state == IDEM_LOCKED && cell->payload.len == 0 && cell->lease_ms > 0 &&
	    now_ms > cell->age_ms)
		doubt.sent_ms = now_ms - cell->age_ms;
	*ret_doubt = doubt;
	return plain && cell->payload.len != IDEM_SCAN_PAYLOAD;
}

size_t
idem_doubt_copy_dated(const struct idem_cell *cell, uint64_t now_ms, void *buf)
{
	struct idem_bytes label = {NULL, 0}, clues = idem_doubt_find_clues(cell->payload);
	struct idem_doubt note;
	size_t len;

	if (cell->payload.len > 0 && idem_label_decode(cell->payload, &label) != IDEM_OK)
		return 0;
	(void)idem_doubt_read(cell, now_ms, &note); /* the payload is whole, whatever its length */
	if (strcmp(note.cause, IDEM_CAUSE_ENCRYPTED) == 0)
		return 0;
	if (strcmp(note.cause, IDEM_CAUSE_ABANDONED) == 0)
		memcpy(note.cause, IDEM_CAUSE_UNFINISHED, sizeof IDEM_CAUSE_UNFINISHED);
	len = idem_doubt_encode(label, &note, buf);
	if (clues.len == 0 || clues.len > IDEM_DOUBT_PAYLOAD_MAX - len)
		return len;
	memcpy((uint8_t *)buf + len, clues.data, clues.len);
	return len + clues.len;
}
