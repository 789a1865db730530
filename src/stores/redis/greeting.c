/* The first commands on a connection, which tell whether the server can be used. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "layout.h"

#define VERSION_MIN 7

/* The value of a line "name:value", or NULL. */
static const char *
field(const char *info, const char *name)
{
	size_t len = strlen(name);

	while (info != NULL) {
		if (strncmp(info, name, len) == 0 && info[len] == ':')
			return info + len + 1;
		info = strchr(info, '\n');
		info = info != NULL ? info + 1 : NULL;
	}
	return NULL;
}

static bool
is(const char *info, const char *name, const char *value)
{
	const char *found = field(info, name);

	return found != NULL && strncmp(found, value, strlen(value)) == 0;
}

/* Alone, in a cluster, or as a Sentinel.  Valkey has had another name for it since version 8. */
static bool
is_in_mode(const char *info, const char *mode)
{
	return is(info, "redis_mode", mode) || is(info, "server_mode", mode);
}

/* Without INFO nothing is known, and nothing is wrong. */
static bool
judge_error(struct link *link, const redisReply *reply, char *why, size_t cap)
{
	if (strncmp(reply->str, "NOPERM", 6) == 0) {
		idem_report(&link->hub->keeper.reporter, TROUBLE_RIGHTS,
		            "%s: it cannot be asked whether it keeps its keys: grant the user +info",
		            link->base.server);
		return true;
	}
	if (strncmp(reply->str, "NOAUTH", 6) == 0)
		idem_say(why, cap, 0, "it wants a password: give USER:PASSWORD@ in the URI");
	else
		idem_say(why, cap, 0, "%s", reply->str);
	return false;
}

/* True: keys that are promised are dropped where memory is short. */
static bool
drops_keys(struct hub *hub, const char *server, const char *info)
{
	const char *policy = field(info, "maxmemory_policy");

	if (policy == NULL || strncmp(policy, "noeviction", 10) == 0)
		return false;
	idem_report(&hub->keeper.reporter, TROUBLE_POLICY,
	            "%s: its maxmemory-policy %.*s drops keys that are promised, and their requests can "
	            "be executed again: set it to noeviction",
	            server, (int)strcspn(policy, "\r\n"), policy);
	return true;
}

void
idem_redis_greeting_room(struct hub *hub, const char *server, const char *info, struct room *ret)
{
	const char *used = field(info, "used_memory"), *limit = field(info, "maxmemory");

	ret->drops = drops_keys(hub, server, info);
	ret->known = used != NULL && limit != NULL;
	if (!ret->known)
		return;
	ret->used = strtoull(used, NULL, 10);
	ret->limit = strtoull(limit, NULL, 10);
}

/* Replicas copy their master, whatever it has forgotten; and a slot comes with no replica of its own. */
static void
warn_of_replicas(struct link *link, const char *info)
{
	struct hub *hub = link->hub;

	if (hub->uri.wait_replicas == 0 || !is(info, "role", "master"))
		return;
	if (is(info, "aof_enabled", "0"))
		idem_report(&hub->keeper.reporter, TROUBLE_RESTART,
		            "%s: if it restarts before a replica takes over, it forgets keys that its "
		            "replicas have, "
		            "and they forget them, too: set appendonly yes and appendfsync always",
		            link->base.server);
	if (hub->uri.plan == PLAN_CLUSTER && field(info, "min_slaves_good_slaves") == NULL)
		idem_report(&hub->keeper.reporter, TROUBLE_SLOTS,
		            "%s: slots can move to it while it has no replica, and are lost with it: set "
		            "min-replicas-to-write to %u",
		            link->base.server, hub->uri.wait_replicas);
}

static void
set_clock(struct link *link, const char *info)
{
	const char *usec = field(info, "server_time_usec");

	/* INFO was sent after "since": the server's clock is not ahead of this. */
	link->clock_known = usec != NULL;
	if (usec != NULL)
		link->clock_ms =
			(int64_t)(strtoull(usec, NULL, 10) / 1000) - (int64_t)link->greeting[2].since_ms;
}

/* The answer to INFO.  False: the server cannot be used (why). */
static bool
judge(struct link *link, const redisReply *reply, char *why, size_t cap)
{
	const char *version;

	/* It may be another server than before, or a user with fewer rights. */
	link->clock_known = false;
	link->room = (struct room){0};
	if (reply->type == REDIS_REPLY_ERROR)
		return judge_error(link, reply, why, cap);
	if (reply->type != REDIS_REPLY_STRING)
		return idem_say(why, cap, false, "it does not answer INFO as Redis does");
	if (link->kind == LINK_FOR_SENTINEL) {
		if (!is_in_mode(reply->str, "sentinel"))
			return idem_say(why, cap, false, "it is no Sentinel");
		return true;
	}
	version = field(reply->str, "redis_version");
	if (version == NULL || strtoul(version, NULL, 10) < VERSION_MIN)
		return idem_say(why, cap, false, "it is no Redis of version 7.0 or newer");
	if (is_in_mode(reply->str, "sentinel"))
		return idem_say(why, cap, false, "it is a Sentinel: write redis+sentinel://HOST/NAME");
	if (is_in_mode(reply->str, "cluster") && link->hub->uri.plan != PLAN_CLUSTER)
		return idem_say(why, cap, false, "it is a node of a cluster: write redis+cluster://HOST");
	if (is(reply->str, "loading", "1"))
		return idem_say(why, cap, false, "it is still loading its data");
	if (is(reply->str, "role", "slave") && link->kind == LINK_FOR_DATA &&
	    link->hub->uri.plan != PLAN_CLUSTER)
		return idem_say(why, cap, false, "it is a replica: give the address of its master");
	idem_redis_greeting_room(link->hub, link->base.server, reply->str, &link->room);
	warn_of_replicas(link, reply->str);
	set_clock(link, reply->str);
	return true;
}

/* ---- the commands ---- */

/* The server's words are not repeated: where it knows no AUTH, they quote the password. */
static const char *
why_not_let_in(const char *error)
{
	static const char no_room[] = "ERR max number of clients reached";

	if (strncmp(error, "WRONGPASS", 9) == 0)
		return "it does not take the password, or does not know the user: see those in the URI";
	if (strncmp(error, "ERR AUTH <password> called without", 34) == 0)
		return "it has no password, and the URI gives one: take it away, or set requirepass";
	return strncmp(error, no_room, sizeof no_room - 1) == 0 ? no_room : "it refuses AUTH: is it renamed?";
}

static void
authenticated(struct command *command, const redisReply *reply)
{
	struct link *link = CONTAINER_OF(command, struct link, greeting[0]);

	if (reply != NULL && reply->type == REDIS_REPLY_ERROR)
		idem_connection_fail(&link->base, why_not_let_in(reply->str));
}

static void
selected(struct command *command, const redisReply *reply)
{
	struct link *link = CONTAINER_OF(command, struct link, greeting[1]);
	char why[WHY_MAX];

	if (reply == NULL || reply->type != REDIS_REPLY_ERROR)
		return;
	(void)snprintf(why, sizeof why, "it refuses the database %u of the URI: %s", link->hub->uri.database,
	               reply->str);
	idem_connection_fail(&link->base, why);
}

static void
told_of_itself(struct command *command, const redisReply *reply)
{
	struct link *link = CONTAINER_OF(command, struct link, greeting[2]);
	char why[WHY_MAX];

	if (reply == NULL)
		return;
	if (!judge(link, reply, why, sizeof why))
		idem_connection_fail(&link->base, why);
	else
		idem_connection_up(&link->base);
}

static int
say(struct link *link, size_t number, void (*replied)(struct command *, const redisReply *), size_t count,
    const char *const *words)
{
	struct idem_bytes bytes[4];

	for (size_t i = 0; i < count; i++)
		bytes[i] = (struct idem_bytes){words[i], strlen(words[i])};
	link->greeting[number].replied = replied;
	return idem_redis_send(link, &link->greeting[number], count, bytes);
}

static int
greet(struct link *link)
{
	const struct redis_uri *uri = &link->hub->uri;
	bool sentinel = link->kind == LINK_FOR_SENTINEL;
	const char *user = sentinel ? uri->sentinel_user : uri->user;
	const char *password = sentinel ? uri->sentinel_password : uri->password;
	char database[16];
	int rc = IDEM_OK;

	if (password != NULL && user != NULL)
		rc = say(link, 0, authenticated, 3, (const char *[]){"AUTH", user, password});
	else if (password != NULL)
		rc = say(link, 0, authenticated, 2, (const char *[]){"AUTH", password});
	(void)snprintf(database, sizeof database, "%u", uri->database);
	if (rc == IDEM_OK && uri->database != 0 && !sentinel)
		rc = say(link, 1, selected, 2, (const char *[]){"SELECT", database});
	if (rc == IDEM_OK)
		rc = say(link, 2, told_of_itself, 1, (const char *[]){"INFO"});
	return rc;
}

void
idem_redis_greet(struct link *link)
{
	link->base.state = CONNECTION_GREETING;
	idem_connection_arm(&link->base, link->hub->keeper.options.timeout_ms);
	if (!idem_redis_wire_open(link) || greet(link) != IDEM_OK)
		idem_connection_fail(&link->base, "out of memory");
}
