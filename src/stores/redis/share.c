/*
 * Simultaneous duplicates share one call to the server.
 *
 * A claim may follow an equal one, its leader, of which no byte has been written yet.  The server then reads
 * the cell after both began, so a cell that the leader finds is a current answer for both.  After any other
 * reply each follower is sent by itself.
 */
#include <string.h>

#include "layout.h"

/* With wait_replicas, what the script writes for a cell that it finds depends on who asks. */
static bool
may_share(const struct swap *swap)
{
	const struct idem_io *io = swap->base.io;

	return io->write.state == IDEM_LOCKED && idem_tag_is_zero(&io->expect) && io->want_payload &&
	       swap->base.again == 1 && swap->store->hub.uri.wait_replicas == 0;
}

void
idem_redis_share_lead(struct swap *swap, struct link *link)
{
	if (!may_share(swap))
		return;
	swap->leads = &link->leaders[swap->base.io->id.b[IDEM_ID_LEN - 1] % LEADERS];
	*swap->leads = swap;
}

bool
idem_redis_share_follow(struct swap *swap, struct link *link)
{
	const struct idem_io *io = swap->base.io;
	struct swap *leader = link->leaders[io->id.b[IDEM_ID_LEN - 1] % LEADERS];
	const struct idem_io *other = leader != NULL ? leader->base.io : NULL;

	if (other == NULL || memcmp(&other->id, &io->id, sizeof io->id) != 0 ||
	    memcmp(&other->write.fingerprint, &io->write.fingerprint, sizeof io->write.fingerprint) != 0 ||
	    !may_share(swap))
		return false;
	swap->next_follower = leader->followers;
	leader->followers = swap;
	return true;
}

void
idem_redis_share_close(struct link *link)
{
	memset(link->leaders, 0, sizeof link->leaders);
}

struct swap *
idem_redis_share_end(struct swap *swap)
{
	struct swap *followers = swap->followers;

	if (swap->leads != NULL && *swap->leads == swap)
		*swap->leads = NULL;
	swap->leads = NULL;
	swap->followers = NULL;
	return followers;
}
