/* The Redis store, while its users are killed: what they had sent half, and what they were not told. */
#include <hiredis/hiredis.h>

#include "../../support/test.h"
#include "../tools/kills.h"
#include "../tools/server_world.h"

static struct server_world world;

/* Each key is a whole cell, and ends some time. */
static const char look_at_all[] =
	"for _, key in ipairs(redis.call('KEYS', '*')) do\n"
	"  local head = redis.call('GETRANGE', key, 0, 175)\n"
	"  if not string.match(key, '^idem:%x+:%x+$') or redis.call('PTTL', key) < 0 or\n"
	"     not string.match(head, '^idem/1 %x+ [a-z ]+ %x+ attempt=%d+ lease=%d+ retain=%d+\\n$') then\n"
	"    return key .. ' ' .. redis.call('PTTL', key) .. ' ' .. head\n"
	"  end\n"
	"end\n"
	"return ''\n";

static int
verify(struct idem_store *store, char *buf, size_t cap)
{
	redisContext *context = redisConnectUnix(world.redis.socket);
	redisReply *reply;

	(void)store;
	assert_true(context != NULL && context->err == 0);
	reply = redisCommand(context, "EVAL %s 0", look_at_all);
	assert_non_null(reply);
	(void)snprintf(buf, cap, "%s", reply->str);
	freeReplyObject(reply);
	redisFree(context);
	return buf[0] == '\0' ? IDEM_OK : IDEM_E_CORRUPT;
}

TEST(no_kill_damages_the_store_or_changes_an_answer)
{
	const struct kills kills = {
		.open = server_world_open_quietly, .data = &world, .verify = verify, .instants_us = 40000};

	server_world_make_redis(&world, NULL);
	kills_run(&kills);
	server_world_free(&world);
}
