/* Sends the requests of a plan, and records what happened. */
#include "check/trial.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "check/clock.h"
#include "check/redirect.h"
#include "check/unique.h"

#define REPEATS_MAX 3
#define PAUSE_MIN_MS 250
#define PAUSE_MAX_MS 10000
/* An API that answers sooner leaves no time to hang up in mid-execution. */
#define SLOW_ENOUGH_MS 6

/* ---- sending ---- */

static struct request
with_key(const struct trial *trial, const struct request *variant, const char *key, const char *call_id)
{
	const struct plan *plan = trial->plan;
	struct request request = *variant;

	request_set(&request, plan->key_place,
	            key != NULL && plan->key_is_quoted ? pool_printf("\"%s\"", key) : key);
	if (plan->options->terms.first_sent.name != NULL && !trial->fixed_key)
		request_set(&request, plan->options->terms.first_sent, key != NULL ? trial->date : NULL);
	if (plan->is_json_rpc)
		request_set(&request, (struct place){PLACE_JSON, "/id"}, call_id);
	return request;
}

/*
 * Returns the operation's name, which determines the value of {{unique}}. Each request without a key is a
 * separate operation, and gets a random name.
 */
static const char *
operation_of(const struct trial *trial, const struct step *step)
{
	if (step->operation != NULL)
		return step->operation;
	return step->key != NULL ? step->key : plan_new_key(trial->plan);
}

/* Every request passes here, so that the announced limit holds whatever the API answers. */
static void
send_copies(struct trial *trial, struct step *step, const struct request *variant, size_t count,
            uint64_t hang_up_ms)
{
	struct reply *replies = &step->replies[step->count];
	struct request requests[RACERS];
	struct request filled = *variant;
	const char *call_ids[RACERS], *operation = operation_of(trial, step);

	if (trial->plan->options->has_unique)
		unique_fill(&filled, operation);
	step->count += count;
	step->executions = NOT_COUNTED;
	for (size_t i = 0; i < count; i++) {
		call_ids[i] = pool_printf("%zu", 1001 + trial->sent + i);
		requests[i] = with_key(trial, &filled, step->key, call_ids[i]);
		replies[i] = (struct reply){.error = "it was not sent"};
	}
	if (trial->sent + count > trial->plan->limit || clock_interrupted() != 0)
		return;
	if (isatty(STDERR_FILENO) != 0) {
		(void)fprintf(stderr, "\r\033[Krequest %zu of at most %u ", trial->sent + count,
		              trial->plan->limit);
		(void)fflush(stderr);
	}
	http_send(&trial->plan->options->transport, requests, count, hang_up_ms, replies);
	for (size_t i = 0; i < count; i++) {
		const char *id = fields_value(&replies[i].fields, "/id");

		if (trial->plan->options->has_unique)
			unique_remove(&replies[i], operation);
		replies[i].undone = terms_say_undone(&trial->plan->options->terms, &replies[i]);
		replies[i].detour = redirect_detour(&trial->baseline, variant->url, &replies[i]);
		trial->sent += replies[i].sent;
		step->stale_id |= trial->plan->is_json_rpc && id != NULL && strcmp(id, call_ids[i]) != 0;
	}
}

/*
 * Whether the reply means "try again later".  Any request may meet a rate limit, and a retry may also find
 * its first request still running.
 */
static bool
says_later(const struct trial *trial, const struct reply *reply, bool is_retry)
{
	return reply->status == 429 ||
	       (is_retry && reply->status != 0 && !is_accepted(&trial->baseline, reply) &&
	        (reply->status == 409 || reply->status == 425 || reply->status >= 500 ||
	         reply->status / 100 == 2 || reply->retry_after_ms > 0));
}

/* Adds one reply to the step, and waits and repeats as a client would. */
static const struct reply *
send_one(struct trial *trial, struct step *step, const struct request *variant, bool is_retry)
{
	const struct reply *reply = &step->replies[step->count];
	uint64_t pause_ms = PAUSE_MIN_MS + trial->first.replies[0].work_ms;

	send_copies(trial, step, variant, 1, NO_HANG_UP);
	for (int i = 0; i < REPEATS_MAX && trial->spare > 0 && says_later(trial, reply, is_retry) &&
	                reply->retry_after_ms <= PAUSE_MAX_MS;
	     i++) {
		clock_sleep(reply->retry_after_ms > pause_ms << i ? reply->retry_after_ms : pause_ms << i);
		trial->spare--;
		step->count--;
		send_copies(trial, step, variant, 1, NO_HANG_UP);
	}
	return reply;
}

static int
accepted_count(const struct trial *trial, const struct step *step)
{
	int count = 0;

	for (size_t i = 0; i < step->count; i++)
		count += is_accepted(&trial->baseline, &step->replies[i]);
	return count;
}

static void
count_step(struct trial *trial, struct step *step, int expected)
{
	step->executions = effects_step(&trial->effects, expected, (int)step->count);
	/* If the request had an effect, its redirect is a success, wherever it leads. */
	if (step->count == 1 && step->executions > 0)
		step->replies[0].detour = DETOUR_NONE;
}

int
trial_executions(const struct trial *trial, const struct step *step)
{
	return trial->effects.trouble == NULL && step->count > 0 ? step->executions : NOT_COUNTED;
}

/* ---- the steps ---- */

static void
try_new_key(struct trial *trial, struct step *step, const struct request *variant)
{
	step->key = plan_new_key(trial->plan);
	count_step(trial, step, is_accepted(&trial->baseline, send_one(trial, step, variant, false)));
}

static bool
try_first(struct trial *trial)
{
	const struct plan *plan = trial->plan;
	struct step *first = &trial->first;
	const struct reply *reply = first->replies;

	first->key = plan_new_key(plan);
	if (is_refused(&trial->baseline, send_one(trial, first, &plan->options->request, false)) &&
	    plan->key_may_be_signed) {
		trial->fixed_key = true;
		*first = (struct step){.key = plan->pasted_key};
		(void)send_one(trial, first, &plan->options->request, false);
	}
	if (accepted_count(trial, first) == 0 && reply->status != 302 && reply->status != 303)
		return false;
	trial->baseline.first_key = first->key;
	trial->effects.late = reply->status == 202;
	count_step(trial, first, 1);
	/*
	 * With --count, a redirect or a reported error is a success only if the count shows an effect.  A
	 * plain success is trusted even if the count did not rise, because the --count command is then
	 * probably wrong.
	 */
	if (plan->options->count_command != NULL && first->executions == NOT_COUNTED &&
	    (reply->status / 100 == 3 || reports_error(reply)))
		return false;
	return is_accepted(&trial->baseline, reply);
}

static void
try_retry(struct trial *trial, struct step *step, const struct request *variant)
{
	step->key = trial->first.key;
	(void)send_one(trial, step, variant, true);
	count_step(trial, step, 0);
}

/*
 * Sends the first key as another caller.  Then sends a new key, but only if the verdict depends on it,
 * because that request may have a real effect.
 */
static void
try_caller(struct trial *trial, struct variant *steps, const struct request *variant)
{
	const struct baseline *baseline = &trial->baseline;
	int owed = trial->effects.owed;
	const struct reply *reply;
	struct likeness like;
	bool accepted;

	steps->reused.key = trial->first.key;
	reply = send_one(trial, &steps->reused, variant, false);
	accepted = is_accepted(baseline, reply);
	like = compare(baseline, baseline->first, reply);
	count_step(trial, &steps->reused, accepted && !reply->marked && like.kind != LIKE_SAME);
	/*
	 * The two callers' responses may be equal just because both requests had the same {{unique}} value.
	 * To test this, give the next request (steps->fresh) a new key, but the {{unique}} value of
	 * trial->second.
	 */
	if (like.kind == LIKE_SAME && steps == &trial->other_caller)
		steps->fresh.operation = trial->second.key;
	if (accepted ? steps->reused.executions <= 0 && like.kind != LIKE_DIFFERENT
	             : steps != &trial->anonymous && is_refused(baseline, reply))
		try_new_key(trial, &steps->fresh, variant);
	/*
	 * Stop expecting effects of these requests that --count has not shown, because it may cover only the
	 * first caller's account.  Keep expecting them if this API's effects come late.
	 */
	if (!trial->effects.late)
		trial->effects.owed = owed;
}

static void
try_other_body(struct trial *trial)
{
	struct variant *steps = &trial->other_body;
	const struct request *variant = &trial->plan->other_body;
	const struct reply *reply;

	steps->reused.key = trial->first.key;
	reply = send_one(trial, &steps->reused, variant, false);
	steps->reused.executions = effects_any(&trial->effects);
	steps->fresh.key = plan_new_key(trial->plan);
	if (is_refused(&trial->baseline, reply))
		(void)send_one(trial, &steps->fresh, variant, false);
}

/* Sends the request twice, or only once if the API refuses it. */
static void
try_twice(struct trial *trial, struct step *step, const char *key)
{
	const struct request *request = &trial->plan->options->request;
	int accepted;

	step->key = key;
	if (!is_refused(&trial->baseline, send_one(trial, step, request, false)))
		(void)send_one(trial, step, request, false);
	accepted = accepted_count(trial, step);
	count_step(trial, step, key == NULL ? accepted : accepted > 0);
}

static const char *
malformed_key(const struct plan *plan)
{
	const char *key = plan_new_key(plan);

	return pool_printf("%s%0*d", key,
	                   strlen(key) < MALFORMED_KEY_LEN ? MALFORMED_KEY_LEN - (int)strlen(key) : 1, 0);
}

/*
 * Sends a request with a new key, and hangs up after after_ms.  Returns false if the response came before the
 * hang-up.
 */
static bool
hang_up(struct trial *trial, uint64_t after_ms)
{
	struct step *step = &trial->hang_up;

	*step = (struct step){.key = plan_new_key(trial->plan)};
	trial->hang_up_ms = after_ms;
	send_copies(trial, step, &trial->plan->options->request, 1, after_ms);
	if (!step->replies[0].hung_up)
		count_step(trial, step, accepted_count(trial, step));
	return step->replies[0].hung_up;
}

/*
 * Hangs up a third of the way through an execution, and retries halfway through.  At that point the API may
 * have released the key, but has not stored a response yet.  If the API is too fast for this timing, hangs up
 * at once, and relies on --count to show that the API did not simply drop the request.
 */
static void
try_hang_up(struct trial *trial)
{
	const struct baseline *baseline = &trial->baseline;
	const struct request *request = &trial->plan->options->request;
	uint64_t work_ms = baseline->first->work_ms;
	struct step *retries = &trial->after_hang_up;
	bool counted = false;

	if (is_accepted(baseline, baseline->second) && baseline->second->work_ms < work_ms)
		work_ms = baseline->second->work_ms;
	if (work_ms >= SLOW_ENOUGH_MS && hang_up(trial, work_ms / 3)) {
		clock_sleep(work_ms / 6);
	} else if (hang_up(trial, 0)) {
		/*
		 * Preserve effects.late: an effect that comes after a hang-up does not show that effects come
		 * after responses.
		 */
		bool late = trial->effects.late;

		clock_sleep(2 * SLOW_ENOUGH_MS);
		count_step(trial, &trial->hang_up, 1);
		trial->effects.late = late;
		/*
		 * If the request had no effect, expect one from the retry, which shows whether the key can
		 * still be used.
		 */
		counted = trial->hang_up.executions != 0;
	} else {
		return;
	}
	retries->key = trial->hang_up.key;
	if (is_accepted(baseline, send_one(trial, retries, request, true))) {
		clock_sleep(work_ms / 2);
		(void)send_one(trial, retries, request, true);
	}
	retries->executions = effects_step(&trial->effects, !counted, (int)retries->count + !counted);
}

static void
try_race(struct trial *trial)
{
	struct step *step = &trial->race;

	step->key = plan_new_key(trial->plan);
	send_copies(trial, step, &trial->plan->options->request, RACERS, NO_HANG_UP);
	count_step(trial, step, accepted_count(trial, step) > 0);
}

static bool
wanted(const struct trial *trial, enum rule rule)
{
	return trial->plan->omitted[rule] == NULL && !trial->fixed_key && clock_interrupted() == 0;
}

bool
trial_send(struct trial *trial, const struct plan *plan)
{
	const struct request *request = &plan->options->request;

	trial->plan = plan;
	trial->date = clock_http_date();
	trial->spare = SPARE_REQUESTS;
	trial->baseline = (struct baseline){.first = trial->first.replies, .second = trial->second.replies};
	if (!try_first(trial))
		return false;
	if (wanted(trial, RULE_NEW_KEY))
		try_new_key(trial, &trial->second, request);
	try_retry(trial, &trial->retry, request);
	if (trial->retry.executions == 0 && accepted_count(trial, &trial->retry) > 0)
		trial->baseline.replay = trial->retry.replies;
	if (wanted(trial, RULE_RENEWED))
		try_retry(trial, &trial->renewed, &plan->renewed);
	if (wanted(trial, RULE_NO_CREDENTIALS))
		try_caller(trial, &trial->anonymous, &plan->anonymous);
	if (wanted(trial, RULE_OTHER_CALLER))
		try_caller(trial, &trial->other_caller, &plan->other_caller);
	if (wanted(trial, RULE_MISSING_KEY))
		try_twice(trial, &trial->missing, NULL);
	if (wanted(trial, RULE_MALFORMED_KEY))
		try_twice(trial, &trial->malformed, malformed_key(plan));
	if (wanted(trial, RULE_HANG_UP))
		try_hang_up(trial);
	/* Send the simultaneous duplicates near the end, because a burst may use up a rate limit. */
	if (wanted(trial, RULE_RACE))
		try_race(trial);
	effects_end(&trial->effects);
	/*
	 * Send the first key with a changed body last, because that may overwrite the first record, and may
	 * raise the count by a different amount.
	 */
	if (wanted(trial, RULE_OTHER_BODY))
		try_other_body(trial);
	if (trial->effects.trouble != NULL)
		trial->baseline.replay = NULL;
	return clock_interrupted() == 0;
}
