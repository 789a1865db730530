/*
 * Notices lost data.  The store remembers a few recorded responses of each server, the "witnesses", and asks
 * whether they are still there.  This needs no extra key and no extra permission.
 *
 * An operator may delete a record on purpose.  So a missing witness proves a loss only if, since it was last
 * seen, a connection has ended, the server has changed, or a database was flushed.  Such a witness is "in
 * doubt".
 *
 * One witness is the latest response, which reveals a loss of recent writes.  The others are kept until they
 * expire, and reveal a server that was emptied.
 */
#include <stdio.h>

#include "../../../engine/guard_replace.h"
#include "health.h"

#define LATEST (WITNESSES - 1)
/*
 * A remembered record (a witness) is forgotten this long before it expires, to allow for clocks that differ
 * between servers.
 */
#define MARGIN_MS 2000

static bool
is_valid(const struct node *node, const struct witness *witness)
{
	return witness->until_ms > idem_server_store_read_clock_ms(&node->shared->core);
}

bool
idem_redis_has_witness(const struct node *node)
{
	for (size_t i = 0; i < WITNESSES; i++)
		if (is_valid(node, &node->health->witnesses[i]))
			return true;
	return false;
}

bool
idem_redis_misses_witness(const struct node *node)
{
	for (size_t i = 0; i < WITNESSES; i++)
		if (is_valid(node, &node->health->witnesses[i]) && node->health->witnesses[i].gone)
			return true;
	return false;
}

void
idem_redis_witnesses_keep_last(struct node *node)
{
	bool has_one = false;

	for (size_t i = WITNESSES; i-- > 0;) {
		struct witness *witness = &node->health->witnesses[i];

		if (has_one && witness->doubt == NULL)
			witness->until_ms = 0;
		has_one |= is_valid(node, witness);
	}
}

static bool
is_replaceable(const struct node *node, size_t i)
{
	const struct witness *witness = &node->health->witnesses[i];

	return !witness->asked &&
	       (!is_valid(node, witness) || (i == LATEST && witness->doubt == NULL && !witness->gone));
}

/*
 * Skips a record that a later request may replace, such as a refusal, because its absence would not show lost
 * data.
 */
void
idem_redis_witness_add(struct node *node, const struct call *call)
{
	const struct idem_io *io = call->io;
	const struct idem_cell *cell = io->applied ? &io->write : &io->seen;
	uint64_t retain_ms = idem_redis_retain_ms(cell->retain_ms), age_ms = io->applied ? 0 : cell->age_ms;
	struct witness *place = NULL;

	if (cell->state != IDEM_STORED || call->for_scan || retain_ms <= age_ms + MARGIN_MS ||
	    idem_cell_is_replaceable(cell))
		return;
	for (size_t i = 0; i < WITNESSES; i++) {
		if (memcmp(&node->health->witnesses[i].tag, &cell->tag, sizeof cell->tag) == 0 &&
		    is_valid(node, &node->health->witnesses[i]))
			return;
		if (place == NULL && is_replaceable(node, i))
			place = &node->health->witnesses[i];
	}
	if (place != NULL)
		*place = (struct witness){.node = node,
		                          .id = io->id,
		                          .tag = cell->tag,
		                          .until_ms = idem_server_store_read_clock_ms(call->core) +
		                                      retain_ms - age_ms - MARGIN_MS};
}

void
idem_redis_witness_remove(struct node *node, const struct idem_tag *tag)
{
	for (size_t i = 0; i < WITNESSES; i++)
		if (memcmp(&node->health->witnesses[i].tag, tag, sizeof *tag) == 0)
			node->health->witnesses[i].until_ms = 0;
}

static void
report_loss(struct node *node, const char *when)
{
	char evidence[WHY_MAX];

	for (size_t i = 0; i < WITNESSES; i++)
		node->health->witnesses[i].until_ms = 0;
	(void)snprintf(evidence, sizeof evidence, "a recorded response disappeared %s", when);
	idem_server_store_report_data_lost(&node->shared->core, node->links[0].base.server, evidence);
}

void
idem_redis_witnesses_doubt(struct node *node, const char *when)
{
	for (size_t i = 0; i < WITNESSES; i++) {
		struct witness *witness = &node->health->witnesses[i];

		witness->doubt = when;
		witness->asked_in_doubt = false;
		if (witness->gone && is_valid(node, witness))
			report_loss(node, when);
	}
}

void
idem_redis_witnesses_conclude(struct node *node, bool sees_flushes)
{
	size_t gone = 0;

	for (size_t i = 0; i < WITNESSES; i++) {
		struct witness *witness = &node->health->witnesses[i];

		gone += i != LATEST && is_valid(node, witness) && witness->gone;
		if (witness->gone)
			witness->until_ms = 0;
	}
	if (!sees_flushes && gone == WITNESSES - 1)
		report_loss(node, "along with all others that were checked");
}

/*
 * Compares the tag on the server with the remembered one.  A different tag means that the key was executed
 * again, so the record is gone.  An error, such as MOVED, is left to the next health check.
 */
static void
handle_tag_reply(struct command *command, const redisReply *reply)
{
	struct witness *witness = CONTAINER_OF(command, struct witness, command);
	char tag[TAG_TEXT_LEN];

	witness->asked = false;
	if (reply == NULL || reply->type != REDIS_REPLY_STRING || !is_valid(witness->node, witness))
		return;
	idem_hex_write(witness->tag.b, IDEM_TAG_LEN, tag);
	if (reply->len == sizeof tag && memcmp(reply->str, tag, sizeof tag) == 0) {
		if (witness->asked_in_doubt)
			witness->doubt = NULL;
	} else if (witness->doubt != NULL) {
		report_loss(witness->node, witness->doubt);
	} else {
		witness->gone = true;
	}
}

/*
 * Requests the tag of a remembered record (a witness).  If the key has moved to another node of a cluster,
 * forgets the witness instead.  But a witness that may have been lost is still looked up on the new node.
 */
static void
check_witness(struct topology *topology, struct witness *witness)
{
	char name[NAME_MAX_LEN + 1];
	size_t len = idem_redis_cell_name(topology->shared->uri.prefix, &witness->id, name);
	const struct idem_bytes words[] = {{"GETRANGE", 8}, {name, len}, {"7", 1}, {"38", 2}}; /* the tag */
	bool may_wait;
	struct node *node = idem_redis_route_key(topology, name, len, &may_wait);
	struct link *link = node != NULL ? idem_redis_node_pick_link(node, &may_wait) : NULL;

	if (node != NULL && node != witness->node && witness->doubt == NULL) {
		witness->until_ms = 0;
		return;
	}
	witness->command.replied = handle_tag_reply;
	witness->asked_in_doubt = witness->doubt != NULL;
	witness->asked = link != NULL && idem_redis_send(link, &witness->command, 4, words) == IDEM_OK;
}

void
idem_redis_witnesses_check(struct node *node, bool all)
{
	for (size_t i = 0; i < WITNESSES; i++) {
		struct witness *witness = &node->health->witnesses[i];

		if (is_valid(node, witness) && !witness->asked && (all || witness->doubt != NULL))
			check_witness(node->topology, witness);
	}
}
