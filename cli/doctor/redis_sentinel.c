/* idem doctor: the Sentinels of a Redis store, and the servers that they watch. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "doctor/redis.h"

/* The value of a name, in an answer of names and values.  NULL: there is none. */
static const char *
member(const redisReply *reply, const char *name)
{
	if (reply->type != REDIS_REPLY_ARRAY)
		return NULL;
	for (size_t i = 0; i + 1 < reply->elements; i += 2)
		if (reply->element[i]->type == REDIS_REPLY_STRING &&
		    reply->element[i + 1]->type == REDIS_REPLY_STRING &&
		    strcmp(reply->element[i]->str, name) == 0)
			return reply->element[i + 1]->str;
	return NULL;
}

static bool
make_address(struct address *address, const char *host, const char *port)
{
	unsigned long number = port != NULL ? strtoul(port, NULL, 10) : 0;

	if (host == NULL || strlen(host) > HOST_MAX || number == 0 || number > 65535)
		return false;
	(void)snprintf(address->host, sizeof address->host, "%s", host);
	address->port = (unsigned)number;
	return true;
}

static bool
ask_master(struct redis_server *sentinel, const char *name, struct address *ret)
{
	const char *const words[] = {"SENTINEL", "GET-MASTER-ADDR-BY-NAME", name, NULL};
	redisReply *reply = redis_server_ask(sentinel, words);
	bool told = reply != NULL && reply->type == REDIS_REPLY_ARRAY && reply->elements == 2 &&
	            make_address(ret, reply->element[0]->str, reply->element[1]->str);

	if (reply != NULL && !told)
		(void)snprintf(sentinel->why, sizeof sentinel->why,
		               "the Sentinel does not know the master "
		               "\"%s\"",
		               name);
	freeReplyObject(reply);
	return told;
}

static void
check_quorum(struct findings *findings, struct redis_server *sentinel, const char *name)
{
	const char *const words[] = {"SENTINEL", "CKQUORUM", name, NULL};
	redisReply *reply = redis_server_ask(sentinel, words);

	if (reply != NULL)
		found_ok(findings, "enough Sentinels are reachable for a failover");
	else
		found_problem(findings, "no failover is possible: restore the missing Sentinels", "%s",
		              sentinel->why);
	freeReplyObject(reply);
}

static void
look_at_replicas(struct findings *findings, const struct redis_access *access, struct redis_server *sentinel)
{
	const char *const words[] = {"SENTINEL", "REPLICAS", access->uri.master, NULL};
	redisReply *reply = redis_server_ask(sentinel, words);
	struct address address;

	if (reply == NULL)
		found_warning(findings, "grant its user +sentinel", "cannot list the replicas: %s",
		              sentinel->why);
	for (size_t i = 0; reply != NULL && i < reply->elements; i++)
		if (make_address(&address, member(reply->element[i], "ip"),
		                 member(reply->element[i], "port")))
			doctor_redis_server(findings, access, &address, PART_REPLICA);
	freeReplyObject(reply);
}

/* What the Sentinels have said up to now. */
struct told {
	struct address master;
	bool known;
};

static void
hear(struct findings *findings, const struct redis_access *access, struct redis_server *sentinel,
     struct told *told)
{
	struct address master;

	if (!ask_master(sentinel, access->uri.master, &master)) {
		found_problem(findings, "compare the name in the URI with sentinel.conf", "%s",
		              sentinel->why);
		return;
	}
	check_quorum(findings, sentinel, access->uri.master);
	if (told->known && !idem_redis_address_same(&told->master, &master))
		found_problem(findings, "this is normal during a failover: check again",
		              "this Sentinel names a different master than the others: %s:%u", master.host,
		              master.port);
	if (told->known)
		return;
	*told = (struct told){master, true};
	doctor_redis_server(findings, access, &master, PART_MASTER);
	look_at_replicas(findings, access, sentinel);
}

void
doctor_redis_sentinels(struct findings *findings, const struct redis_access *access)
{
	struct told told = {.known = false};

	for (size_t i = 0; i < access->uri.count; i++) {
		const struct address *address = &access->uri.addresses[i];
		char name[HOST_MAX + 32] = "Sentinel ";
		struct redis_server sentinel;

		idem_redis_address_text(address, name + strlen(name), sizeof name - strlen(name));
		findings->part = name;
		if (redis_server_connect(&sentinel, access, address, true)) {
			hear(findings, access, &sentinel, &told);
			redis_server_close(&sentinel);
		} else {
			found_warning(findings, "restore it, or remove it from the URI",
			              "cannot query the Sentinel: %s", sentinel.why);
		}
		findings->part = NULL;
	}
}
