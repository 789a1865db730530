/* Keeps a hash table of the watches that wait for each cell. */
#include <stdlib.h>
#include <string.h>

#include "store.h"

static size_t
choose_bucket(const struct idem_id *id)
{
	return id->b[IDEM_ID_LEN - 1] % WATCHERS_BUCKETS;
}

struct watchers *
idem_server_store_find_watchers(const struct server_store *core, const struct idem_id *id)
{
	struct watchers *watchers = core->watched_count > 0 ? core->watched[choose_bucket(id)] : NULL;

	while (watchers != NULL && memcmp(watchers->id.b, id->b, IDEM_ID_LEN) != 0)
		watchers = watchers->next;
	return watchers;
}

static struct watchers *
add_watchers(struct server_store *core, const struct idem_id *id)
{
	struct watchers **bucket = &core->watched[choose_bucket(id)],
			*watchers = calloc(1, core->protocol->watchers_size);

	if (watchers == NULL)
		return NULL;
	watchers->id = *id;
	watchers->next = *bucket;
	*bucket = watchers;
	core->watched_count++;
	return watchers;
}

int
idem_server_store_watch(struct idem_store *store, struct idem_watch *watch)
{
	struct server_store *core = (struct server_store *)store;
	struct watchers *watchers = idem_server_store_find_watchers(core, &watch->id);
	bool first = watchers == NULL;

	if (first)
		watchers = add_watchers(core, &watch->id);
	if (watchers == NULL)
		return IDEM_E_NOMEM;
	watch->store_data = watchers;
	watch->next = watchers->watches;
	watch->link = &watchers->watches;
	if (watch->next != NULL)
		watch->next->link = &watch->next;
	watchers->watches = watch;
	core->protocol->watched(core, watchers, first);
	return IDEM_OK;
}

void
idem_server_store_unwatch(struct idem_store *store, struct idem_watch *watch)
{
	struct server_store *core = (struct server_store *)store;
	struct watchers *watchers = watch->store_data, **place = &core->watched[choose_bucket(&watch->id)];

	if (core->next_hinted == watch)
		core->next_hinted = watch->next;
	*watch->link = watch->next;
	if (watch->next != NULL)
		watch->next->link = watch->link;
	if (watchers->watches != NULL)
		return;
	while (*place != watchers)
		place = &(*place)->next;
	*place = watchers->next;
	core->watched_count--;
	core->protocol->unwatched(core, watchers);
	free(watchers);
}

void
idem_server_store_wake_watchers(struct server_store *core, const struct watchers *watchers)
{
	struct idem_watch *watch = watchers->watches;

	while (watch != NULL) {
		core->next_hinted = watch->next;
		watch->changed(watch);
		watch = core->next_hinted;
	}
	core->next_hinted = NULL;
}

void
idem_server_store_free_watchers(struct server_store *core)
{
	struct watchers *watchers;

	for (size_t i = 0; i < WATCHERS_BUCKETS; i++)
		while ((watchers = core->watched[i]) != NULL) {
			core->watched[i] = watchers->next;
			free(watchers);
		}
}
