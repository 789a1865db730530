/* Keeps the index of doubts up to date: see index.h. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "../../base/capped.h"
#include "../../base/grow.h"
#include "../../engine/pin.h"
#include "../rules.h"
#include "store.h"

#define BEAT_MS 4000
/*
 * An idle process that maintains the index of doubts sends an update this often, to keep the index from
 * expiring.  The SQL function update_doubts() needs one at least every 50 seconds.
 */
#define KEEP_MS 45000
#define AGAIN_MS 1000
#define DRAIN_MS 100
/* The delay between an index update and the next page of the slow background scan. */
#define PATROL_MS 10000
#define QUEUE_MAX 65536
/* A gateway searches a new store for doubts after this many claims, while the search is still cheap. */
#define BUSY_CLAIMS 100
/*
 * A process that may exit without closing the store removes its heartbeat whenever it holds no lock.  It
 * stops doing so once it has made more claims than this.
 */
#define FEW_CLAIMS 8
/* A search gives up when one page has failed this many times, or when it has restarted this many times. */
#define FAILURES_MAX 5
/*
 * A program's workers may often exit without closing the store, and each such exit can cause a search for
 * doubts.  To limit that load, a store with the role INDEX_KEEPER pauses between searches once it has run
 * KEEPER_BURST in a row.  The pause is KEEPER_PAGE_MS for each page of the last search, but at most five
 * minutes (KEEPER_PAGES_MAX pages).
 */
#define KEEPER_BURST 4
#define KEEPER_PAGE_MS 10000
#define KEEPER_PAGES_MAX 30

static void
sync_soon(struct server_store *core)
{
	if (core->index.urgent)
		return;
	core->index.urgent = true;
	idem_server_store_arm(core, &core->index.timer, 0);
}

/* ---- the heartbeat ---- */

/* Returns the last 8 bytes of the tag's owner, which are random. */
static uint64_t
get_owner(const struct idem_tag *tag)
{
	uint64_t owner;

	memcpy(&owner, tag->b + IDEM_TAG_OWNER_LEN - sizeof owner, sizeof owner);
	return owner;
}

/*
 * Notes that a lock was taken, renewed or ended, so that the process's heartbeat runs while it may hold a
 * lock.  A plain count of locks could reach zero too early, because answers can be lost.  Instead, each
 * lock's random owner id is added to index->owners, and subtracted when the lock ends.  After a lost answer
 * the sum stays nonzero, so the heartbeat continues until the leases end.
 */
static void
track_locks(struct server_store *core, const struct idem_io *io)
{
	struct doubt_index *index = &core->index;
	uint64_t now_ms, until_ms;

	if (io->write.state != IDEM_LOCKED) {
		if (io->applied || (!idem_tag_is_zero(&io->write.tag) && io->seen.state != IDEM_LOCKED))
			index->owners -= get_owner(&io->expect);
		return;
	}
	if (!io->applied && !idem_tag_same_owner(&io->seen.tag, &io->write.tag))
		return;
	now_ms = idem_server_store_read_clock_ms(core);
	if (now_ms >= index->leases_until_ms)
		index->owners = get_owner(&io->write.tag);
	else if (idem_rule_is_claim(io) || index->owners == 0)
		index->owners += get_owner(&io->write.tag);
	until_ms = idem_add_capped(now_ms, io->write.lease_ms);
	if (until_ms > index->leases_until_ms)
		index->leases_until_ms = until_ms;
}

static bool
needs_heartbeat(const struct server_store *core)
{
	const struct doubt_index *index = &core->index;
	uint64_t now_ms = idem_server_store_read_clock_ms(core);

	return index->claims > 0 && !index->closing && !index->is_between_jobs &&
	       (now_ms - index->claimed_ms < QUIET_MS ||
	        (index->owners != 0 && now_ms < index->leases_until_ms));
}

/*
 * Resumes the process's heartbeat in the index of doubts as soon as a claim starts.  If the process dies
 * while it holds the lock, the heartbeat expires, which causes a search that finds the lock.
 */
void
idem_index_note_start(struct server_store *core, const struct idem_io *io)
{
	if (!idem_rule_is_claim(io))
		return;
	core->index.claimed_ms = core->used_ms;
	core->index.is_between_jobs = false;
	if (core->index.claims > 0 && !core->index.beats)
		sync_soon(core);
}

/*
 * Removes the heartbeat of a short-lived process that holds no lock.  A fork that runs one job exits without
 * closing the store, and its expired heartbeat would look like a crash.
 */
static void
prepare_for_exit(struct server_store *core)
{
	struct doubt_index *index = &core->index;

	index->is_between_jobs =
		index->may_exit_abruptly && index->claims <= FEW_CLAIMS && index->owners == 0;
	if (index->is_between_jobs && index->beats)
		sync_soon(core);
}

/* ---- the queue of ids ---- */

static bool
make_room(struct doubt_index *index)
{
	struct idem_id *ids;

	if (index->count == QUEUE_MAX)
		return false;
	ids = idem_grow(index->ids, &index->capacity, index->count + 1, sizeof *ids);
	if (ids == NULL)
		return false;
	index->ids = ids;
	return true;
}

void
idem_index_add(struct server_store *core, const struct idem_id *id)
{
	struct doubt_index *index = &core->index;

	if (index->state == INDEX_DENIED || !make_room(index)) {
		index->missed = true;
		if (!index->timer.armed)
			idem_server_store_arm(core, &index->timer, BEAT_MS);
		return;
	}
	index->ids[index->count++] = *id;
	sync_soon(core);
}

/*
 * Queues the id of a doubt that a call has found.  The index probably has this id already, so it is sent only
 * with the next update, such as a heartbeat.  Thus a client's retries cause no extra writes.
 */
static void
add_met_doubt(struct server_store *core, const struct idem_id *id)
{
	struct doubt_index *index = &core->index;

	if (index->count >= INDEX_BATCH || !make_room(index))
		return;
	for (size_t i = 0; i < index->count; i++)
		if (memcmp(&index->ids[i], id, sizeof *id) == 0)
			return;
	index->ids[index->count++] = *id;
	if (index->count == 1 && !index->beats && !index->urgent)
		idem_server_store_arm(core, &index->timer, BEAT_MS);
}

/*
 * Sets has_news if the write may have replaced a cell that was in doubt.  There are three such cases: the
 * write replaces the doubt that was read last, it ends a key's second or later attempt, or it is part of a
 * purge.
 */
static void
track_news(struct server_store *core, const struct idem_io *io)
{
	struct doubt_index *index = &core->index;
	bool was_met = memcmp(&io->expect, &index->met_tag, sizeof io->expect) == 0;

	if (!io->applied) {
		if (io->seen.state == IDEM_DOUBT ||
		    (io->seen.state == IDEM_LOCKED && io->seen.age_ms >= io->seen.lease_ms))
			index->met_tag = io->seen.tag;
		return;
	}
	if (io->write.state == IDEM_LOCKED || idem_tag_is_zero(&io->expect) ||
	    (io->write.attempt == 1 && !was_met))
		return;
	index->has_news = true;
	if (!index->timer.armed)
		idem_server_store_arm(core, &index->timer, BEAT_MS);
}

void
idem_index_note_swap(struct server_store *core, const struct idem_io *io, int status)
{
	struct doubt_index *index = &core->index;

	/* A pin is never a lock or a doubt. */
	if (index->role == INDEX_READER || idem_id_is_pin(&io->id))
		return;
	if (status == IDEM_OK) {
		track_locks(core, io);
		prepare_for_exit(core);
		if (core->protocol->counts_news)
			track_news(core, io);
	}
	if (status != IDEM_OK) {
		/*
		 * A failed write may leave a lock behind although this process is still alive.  So add the
		 * cell's id to the index of doubts.  Skip reads, which have no tag, and claims that certainly
		 * wrote nothing.
		 */
		if (!idem_tag_is_zero(&io->write.tag) &&
		    (status == IDEM_E_INDOUBT || !idem_rule_is_claim(io)))
			idem_index_add(core, &io->id);
	} else if (io->write.state != IDEM_LOCKED) {
		if (io->write.state == IDEM_DOUBT && io->applied)
			idem_index_add(core, &io->id);
	} else if (io->applied) {
		bool is_claim = idem_rule_is_claim(io); /* false for a renewal */

		/*
		 * If no claim is counted yet, count a renewal too: it shows that a claim has succeeded,
		 * although that claim's answer may have been lost.
		 */
		if (is_claim || index->claims == 0)
			index->claims++;
		if ((is_claim && index->claims == BUSY_CLAIMS) || !index->beats)
			sync_soon(core);
	} else if (io->seen.state == IDEM_DOUBT) {
		add_met_doubt(core, &io->id);
	}
}

/* ---- the search and the patrol ---- */

static void
rewind_scan(struct doubt_index *index)
{
	memset(index->scan.cursor, 0, sizeof index->scan.cursor);
	index->scan.cursor[SCAN_MODE_AT] = SCAN_SEARCH;
}

static void
finish_page(struct idem_scan *scan)
{
	static const uint8_t start[SCAN_MODE_AT];
	struct server_store *core = CONTAINER_OF(scan, struct server_store, index.scan);
	struct doubt_index *index = &core->index;

	index->scanning = false;
	if (scan->end)
		rewind_scan(index);
	if (index->search == 0) {
		index->claims_at_patrol = index->claims;
		return;
	}
	index->pages++;
	index->failures = scan->status == IDEM_OK ? 0 : index->failures + 1;
	index->restarts += scan->status == IDEM_OK && memcmp(scan->cursor, start, sizeof start) == 0;
	if (scan->end) {
		index->last_step = "finish";
		sync_soon(core);
	} else if (index->failures == FAILURES_MAX || index->restarts == FAILURES_MAX) {
		idem_report(&core->reporter, TROUBLE_INDEX, "cannot search for keys in doubt: %s",
		            scan->status == IDEM_OK ? "the server keeps changing"
		                                    : idem_strerror(scan->status));
		index->last_step = "fail";
		index->missed = true;
		sync_soon(core);
	} else {
		/* Pause before the next page, so that requests can use the connection. */
		idem_server_store_arm(core, &index->next_page, index->failures > 0 ? AGAIN_MS : 1);
	}
}

static void
start_page(struct idem_timer *timer)
{
	struct server_store *core = CONTAINER_OF(timer, struct server_store, index.next_page);

	/*
	 * Wait until more of the queued ids have been sent to the index.  If the queue overflowed, ids would
	 * be lost, and the search for doubts would have to be repeated.
	 */
	if (core->index.count > QUEUE_MAX / 4) {
		idem_server_store_arm(core, timer, DRAIN_MS);
		return;
	}
	core->index.scanning = true;
	if (core->base.ops->scan(&core->base, &core->index.scan) != IDEM_PENDING)
		finish_page(&core->index.scan);
}

static void
charge_search(struct server_store *core)
{
	struct doubt_index *index = &core->index;
	uint64_t now_ms = idem_server_store_read_clock_ms(core);
	uint64_t pages = index->pages < KEEPER_PAGES_MAX ? index->pages : KEEPER_PAGES_MAX;
	uint64_t cost_ms = pages * KEEPER_PAGE_MS;

	index->paid_ms = (index->paid_ms > now_ms ? index->paid_ms : now_ms) + cost_ms;
	if (index->paid_ms > now_ms + (KEEPER_BURST - 1) * cost_ms)
		index->next_search_ms = index->paid_ms - (KEEPER_BURST - 1) * cost_ms;
}

/* Cancels the current scan for doubts.  If "search" is not 0, begins the search with that number. */
static void
change_search(struct server_store *core, uint64_t search)
{
	struct doubt_index *index = &core->index;

	if (index->role == INDEX_KEEPER && index->pages > 0)
		charge_search(core);
	if (index->scanning)
		core->base.ops->scan_cancel(&core->base, &index->scan);
	idem_server_store_disarm(core, &index->next_page);
	rewind_scan(index);
	index->scanning = false;
	index->search = search;
	index->last_step = NULL;
	index->pages = index->failures = index->restarts = 0;
	if (search != 0)
		idem_server_store_arm(core, &index->next_page, 0);
}

/* ---- messages ---- */

static const char *
choose_step(const struct server_store *core)
{
	const struct doubt_index *index = &core->index;
	bool is_leaving = index->closing || core->retired;
	bool maintains = idem_index_is_maintained(index) ||
	                 (index->role == INDEX_GATEWAY && index->claims >= BUSY_CLAIMS);

	if (is_leaving && index->search != 0)
		return "release";
	if (is_leaving || !maintains)
		return "none";
	if (index->search == 0 && idem_server_store_read_clock_ms(core) < index->next_search_ms)
		return "keep";
	if (index->search == 0)
		return index->beats || index->state != INDEX_COMPLETE ? "offer" : "keep";
	return index->last_step != NULL && index->count <= INDEX_BATCH ? index->last_step : "continue";
}

struct index_message
idem_index_compose(struct server_store *core)
{
	struct doubt_index *index = &core->index;
	struct index_message message;

	index->beats = needs_heartbeat(core);
	message = (struct index_message){
		.beats = index->beats,
		.missed = index->missed || index->sent_missed,
		.has_news = index->has_news,
		.step = choose_step(core),
		.search = index->search,
		.ids = index->ids,
		.count = index->count < INDEX_BATCH ? index->count : INDEX_BATCH,
	};

	(void)snprintf(message.sender, sizeof message.sender, "%016" PRIx64, index->name);
	index->sent = message.count;
	index->sent_missed = message.missed;
	index->missed = index->has_news = false;
	index->urgent = index->count > message.count;
	return message;
}

static void
start_sync(struct idem_timer *timer)
{
	struct server_store *core = CONTAINER_OF(timer, struct server_store, index.timer);

	if (core->index.syncing)
		return;
	core->index.syncing = true;
	core->protocol->sync_index(core);
}

static void
schedule_sync(struct server_store *core)
{
	struct doubt_index *index = &core->index;
	bool maintains = idem_index_is_maintained(index);

	if (index->urgent)
		idem_server_store_arm(core, &index->timer, 0);
	else if (index->beats || index->count > 0 || index->search != 0 || index->missed ||
	         index->sent_missed || (maintains && index->state < INDEX_COMPLETE))
		idem_server_store_arm(core, &index->timer, BEAT_MS);
	else if (maintains)
		idem_server_store_arm(core, &index->timer, KEEP_MS);
}

void
idem_index_finish_sync(struct server_store *core, enum index_state state, uint64_t search)
{
	struct doubt_index *index = &core->index;

	if (index->closing)
		return;
	index->syncing = false;
	index->state = state;
	index->sent_missed = state == INDEX_DENIED && (index->sent_missed || index->sent > 0);
	index->count -= index->sent;
	if (index->count > 0)
		memmove(index->ids, index->ids + index->sent, index->count * sizeof *index->ids);
	if (search != index->search)
		change_search(core, search);
	if (idem_index_is_maintained(index) && state == INDEX_COMPLETE && search == 0 && !index->scanning &&
	    !index->next_page.armed)
		idem_server_store_arm(core, &index->next_page, PATROL_MS);
	schedule_sync(core);
}

void
idem_index_fail_sync(struct server_store *core, const char *why)
{
	if (core->index.closing)
		return;
	if (why != NULL)
		idem_report(&core->reporter, TROUBLE_INDEX, "cannot update the index of doubts: %s", why);
	core->index.syncing = false;
	/*
	 * The failed message may have had has_news set.  So set the flag for the next message, if the
	 * protocol supports it.
	 */
	core->index.has_news = core->protocol->counts_news;
	/* makes sync_soon() do nothing, so that new ids do not shorten the pause below */
	core->index.urgent = true;
	idem_server_store_arm(core, &core->index.timer, AGAIN_MS);
}

int
idem_index_note_state(struct server_store *core, int64_t state)
{
	if (state < INDEX_ABSENT || state > INDEX_DENIED)
		return IDEM_E_CORRUPT;
	/*
	 * The new state may require a search for doubts.  So send the server an index update soon, even if
	 * this process is idle.
	 */
	if (idem_index_is_maintained(&core->index) && (state != core->index.state || core->index.missed))
		sync_soon(core);
	core->index.state = (enum index_state)state;
	return state == INDEX_COMPLETE || state == INDEX_INCOMPLETE ? IDEM_OK : IDEM_E_INVALID;
}

/* ---- opening and closing ---- */

void
idem_index_init(struct server_store *core)
{
	core->index.name = idem_server_store_get_random();
	core->index.timer.fire = start_sync;
	core->index.next_page.fire = start_page;
	core->index.scan.done = finish_page;
	rewind_scan(&core->index);
}

void
idem_index_retire(struct server_store *core)
{
	struct doubt_index *index = &core->index;

	if (index->role == INDEX_MAINTAINER)
		index->role = INDEX_GATEWAY;
	idem_server_store_disarm(core, &index->next_page);
	if (index->search != 0)
		sync_soon(core);
}

bool
idem_index_rest(struct server_store *core)
{
	struct doubt_index *index = &core->index;

	if (index->syncing || index->urgent || index->beats || index->count > 0 || index->search != 0)
		return false;
	idem_server_store_disarm(core, &index->timer);
	idem_server_store_disarm(core, &index->next_page);
	return true;
}

void
idem_index_close(struct server_store *core)
{
	struct doubt_index *index = &core->index;
	bool has_heartbeat =
		index->claims > 0 &&
		(index->syncing || (index->state != INDEX_ABSENT && (index->beats || index->urgent)));

	index->closing = true;
	index->missed |= index->count > INDEX_BATCH;
	if (index->state != INDEX_DENIED &&
	    (has_heartbeat || index->has_news || index->count > 0 || index->search != 0))
		core->protocol->sync_index(core);
	idem_server_store_disarm(core, &index->timer);
	idem_server_store_disarm(core, &index->next_page);
	free(index->ids);
}
