/*
 * Notices that the process was frozen, as happens between requests on a serverless platform.  The network may
 * have dropped the connections meanwhile, without telling either side.  A call on such a connection would end
 * in doubt.  So after a freeze, calls wait until a connection has answered a ping, or was replaced.
 *
 * A jump of the monotonic clock or the wall clock counts as a freeze.  Both are needed, because the monotonic
 * clock stands still while a whole machine is paused.
 */
#include "../../base/clock.h"
#include "store.h"

#define TICK_MS 1000
/*
 * If a clock jumps by at least this much, the process is assumed to have been suspended.  A busy process can
 * see such a jump too, but that mistake only costs a ping.
 */
#define FROZEN_MS 2000

/*
 * Saves the monotonic time and the wall time.  Returns true if either has advanced by FROZEN_MS or more since
 * the last call.
 */
static bool
note_clocks(struct server_store *core)
{
	uint64_t now_ms = idem_server_store_read_clock_ms(core), unix_ms = idem_clock_ms(CLOCK_REALTIME);
	bool has_leapt =
		now_ms >= core->awake.at_ms + FROZEN_MS || unix_ms >= core->awake.unix_ms + FROZEN_MS;

	core->awake.at_ms = now_ms;
	core->awake.unix_ms = unix_ms;
	return has_leapt;
}

void
idem_server_store_notice_thaw(struct server_store *core)
{
	if (note_clocks(core))
		core->protocol->thaw(core);
}

static void
tick(struct idem_timer *timer)
{
	struct server_store *core = CONTAINER_OF(timer, struct server_store, awake.timer);

	idem_server_store_notice_thaw(core);
	idem_server_store_arm(core, timer, TICK_MS);
}

void
idem_server_store_watch_clocks(struct server_store *core)
{
	(void)note_clocks(core);
	core->awake.timer.fire = tick;
	idem_server_store_arm(core, &core->awake.timer, TICK_MS);
}
