/* An operator who looks into the backend, and resolves a key through the real admin API. */
#include "admin/prolong.h"
#include "admin/task.h"
#include "simulation.h"

static bool is_done;

static int
scan_store(struct idem_store *store, struct idem_scan *scan)
{
	(void)store;
	for (const struct sim_cell *slot = life.store.cells; slot < life.store.cells + SIM_CELLS; slot++)
		if (sim_is_live(&life.store, slot))
			scan->found(scan, &slot->id, &slot->cell);
	scan->status = IDEM_OK;
	scan->end = true;
	return IDEM_OK;
}

void
operator_equip_store(void)
{
	static struct idem_store_ops ops;

	ops = *life.store.base.ops;
	ops.scan = scan_store;
	life.store.base.ops = &ops;
}

static void
audit(struct idem_admin_task *task, bool confirmed)
{
	tell("the operator has %s the key",
	     task->request.verb == IDEM_ADMIN_RECORD ? "recorded" : "released");
	sights[RESOLUTIONS] += confirmed;
}

static void
note_end(struct idem_admin_task *task)
{
	(void)task;
	is_done = true;
}

/* All hosts share one key, as do an event's deliveries.  So the operator must find its executor. */
static unsigned
find_payer(unsigned sender)
{
	if (life.style->scope == EVENT_JWT)
		return 0;
	for (unsigned other = 0; other < SENDERS && life.cast == HOSTS; other++)
		if (life.effects[other][FIRST].count > 0)
			return other;
	return sender;
}

void
operator_resolve(unsigned sender, bool in_new_scope)
{
	const struct idem_id id = find_id(sender, in_new_scope), new_id = find_id(sender, true);
	const struct idem_cell *cell = &sim_find(&life.store, &id)->cell;
	const unsigned payer = find_payer(sender);
	const bool has_paid = life.effects[payer][FIRST].count > 0;
	char version[IDEM_CELL_VERSION_SIZE];
	struct idem_admin_task task = {
		.request = {.verb = has_paid ? IDEM_ADMIN_RECORD : IDEM_ADMIN_RELEASE,
	                    .id = id,
	                    .if_match = version,
	                    .replace = true,
	                    .draft.response = {.status = 201, .body = name_response(payer, FIRST)}},
		.loop = &life.loop.base,
		.store = &life.store.base,
		.timeout_ms = 1000,
		.audit = audit,
		.done = note_end};

	/* The record of a redirect is right as it is. */
	if (cell->state == IDEM_ABSENT ||
	    (has_paid && life.redirect != 0 && (cell->state == IDEM_STORED || life.has_new_scope)))
		return;
	/* A former cell that has been superseded is left to expire. */
	if (has_paid && !in_new_scope && sim_find(&life.store, &new_id)->cell.state != IDEM_ABSENT)
		return;
	tell("the operator resolves the key of sender %u in the %s scope", payer,
	     in_new_scope ? "new" : "first");
	require(idem_cell_version(cell, version), "a cell has no version");
	is_done = false;
	idem_admin_task_start(&task);
	while (!is_done)
		require(sim_fire_next(&life.loop, UINT64_MAX), "the admin API hangs");
	idem_admin_task_deinit(&task);
}

/* Prolongs the keys of dead nodes, as a host's census does. */
void
operator_take_census(void)
{
	struct idem_prolonger prolonger = {0};

	for (const struct sim_cell *slot = life.store.cells; slot < life.store.cells + SIM_CELLS; slot++) {
		struct idem_cell cell = slot->cell;

		cell.age_ms = life.loop.now_ms - slot->stamp_ms;
		if (sim_is_live(&life.store, slot))
			idem_prolonger_offer(&prolonger, &life.env, &slot->id, &cell);
	}
	if (prolonger.is_busy)
		tell("the census prolongs a key");
	while (prolonger.is_busy)
		require(sim_fire_next(&life.loop, UINT64_MAX), "the census hangs");
	idem_prolonger_deinit(&prolonger);
}
