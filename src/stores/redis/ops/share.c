/*
 * Simultaneous duplicates share one call to the server.
 *
 * A claim may follow an equal one, its leader, of which no byte has been written yet.  The server then reads
 * the cell after both began, so no answer is older than its request.  A follower takes its leader's reply,
 * or the loss of it, as its own, except that it finds the lock that its leader has won.  So it needs no more
 * round trips than it would alone, and fails in no other way.
 */
#include <string.h>

#include "ops.h"

/*
 * Tells whether the swap may lead or follow.  Only a claim's first try may: a later one may be redirected, or
 * be near its deadline.  With wait_replicas none may, because the script's handling of an existing cell
 * depends on the claim's owner.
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

void
idem_redis_share_lead(struct swap *swap, struct link *link)
{
	if (!may_share(swap))
		return;
	swap->leads = find_leader_entry(swap, link);
	*swap->leads = swap;
}

static bool
differs_only_in_tag(const struct idem_io *one, const struct idem_io *other)
{
	const struct idem_cell *a = &one->write, *b = &other->write;

	return memcmp(&one->id, &other->id, sizeof one->id) == 0 &&
	       memcmp(&a->fingerprint, &b->fingerprint, sizeof a->fingerprint) == 0 &&
	       a->attempt == b->attempt && a->lease_ms == b->lease_ms && a->retain_ms == b->retain_ms &&
	       a->payload.len == b->payload.len &&
	       (a->payload.len == 0 || memcmp(a->payload.data, b->payload.data, a->payload.len) == 0);
}

bool
idem_redis_share_follow(struct swap *swap, struct link *link)
{
	struct swap *leader = *find_leader_entry(swap, link);

	swap->follows = leader != NULL && leader->base.io != NULL && may_share(swap) &&
	                leader->waits == swap->waits && differs_only_in_tag(leader->base.io, swap->base.io);
	if (!swap->follows)
		return false;
	swap->leaders_tag = leader->base.io->write.tag;
	swap->serial = leader->serial;
	swap->command.since_ms = leader->command.since_ms;
	swap->next_follower = leader->next_follower;
	leader->next_follower = swap;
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
}
