/* All cells, in the order of their ids: a page is a statement of its own, which waits for a connection. */
#include <string.h>

#include "internal.h"

#define PAGE_CELLS 256

_Static_assert(IDEM_CURSOR_LEN > IDEM_ID_LEN, "a cursor is an id, and whether there is one");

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
		rc = take_rows(page->scan, result);
	} else {
		idem_postgres_explain(link->shared, result, why, sizeof why);
		idem_report(&link->shared->core.reporter, TROUBLE_STATEMENT, "%s: %s", link->base.server,
		            why);
	}
	idem_server_store_finish(page, rc);
}

void
idem_postgres_page_send(struct batch *batch)
{
	struct call *page = idem_server_store_dequeue(&batch->store->shared.core);
	const uint8_t *cursor = page->scan->cursor;
	size_t len = cursor[IDEM_ID_LEN] != 0 ? IDEM_ID_LEN / 2 : 0; /* nothing is below an empty scope */
	unsigned char count[4];
	const struct parameter parameters[] = {{OID_BYTEA, cursor, len},
	                                       {OID_BYTEA, cursor + IDEM_ID_LEN / 2, len},
	                                       {OID_INT4, count, sizeof count}};
	int rc;

	idem_postgres_put_int4(count, PAGE_CELLS);
	rc = idem_postgres_send(&batch->link, listed, "SELECT * FROM \"%s\".list($1,$2,$3)", 3, parameters);
	if (rc == IDEM_OK)
		batch->page = page;
	else
		idem_server_store_finish(page, rc);
}
