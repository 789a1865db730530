/* Which of the keys of a store. */
#define _GNU_SOURCE /* memmem() */
#include "client/filter.h"

#include <string.h>

#include "io/message.h"
#include "io/progress.h"
#include "io/show.h"

/* An encrypted label matches nothing, not even the word that stands in its place. */
static bool
label_has(const struct idem_cell *cell, const char *text)
{
	static bool told;
	struct idem_bytes label = show_label(cell);

	if (label.len != strlen(IDEM_LABEL_ENCRYPTED) ||
	    memcmp(label.data, IDEM_LABEL_ENCRYPTED, label.len) != 0)
		return memmem(label.data, label.len, text, strlen(text)) != NULL;
	if (!told)
		say("--label: keys with encrypted labels are skipped; select them by --scope, --state or "
		    "--older");
	told = true;
	return false;
}

bool
filter_takes(const struct filter *filter, const struct idem_id *id, const struct idem_cell *cell)
{
	return memcmp(id->b, filter->prefix, filter->prefix_len) == 0 && cell->age_ms >= filter->older_ms &&
	       (filter->state == NULL || strcmp(filter->state, show_state(cell)) == 0) &&
	       (filter->label == NULL || label_has(cell, filter->label));
}

struct total {
	const struct filter *filter;
	uint64_t count;
};

static bool
count_one(void *data, const struct idem_id *id, const struct idem_cell *cell)
{
	struct total *total = data;

	total->count += filter_takes(total->filter, id, cell);
	return true;
}

int
filter_count(const struct filter *filter, struct client *client, uint64_t *ret_count)
{
	struct total total = {.filter = filter};
	int rc = progress_is_watched() ? client_scan(client, "counted", count_one, &total) : IDEM_OK;

	if (rc != IDEM_OK)
		client_complain(client, rc);
	else
		client->unreadable = 0; /* who counts does not miss them yet */
	*ret_count = total.count;
	return rc;
}
