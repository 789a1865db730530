/*
 * Watches.  A connection of its own listens while there are any; all cells share one channel, and only
 * the ends of those that somebody waits for are told on it.
 *
 * While nobody listens yet, or nobody can (behind a pooler, which hands connections out for one transaction),
 * the cells that somebody was told to be locked are looked at now and then instead, all in one statement; and
 * seldom while it listens, for what was not heard.
 */
#include <stdlib.h>
#include <string.h>

#include "../../engine/hex.h"
#include "internal.h"

#define LOOK_MS 250
#define LOOKED_MAX 1024

/* ---- ears ---- */

static void
hint(struct hints *hints, struct lock_ear *watchers)
{
	watchers->tag = (struct idem_tag){{0}};
	idem_server_store_hint(&hints->store->shared.core, &watchers->base);
}

/* As many of a bucket as there is room for.  False: there was none for one of them. */
static bool
collect_from(struct hints *hints, size_t bucket)
{
	for (struct watchers *each = hints->store->shared.core.watched[bucket]; each != NULL;
	     each = each->next) {
		struct lock_ear *watchers = (struct lock_ear *)each;

		if (idem_tag_is_zero(&watchers->tag))
			continue;
		if (hints->looked_count == LOOKED_MAX)
			return false;
		hints->looked_at[hints->looked_count++] = watchers;
	}
	return true;
}

/*
 * The ears at hand, for whoever calls them one by one: each may go meanwhile.  Those that there is no room
 * for come first the next time.
 */
static size_t
collect(struct hints *hints)
{
	size_t buckets = 0;

	hints->looked_count = 0;
	if (hints->looked_at == NULL)
		hints->looked_at = calloc(LOOKED_MAX, sizeof(struct lock_ear *));
	if (hints->looked_at == NULL)
		return 0;
	while (buckets < WATCHERS_BUCKETS &&
	       collect_from(hints, (hints->look_from + buckets) % WATCHERS_BUCKETS))
		buckets++;
	hints->look_from = (hints->look_from + buckets) % WATCHERS_BUCKETS;
	return hints->looked_count;
}

/* ---- time ---- */

static void
start_timer(struct hints *hints)
{
	if (!hints->timer.armed &&
	    (hints->store->shared.core.watched_count > 0 || hints->link.base.state != CONNECTION_CLOSED))
		idem_server_store_arm(&hints->store->shared.core, &hints->timer,
		                      hints->listening ? PING_MS : LOOK_MS);
}

static void
restart_timer(struct hints *hints)
{
	idem_server_store_disarm(&hints->store->shared.core, &hints->timer);
	start_timer(hints);
}

/* ---- looking ---- */

/* The ones that are still locked by whom they were, by number. */
static void
keep_locked(struct hints *hints, const PGresult *result)
{
	uint8_t owner[IDEM_TAG_OWNER_LEN];
	int32_t number;

	for (int row = 0; row < PQntuples(result); row++) {
		struct lock_ear *watchers;

		if (!idem_postgres_get_int4(result, row, 0, &number) || number < 1 ||
		    (size_t)number > hints->looked_count ||
		    !idem_postgres_get_bytes(result, row, 1, owner, sizeof owner))
			continue;
		watchers = hints->looked_at[number - 1];
		if (watchers != NULL && memcmp(watchers->tag.b, owner, sizeof owner) == 0)
			hints->looked_at[number - 1] = NULL;
	}
}

static void
hint_collected(struct hints *hints)
{
	for (size_t i = 0; i < hints->looked_count; i++)
		if (hints->looked_at[i] != NULL)
			hint(hints, hints->looked_at[i]);
	hints->looked_count = 0;
}

static void
looked(struct link *link, enum ending ending, const PGresult *result)
{
	struct hints *hints = &((struct batch *)link->base.user_data)->store->hints;

	hints->looking = false;
	if (ending == ENDED_DONE) {
		keep_locked(hints, result);
		hint_collected(hints);
	}
	hints->looked_count = 0;
}

void
idem_postgres_hints_go(struct hints *hints, struct batch *batch)
{
	struct column columns[2] = {{0}};
	struct parameter parameters[2];

	if (!hints->due || hints->looking)
		return;
	hints->due = false;
	if (collect(hints) == 0)
		return;
	for (size_t i = 0; i < 2; i++)
		idem_postgres_column_begin(&columns[i], OID_BYTEA);
	for (size_t i = 0; i < hints->looked_count; i++) {
		const struct lock_ear *watchers = hints->looked_at[i];

		idem_postgres_column_put(&columns[0], watchers->base.id.b, IDEM_ID_LEN / 2);
		idem_postgres_column_put(&columns[1], watchers->base.id.b + IDEM_ID_LEN / 2, IDEM_ID_LEN / 2);
	}
	for (size_t i = 0; i < 2; i++)
		parameters[i] = (struct parameter){OID_BYTEA_ARRAY, columns[i].data, columns[i].len};
	if (!columns[0].failed && !columns[1].failed)
		hints->looking = idem_postgres_send(&batch->link, looked, "SELECT * FROM \"%s\".peek($1,$2)",
		                                    2, parameters) == IDEM_OK;
	for (size_t i = 0; i < 2; i++)
		idem_postgres_column_end(&columns[i], false);
}

static void
look_once(struct hints *hints)
{
	struct postgres_store *store = hints->store;

	hints->due = true;
	for (size_t i = 0; i < store->shared.uri.connections && hints->due; i++)
		if (idem_postgres_link_is_free(&store->batches[i].link))
			idem_postgres_hints_go(hints, &store->batches[i]);
}

/* ---- listening ---- */

static void
listens(struct link *link, enum ending ending, const PGresult *result)
{
	struct hints *hints = link->base.user_data;
	char why[WHY_MAX];

	if (ending == ENDED_REFUSED) {
		idem_postgres_explain(link->shared, result, why, sizeof why);
		idem_postgres_fail(link, why);
	} else if (ending == ENDED_LOST) {
		idem_postgres_fail(link, "no response to LISTEN");
	}
	if (ending != ENDED_DONE)
		return;
	hints->listening = true;
	idem_recovered(&link->shared->core.reporter, TROUBLE_HINTS, "%s: LISTEN works again",
	               link->base.server);
	restart_timer(hints);
	look_once(hints); /* what was told before was told to nobody */
}

static void
pinged(struct link *link, enum ending ending, const PGresult *result)
{
	(void)link;
	(void)ending;
	(void)result; /* that it came is enough */
}

static void
is_up(struct connection *connection)
{
	struct link *link = (struct link *)connection;
	struct hints *hints = connection->user_data;

	if (link->pooled) {
		hints->pooled = true;
		idem_report(&connection->core->reporter, TROUBLE_HINTS,
		            "%s: LISTEN does not work through a pooler, so waiting duplicates wake up to %d "
		            "ms later; connect directly to avoid that",
		            connection->server, LOOK_MS);
		idem_connection_close(connection);
		return;
	}
	/* One that is not sent breaks the link. */
	(void)(idem_postgres_send(link, listens, "LISTEN \"%s\"", 0, NULL) == IDEM_OK);
}

static void
is_down(struct connection *connection)
{
	struct hints *hints = connection->user_data;

	hints->listening = false;
	restart_timer(hints);
}

static void
notified(struct link *link, const PGnotify *notice)
{
	struct hints *hints = link->base.user_data;
	struct idem_id id = {{0}};
	struct lock_ear *watchers;

	if (strlen(notice->extra) != 2 * sizeof id.b || !idem_hex_read(notice->extra, sizeof id.b, id.b))
		return; /* somebody else's */
	watchers = (struct lock_ear *)idem_server_store_find_watchers(&hints->store->shared.core, &id);
	if (watchers != NULL)
		hint(hints, watchers);
}

/* While requests are served, the listener was most likely turned away by a connection limit. */
static bool
can_back_off(const struct link *link)
{
	const struct hints *hints = link->base.user_data;

	return idem_postgres_count_connections(hints->store, CONNECTION_UP) > 0;
}

static const struct connection_user hints_user = {
	.trouble = TROUBLE_HINTS,
	.outage = "cannot use LISTEN, so waiting duplicates wake up later:",
	.up = is_up,
	.down = is_down};

static void
ping(struct hints *hints)
{
	if (!idem_postgres_link_is_free(&hints->link))
		return;
	(void)(idem_postgres_send(&hints->link, pinged, "SELECT 1", 0, NULL) == IDEM_OK);
}

static void
time_has_come(struct idem_timer *timer)
{
	struct hints *hints = CONTAINER_OF(timer, struct hints, timer);
	const struct server_store *core = &hints->store->shared.core;

	if (core->watched_count == 0 && idem_server_store_now_ms(core) - hints->watched_ms >= IDLE_MS) {
		hints->listening = false;
		hints->link.base.broke = false;
		idem_connection_close(&hints->link.base);
		return;
	}
	if (hints->listening)
		ping(hints);
	look_once(hints); /* while it listens as well: libpq drops what it has no memory for */
	start_timer(hints);
}

/* ---- for the store ---- */

void
idem_postgres_hints_init(struct hints *hints, struct postgres_store *store)
{
	hints->store = store;
	hints->timer.fire = time_has_come;
	idem_postgres_link_init(&hints->link, &store->shared, &hints_user, hints);
	hints->link.greeted = idem_postgres_link_up; /* a link that only listens needs no survey */
	hints->link.can_back_off = can_back_off;
	hints->link.notified = notified;
}

void
idem_postgres_hints_close(struct hints *hints)
{
	idem_server_store_disarm(&hints->store->shared.core, &hints->timer);
	idem_connection_close(&hints->link.base);
	free(hints->looked_at);
}

void
idem_postgres_hints_promise(struct hints *hints, const struct idem_id *id, const struct idem_tag *tag)
{
	struct lock_ear *watchers =
		(struct lock_ear *)idem_server_store_find_watchers(&hints->store->shared.core, id);

	if (watchers != NULL)
		watchers->tag = *tag;
}

void
idem_postgres_watched(struct server_store *core, struct watchers *watchers, bool is_first)
{
	struct hints *hints = &((struct postgres_store *)core)->hints;

	(void)watchers;
	(void)is_first; /* all cells share one channel */
	if (hints->link.base.state == CONNECTION_CLOSED && !hints->pooled)
		idem_connection_open(&hints->link.base);
	start_timer(hints);
}

void
idem_postgres_unwatched(struct server_store *core, struct watchers *watchers)
{
	struct hints *hints = &((struct postgres_store *)core)->hints;

	hints->watched_ms = idem_server_store_now_ms(core);
	for (size_t i = 0; i < hints->looked_count; i++)
		if (hints->looked_at[i] == (struct lock_ear *)watchers)
			hints->looked_at[i] = NULL;
}
