/*
 * Runs every sequence of up to four events through the module's decision whether to send a request again.
 * An event is a visit to a location, with whatever its handler does there.
 */
#include "../../nginx/base/tries.h"
#include "test.h"

#define LENGTH 4

enum {
	SEND = NGX_HTTP_IDEMPOTENCY_SEND,
	PAGE = NGX_HTTP_IDEMPOTENCY_FETCH_PAGE,
	REFUSE = NGX_HTTP_IDEMPOTENCY_REFUSE
};

#define ANSWER(number) .sent = true, .answered = true, .whole = true, .status = number

/* How a backend ends, and whether another may get the request then. */
static const struct ending {
	const char *name;
	struct idem_evidence evidence;
	bool is_safe, delegates, responds;
} endings[] = {
	{"no connection", {.sent = false}, .is_safe = true},
	{"429", {ANSWER(429)}, .is_safe = true},
	{"422", {ANSWER(422)}, .is_safe = true},
	{"404", {ANSWER(404)}, .is_safe = true},
	{"500, not executed", {ANSWER(500), .said = IDEM_JUDGED_NOT_EXECUTED}, .is_safe = true},
	{"429 after a doubt", {ANSWER(429), .earlier_doubt = true}, .is_safe = true},
	{"200 that a filter has dropped", {ANSWER(200)}, .is_safe = false},
	{"timeout", {.sent = true}, .is_safe = false},
	{"500", {ANSWER(500)}, .is_safe = false},
	{"502", {ANSWER(502)}, .is_safe = false},
	{"404, executed", {ANSWER(404), .said = IDEM_JUDGED_EXECUTED}, .is_safe = false},
	{"302, configured as executed", {ANSWER(302), .configured = IDEM_JUDGED_EXECUTED}, .is_safe = false},
	{"X-Accel-Redirect", {ANSWER(200)}, .delegates = true},
	{"X-Accel-Redirect with 302", {ANSWER(302)}, .delegates = true},
	{"X-Accel-Redirect, executed", {ANSWER(200), .said = IDEM_JUDGED_EXECUTED}, .delegates = true},
	{"200 to the client", {ANSWER(200)}, .responds = true},
};

enum handler { UPSTREAM, BROKEN_UPSTREAM, SCRIPT, FORWARDING_SCRIPT, FILE_ONLY };

static const struct location {
	const char *name;
	enum handler handler;
	bool is_get, sends_get, own_method, wants_resends, is_error_page;
} locations[] = {
	{"backend", .handler = UPSTREAM},
	{"backend as an error page", .handler = UPSTREAM, .is_error_page = true},
	{"backend that wants resends", .handler = UPSTREAM, .wants_resends = true},
	{"backend by GET", .handler = UPSTREAM, .is_get = true, .sends_get = true},
	{"proxy_method GET", .handler = UPSTREAM, .sends_get = true, .own_method = true},
	{"proxy_method POST", .handler = UPSTREAM, .is_get = true, .own_method = true},
	{"proxy_method POST as an error page", .handler = UPSTREAM, .is_get = true, .own_method = true,
         .is_error_page = true},
	{"bad proxy_pass", .handler = BROKEN_UPSTREAM},
	{"script", .handler = SCRIPT},
	{"script with a subrequest", .handler = FORWARDING_SCRIPT},
	{"script with a subrequest by GET", .handler = FORWARDING_SCRIPT, .sends_get = true},
	{"file", .handler = FILE_ONLY, .is_get = true},
};

/* What has happened, as the backends would tell it. */
struct history {
	ngx_http_idempotency_tries_t tries;
	bool observing, after_error, ended_after_error;
	bool had_upstream, executes_by_get;
	bool had_script, had_page; /* since the last upstream that got the request */
	bool was_forwarded;
	const struct ending *last; /* of the last upstream that got the request, or NULL */
	bool last_wants_resends, is_delegated, is_responding;
	char text[LENGTH * 80];
};

static unsigned long decisions[3];

static void
expect(const struct history *history, int decision, int expected)
{
	static const char *const names[] = {[SEND] = "send", [PAGE] = "fetch a page", [REFUSE] = "refuse"};

	if (decision != expected)
		fail_msg("%s%s: %s, and not %s", history->observing ? "observing" : "", history->text,
		         names[decision], names[expected]);
	decisions[decision]++;
}

/* The promise: after a backend may have executed the request, only these reasons let another have it. */
static bool
may_send_again(const struct history *history, const struct location *location)
{
	if (history->observing || history->last == NULL)
		return true;
	return !history->is_responding && (history->last->is_safe || history->is_delegated ||
	                                   history->last_wants_resends || location->wants_resends);
}

static int
predict(const struct history *history, const struct location *location)
{
	bool is_first = !history->had_upstream && !(history->had_script && location->sends_get);

	if (is_first)
		return SEND;
	if (location->sends_get && (!history->executes_by_get || location->own_method))
		return PAGE;
	return may_send_again(history, location) ? SEND : REFUSE;
}

static void
note(struct history *history, const char *separator, const char *name)
{
	size_t len = strlen(history->text);

	(void)snprintf(history->text + len, sizeof history->text - len, "%s%s", separator, name);
}

/* Checks whose answer a response would be if it began now. */
static void
expect_source(const struct history *history)
{
	bool is_open = history->last == NULL || history->last->is_safe || history->last_wants_resends ||
	               history->is_responding;
	bool has_request = history->was_forwarded || !history->had_upstream || history->is_delegated;
	const bool wanted[] = {history->had_script && history->was_forwarded,
	                       history->had_script && has_request,
	                       history->had_script && (has_request || is_open), history->had_page};
	const bool found[] = {ngx_http_idempotency_tries_handler_executes(&history->tries, true, 200),
	                      ngx_http_idempotency_tries_handler_executes(&history->tries, false, 400),
	                      ngx_http_idempotency_tries_handler_executes(&history->tries, false, 200),
	                      history->tries.page};
	static const char *const questions[] = {"a script executes a GET", "a script's error counts",
	                                        "a script's success counts", "it is a page"};

	for (size_t i = 0; i < sizeof found / sizeof *found; i++)
		if (found[i] != wanted[i])
			fail_msg("%s: \"%s\" should be %d", history->text, questions[i], wanted[i]);
}

static void visit_all(const struct history *history, int left);

static void
end_in_all_ways(const struct history *before, const struct location *location, int left)
{
	for (const struct ending *ending = endings;
	     left > 0 && ending < endings + sizeof endings / sizeof *endings; ending++) {
		struct history history = *before;
		const ngx_http_idempotency_try_end_t end = {.rules = &idem_judge_rules_default,
		                                            .evidence = &ending->evidence,
		                                            .delegated = ending->delegates,
		                                            .after_error = history.after_error,
		                                            .wants_resends = location->wants_resends,
		                                            .responding = history.is_responding ||
		                                                          ending->responds};

		note(&history, ": ", ending->name);
		ngx_http_idempotency_tries_end(&history.tries, &end);
		history.last = ending;
		history.ended_after_error = history.after_error;
		history.last_wants_resends = location->wants_resends;
		history.is_delegated = ending->delegates;
		history.is_responding = end.responding;
		visit_all(&history, left);
	}
}

static void
reach(struct history *history, const struct location *location)
{
	const ngx_http_idempotency_stop_t stop = {
		.is_get = location->is_get,
		.after_error = history->after_error || location->is_error_page,
		.serves_file = location->handler == FILE_ONLY,
		.said_executed =
			history->last != NULL && history->last->evidence.said == IDEM_JUDGED_EXECUTED};

	note(history, " > ", location->name);
	ngx_http_idempotency_tries_reach(&history->tries, &stop);
	history->after_error = stop.after_error;
	if (location->is_get &&
	    (stop.serves_file || stop.said_executed || history->after_error != history->ended_after_error))
		history->is_delegated = false;
}

static void
visit(struct history history, const struct location *location, int left)
{
	const ngx_http_idempotency_try_t next = {.sends_get = location->sends_get,
	                                         .own_method = location->own_method,
	                                         .wants_resends = location->wants_resends,
	                                         .responding = history.is_responding,
	                                         .observing = history.observing};
	bool was_handled = false;
	int decision;

	reach(&history, location);
	if (location->handler != FILE_ONLY)
		was_handled = ngx_http_idempotency_tries_run_handler(&history.tries);
	if (location->handler == UPSTREAM) {
		decision = (int)ngx_http_idempotency_tries_start(&history.tries, was_handled, &next);
		expect(&history, decision, predict(&history, location));
		if (decision == SEND) {
			history.executes_by_get |= !history.had_upstream && location->sends_get;
			history.had_upstream = true;
			history.had_script = history.had_page = false;
			end_in_all_ways(&history, location, left);
			return;
		}
		history.is_delegated &= decision != PAGE;
		history.had_page |= decision == PAGE;
	} else if (location->handler == BROKEN_UPSTREAM) {
		bool is_first = !history.had_upstream && !history.had_script;

		assert_int_equal(ngx_http_idempotency_tries_skip(&history.tries, was_handled), is_first);
		history.had_upstream |= is_first;
	} else if (location->handler == FORWARDING_SCRIPT) {
		bool is_own_work = !history.had_upstream || location->sends_get;

		decision = (int)ngx_http_idempotency_tries_forward(&history.tries, &next);
		expect(&history, decision,
		       is_own_work                          ? PAGE
		       : may_send_again(&history, location) ? SEND
		                                            : REFUSE);
		history.was_forwarded |= decision == SEND;
	} else if (location->handler == FILE_ONLY && !history.had_script) {
		/* The subrequests of a file, such as SSI includes, are not the request. */
		expect(&history, (int)ngx_http_idempotency_tries_forward(&history.tries, &next), PAGE);
	}
	history.had_script |= location->handler == SCRIPT || location->handler == FORWARDING_SCRIPT;
	visit_all(&history, left);
}

static void
visit_all(const struct history *history, int left)
{
	expect_source(history);
	for (size_t i = 0; left > 0 && i < sizeof locations / sizeof *locations; i++)
		visit(*history, &locations[i], left - 1);
}

TEST(a_request_is_sent_again_exactly_if_that_is_safe_or_wanted)
{
	visit_all(&(struct history){.observing = false}, LENGTH);
	assert_true(decisions[SEND] > 0 && decisions[PAGE] > 0 && decisions[REFUSE] > 0);
}

TEST(observing_refuses_nothing)
{
	decisions[REFUSE] = 0;
	visit_all(&(struct history){.observing = true}, LENGTH - 1);
	assert_int_equal(decisions[REFUSE], 0);
}
