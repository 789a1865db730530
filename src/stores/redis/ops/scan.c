/*
 * All cells, a page at a time: the names that SCAN gives, and a look at each of them.  That is two plain
 * commands, which cost the server a part of what the script does; whatever they do not settle is left to the
 * script, which finds a cell wherever it is, and reports what is wrong with it.
 *
 * A look at a cell that nobody has comes first: it waits until there is a connection, and in a cluster until
 * it is known who has which slots.  Masters are scanned in the order of their first slots.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "ops.h"

#define PAGE_CELLS "256"

_Static_assert(sizeof(struct place) <= IDEM_CURSOR_LEN, "a place is a cursor");

/* ---- the end ---- */

static void
free_if_over(struct page *page)
{
	if (page->base.scan != NULL || page->owed > 0)
		return;
	free(page->looks);
	free(page);
}

static void
finish(struct page *page, int status)
{
	struct idem_scan *scan = page->base.scan;

	if (status == IDEM_OK) {
		memset(scan->cursor, 0, sizeof scan->cursor);
		memcpy(scan->cursor, &page->at, sizeof page->at);
		scan->end = page->end;
	}
	page->owed++; /* the page outlives done() */
	idem_server_store_answer(&page->base, status);
	page->owed--;
	free_if_over(page);
}

/* ---- looks ---- */

static int
begin_look(struct redis_store *store, struct look *look, void (*done)(struct idem_io *io))
{
	int rc;

	memset(look->io.expect.b, 0xff, sizeof look->io.expect.b); /* nobody's: it never is written */
	look->io.write.state = IDEM_DOUBT;
	look->io.done = done;
	rc = idem_server_store_start(&store->shared.core, &look->io, true);
	look->pending = rc == IDEM_PENDING;
	return rc;
}

/* Why, was reported. */
static void
tell_unreadable(struct idem_scan *scan, const struct idem_id *id, int status)
{
	if (scan->unreadable != NULL)
		scan->unreadable(scan, id, status);
}

static void
one_less(struct page *page)
{
	if (--page->left == 0)
		finish(page, page->status);
}

static void
looked(struct idem_io *io)
{
	struct look *look = CONTAINER_OF(io, struct look, io);
	struct page *page = look->page;

	look->pending = false;
	if (io->status == IDEM_OK && io->seen.state != IDEM_ABSENT)
		page->base.scan->found(page->base.scan, &io->id, &io->seen);
	else if (io->status == IDEM_E_CORRUPT || io->status == IDEM_E_VERSION)
		tell_unreadable(page->base.scan, &io->id, io->status);
	else if (io->status != IDEM_OK)
		page->status = io->status;
	idem_server_store_release(&page->base.core->base, io);
	one_less(page);
}

static void
look_by_script(struct page *page, struct look *look)
{
	int rc = begin_look(page->store, look, looked);

	if (rc != IDEM_PENDING) {
		page->status = rc;
		one_less(page);
	}
}

/* ---- plain looks ---- */

static void
ranged(struct command *command, const redisReply *reply)
{
	struct look *look = CONTAINER_OF(command, struct look, range);

	if (reply != NULL && reply->type == REDIS_REPLY_STRING && reply->len <= sizeof look->cell) {
		memcpy(look->cell, reply->str, reply->len);
		look->len = reply->len;
	}
	look->page->owed--;
	free_if_over(look->page);
}

/* Another cell may have come between the two answers: then this one is shown as older or younger than it is.
 * One that has gone (-2) is left to the script. */
static bool
read_plainly(struct look *look, const redisReply *ttl, struct idem_cell *ret)
{
	if (ttl == NULL || ttl->type != REDIS_REPLY_INTEGER || ttl->integer == -2 || look->len < HEAD_LEN ||
	    memcmp(look->cell, CELL_MAGIC, sizeof CELL_MAGIC - 1) != 0 ||
	    idem_redis_cell_read(look->cell, look->len, ttl->integer, ret) != IDEM_OK)
		return false;
	ret->payload = (struct idem_bytes){look->cell + HEAD_LEN, look->len - HEAD_LEN};
	return true;
}

static void
timed(struct command *command, const redisReply *reply)
{
	struct look *look = CONTAINER_OF(command, struct look, ttl);
	struct page *page = look->page;
	struct idem_cell cell;

	page->owed--;
	if (page->base.scan == NULL) {
		free_if_over(page);
	} else if (read_plainly(look, reply, &cell)) {
		page->base.scan->found(page->base.scan, &look->io.id, &cell);
		one_less(page);
	} else {
		look_by_script(page, look);
	}
}

static bool
ask_for(struct page *page, struct command *command, void (*then)(struct command *, const redisReply *),
        size_t count, const struct idem_bytes *words)
{
	command->replied = then;
	if (page->sent_on->base.state != CONNECTION_UP ||
	    idem_redis_send(page->sent_on, command, count, words) != IDEM_OK)
		return false;
	page->owed++;
	return true;
}

static void
look_at(struct page *page, struct look *look)
{
	static const struct idem_bytes zero = {"0", 1};
	char name[NAME_MAX_LEN + 1], last[DECIMAL_MAX + 1];
	size_t len = idem_redis_cell_name(page->store->shared.uri.prefix, &look->io.id, name);

	idem_redis_decimal(sizeof look->cell - 1, last);
	if (!ask_for(page, &look->range, ranged, 4,
	             (const struct idem_bytes[]){{"GETRANGE", 8}, {name, len}, zero, {last, strlen(last)}}) ||
	    !ask_for(page, &look->ttl, timed, 2, (const struct idem_bytes[]){{"PTTL", 4}, {name, len}}))
		look_by_script(page, look);
}

static void
look_at_all(struct page *page)
{
	page->left = page->count + 1; /* one for ourselves: none of them is to end it meanwhile */
	for (size_t i = 0; i < page->count; i++)
		look_at(page, &page->looks[i]);
	one_less(page);
}

/* ---- names ---- */

/* Something else may have the prefix too. */
static void
take_name(struct page *page, const redisReply *name)
{
	struct look *look = &page->looks[page->count];

	if (name->type != REDIS_REPLY_STRING ||
	    !idem_redis_cell_id(page->store->shared.uri.prefix, name->str, name->len, &look->io.id))
		return;
	look->page = page;
	page->count++;
}

static int
take_names(struct page *page, const redisReply *reply)
{
	const redisReply *names;

	if (reply->type != REDIS_REPLY_ARRAY || reply->elements != 2 ||
	    reply->element[0]->type != REDIS_REPLY_STRING || reply->element[1]->type != REDIS_REPLY_ARRAY)
		return IDEM_E_CORRUPT;
	names = reply->element[1];
	page->looks = calloc(names->elements + 1, sizeof *page->looks);
	if (page->looks == NULL)
		return IDEM_E_NOMEM;
	for (size_t i = 0; i < names->elements; i++)
		take_name(page, names->element[i]);
	page->at.cursor = strtoull(reply->element[0]->str, NULL, 10);
	return IDEM_OK;
}

static void
go_to_next_node(struct page *page)
{
	unsigned slot;

	page->end = page->store->shared.uri.plan != PLAN_CLUSTER ||
	            idem_redis_cluster_next(&page->store->topology, page->at.slot + 1u, &slot) == NULL;
	if (!page->end)
		page->at.slot = (uint16_t)slot;
}

static void
replied(struct command *command, const redisReply *reply)
{
	struct page *page = CONTAINER_OF(command, struct page, command);
	int rc = IDEM_E_UNAVAILABLE;

	page->owed--;
	if (page->base.scan == NULL) {
		free_if_over(page);
		return;
	}
	if (reply != NULL && reply->type == REDIS_REPLY_ERROR)
		idem_report(&page->store->shared.core.reporter, TROUBLE_RIGHTS, "SCAN: %s", reply->str);
	else if (reply != NULL)
		rc = take_names(page, reply);
	if (rc != IDEM_OK) {
		finish(page, rc);
		return;
	}
	if (page->at.cursor == 0)
		go_to_next_node(page);
	look_at_all(page);
}

/* ---- SCAN ---- */

static struct node *
node_of(struct page *page)
{
	unsigned slot;
	struct node *node;

	if (page->store->shared.uri.plan != PLAN_CLUSTER)
		return page->store->topology.nodes;
	node = idem_redis_cluster_next(&page->store->topology, page->at.slot, &slot);
	if (slot != page->at.slot) /* another node begins there now */
		page->at.cursor = 0;
	page->at.slot = (uint16_t)slot;
	return node;
}

/* The prefix, and whatever follows; what stands for something else in a pattern stands for itself. */
static size_t
write_pattern(const char *prefix, char pattern[2 * PREFIX_MAX + 2])
{
	size_t len = 0;

	for (; *prefix != '\0'; prefix++) {
		if (strchr("*?[]\\^", *prefix) != NULL)
			pattern[len++] = '\\';
		pattern[len++] = *prefix;
	}
	pattern[len++] = '*';
	return len;
}

static int
ask(struct page *page)
{
	char cursor[24], pattern[2 * PREFIX_MAX + 2];
	struct idem_bytes words[] = {{"SCAN", 4},  {cursor, 0},  {"MATCH", 5},
	                             {pattern, 0}, {"COUNT", 5}, {PAGE_CELLS, sizeof PAGE_CELLS - 1}};
	struct node *node = node_of(page);
	bool hope;
	struct link *link = node != NULL ? idem_redis_node_link(node, &hope) : NULL;

	if (link == NULL)
		return IDEM_E_UNAVAILABLE;
	words[1].len = (size_t)snprintf(cursor, sizeof cursor, "%" PRIu64, page->at.cursor);
	words[3].len = write_pattern(page->store->shared.uri.prefix, pattern);
	page->sent_on = link;
	return ask_for(page, &page->command, replied, sizeof words / sizeof *words, words) ? IDEM_OK
	                                                                                   : IDEM_E_NOMEM;
}

static void
ready(struct idem_io *io)
{
	struct look *look = CONTAINER_OF(io, struct look, io);
	struct page *page = look->page;
	int rc = io->status;

	look->pending = false;
	idem_server_store_release(&page->base.core->base, io);
	if (rc == IDEM_OK)
		rc = ask(page);
	if (rc != IDEM_OK)
		finish(page, rc);
}

/* ---- for the server store ---- */

int
idem_redis_page_start(struct call *call)
{
	struct page *page = (struct page *)call;

	page->store = (struct redis_store *)call->core;
	memcpy(&page->at, call->scan->cursor, sizeof page->at);
	page->first.page = page;
	return begin_look(page->store, &page->first, ready);
}

static void
cancel_look(struct look *look)
{
	if (look->pending)
		idem_server_store_cancel(&look->page->base.core->base, &look->io);
	look->pending = false;
}

void
idem_redis_page_cancelled(struct call *call)
{
	struct page *page = (struct page *)call;

	cancel_look(&page->first);
	for (size_t i = 0; i < page->count; i++)
		cancel_look(&page->looks[i]);
	free_if_over(page);
}
