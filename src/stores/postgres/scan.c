/* All cells, in the order of their ids: a page is a statement of its own, which waits for a connection. */
#include <stdlib.h>
#include <string.h>

#include "layout.h"

#define PAGE_CELLS 256

_Static_assert(IDEM_CURSOR_LEN > IDEM_ID_LEN, "a cursor is an id, and whether there is one");

/* Lives until its statement has ended; one that waits, until it is told or cancelled. */
struct page {
	struct statement statement;
	struct postgres_store *store;
	struct idem_scan *scan; /* NULL: cancelled */
	struct page *next, **link;
	struct idem_timer timer; /* nobody waits for a connection for longer */
	bool sent;
};

/* ---- the end ---- */

static void
free_page(struct page *page)
{
	struct idem_loop *loop = page->store->hub.loop;

	loop->ops->timer_stop(loop, &page->timer);
	*page->link = page->next;
	if (page->next != NULL)
		page->next->link = page->link;
	free(page);
}

static void
finish(struct page *page, int status)
{
	struct idem_scan *scan = page->scan;

	free_page(page);
	if (scan == NULL)
		return;
	scan->store_data = NULL;
	scan->status = status;
	scan->done(scan);
}

static void
time_is_over(struct idem_timer *timer)
{
	finish(CONTAINER_OF(timer, struct page, timer), IDEM_E_UNAVAILABLE);
}

/* ---- back ---- */

static bool
read_id(const PGresult *result, int row, struct idem_id *ret_id)
{
	return idem_postgres_get_bytes(result, row, FIELD_SCOPE, ret_id->b, IDEM_ID_LEN / 2) &&
	       idem_postgres_get_bytes(result, row, FIELD_KEY, ret_id->b + IDEM_ID_LEN / 2, IDEM_ID_LEN / 2);
}

/* A row that makes no sense is its own key's misfortune: whoever asks for that key is told. */
static void
show(struct idem_scan *scan, const PGresult *result, int row, const struct idem_id *id)
{
	struct idem_cell cell;

	if (idem_postgres_get_cell(result, row, &cell) != IDEM_OK || cell.age_ms >= cell.retain_ms)
		return;
	if (PQgetlength(result, row, FIELD_PAYLOAD) > 0)
		cell.payload = (struct idem_bytes){PQgetvalue(result, row, FIELD_PAYLOAD),
		                                   (size_t)PQgetlength(result, row, FIELD_PAYLOAD)};
	scan->found(scan, id, &cell);
}

static int
take_rows(struct idem_scan *scan, const PGresult *result)
{
	struct idem_id id = {{0}};
	int rows = PQntuples(result);

	if (PQnfields(result) != CELL_FIELDS)
		return IDEM_E_CORRUPT;
	for (int row = 0; row < rows; row++) {
		if (!read_id(result, row, &id))
			return IDEM_E_CORRUPT;
		show(scan, result, row, &id);
	}
	scan->end = rows < PAGE_CELLS;
	if (rows > 0) {
		memcpy(scan->cursor, id.b, sizeof id.b);
		scan->cursor[IDEM_ID_LEN] = 1;
	}
	return IDEM_OK;
}

static void
listed(struct statement *statement, struct link *link, enum ending ending, const PGresult *result)
{
	struct page *page = CONTAINER_OF(statement, struct page, statement);
	int rc = IDEM_E_UNAVAILABLE;
	char why[WHY_MAX];

	if (page->scan == NULL || ending == ENDED_LOST) {
		finish(page, rc);
		return;
	}
	if (ending == ENDED_DONE) {
		rc = take_rows(page->scan, result);
	} else {
		idem_postgres_explain(link->hub, result, why, sizeof why);
		idem_report(&link->hub->reporter, TROUBLE_STATEMENT, "%s: %s", link->server, why);
	}
	finish(page, rc);
}

/* ---- out ---- */

static int
send(struct page *page, struct link *link)
{
	const uint8_t *cursor = page->scan->cursor;
	const Oid types[] = {OID_BYTEA, OID_BYTEA, OID_INT4};
	unsigned char count[4];
	bool begun = cursor[IDEM_ID_LEN] != 0;
	/* Nothing is below an empty scope. */
	const char *const values[] = {(const char *)cursor, (const char *)cursor + IDEM_ID_LEN / 2,
	                              (const char *)count};
	const int lengths[] = {begun ? IDEM_ID_LEN / 2 : 0, begun ? IDEM_ID_LEN / 2 : 0, sizeof count};
	const struct parameters parameters = {3, types, values, lengths};

	idem_postgres_put_int4(count, PAGE_CELLS);
	page->statement.ended = listed;
	return idem_postgres_link_send(link, &page->statement, "SELECT * FROM %s.list($1,$2,$3)",
	                               &parameters);
}

static struct page *
first_unsent(const struct postgres_store *store)
{
	struct page *page = store->pages;

	/* The analyzer does not see that finish() takes a page out of the list. */
	while (page != NULL && page->sent) /* NOLINT(clang-analyzer-unix.Malloc) */
		page = page->next;
	return page;
}

void
idem_postgres_scans_go(struct postgres_store *store, struct batch *batch)
{
	struct page *page = first_unsent(store);
	struct idem_loop *loop = store->hub.loop;
	int rc;

	if (page == NULL || !idem_postgres_link_is_free(&batch->link))
		return;
	loop->ops->timer_stop(loop, &page->timer);
	rc = send(page, &batch->link);
	page->sent = rc == IDEM_OK;
	if (rc != IDEM_OK)
		finish(page, rc);
}

bool
idem_postgres_scans_wait(const struct postgres_store *store)
{
	return first_unsent(store) != NULL;
}

void
idem_postgres_scans_fail(struct postgres_store *store)
{
	struct page *page;

	while ((page = first_unsent(store)) != NULL)
		finish(page, IDEM_E_UNAVAILABLE);
}

/* ---- for the store ---- */

int
idem_postgres_scan(struct idem_store *base, struct idem_scan *scan)
{
	struct postgres_store *store = (struct postgres_store *)base;
	struct idem_loop *loop = store->hub.loop;
	struct page *page = calloc(1, sizeof *page);

	scan->end = false;
	scan->status = page != NULL ? IDEM_E_UNAVAILABLE : IDEM_E_NOMEM;
	if (page == NULL || !idem_postgres_is_hope(store)) {
		free(page);
		return IDEM_OK;
	}
	page->store = store;
	page->scan = scan;
	page->next = store->pages;
	page->link = &store->pages;
	if (page->next != NULL)
		page->next->link = &page->next;
	store->pages = page;
	page->timer.fire = time_is_over;
	loop->ops->timer_start(loop, &page->timer, store->hub.timeout_ms);
	scan->store_data = page;
	idem_postgres_calls_go_on(store);
	return IDEM_PENDING;
}

void
idem_postgres_scan_cancel(struct idem_store *base, struct idem_scan *scan)
{
	struct page *page = scan->store_data;

	(void)base;
	scan->store_data = NULL;
	page->scan = NULL;
	if (!page->sent)
		free_page(page);
}

/* Those that were sent end with their links. */
void
idem_postgres_scans_close(struct postgres_store *store)
{
	for (struct page *page = store->pages, *next; page != NULL; page = next) {
		next = page->next;
		page->scan = NULL;
		if (!page->sent)
			free_page(page);
	}
}
