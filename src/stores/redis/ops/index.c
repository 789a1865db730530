/*
 * Stores the index of doubts (../../server/index.h) in one sorted set, PREFIXdoubts.  As a single key, the
 * index can only be lost as a whole, and works in a cluster and behind a sharding proxy.  A member's score
 * shows its kind:
 *
 *   below 0       an id in hexadecimal.  The score is a hash of it, so pages neither skip nor repeat ids.
 *   below 2^50    a heartbeat.  The score is the time at which it ends.
 *   from 2^50 on  a variable.  The score is 2^50 plus its value.
 */
#include <stdio.h>
#include <stdlib.h>

#include "ops.h"

#define REDIRECTS_MAX 4
#define ARGUMENTS_MAX 7

/*
 * The start of each script.  It checks the user's permissions first, so that a script neither fails halfway
 * nor causes entries in the server's ACL LOG.
 */
#define PRELUDE                                                                                              \
	"local key, base = KEYS[1], 2 ^ 50\n"                                                                \
	"if redis.acl_check_cmd then\n"                                                                      \
	"  for _, command in ipairs({" REDIS_INDEX_COMMANDS "}) do\n"                                        \
	"    if not redis.acl_check_cmd(unpack(command)) then return {4, 0} end\n"                           \
	"  end\n"                                                                                            \
	"end\n"                                                                                              \
	"local function clock()\n"                                                                           \
	"  local time = redis.call('TIME')\n"                                                                \
	"  return time[1] * 1000 + math.floor(time[2] / 1000)\n"                                             \
	"end\n"                                                                                              \
	"local function get(name) return (redis.call('ZSCORE', key, name) or base) - base end\n"             \
	"local function place(id) return -1 - tonumber(string.sub(redis.sha1hex(id), 1, 13), 16) end\n"      \
	"local function state(now)\n"                                                                        \
	"  if get('built') == 0 then return get('changes') == 0 and 0 or 1 end\n"                            \
	"  local ends = redis.call('ZRANGEBYSCORE', key, 0, base - 1, 'WITHSCORES', 'LIMIT', 0, 1)[2]\n"     \
	"  return ends and tonumber(ends) <= (now or clock()) and 2 or 3\n"                                  \
	"end\n"

static const char sync_script[] =
	"#!lua flags=allow-oom\n" PRELUDE
	"local sender, beats, missed, step, search, ids, has_news = unpack(ARGV)\n"
	"local now, life, granted, changes = clock(), 15000, 0, get('changes')\n"
	"local function set(name, value) redis.call('ZADD', key, base + value, name) end\n"
	"if changes == 0 and step ~= 'offer' then return {0, 0} end\n"
	"if changes == 0 or ids ~= '' then set('changes', math.max(changes + 1, now)) end\n"
	"if step ~= 'none' then redis.call('PEXPIRE', key, '600000') end\n"
	"has_news = has_news ~= '' or step == 'finish'\n"
	"for id in string.gmatch(ids, '%x+') do\n"
	"  if redis.call('ZADD', key, place(id), id) == 1 then has_news = true end\n"
	"end\n"
	"local news = (has_news or step ~= 'none') and get('news') or 0\n"
	"if has_news then news = math.max(news + 1, now) set('news', news) end\n"
	"if beats == '' then redis.call('ZREM', key, sender)\n"
	"else redis.call('ZADD', key, now + life, sender) end\n"
	"if missed ~= '' then redis.call('ZADD', key, now - 1, 'missed') end\n"
	"if step == 'offer' then\n"
	"  if state(now) < 3 and get('search-ends') <= now then granted = now end\n"
	"elseif step ~= 'none' and step ~= 'keep' and get('search') == tonumber(search) then\n"
	"  if step == 'continue' then\n"
	"    granted = tonumber(search)\n"
	"  elseif step == 'release' then\n"
	"    set('search-ends', 0)\n"
	"  else\n"
	"    if get('built') == 0 then set('built', now) end\n"
	"    if step ~= 'fail' then redis.call('ZREMRANGEBYSCORE', key, 0, '(' .. search) end\n"
	"    set('search-ends', step == 'fail' and now + 4 * life or 0)\n"
	"    set('search', 0)\n"
	"  end\n"
	"end\n"
	"if granted > 0 then set('search', granted) set('search-ends', now + life) end\n"
	"return {state(now), granted, news}\n";

static const char read_script[] =
	"#!lua flags=no-writes\n" PRELUDE
	"local from = ARGV[1] == '' and '-inf' or place(string.match(ARGV[1], '%x+')) + 1\n"
	"local ids = redis.call('ZRANGEBYSCORE', key, from, -1, 'LIMIT', 0, ARGV[2])\n"
	"return {state(), #ids > 0 and get('changes') or 0, ids}\n";

/*
 * Removes the given ids.  Does nothing if any id was added to the index since they were read, because a given
 * id may be in doubt again.
 */
static const char remove_script[] =
	"#!lua flags=allow-oom\n" PRELUDE "if get('changes') ~= tonumber(ARGV[1]) then return end\n"
	"for id in string.gmatch(ARGV[2], '%x+') do redis.call('ZREM', key, id) end\n";

/* One run of a script.  The command's arguments are kept, because a cluster may redirect the command. */
struct index_call {
	struct command command;
	struct redis_store *store;
	struct link *sent_on;
	void (*then)(void *data, const redisReply *reply); /* may be NULL */
	void *data;
	unsigned redirects;
	size_t count;
	struct idem_bytes words[4 + ARGUMENTS_MAX];
	char key[PREFIX_MAX + sizeof INDEX_KEY], sender[DECIMAL_MAX + 1], number[DECIMAL_MAX + 1];
	char ids[]; /* in hexadecimal, each followed by a space */
};

/* ---- running a script ---- */

static bool
send_call(struct index_call *call, struct node *ask)
{
	bool may_wait;
	struct node *node = ask != NULL ? ask
	                                : idem_redis_route_key(&call->store->topology, call->key,
	                                                       strlen(call->key), &may_wait);

	call->sent_on = node != NULL ? idem_redis_node_pick_link(node, &may_wait) : NULL;
	call->command.asking = ask != NULL;
	return call->sent_on != NULL &&
	       idem_redis_send(call->sent_on, &call->command, call->count, call->words) == IDEM_OK;
}

/*
 * Requests a search for doubts if the master has changed: after a failover, the index may lack the ids of
 * cells that still exist.
 */
static void
note_master(struct redis_store *store, const struct address *master)
{
	if (store->index_master.host[0] != '\0' && !idem_redis_address_same(&store->index_master, master))
		store->shared.core.index.missed = true;
	store->index_master = *master;
}

static void
handle_reply(struct command *command, const redisReply *reply)
{
	struct index_call *call = CONTAINER_OF(command, struct index_call, command);
	struct node *ask = NULL;

	if (reply != NULL && reply->type == REDIS_REPLY_ERROR && call->redirects++ < REDIRECTS_MAX &&
	    idem_redis_route_follow_redirect(&call->store->topology, reply->str, &call->sent_on->address,
	                                     &ask)) {
		if (send_call(call, ask))
			return;
		reply = NULL;
	}
	if (reply != NULL && reply->type == REDIS_REPLY_ARRAY)
		note_master(call->store, &call->sent_on->address);
	if (call->then != NULL)
		call->then(call->data, reply);
	free(call);
}

static struct index_call *
make_call(struct redis_store *store, uint64_t number, const struct idem_id *ids, size_t count)
{
	const size_t each = (size_t)2 * IDEM_ID_LEN + 1;
	struct index_call *call = calloc(1, sizeof *call + count * each + 1);

	if (call == NULL)
		return NULL;
	call->command.replied = handle_reply;
	call->store = store;
	(void)snprintf(call->key, sizeof call->key, "%s" INDEX_KEY, store->shared.uri.prefix);
	idem_redis_decimal(number, call->number);
	for (size_t i = 0; i < count; i++) {
		idem_hex_write(ids[i].b, IDEM_ID_LEN, call->ids + i * each);
		call->ids[(i + 1) * each - 1] = ' ';
	}
	return call;
}

/* Sends the call.  On failure, frees the call and returns false.  The arguments end with NULL. */
static bool
run_script(struct index_call *call, const char *script, const char *const *arguments)
{
	const char *const head[] = {"EVAL", script, "1", call->key};

	for (size_t i = 0; i < sizeof head / sizeof *head; i++)
		call->words[call->count++] = idem_redis_make_word(head[i]);
	while (*arguments != NULL)
		call->words[call->count++] = idem_redis_make_word(*arguments++);
	if (send_call(call, NULL))
		return true;
	free(call);
	return false;
}

bool
idem_redis_index_parse(const redisReply *reply, enum index_state *ret_state, uint64_t *ret_number)
{
	if (reply->type == REDIS_REPLY_ERROR && idem_redis_is_denied(reply->str)) {
		*ret_state = INDEX_DENIED;
		*ret_number = 0;
		return true;
	}
	if (reply->type != REDIS_REPLY_ARRAY || reply->elements < 2 ||
	    reply->element[0]->type != REDIS_REPLY_INTEGER ||
	    reply->element[1]->type != REDIS_REPLY_INTEGER || reply->element[0]->integer < INDEX_ABSENT ||
	    reply->element[0]->integer > INDEX_DENIED)
		return false;
	*ret_state = (enum index_state)reply->element[0]->integer;
	*ret_number = (uint64_t)reply->element[1]->integer;
	return true;
}

/* ---- the three scripts ---- */

static void
finish_sync(void *data, const redisReply *reply)
{
	struct server_store *core = data;
	enum index_state state;
	uint64_t search;

	if (reply != NULL && reply->type == REDIS_REPLY_ARRAY && reply->elements == 3)
		core->index.news = (uint64_t)reply->element[2]->integer;
	if (reply == NULL)
		idem_index_fail_sync(core, NULL);
	else if (idem_redis_index_parse(reply, &state, &search))
		idem_index_finish_sync(core, state, search);
	else
		idem_index_fail_sync(core,
		                     reply->type == REDIS_REPLY_ERROR ? reply->str : "the reply is invalid");
}

void
idem_redis_index_sync(struct server_store *core)
{
	struct index_message message = idem_index_compose(core);
	struct index_call *call =
		make_call((struct redis_store *)core, message.search, message.ids, message.count);

	if (call == NULL) {
		idem_index_fail_sync(core, "out of memory");
		return;
	}
	call->then = finish_sync;
	call->data = core;
	memcpy(call->sender, message.sender, sizeof message.sender);
	if (!run_script(call, sync_script,
	                (const char *[]){call->sender, message.beats ? "1" : "", message.missed ? "1" : "",
	                                 message.step, call->number, call->ids, message.has_news ? "1" : "",
	                                 NULL}))
		idem_index_fail_sync(core, NULL);
	else if (core->index.closing)
		idem_redis_wire_handle_ready(call->sent_on, IDEM_WRITABLE);
}

bool
idem_redis_index_read(struct redis_store *store, const struct idem_id *after,
                      void (*then)(void *data, const redisReply *reply), void *data)
{
	struct index_call *call = make_call(store, INDEX_BATCH, after, after != NULL);

	if (call == NULL)
		return false;
	call->then = then;
	call->data = data;
	return run_script(call, read_script, (const char *[]){call->ids, call->number, NULL});
}

void
idem_redis_index_remove(struct redis_store *store, uint64_t changes, const struct idem_id *ids, size_t count)
{
	struct index_call *call = make_call(store, changes, ids, count);

	if (call != NULL)
		(void)run_script(call, remove_script, (const char *[]){call->number, call->ids, NULL});
}
