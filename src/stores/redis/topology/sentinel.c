/*
 * Follows the master that Sentinels name.
 *
 * They are asked in turn until one knows the master, and the link then listens to that one.  When the master
 * is unreachable or refuses commands, the next one is asked: a message can be missed, and a Sentinel that is
 * cut off with the old master never learns of the failover.
 */
#include <stdlib.h>
#include <string.h>

#include "topology.h"

static const char switch_channel[] = "+switch-master";

static void
ask_next(struct sentinel *sentinel)
{
	const struct redis_uri *uri = &sentinel->topology->shared->uri;

	idem_connection_close(&sentinel->link.base);
	sentinel->at = (sentinel->at + 1) % uri->count;
	sentinel->asked++;
	idem_redis_link_open(&sentinel->link, &uri->addresses[sentinel->at]);
}

static bool
parse_port(const char *text, unsigned *ret)
{
	char *end;
	unsigned long port = strtoul(text, &end, 10);

	*ret = (unsigned)port;
	return end != text && (*end == '\0' || *end == ' ') && port > 0 && port <= 65535;
}

static void
set_master(struct sentinel *sentinel, const struct address *address)
{
	struct topology *topology = sentinel->topology;

	sentinel->asked = 0;
	idem_redis_node_open(topology->nodes, address);
	idem_redis_hints_connect(&topology->hints);
	idem_server_store_schedule_turn(&topology->shared->core);
}

/* ---- listening ---- */

static int
subscribe(struct sentinel *sentinel)
{
	const struct idem_bytes words[] = {idem_redis_make_word("SUBSCRIBE"),
	                                   idem_redis_make_word(switch_channel)};

	return idem_redis_listen(&sentinel->link, 2, words);
}

/* Follows a failover of our master.  The message is "NAME OLD-IP OLD-PORT NEW-IP NEW-PORT". */
static void
read_switch_message(struct sentinel *sentinel, const char *message)
{
	const char *name = sentinel->topology->shared->uri.master, *words[5] = {message};
	struct address address = {{0}, 0};
	size_t len;

	for (size_t i = 1; i < 5; i++) {
		words[i] = strchr(words[i - 1], ' ');
		if (words[i] == NULL)
			return;
		words[i]++;
	}
	if (strncmp(message, name, strlen(name)) != 0 || message[strlen(name)] != ' ')
		return;
	len = (size_t)(words[4] - words[3] - 1);
	if (len == 0 || len > HOST_MAX || !parse_port(words[4], &address.port))
		return;
	memcpy(address.host, words[3], len);
	set_master(sentinel, &address);
}

static void
handle_push(struct link *link, const redisReply *reply)
{
	if (reply->type == REDIS_REPLY_ARRAY && reply->elements == 3 &&
	    reply->element[0]->type == REDIS_REPLY_STRING && strcmp(reply->element[0]->str, "message") == 0 &&
	    reply->element[2]->type == REDIS_REPLY_STRING)
		read_switch_message(link->base.user_data, reply->element[2]->str);
}

/* ---- asking ---- */

static bool
read_address(const redisReply *reply, struct address *ret)
{
	*ret = (struct address){{0}, 0};
	if (reply->type != REDIS_REPLY_ARRAY || reply->elements != 2 ||
	    reply->element[0]->type != REDIS_REPLY_STRING || reply->element[1]->type != REDIS_REPLY_STRING)
		return false;
	if (reply->element[0]->len == 0 || reply->element[0]->len > HOST_MAX ||
	    !parse_port(reply->element[1]->str, &ret->port))
		return false;
	memcpy(ret->host, reply->element[0]->str, reply->element[0]->len);
	return true;
}

static void
handle_master_reply(struct command *command, const redisReply *reply)
{
	struct sentinel *sentinel = CONTAINER_OF(command, struct sentinel, command);
	struct redis_shared *shared = sentinel->topology->shared;
	struct address address;

	if (reply == NULL)
		return;
	if (!read_address(reply, &address)) {
		idem_report(&shared->core.reporter, TROUBLE_SERVER, "%s",
		            reply->type == REDIS_REPLY_ERROR
		                    ? reply->str
		                    : "a Sentinel does not know this master: check the name in the URI");
		idem_connection_fail(&sentinel->link.base, "the Sentinel does not know the master");
		return;
	}
	if (subscribe(sentinel) != IDEM_OK) {
		idem_connection_fail(&sentinel->link.base, "out of memory");
		return;
	}
	set_master(sentinel, &address);
}

static void
handle_up(struct connection *connection)
{
	struct link *link = (struct link *)connection;
	struct sentinel *sentinel = connection->user_data;
	const struct idem_bytes words[] = {idem_redis_make_word("SENTINEL"),
	                                   idem_redis_make_word("GET-MASTER-ADDR-BY-NAME"),
	                                   idem_redis_make_word(sentinel->topology->shared->uri.master)};

	sentinel->command.replied = handle_master_reply;
	if (idem_redis_send(link, &sentinel->command, 3, words) != IDEM_OK)
		idem_connection_fail(&link->base, "out of memory");
}

static void
handle_down(struct connection *connection)
{
	struct link *link = (struct link *)connection;
	struct sentinel *sentinel = connection->user_data;

	if (connection->tried && sentinel->asked < SIZE_MAX)
		sentinel->asked++;
	sentinel->at = (sentinel->at + 1) % sentinel->topology->shared->uri.count;
	idem_redis_link_set_address(link, &sentinel->topology->shared->uri.addresses[sentinel->at]);
}

static const struct connection_user sentinel_user = {.trouble = TROUBLE_SENTINEL,
                                                     .outage = "cannot query the Sentinel",
                                                     .up = handle_up,
                                                     .down = handle_down};

void
idem_redis_sentinel_refresh(struct topology *topology)
{
	struct sentinel *sentinel = &topology->sentinel;
	uint64_t now_ms = idem_server_store_read_clock_ms(&topology->shared->core);

	/*
	 * A query that is under way needs no second one.  The pause limits the queries while a master refuses
	 * every command.
	 */
	if (sentinel->link.listens && now_ms - sentinel->link.base.up_ms >= RETRY_MS)
		ask_next(sentinel);
}

void
idem_redis_sentinel_reconnect(struct topology *topology)
{
	struct link *link = &topology->sentinel.link;

	if (!link->listens)
		return;
	idem_connection_close(&link->base);
	idem_connection_open(&link->base);
}

void
idem_redis_sentinel_open(struct topology *topology)
{
	struct sentinel *sentinel = &topology->sentinel;

	sentinel->topology = topology;
	idem_redis_link_init(&sentinel->link, topology->shared, LINK_FOR_SENTINEL, &sentinel_user, sentinel);
	sentinel->link.pushed = handle_push;
	idem_redis_link_open(&sentinel->link, &topology->shared->uri.addresses[0]);
}
