/*
 * Ends a compare-and-swap, which may have to wait for replicas.
 *
 * With wait_replicas, one WAIT follows all swaps that were sent in one turn of the event loop.  If the caller
 * will act on a result, it gets that result only after the WAIT.  This applies to writes, and also to cells
 * that were only read: such a cell may come from a write whose answer was lost.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "ops.h"

void
idem_redis_swap_finish(struct swap *swap, int status)
{
	swap->end = SWAP_ANSWERED;
	if (swap->attached)
		idem_server_store_answer(&swap->base, status);
	else
		idem_server_store_finish(&swap->base, status);
}

/* Answers, queues or frees a swap that expects no more replies. */
static void
conclude(struct swap *swap, bool replicated)
{
	const struct idem_io *io = swap->base.io;

	if (io == NULL) {
		free(swap); /* the caller has its answer already, or has cancelled */
	} else if (swap->end == SWAP_AGAIN) {
		idem_server_store_queue(&swap->base);
		idem_server_store_schedule_turn(swap->base.core);
	} else if (replicated) {
		idem_redis_witness_add(swap->sent_on->base.user_data, &swap->base);
		idem_server_store_finish(&swap->base, IDEM_OK);
	} else {
		idem_server_store_finish(&swap->base, io->applied ? IDEM_E_INDOUBT : IDEM_E_UNAVAILABLE);
	}
}

void
idem_redis_swap_settle(struct swap *swap, enum swap_end end)
{
	swap->end = end;
	if (!swap->attached)
		conclude(swap, true);
}

/* ---- WAIT ---- */

struct await {
	struct command command;
	struct node *node;
	struct swap *swaps;
	bool patient;
};

static void
conclude_all(struct swap *swaps, bool replicated)
{
	struct swap *next;

	for (; swaps != NULL; swaps = next) {
		next = swaps->next_unwaited;
		swaps->attached = false;
		if (replicated && swaps->end == SWAP_HELD && swaps->base.io != NULL)
			idem_redis_mark(swaps->sent_on, (struct idem_bytes){swaps->name, swaps->name_len},
			                swaps->base.io->applied ? &swaps->base.io->write
			                                        : &swaps->base.io->seen);
		conclude(swaps, replicated);
	}
}

static void
handle_wait_reply(struct command *command, const redisReply *reply)
{
	struct await *await = CONTAINER_OF(command, struct await, command);
	struct topology *topology = await->node->topology;
	struct redis_shared *shared = topology->shared;
	struct swap *swaps = await->swaps;
	bool enough = reply != NULL && reply->type == REDIS_REPLY_INTEGER &&
	              reply->integer >= (long long)shared->uri.wait_replicas;

	if (await->patient) {
		await->node->patient_waits--;
		await->node->lacks_replicas = reply != NULL && !enough;
	}
	free(await);
	if (enough)
		idem_recovered(&shared->core.reporter, TROUBLE_REPLICAS,
		               "enough replicas acknowledge writes again");
	else if (reply != NULL && reply->type == REDIS_REPLY_INTEGER)
		idem_report(&shared->core.reporter, TROUBLE_REPLICAS,
		            "%lld replicas have acknowledged a write, but wait_replicas wants %u: keys are "
		            "refused until enough replicas do",
		            reply->integer, shared->uri.wait_replicas);
	else if (reply != NULL)
		idem_report(&shared->core.reporter, TROUBLE_RIGHTS, "WAIT: %s",
		            reply->str != NULL ? reply->str : "?");
	if (!enough)
		idem_redis_route_refresh(topology);
	conclude_all(swaps, enough);
}

bool
idem_redis_replicas_await(struct link *link)
{
	struct node *node = link->base.user_data;
	const struct redis_uri *uri = &node->shared->uri;
	char count[16], ms[24];
	struct idem_bytes words[] = {{"WAIT", 4}, {count, 0}, {ms, 0}};
	/*
	 * A WAIT blocks its connection.  So while replicas are missing, only one WAIT per node is "patient"
	 * and waits the full time.  The other WAITs last 1 ms, which keeps their connections free for
	 * replays.
	 */
	bool patient = !node->lacks_replicas || node->patient_waits == 0;
	struct await *await;

	if (link->unwaited == NULL)
		return true;
	words[1].len = (size_t)snprintf(count, sizeof count, "%u", uri->wait_replicas);
	words[2].len = (size_t)snprintf(ms, sizeof ms, "%" PRIu64, patient ? uri->wait_ms : 1);
	await = calloc(1, sizeof *await);
	if (await == NULL)
		return false; /* the caller then fails the link, so that its swaps do not wait forever */
	await->node = node;
	await->patient = patient;
	await->command.replied = handle_wait_reply;
	await->swaps = link->unwaited;
	if (idem_redis_send(link, &await->command, 3, words) != IDEM_OK) {
		free(await);
		return false;
	}
	node->patient_waits += patient;
	link->unwaited = NULL;
	return true;
}

void
idem_redis_replicas_abandon(struct link *link)
{
	struct swap *swaps = link->unwaited;

	link->unwaited = NULL;
	conclude_all(swaps, false);
}
