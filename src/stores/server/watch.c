/* Which watches wait for which cell. */
#include <stdlib.h>
#include <string.h>

#include "keeper.h"

static size_t
bucket_of(const struct idem_id *id)
{
	return id->b[IDEM_ID_LEN - 1] % EAR_BUCKETS;
}

struct ear *
idem_keeper_ear(const struct keeper *keeper, const struct idem_id *id)
{
	struct ear *ear = keeper->ear_count > 0 ? keeper->ears[bucket_of(id)] : NULL;

	while (ear != NULL && memcmp(ear->id.b, id->b, IDEM_ID_LEN) != 0)
		ear = ear->next;
	return ear;
}

static struct ear *
make_ear(struct keeper *keeper, const struct idem_id *id)
{
	struct ear **bucket = &keeper->ears[bucket_of(id)], *ear = calloc(1, keeper->protocol->ear_size);

	if (ear == NULL)
		return NULL;
	ear->id = *id;
	ear->next = *bucket;
	*bucket = ear;
	keeper->ear_count++;
	return ear;
}

int
idem_keeper_watch(struct idem_store *store, struct idem_watch *watch)
{
	struct keeper *keeper = (struct keeper *)store;
	struct ear *ear = idem_keeper_ear(keeper, &watch->id);
	bool first = ear == NULL;

	if (first)
		ear = make_ear(keeper, &watch->id);
	if (ear == NULL)
		return IDEM_E_NOMEM;
	watch->store_data = ear;
	watch->next = ear->watches;
	watch->link = &ear->watches;
	if (watch->next != NULL)
		watch->next->link = &watch->next;
	ear->watches = watch;
	keeper->protocol->watched(keeper, ear, first);
	return IDEM_OK;
}

void
idem_keeper_unwatch(struct idem_store *store, struct idem_watch *watch)
{
	struct keeper *keeper = (struct keeper *)store;
	struct ear *ear = watch->store_data, **place = &keeper->ears[bucket_of(&watch->id)];

	if (keeper->next_hinted == watch)
		keeper->next_hinted = watch->next;
	*watch->link = watch->next;
	if (watch->next != NULL)
		watch->next->link = watch->link;
	if (ear->watches != NULL)
		return;
	while (*place != ear)
		place = &(*place)->next;
	*place = ear->next;
	keeper->ear_count--;
	keeper->protocol->unwatched(keeper, ear);
	free(ear);
}

void
idem_keeper_hint(struct keeper *keeper, const struct ear *ear)
{
	struct idem_watch *watch = ear->watches;

	while (watch != NULL) {
		keeper->next_hinted = watch->next;
		watch->changed(watch);
		watch = keeper->next_hinted;
	}
	keeper->next_hinted = NULL;
}

void
idem_keeper_ears_free(struct keeper *keeper)
{
	struct ear *ear;

	for (size_t i = 0; i < EAR_BUCKETS; i++)
		while ((ear = keeper->ears[i]) != NULL) {
			keeper->ears[i] = ear->next;
			free(ear);
		}
}
