/* idem doctor: one server of a Redis store. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/x509.h>

#include "doctor/redis.h"
#include "stores/redis/health/health.h"

#define VALUE_MAX INFO_VALUE_MAX
/* Of a certificate. */
#define DAYS_MIN 14
/* With appendonly yes, Redis starts from its append-only file alone, even if there is none yet. */
#define WHILE_RUNNING " with CONFIG SET, then in redis.conf (restarting to turn appendonly on loses all keys)"

static void
found_hidden(struct findings *findings, const char *what, const char *field)
{
	found_warning(findings, "check it in the server's management console",
	              "%s cannot be checked: INFO does not show %s", what, field);
}

/* False: who may not ask is not told. */
static bool
setting(struct redis_server *server, const char *name, char value[VALUE_MAX])
{
	const char *const words[] = {"CONFIG", "GET", name, NULL};
	redisReply *reply = redis_server_ask(server, words);
	bool told = reply != NULL && reply->type == REDIS_REPLY_ARRAY && reply->elements == 2 &&
	            reply->element[1]->type == REDIS_REPLY_STRING;

	if (told)
		(void)snprintf(value, VALUE_MAX, "%s", reply->element[1]->str);
	freeReplyObject(reply);
	return told;
}

static void
check_version(struct findings *findings, const char *info)
{
	char version[VALUE_MAX];

	if (!idem_redis_info_text(info, "redis_version", version))
		found_hidden(findings, "the version", "redis_version");
	else if (strtoul(version, NULL, 10) < 7)
		found_problem(findings, "the store needs 7.0 or newer, or Valkey",
		              "the server is older than Redis 7.0");
	else
		found_ok(findings, "the server reports Redis %s", version);
}

static void
check_policy(struct findings *findings, const struct redis_uri *uri, const char *info)
{
	char policy[VALUE_MAX];

	if (!idem_redis_info_text(info, "maxmemory_policy", policy))
		found_warning(
			findings, "make sure that it is noeviction, or add evicting=refuse to the URI",
			"whether it evicts keys cannot be checked: INFO does not show maxmemory_policy");
	else if (strcmp(policy, "noeviction") == 0)
		found_ok(findings, "maxmemory-policy is noeviction");
	else if (uri->evicting == EVICTING_REFUSE)
		found_warning(findings,
		              "other users of the server can still make it evict: set it to noeviction",
		              "maxmemory-policy is %s, and new keys are refused once memory use "
		              "reaches " REFUSE_PERCENT "%% of maxmemory, or earlier if responses are large",
		              policy);
	else if (uri->evicting == EVICTING_WARN)
		found_warning(findings, "eviction lets requests be executed again: set it to noeviction",
		              "maxmemory-policy is %s, which evicting=warn accepts", policy);
	else
		found_problem(findings,
		              "eviction lets requests be executed again: set it to noeviction; if you "
		              "cannot, add evicting=refuse to the URI, or evicting=warn for a cache that is "
		              "always full",
		              "maxmemory-policy is %s", policy);
}

/* The count runs from the server's start, so the cause may be gone. */
static void
check_evictions(struct findings *findings, const char *info)
{
	uint64_t evicted;

	if (!idem_redis_info_number(info, "evicted_keys", &evicted))
		found_hidden(findings, "whether the server has evicted keys", "evicted_keys");
	else if (evicted > 0)
		found_warning(findings,
		              "the requests of evicted keys can be executed again; CONFIG RESETSTAT clears "
		              "the count",
		              "the server has evicted %" PRIu64 " keys", evicted);
	else
		found_ok(findings, "the server has evicted no keys");
}

static void
check_room(struct findings *findings, const char *info)
{
	char text[SIZE_TEXT_LEN];
	uint64_t bytes, of;

	if (!idem_redis_info_number(info, "used_memory", &bytes) ||
	    !idem_redis_info_number(info, "maxmemory", &of)) {
		found_hidden(findings, "memory usage", "used_memory and maxmemory");
		return;
	}
	size_text(of, text);
	if (of == 0)
		found_warning(findings, "the kernel kills a server that uses too much memory: set maxmemory",
		              "maxmemory is not set");
	else if (bytes >= of)
		found_problem(findings, "raise maxmemory", "the server is full: its maxmemory is %s", text);
	else if (bytes / 3 * 4 >= of)
		found_warning(findings, "raise maxmemory soon", "more than 3/4 of its maxmemory, %s, is used",
		              text);
	else
		found_ok(findings, "%" PRIu64 "%% of its maxmemory, %s, is used", bytes * 100 / of, text);
}

static void
check_fsync(struct findings *findings, struct redis_server *server)
{
	char when[VALUE_MAX];

	if (!setting(server, "appendfsync", when))
		found_warning(findings, "run redis-cli CONFIG GET appendfsync, which should print always",
		              "appendonly is yes; cannot read appendfsync: permission denied");
	else if (strcmp(when, "always") == 0)
		found_ok(findings, "appendonly is yes, and appendfsync always");
	else
		found_warning(findings, "a power cut loses the latest writes: set it to always",
		              "appendonly is yes, and appendfsync %s", when);
}

static void
check_disk(struct findings *findings, struct redis_server *server, const char *info)
{
	char appends[VALUE_MAX], save[VALUE_MAX];

	if (!idem_redis_info_text(info, "aof_enabled", appends))
		found_hidden(findings, "persistence", "aof_enabled");
	else if (strcmp(appends, "1") == 0)
		check_fsync(findings, server);
	else if (setting(server, "save", save) && save[0] == '\0')
		found_problem(
			findings,
			"a restart loses all keys: set appendonly yes and appendfsync always" WHILE_RUNNING,
			"persistence is off");
	else
		found_warning(
			findings,
			"a crash loses all writes since the last snapshot: set appendonly yes" WHILE_RUNNING,
			"appendonly is no");
}

/* What wait_replicas cannot keep: replicas copy their master, and a slot that moves has none of its own. */
static void
check_promise(struct findings *findings, const struct redis_uri *uri, const char *info)
{
	char value[VALUE_MAX];

	if (uri->wait_replicas == 0 || !idem_redis_info_text(info, "role", value) ||
	    strcmp(value, "master") != 0)
		return;
	if (idem_redis_info_text(info, "aof_enabled", value) && strcmp(value, "0") == 0)
		found_warning(findings,
		              "set appendonly yes and appendfsync always" WHILE_RUNNING
		              ", or disable automatic restarts",
		              "if this server restarts before a replica takes over, it loses its keys, and "
		              "its replicas then lose them too");
	if (uri->plan == PLAN_CLUSTER && !idem_redis_info_text(info, "min_slaves_good_slaves", value))
		found_warning(findings, "set it to the count in wait_replicas",
		              "min-replicas-to-write is not set: cluster slots can move to this master while "
		              "it has no replica, and their keys are lost if it fails");
}

static void
check_replicas(struct findings *findings, const struct redis_uri *uri, const char *info)
{
	char text[VALUE_MAX];
	unsigned long replicas;

	if (!idem_redis_info_text(info, "connected_slaves", text)) {
		found_hidden(findings, "replication", "connected_slaves");
		return;
	}
	replicas = strtoul(text, NULL, 10);
	if (replicas < uri->wait_replicas)
		found_problem(findings, "keys are refused: reconnect the replicas, or lower wait_replicas",
		              "wait_replicas is %u, but the number of connected replicas is %lu",
		              uri->wait_replicas, replicas);
	else if (replicas > uri->wait_replicas)
		found_warning(findings,
		              "a promoted replica can lack keys: set wait_replicas to the number "
		              "of replicas",
		              "%lu replicas are connected, and wait_replicas waits for %u", replicas,
		              uri->wait_replicas);
	else if (replicas == 0 && uri->plan != PLAN_SINGLE)
		found_warning(findings, "no failover is possible: add a replica", "no replica is connected");
	else if (replicas == 0)
		found_ok(findings, "this Redis server has no replicas to wait for");
	else
		found_ok(findings, "%lu replicas are connected, and wait_replicas waits for all", replicas);
}

static void
check_following(struct findings *findings, const char *info)
{
	char link[VALUE_MAX];

	if (idem_redis_info_text(info, "master_link_status", link) && strcmp(link, "up") == 0)
		found_ok(findings, "the replica is connected to its master");
	else
		found_warning(findings, "the replica is out of date: check its log and the network",
		              "the replica is not connected to its master");
}

/* Is it what others say that it is? */
static void
check_role(struct findings *findings, const struct redis_uri *uri, const char *info, enum redis_part part)
{
	char role[VALUE_MAX];
	bool is_master;

	if (!idem_redis_info_text(info, "role", role)) {
		found_hidden(findings, "role and replication", "role");
		return;
	}
	is_master = strcmp(role, "master") == 0;
	if (!is_master && uri->plan == PLAN_SINGLE)
		found_problem(findings, "use the master's address", "the server is a replica");
	else if (is_master != (part == PART_MASTER))
		found_problem(findings, "this is normal during a failover: check again",
		              "the server reports that it is a %s, but the others list it as %s",
		              is_master ? "master" : "replica", is_master ? "a replica" : "the master");
	else if (is_master)
		check_replicas(findings, uri, info);
	else
		check_following(findings, info);
}

/* If the certificate is verified, it was found good, or there would be no connection. */
static void
check_certificate(struct findings *findings, const struct redis_uri *uri, const struct redis_server *server)
{
	X509 *certificate;
	int days, seconds;

	if (server->stream.tls == NULL)
		return;
	if (uri->verify == VERIFY_NONE) {
		found_warning(findings,
		              "an attacker on the network can read the password and the responses: set "
		              "ca=FILE",
		              "the server's certificate is not verified, because the URI has verify=none");
		return;
	}
	certificate = SSL_get1_peer_certificate(server->stream.tls);
	if (certificate == NULL ||
	    ASN1_TIME_diff(&days, &seconds, NULL, X509_get0_notAfter(certificate)) != 1)
		found_warning(findings, "inspect it with openssl s_client",
		              "the server's certificate has "
		              "no expiry date");
	else if (days < DAYS_MIN)
		found_warning(findings, "renew it, or keys will be refused",
		              "the server's certificate expires in %d days", days);
	else
		found_ok(findings, "the server's certificate is valid for %d days", days);
	X509_free(certificate);
}

static void
check_clock(struct findings *findings, const char *info)
{
	char text[VALUE_MAX];

	if (idem_redis_info_text(info, "server_time_usec", text))
		found_clock(findings, (int64_t)(strtoull(text, NULL, 10) / 1000));
	else
		found_hidden(findings, "the clock", "server_time_usec");
}

/* Each server has its own users, and a replica will need the rights after a failover. */
static void
check_rights(struct findings *findings, const struct redis_uri *uri, struct redis_server *server)
{
	static const struct idem_id nobody;
	char name[NAME_MAX_LEN + 1];
	const char *const words[] = {"EVAL", idem_redis_rights_script, "0", name, NULL};
	redisReply *reply;

	(void)idem_redis_cell_name(uri->prefix, &nobody, name);
	reply = redis_server_ask(server, words);
	if (reply == NULL || reply->type != REDIS_REPLY_STRING)
		found_warning(findings, "compare the user's permissions with the output of idem init --print",
		              "the user's permissions cannot be checked: %s",
		              reply == NULL ? server->why
		                            : "the server does not let a script check permissions");
	else if (reply->len > 0)
		found_warning(
			findings, "idem init --print shows what to grant", "the user lacks%s%s", reply->str,
			strstr(reply->str, "+z") != NULL ? ", so the index of doubts cannot be used" : "");
	freeReplyObject(reply);
}

/* Returns why a gateway's first check for shards fails, or NULL. */
static const char *
sample_shards(const struct redis_uri *uri, struct redis_server *server, const char *info)
{
	char run_id[VALUE_MAX], first[NAME_MAX_LEN + 1], second[NAME_MAX_LEN + 1];
	const char *const words[] = {"EVAL", SAMPLE_SCRIPT, "2", first, second, NULL};
	bool is_same = idem_redis_info_text(info, "run_id", run_id);

	for (unsigned sample = 0; is_same && sample < SHARD_SAMPLES; sample++) {
		redisReply *reply;

		idem_redis_sample_name(uri->prefix, sample, first);
		idem_redis_sample_name(uri->prefix, sample + 1, second);
		reply = redis_server_ask(server, words);
		if (reply == NULL)
			return server->why;
		is_same = reply->type == REDIS_REPLY_STRING && strcmp(reply->str, run_id) == 0;
		freeReplyObject(reply);
	}
	return is_same ? NULL : "commands sent to this address reach different servers";
}

static void
check_batches(struct findings *findings, const struct redis_uri *uri, struct redis_server *server,
              const char *info)
{
	const char *obstacle = idem_redis_batching_find_obstacle(uri, info);

	if (obstacle == NULL)
		obstacle = sample_shards(uri, server, info);
	if (obstacle == NULL)
		found_ok(findings, "keys are sent in batches");
	else if (uri->batch == BATCH_ON)
		found_warning(findings, "remove batch=on, which has no effect",
		              "keys are sent one by one: %s", obstacle);
	else
		found_ok(findings, "keys are sent one by one: %s", obstacle);
}

/* Returns the server's answer to the first command that the user "default" may not run, or else to the last.
 */
static redisReply *
ask_for_default_user(struct redis_server *server, const char *const (*commands)[4], size_t count)
{
	for (;; commands++) {
		const char *const *each = *commands;
		const char *const words[] = {"ACL",   "DRYRUN", "default", each[0],
		                             each[1], each[2],  each[3],   NULL};
		redisReply *reply = redis_server_ask(server, words);

		if (--count == 0 || reply == NULL || reply->type != REDIS_REPLY_STATUS)
			return reply;
		freeReplyObject(reply);
	}
}

/* See idem_redis_loads_all_transactions().  Only an administrator may ask for another user's permissions. */
static void
check_default_user(struct findings *findings, const struct redis_uri *uri, struct redis_server *server,
                   const char *info)
{
	static const char cure[] = "grant the default user " REDIS_LOADING_RIGHTS
				   " and access to the store's keys; that user can stay disabled (\"off\")";
	char name[NAME_MAX_LEN + 1];
	const char *const of_keys[][4] = {{"SET", name, ""}, {"SELECT", "1"}};
	const char *const of_index[][4] = {{"ZADD", name, "0", ""},
	                                   {"ZREM", name, ""},
	                                   {"ZREMRANGEBYSCORE", name, "0", "0"},
	                                   {"PEXPIREAT", name, "0"}};
	const char *lost = uri->batch == BATCH_ON ? "all of them" : "some responses", *what = "keys";
	redisReply *reply;

	if (!idem_redis_info_is(info, "aof_enabled", "1") || idem_redis_loads_all_transactions(info))
		return;
	idem_redis_sample_name(uri->prefix, 0, name);
	reply = ask_for_default_user(server, of_keys, uri->database != 0 ? 2 : 1);
	if (reply != NULL && reply->type == REDIS_REPLY_STATUS) {
		freeReplyObject(reply);
		reply = ask_for_default_user(server, of_index, sizeof of_index / sizeof *of_index);
		what = "index of doubts";
		lost = "it";
	}
	if (reply == NULL && uri->batch == BATCH_ON)
		found_warning(findings, "run idem doctor as an administrator of the server",
		              "batch=on needs a default user that may write the keys, but that user's "
		              "permissions cannot be checked");
	else if (reply != NULL && reply->type != REDIS_REPLY_STATUS)
		found_warning(findings, cure,
		              "the default user is not allowed to write the %s, so a restart can lose %s",
		              what, lost);
	else if (reply != NULL)
		found_ok(findings, "the default user may write the keys, as batch=on needs");
	freeReplyObject(reply);
}

static void
check_server(struct findings *findings, const struct redis_uri *uri, struct redis_server *server,
             enum redis_part part)
{
	static const char *const words[] = {"INFO", NULL};
	redisReply *info = redis_server_ask(server, words);

	if (info == NULL || info->type != REDIS_REPLY_STRING) {
		found_warning(
			findings, "grant the user +info",
			"cannot read the server's settings, so whether it evicts keys cannot be checked: %s",
			server->why);
	} else {
		check_version(findings, info->str);
		check_role(findings, uri, info->str, part);
		check_promise(findings, uri, info->str);
		check_policy(findings, uri, info->str);
		check_evictions(findings, info->str);
		check_room(findings, info->str);
		check_disk(findings, server, info->str);
		check_clock(findings, info->str);
		check_default_user(findings, uri, server, info->str);
		if (part == PART_MASTER)
			check_batches(findings, uri, server, info->str);
	}
	check_rights(findings, uri, server);
	check_certificate(findings, uri, server);
	freeReplyObject(info);
}

void
doctor_redis_server(struct findings *findings, const struct redis_access *access,
                    const struct address *address, enum redis_part part)
{
	const char *whole = findings->part;
	char name[HOST_MAX + 16];
	struct redis_server server;

	idem_redis_address_text(address, name, sizeof name);
	if (access->uri.plan != PLAN_SINGLE)
		findings->part = name;
	if (redis_server_connect(&server, access, address, false)) {
		check_server(findings, &access->uri, &server, part);
		redis_server_close(&server);
	} else if (part == PART_MASTER) {
		found_problem(findings, "its keys are refused: restore the server",
		              "cannot query the master: %s", server.why);
	} else {
		found_warning(findings, "restore it, or remove it", "cannot query the replica: %s",
		              server.why);
	}
	findings->part = whole;
}
