/* Sends the first commands on a connection, which tell whether the server can be used. */
#include <stdio.h>
#include <string.h>

#include "health.h"

#define VERSION_MIN 7

/*
 * Tells whether the server runs in that mode, such as "cluster" or "sentinel".  Valkey 8 renamed the field.
 */
static bool
is_in_mode(const char *info, const char *mode)
{
	return idem_redis_info_is(info, "redis_mode", mode) || idem_redis_info_is(info, "server_mode", mode);
}

/*
 * Warns of settings that defeat wait_replicas.  Replicas copy a master that has restarted empty, and a slot
 * can move to a master that has no replica.
 */
static void
warn_of_replicas(struct link *link, const char *info)
{
	struct redis_shared *shared = link->shared;

	if (shared->uri.wait_replicas == 0 || !idem_redis_info_is(info, "role", "master"))
		return;
	if (idem_redis_info_is(info, "aof_enabled", "0"))
		idem_report(&shared->core.reporter, TROUBLE_RESTART,
		            "%s: if this server restarts before a replica takes over, it loses its keys, and "
		            "its replicas then lose them too: set appendonly yes and appendfsync "
		            "always with CONFIG SET, then in redis.conf (restarting to turn appendonly on "
		            "loses all keys)",
		            link->base.server);
	if (shared->uri.plan == PLAN_CLUSTER && idem_redis_info_field(info, "min_slaves_good_slaves") == NULL)
		idem_report(&shared->core.reporter, TROUBLE_SLOTS,
		            "%s: cluster slots can move to this master while it has no replica, and their "
		            "keys are lost if it fails: set min-replicas-to-write to %u",
		            link->base.server, shared->uri.wait_replicas);
}

static void
set_clock(struct link *link, const char *info)
{
	uint64_t usec;

	/* The server read its clock after since_ms, so this offset is never too small. */
	link->clock_known = idem_redis_info_number(info, "server_time_usec", &usec);
	if (link->clock_known)
		link->clock_ms = (int64_t)(usec / 1000) - (int64_t)link->info.since_ms;
}

/* Returns why the server cannot be used, or NULL.  A missing field is no reason. */
static const char *
find_fault(const struct link *link, const char *info)
{
	bool in_cluster = link->shared->uri.plan == PLAN_CLUSTER;
	uint64_t version;

	if (link->kind == LINK_FOR_SENTINEL)
		return info[0] == '\0' || is_in_mode(info, "sentinel") ? NULL
		                                                       : "the server is not a "
		                                                         "Sentinel";
	if (idem_redis_info_number(info, "redis_version", &version) && version < VERSION_MIN)
		return "the server is not Redis 7.0 or newer";
	if (is_in_mode(info, "sentinel"))
		return "it is a Sentinel: write redis+sentinel://HOST/NAME";
	if (is_in_mode(info, "cluster") && !in_cluster)
		return "it is a node of a cluster: write redis+cluster://HOST";
	if (idem_redis_info_is(info, "loading", "1"))
		return "it is still loading its data";
	if (link->is_replica && (link->kind == LINK_FOR_DATA || link->kind == LINK_FOR_RECHECK) &&
	    !in_cluster)
		return "it is a replica: give the address of its master";
	return NULL;
}

/* Checks the server, and brings the link up.  A link for data comes up later, when its probe has ended. */
static void
read_info(struct link *link, const char *info)
{
	const char *fault;

	link->is_replica = idem_redis_info_is(info, "role", "slave");
	fault = find_fault(link, info);
	if (fault != NULL) {
		idem_connection_fail(&link->base, fault);
		return;
	}
	(void)idem_redis_info_text(info, "run_id", link->run_id);
	if (link->kind == LINK_FOR_RECHECK)
		idem_redis_recheck_read_info(link, info);
	if (link->kind != LINK_FOR_DATA) {
		idem_redis_link_mark_up(link);
		return;
	}
	idem_redis_survey_read(link->base.user_data, info, link->info.since_ms);
	warn_of_replicas(link, info);
	set_clock(link, info);
	idem_redis_batching_reset(link, info);
}

/* ---- the commands ---- */

static void
handle_info_reply(struct command *command, const redisReply *reply)
{
	struct link *link = CONTAINER_OF(command, struct link, info);

	if (reply == NULL)
		return;
	if (reply->type == REDIS_REPLY_STRING)
		read_info(link, reply->str);
	else if (reply->type == REDIS_REPLY_STATUS && link->skips_info)
		read_info(link, "");
	else if (reply->type != REDIS_REPLY_ERROR)
		idem_connection_fail(&link->base, "the server's reply to INFO is not from Redis");
	else if (idem_redis_is_forbidden(reply->str))
		read_info(link, "");
	else if (strncmp(reply->str, "NOAUTH", 6) == 0)
		idem_redis_login_fail(link, reply->str);
	else
		idem_connection_fail(&link->base, reply->str);
}

static void
handle_select_reply(struct command *command, const redisReply *reply)
{
	struct link *link = CONTAINER_OF(command, struct link, select);
	char why[WHY_MAX];

	if (reply == NULL || reply->type != REDIS_REPLY_ERROR)
		return;
	if (strncmp(reply->str, "NOAUTH", 6) == 0) {
		idem_redis_login_fail(link, reply->str);
		return;
	}
	(void)snprintf(why, sizeof why, "the server rejected the URI's database %u: %s",
	               link->shared->uri.database, reply->str);
	idem_connection_fail(&link->base, why);
}

int
idem_redis_greet(struct link *link)
{
	const struct idem_bytes info = idem_redis_make_word(link->skips_info ? "PING" : "INFO");
	char database[DECIMAL_MAX + 1];
	int rc = IDEM_OK;

	link->select.replied = handle_select_reply;
	link->info.replied = handle_info_reply;
	idem_redis_decimal(link->shared->uri.database, database);
	if (link->shared->uri.database != 0 && link->kind != LINK_FOR_SENTINEL)
		rc = idem_redis_send(
			link, &link->select, 2,
			(const struct idem_bytes[]){{"SELECT", 6}, idem_redis_make_word(database)});
	if (rc == IDEM_OK)
		rc = idem_redis_send(link, &link->info, 1, &info);
	return rc == IDEM_OK && link->kind == LINK_FOR_DATA ? idem_redis_probe(link) : rc;
}
