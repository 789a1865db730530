/* The payload that a guard writes while its key has no response: the label and the note. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "guard_internal.h"

void
idem_doubt_name_gateway(char ret_name[IDEM_GATEWAY_SIZE])
{
	char host[65] = "";

	if (gethostname(host, sizeof host - 1) != 0)
		host[0] = '\0';
	(void)snprintf(ret_name, IDEM_GATEWAY_SIZE, "%s/%d", host, (int)getpid());
}

/* No store operation may be pending: it would point to the payload.  Without memory there is no note. */
static void
write_note(struct idem_guard *guard, const struct idem_doubt *note)
{
	struct idem_bytes label;
	uint8_t payload[IDEM_DOUBT_PAYLOAD_MAX];
	size_t len;

	if (idem_label_decode(guard->op.label, &label) != IDEM_OK ||
	    (guard->label == NULL && (guard->label = malloc(IDEM_DOUBT_PAYLOAD_MAX)) == NULL))
		return;
	len = idem_doubt_encode(label, note, payload);
	guard->op.label = (struct idem_bytes){memcpy(guard->label, payload, len), len};
}

void
idem_guard_set_gateway(struct idem_guard *guard, const char *name)
{
	struct idem_doubt note = {0};

	memcpy(note.gateway, name, strnlen(name, sizeof note.gateway - 1));
	write_note(guard, &note);
}

void
idem_guard_note_doubt(struct idem_guard *guard, const struct idem_doubt *why)
{
	struct idem_cell lock = {.state = IDEM_LOCKED, .payload = guard->op.label};
	struct idem_doubt before, note = *why;

	(void)idem_doubt_read(&lock, 0, &before);
	memcpy(note.gateway, before.gateway, sizeof note.gateway);
	write_note(guard, &note);
}
