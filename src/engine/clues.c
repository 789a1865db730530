/*
 * The stored form of clues (clues.h).  They follow the note in a payload (doubt.c).
 *
 *   offset  bytes
 *   0       1  0, which distinguishes clues from the note's error, whose length is never 0.
 *   1       1  where the client's key begins in the label
 *   2       1  the key's length, or 0
 *   3          request id, trace id and caller, each after its length (1)
 *              the name of the caller's pin likewise, if there is one
 *              the work's id likewise, from the second attempt on
 *              the name of the caller's other pin likewise, if there are two
 *
 * Later versions may append more fields.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* memmem() */
#endif
#include "clues.h"

#include "../base/bytes.h"

#define FIXED_LEN 3
#define TEXT_COUNT 3

static uint8_t *
put_text(uint8_t *p, struct idem_bytes text, size_t max)
{
	size_t len = text.len <= max ? text.len : 0;

	*p++ = (uint8_t)len;
	if (len > 0)
		memcpy(p, text.data, len);
	return p + len;
}

size_t
idem_clues_encode(struct idem_bytes label, const struct idem_clues *clues, uint8_t *buf)
{
	const char *key = NULL;
	uint8_t *p = buf;

	if (label.len > 0 && clues->key.len > 0)
		key = memmem(label.data, label.len, clues->key.data, clues->key.len);
	*p++ = 0;
	*p++ = (uint8_t)(key != NULL ? key - (const char *)label.data : 0);
	*p++ = (uint8_t)(key != NULL ? clues->key.len : 0);
	p = put_text(p, clues->request_id, IDEM_REQUEST_ID_MAX);
	p = put_text(p, clues->trace_id, IDEM_TRACE_ID_MAX);
	p = put_text(p, clues->caller, IDEM_CALLER_MAX);
	if (clues->pin.len > 0 || clues->work_id.len > 0 || clues->other_pin.len > 0)
		p = put_text(p, clues->pin, IDEM_PIN_NAME_LEN);
	if (clues->work_id.len > 0 || clues->other_pin.len > 0)
		p = put_text(p, clues->work_id, IDEM_WORK_ID_LEN);
	if (clues->other_pin.len > 0)
		p = put_text(p, clues->other_pin, IDEM_PIN_NAME_LEN);
	return key != NULL || p - buf > FIXED_LEN + TEXT_COUNT ? (size_t)(p - buf) : 0;
}

/* A text that is cut off counts as empty. */
static struct idem_bytes
take_text(struct idem_bytes *rest)
{
	size_t len = rest->len > 0 ? *(const uint8_t *)idem_bytes_take(rest, 1).data : 0;
	struct idem_bytes text = idem_bytes_take(rest, len);

	return text.len == len ? text : (struct idem_bytes){0};
}

struct idem_clues
idem_clues_decode(struct idem_bytes label, struct idem_bytes encoded)
{
	const uint8_t *p = encoded.data;
	struct idem_clues clues = {0};

	if (encoded.len < FIXED_LEN || p[0] != 0)
		return clues;
	if (p[2] > 0 && (size_t)p[1] + p[2] <= label.len)
		clues.key = (struct idem_bytes){(const char *)label.data + p[1], p[2]};
	(void)idem_bytes_take(&encoded, FIXED_LEN);
	clues.request_id = take_text(&encoded);
	clues.trace_id = take_text(&encoded);
	clues.caller = take_text(&encoded);
	clues.pin = take_text(&encoded);
	clues.work_id = take_text(&encoded);
	clues.other_pin = take_text(&encoded);
	return clues;
}
