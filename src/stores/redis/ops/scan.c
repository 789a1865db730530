/*
 * Lists all cells, a page at a time: SCAN gives the names, and each one is looked up.
 *
 * A lookup is two plain commands, which cost the server less than the script.  If they give no clear result,
 * the script is used: it follows redirections, and reports what is wrong with a cell.
 *
 * Each page begins with a lookup of an unused id.  That waits for a connection, and in a cluster for the slot
 * map.  Masters are scanned in the order of their first slots.
 *
 * Each Redis process orders its keys by its own random seed, so SCAN's cursor means nothing to another.  A
 * page therefore first asks which process answers.  If that has changed, the scan begins again.
 *
 * A scan of doubts takes its ids from the index instead, and its cursor is the last of them.  A search reads
 * only each cell's state.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "../../../engine/pin.h"
#include "ops.h"

#define PAGE_CELLS 256
/* Round trips limit the speed of a search.  So many cells keep the server busy for about a millisecond. */
#define SEARCH_CELLS 1024
/* Each cell costs a command.  So a page of the patrol has this many, and as many more for each new claim. */
#define PATROL_CELLS 4

_Static_assert(sizeof(struct position) <= SCAN_SKIPS_AT, "a place is a cursor");

/*
 * Identifies the server's process.  The greeting's run_id, ARGV[1], is not enough, because a proxy can keep a
 * connection open across a failover.  Without INFO, the address of a table serves: the system randomizes it.
 */
static const char process_script[] =
	"local info = ARGV[1] ~= '' and redis.pcall('INFO', 'server')\n"
	"local id = type(info) == 'string' and string.match(info, 'run_id:(%w+)') or ARGV[1]\n"
	"return tonumber(string.sub(redis.sha1hex(id ~= '' and id or tostring(redis)), 1, 13), 16)\n";

static void identify_process(struct page *page);

/* ---- ending a page ---- */

static void
free_if_done(struct page *page)
{
	if (page->base.scan != NULL || page->owed > 0)
		return;
	free(page->lookups);
	free(page);
}

static void
finish_index_page(struct page *page, uint8_t *cursor)
{
	struct idem_id stale[INDEX_BATCH];
	size_t count = 0;

	for (size_t i = 0; i < page->count; i++)
		if (page->lookups[i].is_stale)
			stale[count++] = page->lookups[i].io.id;
	if (count > 0)
		idem_redis_index_remove(page->store, page->changes, stale, count);
	if (page->count > 0) {
		memcpy(cursor, page->lookups[page->count - 1].io.id.b, IDEM_ID_LEN);
		cursor[IDEM_ID_LEN] = 1;
	}
}

static void
finish(struct page *page, int status)
{
	struct idem_scan *scan = page->base.scan;

	if (status == IDEM_OK) {
		if (page->mode == SCAN_DOUBTS)
			finish_index_page(page, scan->cursor);
		else
			memcpy(scan->cursor, &page->at, sizeof page->at);
		scan->end = page->end;
	}
	page->owed++; /* the page outlives done() */
	idem_server_store_answer(&page->base, status);
	page->owed--;
	free_if_done(page);
}

/* Ends the page without cells, and with the cursor of the first page. */
static void
restart_scan(struct page *page)
{
	memset(&page->at, 0, sizeof page->at);
	finish(page, IDEM_OK);
}

/* ---- lookups by script ---- */

static int
start_script_lookup(struct redis_store *store, struct lookup *lookup, void (*done)(struct idem_io *io))
{
	int rc;

	memset(lookup->io.expect.b, 0xff,
	       sizeof lookup->io.expect.b); /* no cell has it: nothing is written */
	lookup->io.write.state = IDEM_DOUBT;
	lookup->io.done = done;
	rc = idem_server_store_start(&store->shared.core, &lookup->io, true);
	lookup->pending = rc == IDEM_PENDING;
	return rc;
}

/* Tells the caller of a cell that cannot be read.  reply.c has logged the reason. */
static void
report_unreadable(struct idem_scan *scan, const struct idem_id *id, int status)
{
	if (scan->unreadable != NULL)
		scan->unreadable(scan, id, status);
}

static void
count_down(struct page *page)
{
	if (--page->left == 0)
		finish(page, page->status);
}

static void
finish_script_lookup(struct idem_io *io)
{
	struct lookup *lookup = CONTAINER_OF(io, struct lookup, io);
	struct page *page = lookup->page;

	lookup->pending = false;
	lookup->is_stale =
		io->status == IDEM_OK && (io->seen.state == IDEM_ABSENT || io->seen.state == IDEM_STORED);
	if (io->status == IDEM_OK && io->seen.state != IDEM_ABSENT)
		page->base.scan->found(page->base.scan, &io->id, &io->seen);
	else if (io->status == IDEM_E_CORRUPT || io->status == IDEM_E_VERSION)
		report_unreadable(page->base.scan, &io->id, io->status);
	else if (io->status != IDEM_OK)
		page->status = io->status;
	idem_release_payload(&page->base.core->base, io);
	count_down(page);
}

static void
look_up_by_script(struct page *page, struct lookup *lookup)
{
	int rc = start_script_lookup(page->store, lookup, finish_script_lookup);

	if (rc != IDEM_PENDING) {
		page->status = rc;
		count_down(page);
	}
}

/* ---- plain lookups ---- */

static void
handle_range_reply(struct command *command, const redisReply *reply)
{
	struct lookup *lookup = CONTAINER_OF(command, struct lookup, range);

	if (reply != NULL && reply->type == REDIS_REPLY_STRING && reply->len <= sizeof lookup->cell) {
		memcpy(lookup->cell, reply->str, reply->len);
		lookup->len = reply->len;
	}
	lookup->page->owed--;
	free_if_done(lookup->page);
}

/*
 * Reads the cell from the two replies.  If it was replaced between them, only its age is wrong.  A cell that
 * is gone (-2) is left to the script.
 */
static bool
read_plain_lookup(struct lookup *lookup, const redisReply *ttl, struct idem_cell *ret)
{
	if (ttl == NULL || ttl->type != REDIS_REPLY_INTEGER || ttl->integer == -2 || lookup->len < HEAD_LEN ||
	    memcmp(lookup->cell, CELL_MAGIC, sizeof CELL_MAGIC - 1) != 0 ||
	    idem_redis_cell_read(lookup->cell, lookup->len, ttl->integer, ret) != IDEM_OK)
		return false;
	ret->payload = (struct idem_bytes){lookup->cell + HEAD_LEN, lookup->len - HEAD_LEN};
	return true;
}

static void
handle_ttl_reply(struct command *command, const redisReply *reply)
{
	struct lookup *lookup = CONTAINER_OF(command, struct lookup, ttl);
	struct page *page = lookup->page;
	struct idem_cell cell;

	page->owed--;
	if (page->base.scan == NULL) {
		free_if_done(page);
	} else if (read_plain_lookup(lookup, reply, &cell)) {
		lookup->is_stale = cell.state == IDEM_STORED;
		page->base.scan->found(page->base.scan, &lookup->io.id, &cell);
		count_down(page);
	} else {
		look_up_by_script(page, lookup);
	}
}

static bool
send_command(struct page *page, struct command *command, void (*then)(struct command *, const redisReply *),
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
look_up(struct page *page, struct lookup *lookup)
{
	static const struct idem_bytes zero = {"0", 1};
	char name[NAME_MAX_LEN + 1], last[DECIMAL_MAX + 1];
	size_t len = idem_redis_cell_name(page->store->shared.uri.prefix, &lookup->io.id, name);

	idem_redis_decimal(sizeof lookup->cell - 1, last);
	if (!send_command(
		    page, &lookup->range, handle_range_reply, 4,
		    (const struct idem_bytes[]){{"GETRANGE", 8}, {name, len}, zero, {last, strlen(last)}}) ||
	    !send_command(page, &lookup->ttl, handle_ttl_reply, 2,
	                  (const struct idem_bytes[]){{"PTTL", 4}, {name, len}}))
		look_up_by_script(page, lookup);
}

/* ---- lookups of a search ---- */

/* A cell that has moved to another node is added too.  The readers of the index follow it. */
static void
handle_state_reply(struct command *command, const redisReply *reply)
{
	struct lookup *lookup = CONTAINER_OF(command, struct lookup, range);
	struct page *page = lookup->page;

	page->owed--;
	if (page->base.scan == NULL) {
		free_if_done(page);
		return;
	}
	if (reply == NULL)
		page->status = IDEM_E_UNAVAILABLE;
	else if (reply->type != REDIS_REPLY_STRING || reply->str[0] == 'l' || reply->str[0] == 'd')
		idem_index_add(page->base.core, &lookup->io.id);
	count_down(page);
}

/* Reads the first letter of "locked", "stored" or "doubt". */
static void
look_up_state(struct page *page, struct lookup *lookup)
{
	char name[NAME_MAX_LEN + 1];
	size_t len = idem_redis_cell_name(page->store->shared.uri.prefix, &lookup->io.id, name);

	if (!send_command(page, &lookup->range, handle_state_reply, 4,
	                  (const struct idem_bytes[]){{"GETRANGE", 8}, {name, len}, {"40", 2}, {"40", 2}})) {
		page->status = IDEM_E_UNAVAILABLE;
		count_down(page);
	}
}

/* ---- names ---- */

static void
look_up_all(struct page *page, void (*look_up_one)(struct page *page, struct lookup *lookup))
{
	page->left = page->count + 1; /* one more, so that no lookup ends the page during the loop */
	for (size_t i = 0; i < page->count; i++)
		look_up_one(page, &page->lookups[i]);
	count_down(page);
}

/* Adds a lookup for the name, unless it is a foreign key with the same prefix, or an unwanted pin. */
static void
take_name(struct page *page, const redisReply *name)
{
	struct lookup *lookup = &page->lookups[page->count];

	if (name->type != REDIS_REPLY_STRING ||
	    !idem_redis_cell_id(page->store->shared.uri.prefix, name->str, name->len, &lookup->io.id))
		return;
	if ((page->base.scan->cursor[SCAN_SKIPS_AT] & SCAN_SKIPS_PINS) != 0 && idem_id_is_pin(&lookup->io.id))
		return;
	lookup->page = page;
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
	page->lookups = calloc(names->elements + 1, sizeof *page->lookups);
	if (page->lookups == NULL)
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
	            idem_redis_cluster_find_next(&page->store->topology, page->at.slot + 1u, &slot) == NULL;
	if (!page->end)
		page->at.slot = (uint16_t)slot;
}

static void
look_up_names(struct page *page)
{
	if (page->at.cursor == 0)
		go_to_next_node(page);
	look_up_all(page, page->mode == SCAN_SEARCH ? look_up_state : look_up);
}

static void
handle_scan_reply(struct command *command, const redisReply *reply)
{
	struct page *page = CONTAINER_OF(command, struct page, command);
	bool had_cursor = page->at.cursor != 0;
	int rc = IDEM_E_UNAVAILABLE;

	page->owed--;
	if (page->base.scan == NULL) {
		free_if_done(page);
		return;
	}
	if (reply != NULL && reply->type == REDIS_REPLY_ERROR)
		idem_report(&page->store->shared.core.reporter, TROUBLE_RIGHTS, "SCAN: %s", reply->str);
	else if (reply != NULL)
		rc = take_names(page, reply);
	page->has_scanned = true;
	if (rc != IDEM_OK)
		finish(page, rc);
	else if (had_cursor && page->at.cursor == 0)
		identify_process(page); /* no later page would notice a change just before this SCAN */
	else
		look_up_names(page);
}

/* ---- SCAN ---- */

/* Writes the pattern for all names with the prefix, and escapes the prefix's special characters. */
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

static uint64_t
choose_count(const struct page *page)
{
	const struct doubt_index *index = &page->base.core->index;
	uint64_t patrolled = PATROL_CELLS * (1 + index->claims - index->claims_at_patrol);

	if (page->mode != SCAN_SEARCH)
		return PAGE_CELLS;
	if (index->search != 0)
		return SEARCH_CELLS;
	return patrolled < PAGE_CELLS ? patrolled : PAGE_CELLS;
}

static void
send_scan(struct page *page)
{
	char cursor[24], count[24], pattern[2 * PREFIX_MAX + 2];
	struct idem_bytes words[] = {{"SCAN", 4},  {cursor, 0},  {"MATCH", 5},
	                             {pattern, 0}, {"COUNT", 5}, {count, 0}};

	words[1].len = (size_t)snprintf(cursor, sizeof cursor, "%" PRIu64, page->at.cursor);
	words[3].len = write_pattern(page->store->shared.uri.prefix, pattern);
	words[5].len = (size_t)snprintf(count, sizeof count, "%" PRIu64, choose_count(page));
	if (!send_command(page, &page->command, handle_scan_reply, sizeof words / sizeof *words, words))
		finish(page, IDEM_E_NOMEM);
}

/* ---- the server's process ---- */

static void
handle_process_reply(struct command *command, const redisReply *reply)
{
	struct page *page = CONTAINER_OF(command, struct page, command);

	page->owed--;
	if (page->base.scan == NULL) {
		free_if_done(page);
	} else if (reply == NULL) {
		finish(page, IDEM_E_UNAVAILABLE);
	} else if (reply->type != REDIS_REPLY_INTEGER) {
		idem_report(&page->base.core->reporter, TROUBLE_RIGHTS,
		            "cannot identify the server for SCAN: %s",
		            reply->type == REDIS_REPLY_ERROR ? reply->str : "the reply is invalid");
		finish(page, IDEM_E_UNAVAILABLE);
	} else if ((page->at.cursor != 0 || page->has_scanned) &&
	           page->at.process != (uint64_t)reply->integer) {
		restart_scan(page);
	} else if (page->has_scanned) {
		look_up_names(page);
	} else {
		page->at.process = (uint64_t)reply->integer;
		send_scan(page);
	}
}

/* The key makes a sharding proxy ask the same shard each time.  A cluster would redirect it. */
static void
identify_process(struct page *page)
{
	char name[NAME_MAX_LEN + 1];
	struct idem_bytes words[5] = {{"EVAL", 4}, idem_redis_make_word(process_script), {"0", 1}};
	size_t count = 3;

	if (page->store->shared.uri.plan != PLAN_CLUSTER) {
		(void)idem_redis_cell_name(page->store->shared.uri.prefix, &page->first.io.id, name);
		words[2] = idem_redis_make_word("1");
		words[count++] = idem_redis_make_word(name);
	}
	words[count++] = idem_redis_make_word(page->sent_on->run_id);
	if (!send_command(page, &page->command, handle_process_reply, count, words))
		finish(page, IDEM_E_NOMEM);
}

static void
scan_node(struct page *page)
{
	struct node *node = page->store->topology.nodes;
	unsigned slot = 0;
	bool may_wait;

	if (page->store->shared.uri.plan == PLAN_CLUSTER)
		node = idem_redis_cluster_find_next(&page->store->topology, page->at.slot, &slot);
	/* Slots have moved, so the order of the masters may have changed. */
	if (slot != page->at.slot && page->at.process != 0) {
		restart_scan(page);
		return;
	}
	page->at.slot = (uint16_t)slot;
	page->sent_on = node != NULL ? idem_redis_node_pick_link(node, &may_wait) : NULL;
	if (page->sent_on != NULL)
		identify_process(page);
	else
		finish(page, IDEM_E_UNAVAILABLE);
}

/* ---- the index ---- */

static int
take_ids(struct page *page, const redisReply *ids)
{
	if (ids->type != REDIS_REPLY_ARRAY || ids->elements > INDEX_BATCH)
		return IDEM_E_CORRUPT;
	page->lookups = calloc(ids->elements + 1, sizeof *page->lookups);
	if (page->lookups == NULL)
		return IDEM_E_NOMEM;
	for (; page->count < ids->elements; page->count++) {
		const redisReply *id = ids->element[page->count];

		if (id->type != REDIS_REPLY_STRING || id->len != (size_t)2 * IDEM_ID_LEN ||
		    !idem_hex_read(id->str, IDEM_ID_LEN, page->lookups[page->count].io.id.b))
			return IDEM_E_CORRUPT;
		page->lookups[page->count].page = page;
	}
	page->end = page->count < INDEX_BATCH;
	return IDEM_OK;
}

/* In a cluster the cells are on several nodes, and only the script is routed. */
static void
look_up_indexed(struct page *page)
{
	bool may_wait;

	if (page->store->shared.uri.plan != PLAN_CLUSTER)
		page->sent_on = idem_redis_node_pick_link(page->store->topology.nodes, &may_wait);
	look_up_all(page, page->sent_on != NULL ? look_up : look_up_by_script);
}

static void
handle_index_reply(void *data, const redisReply *reply)
{
	struct page *page = data;
	enum index_state state;
	int rc = IDEM_E_UNAVAILABLE;

	page->owed--;
	if (page->base.scan == NULL) {
		free_if_done(page);
		return;
	}
	if (reply != NULL && idem_redis_index_parse(reply, &state, &page->changes)) {
		rc = idem_index_note_state(page->base.core, state);
		if (rc == IDEM_OK)
			rc = reply->elements == 3 ? take_ids(page, reply->element[2]) : IDEM_E_CORRUPT;
	} else if (reply != NULL && reply->type == REDIS_REPLY_ERROR) {
		idem_report(&page->base.core->reporter, TROUBLE_INDEX, "cannot read the index of doubts: %s",
		            reply->str);
		rc = idem_index_note_state(page->base.core, INDEX_ABSENT);
	}
	if (rc == IDEM_OK)
		look_up_indexed(page);
	else
		finish(page, rc);
}

static int
read_index(struct page *page)
{
	const uint8_t *cursor = page->base.scan->cursor;
	struct idem_id after;

	memcpy(after.b, cursor, sizeof after.b);
	if (!idem_redis_index_read(page->store, cursor[IDEM_ID_LEN] != 0 ? &after : NULL, handle_index_reply,
	                           page))
		return IDEM_E_UNAVAILABLE;
	page->owed++;
	return IDEM_OK;
}

/* ---- for the server store ---- */

static void
finish_first_lookup(struct idem_io *io)
{
	struct lookup *lookup = CONTAINER_OF(io, struct lookup, io);
	struct page *page = lookup->page;
	int rc = io->status;

	lookup->pending = false;
	idem_release_payload(&page->base.core->base, io);
	if (rc == IDEM_OK && page->mode == SCAN_DOUBTS)
		rc = read_index(page);
	else if (rc == IDEM_OK)
		scan_node(page);
	if (rc != IDEM_OK)
		finish(page, rc);
}

int
idem_redis_page_start(struct call *call)
{
	struct page *page = (struct page *)call;

	page->store = (struct redis_store *)call->core;
	memcpy(&page->at, call->scan->cursor, sizeof page->at);
	page->mode = call->scan->cursor[SCAN_MODE_AT];
	page->first.page = page;
	/* An idle gateway reads the index every few seconds, and the first lookup would double the cost. */
	if (page->mode == SCAN_DOUBTS && call->core->index.state == INDEX_COMPLETE &&
	    !idem_server_store_is_opening(call->core) && read_index(page) == IDEM_OK)
		return IDEM_PENDING;
	return start_script_lookup(page->store, &page->first, finish_first_lookup);
}

static void
cancel_lookup(struct lookup *lookup)
{
	if (lookup->pending)
		idem_server_store_cancel(&lookup->page->base.core->base, &lookup->io);
	lookup->pending = false;
}

void
idem_redis_page_cancel(struct call *call)
{
	struct page *page = (struct page *)call;

	cancel_lookup(&page->first);
	for (size_t i = 0; i < page->count; i++)
		cancel_lookup(&page->lookups[i]);
	free_if_done(page);
}
