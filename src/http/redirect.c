/* Decides whether a redirect releases its key, and whether a client may follow it with that key. */
#include "redirect.h"

#include "../engine/guard_redirect.h"
#include "../formats/target.h"
#include "fields.h"

static bool
starts_with(struct idem_bytes text, const char *start)
{
	return idem_ascii_is(idem_bytes_take(&text, strlen(start)), start);
}

bool
idem_http_forwards_https(struct idem_bytes value)
{
	return starts_with(value, "https");
}

bool
idem_http_are_login_pages(struct idem_bytes list)
{
	const char *text = list.data;

	for (size_t i = 0; i < list.len; i++)
		if (text[i] < ' ' || text[i] > '~' || strchr("#$*,", text[i]) != NULL)
			return false;
	while (list.len > 0) {
		struct idem_bytes page = idem_bytes_split(&list, ' ');
		bool is_url = starts_with(page, "http://") || starts_with(page, "https://");

		if (is_url ? idem_target_find_host(page).len == 0 : !starts_with(page, "/"))
			return false;
	}
	return true;
}

/* Tells whether the text stands at the start of one of the query's parameters. */
static bool
has_parameter(struct idem_bytes query, struct idem_bytes text)
{
	for (; query.len >= text.len; (void)idem_bytes_split(&query, '&'))
		if (idem_bytes_equal((struct idem_bytes){query.data, text.len}, text))
			return true;
	return false;
}

static struct idem_bytes
resolve_host(const struct idem_http_redirect *redirect, struct idem_bytes reference)
{
	struct idem_bytes host = idem_target_find_host(reference);

	return host.len > 0 ? host : redirect->host;
}

/*
 * Tells whether the redirect leads to this page.  The host must match too, because a payment can end in a
 * redirect to the payment provider's /login.
 */
static bool
leads_to(const struct idem_http_redirect *redirect, struct idem_bytes page)
{
	struct idem_bytes query = redirect->location, place = idem_bytes_split(&query, '?');
	struct idem_bytes page_query = page, page_place = idem_bytes_split(&page_query, '?');

	return place.len > 0 && is_same_name(resolve_host(redirect, place), resolve_host(redirect, page)) &&
	       idem_target_hash(redirect->target, place) == idem_target_hash(redirect->target, page_place) &&
	       has_parameter(query, page_query);
}

static bool
leads_to_login(const struct idem_http_rules *rules, const struct idem_http_redirect *redirect)
{
	for (struct idem_bytes rest = rules->login_pages; rest.len > 0;)
		if (leads_to(redirect, idem_bytes_split(&rest, ' ')))
			return true;
	return false;
}

/*
 * Tells whether the redirect leads to a result page.  A client may fetch that page with the same key, but
 * only without a body.  Otherwise a form on that page could be executed under the old key.  The fetch need
 * not be a GET, because "curl -L -X POST" keeps the method and drops only the body.
 */
static bool
leads_to_result(const struct idem_http_redirect *redirect, unsigned status)
{
	return status == 303 || (status == 302 && idem_bytes_is(redirect->method, "POST"));
}

/*
 * Recognizes a redirect such as from /save to /save?ok=1, or to /api/save?ok=1 behind a proxy.  Following it
 * would run the same handler again.
 */
static bool
changes_only_query(const struct idem_http_redirect *redirect)
{
	const struct idem_bytes itself = {0};
	struct idem_bytes target = redirect->target, path = idem_bytes_split(&target, '?');
	struct idem_bytes location = redirect->location, place = idem_bytes_split(&location, '?');

	if (idem_target_hash(path, place) == idem_target_hash(path, itself))
		return idem_target_hash(redirect->target, redirect->location) !=
		       idem_target_hash(redirect->target, itself);
	return idem_target_hash_end(place) == idem_target_hash_end(path) &&
	       idem_target_hash_end(redirect->location) != idem_target_hash_end(redirect->target);
}

/*
 * Records a 307 or 308 to another resource as executed, because the backend may have done the work before it
 * redirected.
 */
static void
keep_redirect(const struct idem_http_rules *rules, struct idem_evidence *evidence)
{
	if (evidence->configured == IDEM_JUDGED_NONE &&
	    idem_http_judge_last_try(rules, evidence) == IDEM_JUDGED_NOT_EXECUTED)
		evidence->configured = IDEM_JUDGED_EXECUTED;
}

void
idem_http_take_redirect(const struct idem_http_rules *rules, const struct idem_http_redirect *redirect,
                        struct idem_guard *guard, struct idem_evidence *evidence)
{
	if (evidence->configured == IDEM_JUDGED_NONE && leads_to_login(rules, redirect))
		evidence->configured = IDEM_JUDGED_NOT_EXECUTED;
	if (idem_http_is_kept_redirect(rules, evidence)) {
		if (idem_guard_note_redirect(guard, redirect->location))
			keep_redirect(rules, evidence);
		return;
	}
	if (rules->releases_redirects || (evidence->status != 301 && changes_only_query(redirect)))
		return;
	if (leads_to_result(redirect, evidence->status))
		idem_guard_note_result_page(guard, redirect->location);
	else
		idem_guard_note_move(guard, redirect->location, evidence->status == 301);
}
