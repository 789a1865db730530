/* Asks each server every few seconds about its memory and its data. */
#include <stdlib.h>

#include "../internal.h"

#define SURVEY_MS 5000
/* After INFO was denied, so many surveys go without it: providers raise an alarm for denied commands. */
#define SURVEYS_WITHOUT_INFO 60

void
idem_redis_survey_read(struct node *node, const char *info, uint64_t asked_ms)
{
	/* Each connection to the name in a cluster's URI may reach another node, so nothing is compared. */
	if (node->store->shared.uri.plan == PLAN_CLUSTER && !node->wanted) {
		node->identity = (struct identity){0};
		node->room.has_evicted = false;
	}
	node->survey.without_info = info[0] == '\0' ? SURVEYS_WITHOUT_INFO : 0;
	idem_redis_identity_read(node, info, asked_ms);
	idem_redis_room_read(node, info);
}

static const char *
text_of(const redisReply *reply)
{
	return reply->type == REDIS_REPLY_STRING ? reply->str : "";
}

/* An error such as BUSY or LOADING passes, and says nothing about the server's settings. */
static bool
is_answer(const redisReply *reply)
{
	return reply != NULL && (reply->type != REDIS_REPLY_ERROR || idem_redis_is_forbidden(reply->str));
}

static void
got_info(struct command *command, const redisReply *reply)
{
	struct node *node = CONTAINER_OF(command, struct node, survey.info);

	node->survey.pending--;
	if (is_answer(reply))
		idem_redis_survey_read(node, text_of(reply), command->since_ms);
}

/* How often the server has run a command that empties a database. */
static uint64_t
count_flushes(const char *stats)
{
	static const char *const names[] = {"cmdstat_flushall", "cmdstat_flushdb", "cmdstat_swapdb"};
	uint64_t count = 0;

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (idem_redis_info_is(stats, names[i], "calls="))
			count +=
				strtoull(idem_redis_info_field(stats, names[i]) + strlen("calls="), NULL, 10);
	return count;
}

static void
got_stats(struct command *command, const redisReply *reply)
{
	struct node *node = CONTAINER_OF(command, struct node, survey.stats);
	uint64_t flushes;

	node->survey.pending--;
	if (!is_answer(reply))
		return;
	flushes = count_flushes(text_of(reply));
	if (node->survey.has_flushes && flushes != node->survey.flushes) {
		if (node->identity.emptied && !idem_redis_has_witness(node))
			idem_server_store_data_lost(&node->store->shared.core, node->links[0].base.server,
			                            "its database was flushed");
		idem_redis_witnesses_doubt(node, "after a flush");
		idem_redis_witnesses_ask(node, false);
	}
	node->survey.flushes = flushes;
	node->survey.has_flushes = true;
	idem_redis_witnesses_conclude(node, strstr(text_of(reply), "cmdstat_") != NULL);
}

/* If memory is short, the next survey will do. */
static void
ask(struct node *node, struct link *link, bool with_info)
{
	static const struct idem_bytes words[] = {{"INFO", 4}, {"commandstats", 12}};

	node->survey.info.replied = got_info;
	node->survey.stats.replied = got_stats;
	if (with_info)
		node->survey.pending += idem_redis_send(link, &node->survey.info, 1, words) == IDEM_OK;
	node->survey.pending += idem_redis_send(link, &node->survey.stats, 2, words) == IDEM_OK;
}

/* The witnesses come first, so that INFO shows the cause if one of them is gone. */
static void
ask_all(struct idem_timer *timer)
{
	struct redis_store *store = CONTAINER_OF(timer, struct redis_store, survey);
	bool hope;

	for (struct node *node = store->nodes; node != NULL; node = node->next) {
		struct link *link = idem_redis_node_link(node, &hope);

		if (node->survey.without_info > 0) {
			node->survey.without_info--;
			idem_redis_witnesses_conclude(node, false); /* of the survey before */
		}
		idem_redis_witnesses_ask(node, link != NULL);
		if (link != NULL && node->survey.pending == 0 && node->survey.without_info == 0)
			ask(node, link, true);
	}
	idem_server_store_arm(&store->shared.core, timer, SURVEY_MS);
}

void
idem_redis_survey_node_up(struct node *node, struct link *link)
{
	for (struct node *other = node->store->nodes; other != NULL; other = other->next)
		idem_redis_witnesses_ask(other, false);
	if (!node->survey.has_flushes && node->survey.pending == 0 && node->survey.without_info == 0)
		ask(node, link, false);
}

void
idem_redis_survey_open(struct redis_store *store)
{
	store->survey.fire = ask_all;
	idem_server_store_arm(&store->shared.core, &store->survey, SURVEY_MS);
}
