/*
 * Asks the server about things that can change while a store is open: whether it has lost data, whether
 * responses can be recorded, and which functions the role may call.  Each new connection asks before
 * its first call.  After that, the store asks every few seconds.
 */
#include <stdio.h>
#include <string.h>

#include "../../engine/guard_replace.h"
#include "../../engine/guard_submit.h"
#include "internal.h"

#define SURVEY_MS 4000
#define HALF_ID (IDEM_ID_LEN / 2)

enum {
	MAY_USE_FAST_PATH,
	CAN_RECORD,
	FIRST_WITNESS,
	STARTED = FIRST_WITNESS + WITNESSES,
	TABLE_FILE,
	MAY_USE_INDEX,
	FIELDS
};

#define MAY_CALL(function)                                                                                   \
	"pg_catalog.has_function_privilege(pg_catalog.to_regproc('\"%1$s\"." function "'), 'EXECUTE')"
#define MAY_CALL_FAST_PATH MAY_CALL("swap_one") " AND " MAY_CALL("swap_many") " AND " MAY_CALL("claim_one")

static const char statement[] =
	"SELECT " MAY_CALL_FAST_PATH " "
	"AND pg_catalog.current_setting('transaction_isolation') OPERATOR(pg_catalog.=) 'read committed', "
	"NOT EXISTS (SELECT FROM pg_catalog.pg_proc "
	"WHERE oid OPERATOR(pg_catalog.=) pg_catalog.to_regproc('\"%1$s\".swap') "
	"AND NOT pg_catalog.has_any_column_privilege(proowner, '\"%1$s\".cells', 'UPDATE')), "
	"(SELECT tag FROM \"%1$s\".list($1, $2, 1)), "
	"(SELECT tag FROM \"%1$s\".list($3, $4, 1)), "
	"pg_catalog.pg_postmaster_start_time(), "
	"pg_catalog.pg_relation_filenode('\"%1$s\".cells')::bigint, " MAY_CALL("update_doubts");

/* ---- lost data ---- */

/*
 * Remembers a record as the newest "witness": a record that is looked up later to detect lost data.  Skips
 * records that a later request may replace, such as a refusal or the record of a form without a key.
 */
void
idem_postgres_survey_note_record(struct postgres_shared *shared, const struct idem_id *id,
                                 const struct idem_cell *cell, uint64_t retain_ms)
{
	/*
	 * The health check stops looking for this record 2 * timeout_ms before the record expires.  The
	 * record may already be timeout_ms old, and the health check may take another timeout_ms.
	 */
	uint64_t margin_ms = 2 * shared->core.options.timeout_ms;

	if (retain_ms > margin_ms && retain_ms < INT64_MAX && !idem_cell_is_replaceable(cell))
		shared->survey.witnesses[WITNESS_NEWEST] = (struct witness){
			*id, cell->tag,
			idem_server_store_read_clock_ms(&shared->core) + retain_ms - margin_ms};
}

/*
 * Returns true if one of the remembered records ("witnesses") is missing from the server.  Saves the newest
 * one that was found as WITNESS_FOUND.  A row with another tag counts as missing, because it belongs to
 * another key or execution.
 */
static bool
check_witnesses(struct link *link, const PGresult *result)
{
	struct witness *witnesses = link->shared->survey.witnesses;
	uint64_t now_ms = idem_server_store_read_clock_ms(link->base.core);
	bool missing = false;

	for (int i = 0; i < WITNESSES; i++) {
		const struct witness *asked = &link->asked[i];
		struct idem_tag found;

		if (asked->until_ms <= now_ms)
			continue;
		if (memcmp(witnesses[i].tag.b, asked->tag.b, IDEM_TAG_LEN) == 0)
			witnesses[i].until_ms = 0;
		if (idem_postgres_get_bytes(result, 0, FIRST_WITNESS + i, found.b, IDEM_TAG_LEN) &&
		    memcmp(found.b, asked->tag.b, IDEM_TAG_LEN) == 0)
			witnesses[WITNESS_FOUND] = *asked;
		else
			missing = true;
	}
	return missing;
}

/*
 * Reports lost data if a remembered record is missing, and the server's start time or the table's file has
 * changed.  Otherwise a missing record was deleted on purpose, as by "idem forget".
 */
static void
check_data(struct link *link, const PGresult *result, int64_t started_us)
{
	struct survey *survey = &link->shared->survey;
	bool missing = check_witnesses(link, result);
	int64_t table_file = 0;

	(void)idem_postgres_get_int8(result, 0, TABLE_FILE, &table_file);
	if (missing && started_us != survey->started_us)
		idem_server_store_report_data_lost(
			link->base.core, link->base.server,
			"a recorded response is gone after a failover, a restore or a restart: fail over "
			"only to a synchronous standby, because others can lack keys");
	else if (missing && table_file != survey->table_file)
		idem_server_store_report_data_lost(
			link->base.core, link->base.server,
			"a recorded response is gone, and the table was truncated or replaced");
	survey->started_us = started_us;
	survey->table_file = table_file;
}

/* ---- the answer ---- */

/* Acts on the server's answer.  Returns false if this function has ended the link's connection. */
static bool
apply_answer(struct link *link, const PGresult *result)
{
	char why[WHY_MAX];
	int64_t started_us = 0;

	if (!idem_postgres_is_true(result, 0, CAN_RECORD)) {
		(void)snprintf(
			why, sizeof why,
			"no response could be recorded: the owner of the functions in the schema \"%s\" "
			"may not UPDATE its table cells: give the functions and the tables one owner",
			link->shared->uri.schema);
		idem_postgres_fail(link, why);
		return false;
	}
	link->shared->survey.may_use_fast_path = idem_postgres_is_true(result, 0, MAY_USE_FAST_PATH);
	link->shared->survey.may_use_index = idem_postgres_is_true(result, 0, MAY_USE_INDEX);
	(void)idem_postgres_get_int8(result, 0, STARTED, &started_us);
	check_data(link, result, started_us);
	/*
	 * A pooler now forwards this connection to another server.  Reconnect, so that this server is checked
	 * like any new one.
	 */
	if (link->base.state == CONNECTION_UP && link->started_us != 0 && link->started_us != started_us) {
		idem_connection_renew(&link->base);
		return false;
	}
	link->started_us = started_us;
	return true;
}

static void
handle_survey(struct link *link, enum ending ending, const PGresult *result)
{
	char why[WHY_MAX];

	if (ending == ENDED_REFUSED) {
		idem_postgres_explain(link->shared, result, why, sizeof why);
		idem_report(&link->shared->core.reporter, TROUBLE_SURVEY,
		            "%s: cannot check for lost data: %s", link->base.server, why);
	} else if (ending == ENDED_LOST || PQntuples(result) != 1 || PQnfields(result) != FIELDS) {
		idem_postgres_fail(link, result != NULL && ending == ENDED_LOST
		                                 ? PQresultErrorMessage(result)
		                                 : "no response to the check for lost data");
		return;
	} else if (!apply_answer(link, result)) {
		return;
	}
	if (link->base.state == CONNECTION_GREETING)
		idem_postgres_link_mark_up(link);
}

/* ---- the question ---- */

/*
 * Writes the predecessor of "key" to "before", because list() starts after the key that it is given.  Returns
 * the predecessor's length.  That is 0 for the all-zero key, whose predecessor is the empty key.
 */
static size_t
make_previous_key(const uint8_t *key, uint8_t before[HALF_ID])
{
	memcpy(before, key, HALF_ID);
	for (size_t i = HALF_ID; i-- > 0;)
		if (before[i]-- != 0)
			return HALF_ID;
	return 0;
}

void
idem_postgres_survey_send(struct link *link)
{
	struct survey *survey = &link->shared->survey;
	struct parameter parameters[2 * WITNESSES];
	uint8_t keys[WITNESSES][HALF_ID] = {{0}};

	for (size_t i = 0; i < WITNESSES; i++) {
		const uint8_t *id = survey->witnesses[i].id.b;

		link->asked[i] = survey->witnesses[i];
		parameters[2 * i] = (struct parameter){OID_BYTEA, id, HALF_ID};
		parameters[2 * i + 1] =
			(struct parameter){OID_BYTEA, keys[i], make_previous_key(id + HALF_ID, keys[i])};
	}
	survey->next_ms = idem_server_store_read_clock_ms(link->base.core) + SURVEY_MS;
	/* If the statement cannot be sent, the link fails by itself. */
	(void)(idem_postgres_send(link, handle_survey, statement, 2 * WITNESSES, parameters) == IDEM_OK);
}
