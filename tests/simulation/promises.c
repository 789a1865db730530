/* What clients and the backend may see. */
#include "simulation.h"

static bool
is_pinned(void)
{
	return (life.cast == CREDENTIALS || life.cast == HOSTS) && !life.met_pinless_node;
}

/* A caller's pin is named by the bytes of the first request, so a new credential must repeat those. */
static bool
misses_pin(const struct node *node, const struct effect *effect)
{
	return life.cast == CREDENTIALS &&
	       memcmp(find_spelling(node), &effect->spelling, IDEM_FINGERPRINT_LEN) != 0;
}

void
check_execution(const struct node *node)
{
	if (life.has_expired)
		return;
	require(life.effects[node->sender][node->path].count == 0 ||
	                (life.way == RETRY && idem_guard_attempt(node->exchange.guard) > 1),
	        "a request is executed twice");
	for (unsigned other = 0; other < SENDERS && is_pinned(); other++)
		require(other == node->sender || life.effects[other][node->path].count == 0 ||
		                misses_pin(node, &life.effects[other][node->path]),
		        "a request is executed for two credentials, hosts or tenants");
}

/*
 * The last release takes a digest with a recent claim for another tenant's.  It also rewrites only a login's
 * pin, so a user's pin can keep the host of an earlier request that has failed without an effect.
 */
static bool
may_mistake_retry(const struct node *node)
{
	if (is_old(node))
		return life.style->tenant == OPTIONAL_RECENT_CLAIM;
	return life.has_old_node && life.style->scope == ONE_LOGIN && (life.is_rough || life.fault_rate > 0);
}

static void
check_refusal(const struct node *node, const char *code)
{
	require(strcmp(code, "key-reused") != 0, "a retry or a redirected request is taken for another one");
	require(life.is_rough || life.fault_rate > 0 || has_any_effect() || strcmp(code, "in-progress") == 0,
	        "a request is refused for good, although nothing has run or failed");
	if (strcmp(code, "caller-changed") != 0)
		return;
	require(life.cast == CREDENTIALS || life.cast == HOSTS, "one caller's key holds up another");
	require(life.style->scope != EVENT_JWT || life.is_rough || life.fault_rate > 0,
	        "an event is refused");
	if (may_mistake_retry(node))
		return;
	require(life.cast != HOSTS || life.effects[node->sender][node->path].count == 0,
	        "a true retry is taken for another host's or tenant's");
	sights[TENANT_REFUSALS] += idem_guard_met_other_tenant(node->exchange.guard);
	sights[RESPELLED_TENANTS] += idem_guard_met_other_tenant(node->exchange.guard) && is_respelled(node);
	sights[life.loop.now_ms > 2 * (uint64_t)TTL_MS ? LATE_REFUSALS : PIN_REFUSALS]++;
}

void
check_answer(const struct node *node, const struct idem_reply *reply)
{
	if (life.has_expired)
		return;
	if (reply->code != NULL) {
		check_refusal(node, reply->code);
		return;
	}
	sights[REPLAYS]++;
	sights[RESPELLED_REPLAYS] += is_respelled(node);
	sights[OLD_REPLAYS] += is_old(node);
	sights[JOINED_EVENTS] +=
		life.style->scope == EVENT_JWT && memcmp(idem_guard_found_id(node->exchange.guard),
	                                                 &node->exchange.request.id, IDEM_ID_LEN) != 0;
	require(reply->status != 422 || life.has_refused_first_spelling,
	        "the refusal of a respelled attempt is replayed");
	require(idem_bytes_equal(reply->body, name_response(node->sender, node->path)),
	        "the response of another caller or request is replayed");
	require(reply->status == 422 ||
	                (reply->status < 400 && life.effects[node->sender][node->path].count > 0),
	        "a failed lookup or an invented success is replayed");
	for (size_t i = 0; i < reply->fields.count; i++)
		require(!idem_bytes_is(reply->fields.all[i].name, "Set-Cookie"), "a session is replayed");
}

static bool
is_kept(struct idem_id id)
{
	const struct sim_cell *slot = sim_find(&life.store, &id);

	return slot->cell.state != IDEM_ABSENT &&
	       slot->stamp_ms + slot->cell.retain_ms > life.loop.now_ms + QUIET_MS;
}

/*
 * The promises hold for a ttl, and beyond that for as long as the store has the key.  But a key moves to a
 * new scope one write before its caller's pin does.  After a failure between those, they end with the former
 * cell.
 */
static bool
has_expired(unsigned sender, const struct effect *effect)
{
	bool may_lack_pin = life.cast == CREDENTIALS && !effect->in_new_scope &&
	                    (life.fault_rate > 0 || life.has_cut_move);

	if (effect->count == 0 || life.loop.now_ms + 2 * (uint64_t)QUIET_MS < effect->first_ms + TTL_MS)
		return false;
	if (life.style->scope == EVENT_JWT)
		return !is_kept(effect->id);
	return !is_kept(find_id(sender, false)) && (may_lack_pin || !is_kept(find_id(sender, true)));
}

/* A redirected request is found through the first one's record, and expires with that. */
void
check_expiry(void)
{
	for (unsigned sender = 0; sender < SENDERS; sender++)
		life.has_expired |= has_expired(sender, &life.effects[sender][FIRST]);
}

bool
has_any_effect(void)
{
	for (unsigned sender = 0; sender < SENDERS; sender++)
		if (life.effects[sender][FIRST].count > 0)
			return true;
	return false;
}

size_t
count_cells(void)
{
	size_t count = 0;

	for (const struct sim_cell *slot = life.store.cells; slot < life.store.cells + SIM_CELLS; slot++)
		count += sim_is_live(&life.store, slot) &&
		         !(idem_id_is_pin(&slot->id) && idem_pin_is_of_route(&slot->id));
	return count;
}
