/*
 * Lets simultaneous duplicates share one call to the server.
 *
 * A claim may follow an equal claim, its leader, as long as no byte of the leader has been sent.  The server
 * then reads the cell after both claims began, so no answer is older than its request.  A follower is not
 * sent.  It gets the leader's reply, or fails with the leader if that reply is lost.  If the leader wins the
 * lock, the follower finds that lock.  So a follower needs no more round trips than it would alone, and has
 * no extra way to fail.
 *
 * Duplicates that arrive one by one would each become a leader, and each fetch the response.  So while
 * BURST_LEADERS leaders of a cell await their reply, further claims are deferred.  They are sent as one claim
 * when a leader has its reply.
 */
#include <stdlib.h>
#include <string.h>

#include "ops.h"

#define BURST_LEADERS 4
/*
 * A claim is deferred for at most timeout_ms / DEFERRAL_DIVISOR, so that a slow server can still answer in
 * time.
 */
#define DEFERRAL_DIVISOR 10

/*
 * Tells whether the swap may share a reply with another claim for the same request.  Only a claim's first try
 * may do so, because a later try may be redirected, or be near its deadline.  With wait_replicas, nothing is
 * shared, because the script then checks whether an existing lock is the sender's own.
 */
static bool
may_share(const struct swap *swap)
{
	const struct idem_io *io = swap->base.io;

	return io->write.state == IDEM_LOCKED && idem_tag_is_zero(&io->expect) && io->want_payload &&
	       swap->base.again == 1 && swap->store->shared.uri.wait_replicas == 0;
}

static struct swap **
find_leader_entry(const struct swap *swap, struct link *link)
{
	return &link->leaders[swap->base.io->id.b[IDEM_ID_LEN - 1] % LEADERS];
}

/*
 * Returns the counter of pending claims for the swap's cell, or NULL while another cell uses that entry of
 * store->bursts.
 */
static struct burst *
find_burst(const struct swap *swap)
{
	const struct idem_id *id = &swap->base.io->id;
	struct burst *burst = &swap->store->bursts[id->b[IDEM_ID_LEN - 1]];

	return burst->leaders == 0 || memcmp(&burst->id, id, sizeof *id) == 0 ? burst : NULL;
}

void
idem_redis_share_lead(struct swap *swap, struct link *link)
{
	if (!may_share(swap))
		return;
	swap->leads = find_leader_entry(swap, link);
	*swap->leads = swap;
	swap->burst = find_burst(swap);
	if (swap->burst != NULL) {
		swap->burst->id = swap->base.io->id;
		swap->burst->leaders++;
	}
}

/*
 * Compares two claims, except for their tags and payloads.  Tags always differ.  Payloads can differ even
 * between duplicates, because they hold a request's id or are encrypted.
 */
static bool
is_equal_claim(const struct idem_io *one, const struct idem_io *other)
{
	const struct idem_cell *a = &one->write, *b = &other->write;

	return memcmp(&one->id, &other->id, sizeof one->id) == 0 &&
	       memcmp(&a->fingerprint, &b->fingerprint, sizeof a->fingerprint) == 0 &&
	       a->attempt == b->attempt && a->lease_ms == b->lease_ms && a->retain_ms == b->retain_ms;
}

/*
 * Copies the payload of a claim that duplicates share, because the claim's caller may cancel before they are
 * answered.  False: out of memory.
 */
static bool
keep_label(struct swap *leader)
{
	struct idem_bytes payload = leader->base.io->write.payload;

	if (leader->label != NULL || payload.len == 0)
		return true;
	leader->label = malloc(payload.len);
	if (leader->label == NULL)
		return false;
	memcpy(leader->label, payload.data, payload.len);
	return true;
}

bool
idem_redis_share_follow(struct swap *swap, struct link *link)
{
	struct swap *leader = *find_leader_entry(swap, link);

	swap->follows = leader != NULL && leader->base.io != NULL && may_share(swap) &&
	                leader->waits == swap->waits && is_equal_claim(leader->base.io, swap->base.io);
	if (swap->follows)
		swap->follows = keep_label(leader);
	if (!swap->follows)
		return false;
	swap->leaders_label = (struct idem_bytes){leader->label, leader->base.io->write.payload.len};
	swap->leaders_tag = leader->base.io->write.tag;
	swap->serial = leader->serial;
	swap->command.since_ms = leader->command.since_ms;
	swap->next_follower = leader->next_follower;
	leader->next_follower = swap;
	return true;
}

static void
end_deferral(struct idem_timer *timer)
{
	idem_server_store_schedule_turn(&CONTAINER_OF(timer, struct redis_store, deferral)->shared.core);
}

bool
idem_redis_share_defer(struct swap *swap)
{
	const struct burst *burst = find_burst(swap);
	const struct server_store *core = swap->base.core;
	struct idem_timer *timer = &swap->store->deferral;

	if (burst == NULL || burst->leaders < BURST_LEADERS || swap->was_deferred || !may_share(swap))
		return false;
	swap->was_deferred = true;
	timer->fire = end_deferral;
	if (!timer->armed)
		idem_server_store_arm(core, timer, core->options.timeout_ms / DEFERRAL_DIVISOR);
	return true;
}

void
idem_redis_share_close(struct link *link)
{
	memset(link->leaders, 0, sizeof link->leaders);
}

void
idem_redis_share_end(struct swap *swap)
{
	if (swap->leads != NULL && *swap->leads == swap)
		*swap->leads = NULL;
	swap->leads = NULL;
	if (swap->burst == NULL)
		return;
	swap->burst->leaders--;
	if (swap->burst->leaders == BURST_LEADERS - 1)
		idem_server_store_schedule_turn(swap->base.core);
	swap->burst = NULL;
}
