/* Decides which responses get Idem's own cookie, and makes it. */
#include "visitor.h"

#include <stdio.h>

#include <idem/guard.h>

#include "credentials.h"
#include "fields.h"
#include "redirect.h"

/* Recognizes the header fields that make a CDN ignore Cache-Control. */
static bool
overrides_cache_control(struct idem_bytes name)
{
	static const char *const words[] = {"-cache-control", "surrogate-control", "edge-control",
	                                    "x-accel-expires", NULL};

	return contains_any(name, words);
}

/*
 * Only a Cache-Control directive without a value forbids sharing.  With a value, as in no-cache="Set-Cookie",
 * a cache may share the rest of the response.
 */
static bool
is_private(struct idem_fields response)
{
	bool forbids_sharing = false;

	for (size_t i = 0; i < response.count; i++) {
		if (overrides_cache_control(response.all[i].name))
			return false;
		if (!IS_NAMED(response.all[i].name, "Cache-Control"))
			continue;
		for (struct idem_bytes list = response.all[i].value; list.len > 0;) {
			struct idem_bytes directive = idem_bytes_trim(idem_bytes_split(&list, ','));

			if (IS_NAMED(directive, "public") || idem_ascii_contains(directive, "s-maxage"))
				return false;
			forbids_sharing |= IS_NAMED(directive, "private") ||
			                   IS_NAMED(directive, "no-store") || IS_NAMED(directive, "no-cache");
		}
	}
	return forbids_sharing;
}

static bool
has_own_cookie(const struct idem_jar *jar)
{
	return idem_jar_find(jar, idem_bytes_of(IDEM_VISITOR_NAME)).data != NULL;
}

static bool
has_id(const struct idem_jar *jar)
{
	return idem_jar_best_rank(jar) != IDEM_COOKIE_COMMON;
}

enum change { NONE, SET, REMOVE };

static enum change
choose_change(const struct idem_http_visit *visit)
{
	struct idem_bytes target = visit->target, path = idem_bytes_split(&target, '?');
	struct idem_jar jar;
	bool sent_id;

	/*
	 * Set no cookie on a response that may be stored for other clients.  A cache adds the fields of a 304
	 * to its stored page.  A request with Idempotency-Attempt comes from another Idem, which records the
	 * response.
	 */
	if (visit->status < 200 || visit->status == 304 || idem_http_has_credential(visit->request) ||
	    find_field(visit->request, "Idempotency-Attempt").data != NULL)
		return NONE;
	idem_jar_read(&jar, visit->request);
	if (jar.is_overfull)
		return NONE;
	sent_id = has_id(&jar);
	/*
	 * Remove Idem's cookie at a sign-out.  Without the session cookie it is useless for guarding
	 * requests, and it would make Varnish bypass its cache for every request.
	 */
	if (has_own_cookie(&jar)) {
		idem_jar_update(&jar, visit->response, path);
		return sent_id && !has_id(&jar) && has_own_cookie(&jar) ? REMOVE : NONE;
	}
	jar.count = 0;
	idem_jar_update(&jar, visit->response, path);
	if (has_own_cookie(&jar))
		return NONE;
	if (has_id(&jar))
		return SET;
	idem_jar_read(&jar, visit->request);
	idem_jar_update(&jar, visit->response, path);
	return has_id(&jar) && is_private(visit->response) ? SET : NONE;
}

/*
 * Tells whether the client may be a program instead of a browser.  Many programs call themselves Mozilla, so
 * a browser is recognized by Sec-Fetch-Site or Upgrade-Insecure-Requests.  A request without a User-Agent
 * also counts as a browser's, because a proxy may have removed these fields along with User-Agent.
 */
static bool
may_be_program(struct idem_fields request)
{
	return find_field(request, "User-Agent").len > 0 && find_field(request, "Sec-Fetch-Site").len == 0 &&
	       find_field(request, "Upgrade-Insecure-Requests").len == 0;
}

static struct idem_bytes
find_last_cookie(struct idem_fields response)
{
	for (size_t i = response.count; i > 0; i--)
		if (IS_NAMED(response.all[i - 1].name, "Set-Cookie"))
			return response.all[i - 1].value;
	return idem_bytes_of("");
}

/* Tells whether a client program could mistake Idem's cookie for the application's cookie. */
static bool
may_mislead(const struct idem_http_visit *visit)
{
	struct idem_bytes last = find_last_cookie(visit->response);

	if (!may_be_program(visit->request))
		return false;
	/* Over plain HTTP, a browser's fetch() can be recognized only by its User-Agent. */
	if (last.len == 0)
		return !idem_ascii_contains(find_field(visit->request, "User-Agent"), "mozilla/");
	return last.len > IDEM_REPEATED_COOKIE_MAX || idem_ascii_contains(last, "\n");
}

static void
repeat_last_cookie(struct idem_fields response, char text[IDEM_VISITOR_COOKIE_SIZE])
{
	struct idem_bytes last = find_last_cookie(response);
	size_t len = strlen(text);

	if (last.len > 0)
		(void)snprintf(text + len, IDEM_VISITOR_COOKIE_SIZE - len, "\n%.*s", (int)last.len,
		               (const char *)last.data);
}

int
idem_http_make_visitor_cookie(const struct idem_http_visit *visit, char ret_cookie[IDEM_VISITOR_COOKIE_SIZE])
{
	static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
	char value[IDEM_VISITOR_LEN];
	enum change change = choose_change(visit);
	bool is_https;

	if (change != SET || may_mislead(visit)) {
		(void)snprintf(ret_cookie, IDEM_VISITOR_COOKIE_SIZE, "%s",
		               change == REMOVE ? IDEM_VISITOR_NAME "=; Path=/; Max-Age=0" : "");
		return IDEM_OK;
	}
	if (idem_random(NULL, value, sizeof value) != IDEM_OK)
		return IDEM_E_RANDOM;
	for (size_t i = 0; i < sizeof value; i++)
		value[i] = letters[(unsigned char)value[i] % (sizeof letters - 1)];
	is_https =
		visit->has_tls || idem_http_forwards_https(find_field(visit->request, "X-Forwarded-Proto"));
	(void)snprintf(ret_cookie, IDEM_VISITOR_COOKIE_SIZE,
	               IDEM_VISITOR_NAME "=%.*s" IDEM_VISITOR_ATTRIBUTES "%s", IDEM_VISITOR_LEN, value,
	               is_https ? "; Secure" : "");
	if (may_be_program(visit->request))
		repeat_last_cookie(visit->response, ret_cookie);
	return IDEM_OK;
}
