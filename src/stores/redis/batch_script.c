/*
 * The Lua scripts that run a batch of compare-and-swaps (ops/batch.c): one for claims, and one for records.
 * A rider is a second cell that is written along with a claim (engine/rider.h).
 *
 * For each of its n swaps, a script does exactly what the script in script.c would do, or it declines the
 * swap and leaves its cell alone.  A script cannot fail after its first write, because all later commands use
 * pcall().
 *
 *   claims   KEYS  n cells, then their n riders if the batch has riders
 *            ARGV  a value for each key; the serial; the cells' retention; the deadline by the server's
 *                  clock; "" if the server cannot be near eviction, or else what CHECK_ROOM needs
 *                  (internal.h); the riders' retention if there are any
 *   records  KEYS  n cells
 *            ARGV  n values; the beginnings of the n expected cells; the serial; the retention
 *
 * The serial is a number that identifies the command.  If every cell and rider was written, the reply is just
 * the serial.  Otherwise it is a list: the serial, then four values per swap that did not fully succeed.
 * These are the swap's position, counted from 1, and its outcome, text and ttl as script.c returns them, or 0
 * if absent.  A claim in this list with the outcome STEP_APPLIED was written, but its rider was not.
 *
 * A call without arguments only loads the script, and returns the run_id of the server.
 */
#include <stdio.h>

#include "internal.h"

/*
 * Lua code that adds a swap's outcome to the reply.  It is a C macro, because a Lua function would be created
 * again on each run of the script.
 */
#define LIST_EXCEPTION                                                                                       \
	"  if outcome and reply then\n"                                                                      \
	"    local at = #reply\n"                                                                            \
	"    reply[at + 1], reply[at + 2], reply[at + 3], reply[at + 4] = i, outcome, text, ttl\n"           \
	"  elseif outcome then\n"                                                                            \
	"    reply = {serial, i, outcome, text, ttl}\n"                                                      \
	"  end\n"

/*
 * If a batch has only one claim, the script reads the cell first, so that a replay needs neither TIME nor
 * SET.  This saving offsets the cost of sending the claim's second cell (its rider), which a replay does not
 * use.
 *
 * One check of the memory serves the whole batch, whose claims are small.
 *
 * Lua holds all responses of a reply in memory at once.  So after a megabyte of long responses, the script
 * skips further claims that find a long response.  Idem then sends each skipped claim separately.
 */
static const char claims[] =
	"local KEYS, ARGV, call, sub = KEYS, ARGV, redis.pcall, string.sub\n"
	"local n, room, reply = #KEYS, 1048576\n"
	"local serial, keep_ms, until_ms, rider_ms = ARGV[n + 1], ARGV[n + 2], ARGV[n + 3], ARGV[n + 5]\n"
	"local has_room = ARGV[n + 4]\n"
	"if not serial then " SAMPLE_SCRIPT " end\n"
	"if rider_ms then n = n / 2 end\n"
	"local seen, may_write = n == 1 and call('GETRANGE', KEYS[1], '0', '1023')\n"
	"if not seen or seen == '' then\n"
	"  local time = redis.call('TIME')\n"
	"  seen, may_write = nil, time[1] * 1000 + time[2] / 1000 <= until_ms + 0\n"
	"end\n"
	"if may_write and has_room ~= '' then\n" CHECK_ROOM "  may_write = has_room == 1\n"
	"end\n"
	"for i = 1, n do\n"
	"  local text, ttl, outcome = 0, 0\n"
	"  local made = may_write and call('SET', KEYS[i], ARGV[i], 'PX', keep_ms, 'NX')\n"
	"  if not (made and made.ok) then\n"
	"    outcome, text, ttl = 0, seen or call('GETRANGE', KEYS[i], '0', '1023'), call('PTTL', KEYS[i])\n"
	"    if #text < 176 or sub(text, 1, 7) ~= 'idem/1 ' or type(ttl) ~= 'number'\n"
	"        or (#text == 1024 and room < 0) then\n"
	"      outcome, text, ttl = 6, 0, 0\n"
	"    elseif sub(text, 48, 111) ~= sub(ARGV[i], 48, 111) then\n"
	"      text = sub(text, 1, 176)\n"
	"    elseif #text == 1024 then\n"
	"      text = call('GETRANGE', KEYS[i], '0', '-1')\n"
	"      room = room - #text\n"
	"    end\n"
	"  elseif rider_ms then\n"
	"    made = call('SET', KEYS[n + i], ARGV[n + i], 'PX', rider_ms, 'NX')\n"
	"    if not (made and made.ok) then outcome = 1 end\n"
	"  end\n" LIST_EXCEPTION "end\n"
	"return reply or serial\n";

/*
 * As in script.c, a record is written even if the server is above maxmemory.  When a record replaces a claim,
 * the script sends PUBLISH only if a duplicate is waiting.  A waiting duplicate marks the claim by making its
 * lease an odd number.
 */
static const char records[] =
	"#!lua flags=allow-oom\n"
	"local KEYS, ARGV, call, sub, byte = KEYS, ARGV, redis.pcall, string.sub, string.byte\n"
	"local n, reply = #KEYS\n"
	"local serial, keep_ms = ARGV[2 * n + 1], ARGV[2 * n + 2]\n"
	"if not serial then " SAMPLE_SCRIPT " end\n"
	"for i = 1, n do\n"
	"  local text, ttl, outcome = 0, 0\n"
	"  local head = call('GETRANGE', KEYS[i], '0', '151')\n"
	"  if #head < 152 or sub(head, 1, 39) ~= ARGV[n + i]\n"
	"      or not call('SET', KEYS[i], ARGV[i], 'PX', keep_ms).ok then\n"
	"    outcome = 6\n"
	"  elseif byte(head, 152) % 2 == 1 and sub(head, 41, 46) == 'locked' then\n"
	"    local told = call('PUBLISH', KEYS[i], '')\n"
	"    if type(told) == 'table' and told.err then outcome, text = 1, told.err end\n"
	"  end\n" LIST_EXCEPTION "end\n"
	"return reply or serial\n";

#define SIGNATURE "-- for the server "

_Static_assert(sizeof claims + sizeof SIGNATURE + INFO_VALUE_MAX <= BATCH_SCRIPT_MAX &&
                       sizeof records <= sizeof claims,
               "each script fits with any run_id");

void
idem_redis_batch_script_write(enum batch_kind kind, const char *run_id, char text[BATCH_SCRIPT_MAX])
{
	(void)snprintf(text, BATCH_SCRIPT_MAX, "%s" SIGNATURE "%s", kind == BATCH_CLAIMS ? claims : records,
	               run_id);
}
