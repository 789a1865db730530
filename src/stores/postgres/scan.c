/* Lists all cells, or those in the index of doubts, in the order of their ids.  Each page is one statement.
 */
#include <string.h>

#include "../../engine/pin.h"
#include "internal.h"

#define PAGE_CELLS 256
#define SEARCH_BLOCKS "256"

/* A cursor begins with the last id that was read.  These flags follow it. */
#define HAS_ID_AT IDEM_ID_LEN
#define ONE_SCOPE_AT (IDEM_ID_LEN + 1) /* the scan reads only the scope in that id's first half */

_Static_assert(SCAN_SKIPS_AT > ONE_SCOPE_AT, "a cursor has room for an id and its flags");

void
idem_postgres_select_scope(struct idem_scan *scan, const uint8_t *scope)
{
	memcpy(scan->cursor, scope, IDEM_ID_LEN / 2);
	scan->cursor[ONE_SCOPE_AT] = 1;
}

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

	if (PQnfields(result) < CELL_FIELDS)
		return IDEM_E_CORRUPT;
	for (int row = 0; row < rows; row++) {
		if (!read_id(result, row, &id))
			return IDEM_E_CORRUPT;
		if (scan->cursor[ONE_SCOPE_AT] != 0 && memcmp(id.b, scan->cursor, IDEM_ID_LEN / 2) != 0) {
			scan->end = true;
			return IDEM_OK;
		}
		show(scan, result, row, &id);
	}
	scan->end = rows < PAGE_CELLS;
	/* All pins have the same scope, so the next page can begin after the last possible one. */
	if ((scan->cursor[SCAN_SKIPS_AT] & SCAN_SKIPS_PINS) != 0 && idem_id_is_pin(&id))
		memset(id.b + IDEM_ID_LEN / 2, 0xff, IDEM_ID_LEN / 2);
	if (rows > 0) {
		memcpy(scan->cursor, id.b, sizeof id.b);
		scan->cursor[HAS_ID_AT] = 1;
	}
	return IDEM_OK;
}

/* Each row ends with the state of the index.  An empty page has one row without a cell. */
static int
take_doubts(struct call *page, const PGresult *result)
{
	int32_t state;
	int rc;

	if (PQntuples(result) == 0 || PQnfields(result) != CELL_FIELDS + 1 ||
	    !idem_postgres_get_int4(result, 0, CELL_FIELDS, &state))
		return IDEM_E_CORRUPT;
	rc = idem_index_note_state(page->core, state);
	if (rc != IDEM_OK)
		return rc;
	page->scan->end = PQgetisnull(result, 0, FIELD_SCOPE) != 0;
	return page->scan->end ? IDEM_OK : take_rows(page->scan, result);
}

/* The cursor of a search is the number of the next block, as the server sends it. */
static int
take_search(struct call *page, const PGresult *result)
{
	struct idem_id id;

	if (PQntuples(result) != 1 || PQnfields(result) != 2)
		return IDEM_E_CORRUPT;
	for (int at = 0; at + IDEM_ID_LEN <= PQgetlength(result, 0, 1); at += IDEM_ID_LEN) {
		memcpy(id.b, PQgetvalue(result, 0, 1) + at, sizeof id.b);
		idem_index_add(page->core, &id);
	}
	page->scan->end = !idem_postgres_get_bytes(result, 0, 0, page->scan->cursor, sizeof(int64_t));
	return IDEM_OK;
}

static int
take_page(struct call *page, const PGresult *result)
{
	switch (page->scan->cursor[SCAN_MODE_AT]) {
	case SCAN_DOUBTS:
		return take_doubts(page, result);
	case SCAN_SEARCH:
		return take_search(page, result);
	default:
		return take_rows(page->scan, result);
	}
}

static void
listed(struct link *link, enum ending ending, const PGresult *result)
{
	struct call *page = ((struct batch *)link->base.user_data)->page;
	int rc = IDEM_E_UNAVAILABLE;
	char why[WHY_MAX];

	if (page->scan == NULL || ending == ENDED_LOST) {
		idem_server_store_finish(page, rc);
		return;
	}
	if (ending == ENDED_DONE) {
		rc = take_page(page, result);
	} else {
		idem_postgres_explain(link->shared, result, why, sizeof why);
		idem_report(&link->shared->core.reporter, TROUBLE_STATEMENT, "%s: %s", link->base.server,
		            why);
	}
	idem_server_store_finish(page, rc);
}

static const char *
choose_statement(const uint8_t *cursor)
{
	if (cursor[SCAN_MODE_AT] == SCAN_DOUBTS)
		return "SELECT l.*, s FROM \"%1$s\".doubt_index_state() s "
		       "LEFT JOIN \"%1$s\".page_doubts($1,$2,$3) l ON true ORDER BY 1, 2";
	/* The last argument of list() depends on the setting, so that the setting is made first. */
	if ((cursor[SCAN_SKIPS_AT] & SCAN_SKIPS_PAYLOADS) != 0)
		return "SELECT * FROM \"%s\".list($1,$2,"
		       "CASE WHEN pg_catalog.set_config('idem.skips_records', 'on', true) IS NOT NULL THEN "
		       "$3 END)";
	return "SELECT * FROM \"%s\".list($1,$2,$3)";
}

static int
send_list(struct link *link, const uint8_t *cursor)
{
	/* An empty scope or key comes before all others. */
	size_t key_len = cursor[HAS_ID_AT] != 0 ? IDEM_ID_LEN / 2 : 0;
	size_t scope_len = cursor[ONE_SCOPE_AT] != 0 ? IDEM_ID_LEN / 2 : key_len;
	unsigned char count[4];
	const struct parameter parameters[] = {{OID_BYTEA, cursor, scope_len},
	                                       {OID_BYTEA, cursor + IDEM_ID_LEN / 2, key_len},
	                                       {OID_INT4, count, sizeof count}};

	idem_postgres_put_int4(count, PAGE_CELLS);
	return idem_postgres_send(link, listed, choose_statement(cursor), 3, parameters);
}

void
idem_postgres_page_send(struct batch *batch)
{
	struct call *page = idem_server_store_dequeue(&batch->store->shared.core);
	const uint8_t *cursor = page->scan->cursor;
	int rc;

	if (cursor[SCAN_MODE_AT] != SCAN_ALL && !batch->store->shared.survey.may_use_index)
		rc = idem_index_note_state(page->core, INDEX_DENIED);
	else if (cursor[SCAN_MODE_AT] == SCAN_SEARCH)
		rc = idem_postgres_send(&batch->link, listed,
		                        "SELECT * FROM \"%s\".search_doubts($1," SEARCH_BLOCKS ")", 1,
		                        &(struct parameter){OID_INT8, cursor, sizeof(int64_t)});
	else
		rc = send_list(&batch->link, cursor);
	if (rc == IDEM_OK) {
		batch->page = page;
	} else {
		idem_server_store_schedule_turn(page->core); /* the link may still be free */
		idem_server_store_finish(page, rc);
	}
}
