/*
 * Watches: a subscription to a channel for each cell that is watched, on a connection of its own, which is
 * made when the first watch is.
 *
 * A SUBSCRIBE takes effect some time after it was sent.  Whoever asked for the cell in between may have
 * missed its end, and gets a hint when it has taken effect; so do all when the connection was lost.
 */
#include <stdlib.h>
#include <string.h>

#include "layout.h"

/* ---- ears ---- */

static bool
in_effect(const struct hints *hints, const struct ear *ear)
{
	return ear->number > 0 && ear->number <= hints->acknowledged;
}

static void
hint(struct hints *hints, struct ear *ear)
{
	ear->owed = false;
	idem_ears_hint(&hints->ears, ear);
}

/* ---- the connection ---- */

static int
send_word(struct hints *hints, const char *word, const struct ear *ear)
{
	char name[NAME_MAX_LEN + 1];
	size_t len = idem_redis_cell_name(hints->store->hub.uri.prefix, &ear->id, name);
	const struct idem_bytes words[] = {{word, strlen(word)}, {name, len}};

	return idem_redis_link_listen(&hints->link, 2, words);
}

static void
subscribe(struct hints *hints, struct ear *ear)
{
	if (hints->link.state != LINK_UP)
		return; /* when it is */
	if (send_word(hints, "SUBSCRIBE", ear) == IDEM_OK)
		ear->number = ++hints->subscribed;
	else
		idem_redis_link_break(&hints->link, "out of memory"); /* and all begin anew */
}

static void
for_each(struct hints *hints, void (*act)(struct hints *hints, struct ear *ear))
{
	for (size_t i = 0; i < EAR_BUCKETS; i++)
		for (struct ear *ear = hints->ears.buckets[i]; ear != NULL; ear = ear->next)
			act(hints, ear);
}

static void
is_up(struct link *link)
{
	struct hints *hints = link->user_data;

	hints->subscribed = hints->acknowledged = 0;
	hints->refused = false;
	idem_recovered(&link->hub->reporter, TROUBLE_HINTS, "duplicates that wait are woken again");
	for_each(hints, subscribe);
}

static void
lose(struct hints *hints, struct ear *ear)
{
	(void)hints;
	ear->number = 0;
	ear->owed = true;
}

static void
is_down(struct link *link, const char *why)
{
	struct hints *hints = link->user_data;

	if (link->tried)
		idem_report(&link->hub->reporter, TROUBLE_HINTS,
		            "duplicates that wait ask once a second and are not woken: %s", why);
	for_each(hints, lose);
	idem_redis_hints_move(hints);
}

/* They take effect in the order in which they were sent; this one may be of an ear that is no more. */
static void
acknowledged(struct hints *hints, struct ear *ear)
{
	if (hints->refused) {
		idem_redis_link_break(&hints->link, "others were refused: all are asked for anew");
		return;
	}
	hints->acknowledged++;
	if (ear != NULL && ear->owed && in_effect(hints, ear))
		hint(hints, ear);
}

static void
pushed(struct link *link, const redisReply *reply)
{
	struct hints *hints = link->user_data;
	struct ear *ear;
	struct idem_id id;

	if (reply->type == REDIS_REPLY_ERROR) {
		hints->refused |= hints->subscribed > hints->acknowledged; /* nobody can tell which */
		idem_report(
			&link->hub->reporter, TROUBLE_HINTS,
			"duplicates that wait ask once a second and are not woken: %s: grant the user &%s* "
			"+subscribe +unsubscribe +ping",
			reply->str, link->hub->uri.prefix);
		return;
	}
	if (reply->type != REDIS_REPLY_ARRAY || reply->elements != 3 ||
	    reply->element[0]->type != REDIS_REPLY_STRING || reply->element[1]->type != REDIS_REPLY_STRING ||
	    !idem_redis_cell_id(link->hub->uri.prefix, reply->element[1]->str, reply->element[1]->len, &id))
		return; /* an answer to PING */
	ear = idem_ears_find(&hints->ears, &id);
	if (strcmp(reply->element[0]->str, "subscribe") == 0)
		acknowledged(hints, ear);
	else if (strcmp(reply->element[0]->str, "message") == 0 && ear != NULL)
		hint(hints, ear);
}

static const struct link_user hints_user = {.up = is_up, .down = is_down, .pushed = pushed};

/* ---- for the store ---- */

void
idem_redis_hints_init(struct hints *hints, struct redis_store *store)
{
	hints->store = store;
	idem_redis_link_init(&hints->link, &store->hub, LINK_FOR_HINTS, &hints_user, hints);
}

void
idem_redis_hints_close(struct hints *hints)
{
	idem_redis_link_close(&hints->link);
	idem_ears_free(&hints->ears);
}

void
idem_redis_hints_move(struct hints *hints)
{
	const struct address *address = idem_redis_route_for_hints(hints->store);

	if (address == NULL || hints->ears.count == 0)
		return;
	if (hints->link.state != LINK_IDLE) {
		if (idem_redis_address_same(&hints->link.address, address) ||
		    (hints->store->hub.uri.plan == PLAN_CLUSTER && hints->link.state == LINK_UP))
			return;
		idem_redis_link_close(&hints->link);
		for_each(hints, lose);
	}
	idem_redis_link_open(&hints->link, address);
}

bool
idem_redis_hints_hears(struct hints *hints, const struct idem_id *id)
{
	struct ear *ear = idem_ears_find(&hints->ears, id);

	return ear != NULL && in_effect(hints, ear);
}

void
idem_redis_hints_promise(struct hints *hints, const struct idem_id *id, bool heard)
{
	struct ear *ear = idem_ears_find(&hints->ears, id);

	if (ear == NULL || (heard && in_effect(hints, ear)))
		return;
	ear->owed = true;
	/* It has taken effect since the question was sent, before its answer or after it: on two connections
	 * nobody can tell.  The next answer to the same word comes after both. */
	if (in_effect(hints, ear))
		subscribe(hints, ear);
}

int
idem_redis_hints_watch(struct hints *hints, struct idem_watch *watch)
{
	bool is_first;
	int rc = idem_ears_add(&hints->ears, watch, &is_first);

	if (rc != IDEM_OK)
		return rc;
	if (is_first)
		subscribe(hints, watch->store_data);
	idem_redis_hints_move(hints);
	return IDEM_OK;
}

void
idem_redis_hints_unwatch(struct hints *hints, struct idem_watch *watch)
{
	struct ear *ear = idem_ears_remove(&hints->ears, watch);

	/* One that is not sent is a hint too many, later. */
	if (ear != NULL && ear->number > 0)
		(void)(send_word(hints, "UNSUBSCRIBE", ear) == IDEM_OK);
	free(ear);
}
