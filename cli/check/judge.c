/* Draws a verdict from a trial. */
#include "check/judge.h"

#include <inttypes.h>
#include <string.h>

#define FINDING(which, ...) ((struct finding){.verdict = (which), .evidence = pool_printf(__VA_ARGS__)})

/* What is known about one step and its first reply. */
struct facts {
	const struct reply *reply;
	const char *got;
	bool accepted, refused, denied;
	int executions;
	struct likeness like; /* compared with the first response */
};

const char *
reply_text(const struct trial *trial, const struct reply *reply)
{
	if (reply->status == 0)
		return pool_printf("no response (%s)", reply->error);
	if (reply->detour != DETOUR_NONE)
		return pool_printf("%u to %s", reply->status,
		                   reply->detour == DETOUR_LOGIN ? "a login page"
		                                                 : "a page that does not show the result");
	return pool_printf("%u%s", reply->status,
	                   reply->status == 429 ? " (rate limit)"
	                   : reply->status / 100 == 2 && !is_accepted(&trial->baseline, reply)
	                           ? " with an error"
	                           : "");
}

/*
 * Whether the API denied access.  That may have nothing to do with the key: credentials may expire during a
 * run, and some rate limits answer 403.
 */
static bool
is_denied(const struct reply *reply)
{
	return reply->status == 401 || reply->status == 403 || reply->detour == DETOUR_LOGIN;
}

static struct facts
facts_of(const struct trial *trial, const struct step *step)
{
	const struct baseline *baseline = &trial->baseline;
	const struct reply *reply = &step->replies[0];

	return (struct facts){reply,
	                      reply_text(trial, reply),
	                      is_accepted(baseline, reply),
	                      is_refused(baseline, reply),
	                      is_denied(reply),
	                      trial_executions(trial, step),
	                      compare(baseline, baseline->first, reply)};
}

/*
 * Trusts the count over the responses, because a new identifier in a response need not mean a new execution.
 */
static bool
was_executed(const struct facts *facts)
{
	return facts->executions > 0 ||
	       (facts->executions == NOT_COUNTED && facts->like.kind == LIKE_DIFFERENT);
}

static const char *
proof(const struct facts *facts)
{
	return facts->executions > 0 ? "the count rose" : pool_printf("a new %s", facts->like.where);
}

/* Returns the name of a field in which two of the step's responses name different resources, or NULL. */
static const char *
difference_in(const struct trial *trial, const struct step *step)
{
	for (size_t i = 0; i < step->count; i++)
		for (size_t j = 0; j < i; j++) {
			struct likeness like =
				compare(&trial->baseline, &step->replies[j], &step->replies[i]);

			if (like.kind == LIKE_DIFFERENT)
				return like.where;
		}
	return NULL;
}

/*
 * Whether any of the simultaneous duplicates in trial->race succeeded.  They are sent near the end of the
 * check with a new key, so a success shows that an earlier 500 was not an outage.
 */
static bool
still_works(const struct trial *trial)
{
	for (size_t i = 0; i < trial->race.count; i++)
		if (is_accepted(&trial->baseline, &trial->race.replies[i]))
			return true;
	return false;
}

static struct finding
breach(const char *evidence, const char *wanted)
{
	struct finding finding = FINDING(FAILED, "%s, but %s", evidence, wanted);

	finding.has_own_cause = true;
	return finding;
}

/*
 * The API refused the request, so the check passes, unless the contract requires a different status or body.
 */
static struct finding
refusal(const struct trial *trial, const char *what, const struct facts *facts, enum idem_problem_code code)
{
	const char *wanted = terms_breach(&trial->plan->options->terms, code, facts->reply);
	const char *evidence = pool_printf("%s was refused with %s", what, facts->got);

	return wanted != NULL ? breach(evidence, wanted) : FINDING(PASSED, "%s", evidence);
}

/*
 * Makes the finding inconclusive if "kept" is not NULL.  "kept" names a credential that --renewed or
 * --other-caller did not replace, and the API may identify the caller by that credential.
 */
static struct finding
unless_kept(struct finding finding, const char *kept, const char *option)
{
	return kept == NULL ? finding
	                    : FINDING(UNTOLD,
	                              "%s, but it still had the first request's %s; use %s to replace that "
	                              "header too",
	                              finding.evidence, kept, option);
}

/* ---- one key, one execution ---- */

static struct finding
judge_new_key(const struct trial *trial)
{
	struct facts facts = facts_of(trial, &trial->second);

	if (!facts.accepted)
		return FINDING(
			UNTOLD,
			"the request got %s with a second key; check a request that can succeed many times%s",
			facts.got, facts.denied ? "" : ", with {{unique}} in each name that must be new");
	if (was_executed(&facts))
		return FINDING(PASSED, "a second key%s got %s and was executed: %s",
		               trial->plan->options->has_unique ? ", with a new {{unique}}," : "", facts.got,
		               proof(&facts));
	if (facts.reply->marked)
		return FINDING(FAILED, "a second key got %s, marked as a replay", facts.got);
	return FINDING(UNTOLD, "a second key got %s, but %s", facts.got,
	               facts.executions == 0 ? "had no effect" : "its response does not show an execution");
}

static struct finding
judge_repeat(const struct trial *trial, const struct step *step, const char *what)
{
	struct facts facts = facts_of(trial, step);

	if (was_executed(&facts))
		return FINDING(FAILED, "%s got %s and was executed again: %s", what, facts.got,
		               proof(&facts));
	if (facts.executions == 0 && step == &trial->renewed && says_caller_changed(facts.reply))
		return FINDING(PASSED, "%s had no effect, but got %s (caller-changed) instead of the result",
		               what, facts.got);
	if (!facts.accepted && (step != &trial->retry || !facts.refused || facts.denied))
		return FINDING(UNTOLD, "%s got %s", what, facts.got);
	if (facts.executions == 0)
		return FINDING(PASSED, "%s got %s and had no effect", what, facts.got);
	return FINDING(UNTOLD, "%s got %s%s; executions were not counted", what, facts.got,
	               facts.like.kind == LIKE_SAME ? pool_printf(" with the first %s", facts.like.where)
	                                            : "");
}

static struct finding
judge_retry(const struct trial *trial)
{
	return judge_repeat(trial, &trial->retry, "the retry");
}

static struct finding
judge_renewed(const struct trial *trial)
{
	struct finding finding = judge_repeat(trial, &trial->renewed, "the retry with --renewed");

	return finding.verdict == PASSED ? unless_kept(finding, trial->plan->kept_by_renewed, "--renewed")
	                                 : finding;
}

static struct finding
judge_replay(const struct trial *trial)
{
	const struct terms *terms = &trial->plan->options->terms;
	struct facts facts = facts_of(trial, &trial->retry);
	const char *mark = facts.reply->marked ? ", marked as a replay" : "";
	struct baseline unlearned = trial->baseline;

	/*
	 * Compare without baseline.replay, which is this same retry and would make all its differences count
	 * as volatile.
	 */
	unlearned.replay = NULL;
	if (facts.like.kind != LIKE_SAME)
		facts.like = compare(&unlearned, unlearned.first, facts.reply);
	/*
	 * Some APIs refuse a retry as a way of saying that the request is done.  Such a refusal fails the
	 * check only if a contract is selected, because every contract forbids it.
	 */
	if ((facts.reply->status == 500 && still_works(trial)) ||
	    (facts.refused && !facts.denied && terms->name != NULL && trial->baseline.first->status != 202))
		return FINDING(FAILED, "the retry got %s instead of the first result", facts.got);
	if (!facts.accepted)
		return FINDING(UNTOLD, "the retry got %s instead of the first result", facts.got);
	if (trial->retry.stale_id)
		return FINDING(
			FAILED,
			"the response to the retry has another call's id, so a JSON-RPC client ignores it");
	if (facts.like.kind == LIKE_SAME)
		return FINDING(PASSED, "the retry got %s with the first %s%s", facts.got, facts.like.where,
		               mark);
	if (was_executed(&facts) && facts.like.kind != LIKE_CONSTANT)
		return FINDING(FAILED, "the retry got %s with another %s", facts.got, facts.like.where);
	if (facts.like.kind == LIKE_CONSTANT && (facts.executions == 0 || facts.reply->marked))
		return FINDING(PASSED, "the retry got %s with an equal %s%s", facts.got, facts.like.where,
		               mark);
	if (facts.like.kind == LIKE_CONSTANT)
		return FINDING(UNTOLD, "the retry got %s with an equal %s, as a second execution might",
		               facts.got, facts.like.where);
	if (facts.executions == 0 && terms->events)
		return FINDING(PASSED, "the retry was acknowledged with %s", facts.got);
	return FINDING(UNTOLD, "the retry got %s with another %s, which may be volatile%s", facts.got,
	               facts.like.where, mark);
}

/* "1 x 201, 4 x 409" */
static const char *
statuses_of(const struct step *step)
{
	const char *text = "";

	for (size_t i = 0; i < step->count; i++) {
		unsigned status = step->replies[i].status;
		size_t earlier = 0, all = 0;

		for (size_t j = 0; j < step->count; j++) {
			all += step->replies[j].status == status;
			earlier += j < i && step->replies[j].status == status;
		}
		if (earlier == 0)
			text = pool_printf("%s%s%zu x %s", text, i > 0 ? ", " : "", all,
			                   status != 0 ? pool_printf("%u", status) : "no response");
	}
	return text;
}

/*
 * Compares the step's successful responses in pairs, and returns the least alike result.  Skips 202s and
 * acknowledgements of webhooks, which promise no result.
 */
static struct likeness
worst_likeness(const struct trial *trial, const struct step *step)
{
	struct likeness worst = {.kind = LIKE_SAME};

	for (const struct reply *a = step->replies; a < step->replies + step->count; a++)
		for (const struct reply *b = step->replies; b < a && !trial->plan->options->terms.events;
		     b++) {
			struct likeness like = compare(&trial->baseline, a, b);

			if (a->status == 202 || b->status == 202 || !is_accepted(&trial->baseline, a) ||
			    !is_accepted(&trial->baseline, b))
				continue;
			if (like.kind == LIKE_DIFFERENT ||
			    (like.kind == LIKE_UNCLEAR && worst.kind != LIKE_DIFFERENT))
				worst = like;
		}
	return worst;
}

static struct finding
judge_race(const struct trial *trial)
{
	const struct step *step = &trial->race;
	const char *what = pool_printf("%zu duplicates at once (%s)", step->count, statuses_of(step));
	const char *difference = difference_in(trial, step), *wanted = NULL;
	int executions = trial_executions(trial, step), raced = 0, accepted = 0;
	struct likeness worst = worst_likeness(trial, step);

	if (executions > 1)
		return FINDING(FAILED, "%s were executed %d times", what, executions);
	if (executions == NOT_COUNTED && difference != NULL)
		return FINDING(FAILED, "%s were executed more than once: their %s differs", what, difference);
	for (const struct reply *reply = step->replies; reply < step->replies + step->count; reply++) {
		/*
		 * Count a 500 as a refusal, because a unique index often rejects the later duplicates that
		 * way.
		 */
		bool refused =
			(is_refused(&trial->baseline, reply) && !is_denied(reply)) || reply->status == 500;

		accepted += is_accepted(&trial->baseline, reply);
		raced += reply->raced && (is_accepted(&trial->baseline, reply) || refused);
		if (wanted == NULL && refused)
			wanted = terms_breach(&trial->plan->options->terms, IDEM_PROBLEM_IN_PROGRESS, reply);
	}
	if (accepted == 0 || executions == 0)
		return FINDING(UNTOLD, "of %s, none %s", what, accepted == 0 ? "succeeded" : "had an effect");
	if (wanted != NULL)
		return breach(pool_printf("some of %s were refused", what), wanted);
	if (raced < 2)
		return FINDING(UNTOLD, "of %s, no two were handled at the same time", what);
	if (executions == NOT_COUNTED)
		return FINDING(UNTOLD,
		               "%s showed no second result, but that does not prove one execution, because "
		               "executions were not counted",
		               what);
	if (worst.kind == LIKE_DIFFERENT)
		return breach(
			pool_printf("%s were executed once", what),
			pool_printf("their successful responses did not all have the same %s", worst.where));
	if (worst.kind == LIKE_UNCLEAR)
		return FINDING(UNTOLD, "%s were executed once, but not all got the same %s", what,
		               worst.where);
	return FINDING(PASSED, "%s were executed once", what);
}

/*
 * Whether later retries will get this answer too.  A 409 or 503 may change, because the API's lock on the key
 * may still expire.
 */
static bool
is_final(const struct trial *trial, const struct reply *reply)
{
	return reply->marked || reply->status == 499 || reply->status == 500 ||
	       (is_accepted(&trial->baseline, reply) && reply->status != 202);
}

static struct finding
judge_hang_up(const struct trial *trial)
{
	const struct step *retries = &trial->after_hang_up;
	const struct reply *lost = &trial->hang_up.replies[0];
	int before = trial_executions(trial, &trial->hang_up), executions = trial_executions(trial, retries);
	const char *difference = difference_in(trial, retries), *what;

	if (!lost->hung_up)
		return FINDING(UNTOLD, "the request got %s before its client could hang up",
		               reply_text(trial, lost));
	what = pool_printf("the client hung up %s, and its retry got %s",
	                   trial->hang_up_ms > 0 ? pool_printf("after %" PRIu64 " ms", trial->hang_up_ms)
	                                         : "at once",
	                   reply_text(trial, retries->replies));
	executions += before > 0 ? before : 0;
	if (executions > 1)
		return FINDING(FAILED, "%s: %zu requests were executed %d times", what, 1 + retries->count,
		               executions);
	if (executions == NOT_COUNTED && difference != NULL)
		return FINDING(FAILED, "%s; a second retry got a new %s", what, difference);
	/*
	 * Report a lost operation only if the later requests in trial->race had an effect.  Otherwise the API
	 * may just have been down or, say, out of stock.
	 */
	if (executions == 0 && is_final(trial, retries->replies) && trial_executions(trial, &trial->race) > 0)
		return breach(what,
		              "neither had an effect, so the operation is lost; the API must finish the work "
		              "after a hang-up, or release the key of work that was cancelled");
	if (!is_accepted(&trial->baseline, retries->replies))
		return FINDING(UNTOLD, "%s", what);
	if (before == 0)
		return FINDING(UNTOLD, "a request whose client hung up at once had no effect, and the API "
		                       "answers too fast to test a later hang-up");
	if (executions == 1)
		return FINDING(PASSED, "%s: executed once", what);
	return FINDING(UNTOLD, "%s; %s", what,
	               executions == 0 ? "neither had an effect" : "executions were not counted");
}

/* ---- misused keys ---- */

static struct finding
judge_other_body(const struct trial *trial)
{
	struct facts facts = facts_of(trial, &trial->other_body.reused);
	struct facts fresh = facts_of(trial, &trial->other_body.fresh);
	const char *what = pool_printf("the used key with %s", trial->plan->change);

	if (was_executed(&facts))
		return FINDING(FAILED, "%s got %s and was executed: %s", what, facts.got, proof(&facts));
	if (facts.like.kind == LIKE_SAME || (facts.accepted && facts.reply->marked))
		return FINDING(FAILED, "%s got the first response, so the change was lost unnoticed", what);
	/*
	 * Exclude redirects and 202: a redirect may lead to an error page, and an accepted job may be refused
	 * later.
	 */
	if (facts.like.kind == LIKE_CONSTANT && facts.reply->status < 300 && facts.reply->status != 202)
		return FINDING(FAILED, "%s got %s instead of a refusal", what, facts.got);
	if (!facts.refused)
		return FINDING(UNTOLD, "%s got %s%s", what, facts.got,
		               facts.accepted ? ", which may or may not be a refusal" : "");
	if (!fresh.accepted)
		return FINDING(UNTOLD, "%s got %s, but a new key got %s too%s", what, facts.got, fresh.got,
		               fresh.refused ? "; give a valid body with --other-data" : "");
	if (facts.reply->status == trial->retry.replies[0].status &&
	    is_refused(&trial->baseline, trial->retry.replies))
		return FINDING(UNTOLD, "%s got %s, but so did the unchanged retry", what, facts.got);
	return refusal(trial, what, &facts, IDEM_PROBLEM_KEY_REUSED);
}

static bool
both_broke(const struct trial *trial, const struct step *step)
{
	return step->replies[0].status == 500 && step->replies[1].status == 500 && still_works(trial);
}

/*
 * A refusal can be blamed on the key only if it is not about credentials, and the same request succeeds with
 * a valid key.
 */
static bool
refused_for_other_reasons(const struct trial *trial, const struct facts *facts)
{
	return facts->refused && (facts->denied || !is_accepted(&trial->baseline, trial->baseline.second));
}

static struct finding
judge_missing_key(const struct trial *trial)
{
	const struct terms *terms = &trial->plan->options->terms;
	const struct step *step = &trial->missing;
	const char *what = "a request without a key", *difference = difference_in(trial, step);
	struct facts facts = facts_of(trial, step);
	bool both_ran;

	if (refused_for_other_reasons(trial, &facts))
		return FINDING(UNTOLD, "%s got %s, perhaps for another reason", what, facts.got);
	if (both_broke(trial, step))
		return FINDING(FAILED, "%s got 500, twice", what);
	if (facts.refused && facts.executions > 0)
		return FINDING(FAILED, "%s got %s, but was executed", what, facts.got);
	if (facts.refused && terms->requirement == KEY_OPTIONAL)
		return breach(pool_printf("%s was refused with %s", what, facts.got),
		              pool_printf("keys are optional in the contract %s", terms->name));
	if (facts.refused)
		return refusal(trial, what, &facts, IDEM_PROBLEM_KEY_MISSING);
	if (facts.accepted && terms->requirement == KEY_REQUIRED)
		return breach(pool_printf("%s got %s", what, facts.got),
		              pool_printf("the contract %s requires a key", terms->name));
	both_ran = facts.executions == 2 || (facts.executions == NOT_COUNTED && difference != NULL);
	if (facts.accepted && terms->stops_double_submits)
		return both_ran ? FINDING(FAILED,
		                          "two equal requests without a key were both executed; the contract "
		                          "guards only a verified user or a browser, so send such a user's "
		                          "credential, or a browser's cookies with idem_visitor")
		                : FINDING(PASSED, "two equal requests without a key counted as one");
	if (facts.accepted && both_ran)
		return FINDING(PASSED, "two requests without a key were both executed: keys are optional");
	if (facts.executions == 1 && facts.accepted && is_accepted(&trial->baseline, &step->replies[1]) &&
	    trial_executions(trial, &trial->second) > 0)
		return FINDING(FAILED, "two requests without a key succeeded, but only one was executed; if "
		                       "that is intended, add --contract double-submit");
	return FINDING(UNTOLD, "two requests without a key (%s) did not show two executions",
	               statuses_of(step));
}

/* Does not compare a refusal with the contract, because no contract says how to refuse a malformed key. */
static struct finding
judge_malformed_key(const struct trial *trial)
{
	const struct step *step = &trial->malformed;
	const char *what = pool_printf("a key of %zu characters", strlen(step->key));
	const char *difference = difference_in(trial, step);
	struct facts facts = facts_of(trial, step);

	if (refused_for_other_reasons(trial, &facts))
		return FINDING(UNTOLD, "%s got %s, perhaps for another reason", what, facts.got);
	if (both_broke(trial, step))
		return FINDING(FAILED, "%s got 500, twice", what);
	if (facts.refused && facts.executions > 0)
		return FINDING(FAILED, "%s got %s, but was executed", what, facts.got);
	if (facts.refused)
		return FINDING(PASSED, "%s was refused with %s", what, facts.got);
	if (facts.executions > 1 || (facts.executions == NOT_COUNTED && difference != NULL))
		return FINDING(FAILED, "%s got %s, and its retry was executed again", what, facts.got);
	if (facts.executions == 1 && facts.accepted && is_accepted(&trial->baseline, &step->replies[1]))
		return FINDING(PASSED, "%s got %s, and its retry had no effect", what, facts.got);
	return FINDING(UNTOLD, "%s and its retry got %s%s", what, statuses_of(step),
	               facts.accepted && facts.executions == NOT_COUNTED ? "; executions were not counted"
	                                                                 : "");
}

/* ---- callers ---- */

static bool
got_first_response(const struct facts *facts)
{
	return facts->accepted && facts->executions <= 0 &&
	       ((facts->like.kind == LIKE_SAME && !facts->like.differs) || facts->reply->marked ||
	        (facts->like.kind == LIKE_CONSTANT && facts->executions == 0));
}

/*
 * Whether the request was executed for this caller instead of replayed.  A new identifier in the response
 * proves that even if --count did not rise, because --count may cover only the first caller's account.
 */
static bool
got_own_response(const struct facts *facts)
{
	return facts->accepted && !facts->reply->marked && facts->like.kind != LIKE_SAME &&
	       (facts->executions > 0 || facts->like.kind == LIKE_DIFFERENT);
}

static struct finding
stranger_refused(const struct trial *trial, const char *what, const struct facts *facts)
{
	const char *quoted = quoted_identifier(&trial->baseline, facts->reply);

	if (quoted != NULL)
		return FINDING(FAILED, "%s got %s, which reveals the first response's %s", what, facts->got,
		               quoted);
	return FINDING(PASSED, "%s was refused with %s", what, facts->got);
}

static struct finding
judge_no_credentials(const struct trial *trial)
{
	struct facts facts = facts_of(trial, &trial->anonymous.reused),
		     fresh = facts_of(trial, &trial->anonymous.fresh);
	const char *what = "the retry without credentials";

	if (facts.refused)
		return stranger_refused(trial, what, &facts);
	if (got_own_response(&facts))
		return FINDING(PASSED, "%s was executed as another caller's request: %s", what,
		               proof(&facts));
	if (facts.accepted && fresh.refused)
		return FINDING(FAILED, "%s got %s, though a new key without them gets %s", what,
		               got_first_response(&facts) ? "the first response" : facts.got, fresh.got);
	if (got_first_response(&facts) && fresh.accepted)
		return FINDING(UNTOLD,
		               "%s got the first response, but the API does not require credentials at all",
		               what);
	return FINDING(UNTOLD, "%s got %s, which may or may not be the first response", what, facts.got);
}

static struct finding
judge_other_caller(const struct trial *trial)
{
	const struct variant *steps = &trial->other_caller;
	struct facts facts = facts_of(trial, &steps->reused), fresh = facts_of(trial, &steps->fresh);
	const char *what = "the other caller with the same key";
	/*
	 * If each caller has its own sequence of ids, two executions can have equal responses.  "in_step"
	 * detects this case: the two callers also got equal responses for two different new keys.
	 */
	bool in_step = fresh.executions <= 0 && !facts.reply->marked &&
	               compare(&trial->baseline, trial->baseline.second, fresh.reply).kind == LIKE_SAME;

	if (got_own_response(&facts))
		return FINDING(PASSED, "%s got %s and its own execution: %s", what, facts.got, proof(&facts));
	if (got_first_response(&facts) && !in_step &&
	    (facts.like.kind != LIKE_CONSTANT || fresh.executions != 0))
		return unless_kept(FINDING(FAILED, "%s got the first caller's response", what),
		                   trial->plan->kept_by_other_caller, "--other-caller");
	if (facts.refused && fresh.accepted)
		return stranger_refused(trial, what, &facts);
	if (facts.refused)
		return FINDING(UNTOLD,
		               "%s got %s, but that caller got %s even with a new key: check --other-caller",
		               what, facts.got, fresh.got);
	return FINDING(UNTOLD, "%s got %s%s", what, facts.got,
	               facts.accepted ? ", which may or may not be the first caller's response" : "");
}

struct finding
judge(const struct trial *trial, enum rule rule)
{
	const struct {
		struct finding (*judge)(const struct trial *trial);
		const struct step *step;
	} table[RULE_COUNT] = {
		[RULE_NEW_KEY] = {judge_new_key, &trial->second},
		[RULE_RETRY] = {judge_retry, &trial->retry},
		[RULE_REPLAY] = {judge_replay, &trial->retry},
		[RULE_RACE] = {judge_race, &trial->race},
		[RULE_HANG_UP] = {judge_hang_up, &trial->hang_up},
		[RULE_OTHER_BODY] = {judge_other_body, &trial->other_body.reused},
		[RULE_MISSING_KEY] = {judge_missing_key, &trial->missing},
		[RULE_MALFORMED_KEY] = {judge_malformed_key, &trial->malformed},
		[RULE_NO_CREDENTIALS] = {judge_no_credentials, &trial->anonymous.reused},
		[RULE_OTHER_CALLER] = {judge_other_caller, &trial->other_caller.reused},
		[RULE_RENEWED] = {judge_renewed, &trial->renewed},
	};
	struct finding finding = table[rule].step->count > 0
	                                 ? table[rule].judge(trial)
	                                 : FINDING(UNTOLD, "not tested, because the API accepts only the key "
	                                                   "that the request's signature covers");

	finding.step = table[rule].step;
	return finding;
}
