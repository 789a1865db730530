/* The payload that a guard writes while its key has no response: the label and the note. */
#include <stdlib.h>
#include <string.h>

#include "guard_internal.h"

/* No store operation may be pending, because it would point to the payload. */
static int
write_note(struct idem_guard *guard, const struct idem_doubt *note)
{
	struct idem_bytes label = {NULL, 0};
	uint8_t payload[IDEM_DOUBT_PAYLOAD_MAX];
	size_t len;

	if (guard->label == NULL && (guard->label = malloc(IDEM_DOUBT_PAYLOAD_MAX)) == NULL)
		return IDEM_E_NOMEM;
	if (idem_label_decode(guard->op.label, &label) != IDEM_OK)
		return IDEM_E_CORRUPT;
	len = idem_doubt_encode(label, note, payload);
	guard->op.label = (struct idem_bytes){memcpy(guard->label, payload, len), len};
	return IDEM_OK;
}

int
idem_guard_set_gateway(struct idem_guard *guard, const char *name)
{
	struct idem_doubt note = {0};

	memcpy(note.gateway, name, strnlen(name, sizeof note.gateway - 1));
	return write_note(guard, &note);
}

void
idem_guard_note_doubt(struct idem_guard *guard, const struct idem_doubt *why)
{
	struct idem_cell lock = {.state = IDEM_LOCKED, .payload = guard->op.label};
	struct idem_doubt before, note = *why;

	(void)idem_doubt_read(&lock, 0, &before);
	memcpy(note.gateway, before.gateway, sizeof note.gateway);
	(void)write_note(guard, &note); /* without memory, the doubt is still recorded, but not its cause */
}
