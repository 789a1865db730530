/* idem doctor: the nodes of a Redis cluster. */
#include <stdio.h>
#include <string.h>

#include "doctor/redis.h"

static void
check_state(struct findings *findings, struct redis_server *node)
{
	static const char *const words[] = {"CLUSTER", "INFO", NULL};
	redisReply *reply = redis_server_ask(node, words);
	char state[INFO_VALUE_MAX];

	if (reply == NULL || reply->type != REDIS_REPLY_STRING ||
	    !idem_redis_info_text(reply->str, "cluster_state", state))
		found_warning(findings, "grant the user +cluster|info",
		              "the state of the cluster cannot be checked");
	else if (strcmp(state, "ok") == 0)
		found_ok(findings, "the cluster has a master for every slot");
	else
		found_problem(findings, "keys are refused: run redis-cli --cluster check",
		              "the state of the cluster is %s", state);
	freeReplyObject(reply);
}

/* An ACL with +cluster also allows CLUSTER RESET. */
static void
check_reset(struct findings *findings, struct redis_server *node)
{
	static const char *const words[] = {"EVAL", "return redis.acl_check_cmd('cluster', 'reset')", "0",
	                                    NULL};
	redisReply *reply = redis_server_ask(node, words);

	if (reply != NULL && reply->type == REDIS_REPLY_INTEGER)
		found_warning(findings,
		              "on each node, set its ACL to -cluster +cluster|slots +cluster|nodes "
		              "+cluster|info",
		              "the user is allowed to run CLUSTER RESET, which Idem does not need");
	freeReplyObject(reply);
}

/* "HOST:PORT@BUS[,NAME]"; where HOST is empty, it is that of the node that was asked. */
static bool
read_address(char *text, const struct address *asked, struct address *ret)
{
	text[strcspn(text, "@,")] = '\0';
	if (text[0] == ':') {
		char whole[HOST_MAX + 16];

		(void)snprintf(whole, sizeof whole, "%s%s", asked->host, text);
		return idem_redis_address_parse_last(ret, whole);
	}
	return idem_redis_address_parse_last(ret, text);
}

/* "ID ADDRESS FLAGS ..." */
static void
look_at(struct findings *findings, const struct redis_access *access, const struct address *asked, char *line)
{
	char *id = strsep(&line, " "), *where = strsep(&line, " "), *flags = strsep(&line, " ");
	struct address address;

	if (flags == NULL || *flags == '\0')
		return;
	if (strstr(flags, "noaddr") != NULL || !read_address(where, asked, &address))
		found_warning(findings, "remove it with CLUSTER FORGET on the other nodes",
		              "the node %s has no address", id);
	else
		doctor_redis_server(findings, access, &address,
		                    strstr(flags, "master") != NULL ? PART_MASTER : PART_REPLICA);
}

static void
look_at_all(struct findings *findings, const struct redis_access *access, const struct address *asked,
            struct redis_server *node)
{
	static const char *const words[] = {"CLUSTER", "NODES", NULL};
	redisReply *reply = redis_server_ask(node, words);
	char *line, *rest;

	if (reply == NULL || reply->type != REDIS_REPLY_STRING)
		found_warning(findings, "grant the user +cluster|nodes",
		              "cannot list the cluster's nodes: "
		              "%s",
		              node->why);
	else
		for (line = strtok_r(reply->str, "\r\n", &rest); line != NULL;
		     line = strtok_r(NULL, "\r\n", &rest))
			look_at(findings, access, asked, line);
	freeReplyObject(reply);
}

/* Any node that answers knows the others. */
void
doctor_redis_cluster(struct findings *findings, const struct redis_access *access)
{
	for (size_t i = 0; i < access->uri.count; i++) {
		const struct address *address = &access->uri.addresses[i];
		struct redis_server node;

		if (redis_server_connect(&node, access, address, false)) {
			check_state(findings, &node);
			if (access->uri.login.user != NULL)
				check_reset(findings, &node);
			look_at_all(findings, access, address, &node);
			redis_server_close(&node);
			return;
		}
		found_warning(findings, "restore it, or remove it from the URI", "cannot query %s:%u: %s",
		              address->host, address->port, node.why);
	}
}
