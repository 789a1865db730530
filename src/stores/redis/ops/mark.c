/*
 * Marks a response that the replicas have acknowledged, so that its replays need no replica.
 *
 * A stored cell has no lease, so the last digit of that field is free, and every version reads the cell.  A
 * mark that gets lost costs a replay one more WAIT, which marks the cell again.
 */
#include <stdlib.h>

#include "ops.h"

#define MARK_LEASE_MS 1

/* A user who may not use SETRANGE writes the whole cell. */
static const char script[] =
	"#!lua flags=allow-oom\n"
	"if redis.call('GETRANGE', KEYS[1], '7', '38') ~= ARGV[1] then return end\n"
	"if type(redis.pcall('SETRANGE', KEYS[1], '151', '1')) == 'number' then return end\n"
	"local cell = redis.call('GETRANGE', KEYS[1], '0', '-1')\n"
	"redis.call('SET', KEYS[1], string.sub(cell, 1, 151) .. '1' .. string.sub(cell, 153), 'KEEPTTL')\n";

static void
handle_mark_reply(struct command *command, const redisReply *reply)
{
	(void)reply;
	free(command);
}

void
idem_redis_mark(struct link *link, struct idem_bytes name, const struct idem_cell *cell)
{
	char tag[TAG_TEXT_LEN + 1];
	const struct idem_bytes words[] = {
		{"EVAL", 4}, {script, sizeof script - 1}, {"1", 1}, name, {tag, TAG_TEXT_LEN}};
	struct command *command;

	if (cell->state != IDEM_STORED || cell->lease_ms != 0 || link->base.state != CONNECTION_UP)
		return;
	command = calloc(1, sizeof *command);
	if (command == NULL)
		return;
	command->replied = handle_mark_reply;
	idem_hex_write(cell->tag.b, IDEM_TAG_LEN, tag);
	if (idem_redis_send(link, command, sizeof words / sizeof *words, words) != IDEM_OK)
		free(command);
}

bool
idem_redis_take_mark(struct idem_cell *cell)
{
	if (cell->state != IDEM_STORED || cell->lease_ms != MARK_LEASE_MS)
		return false;
	cell->lease_ms = 0;
	return true;
}
