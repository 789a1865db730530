/* What may differ between two clicks (src/http/noise.h), and who gets Idem's own cookie (src/http/visitor.h).
 */
#include "../../src/base/bytes.h"
#include "../../src/http/noise.h"
#include "../../src/http/visitor.h"
#include "test.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))
#define FIELDS_MAX 8

/* ---- noise ---- */

static void
assert_noise(bool (*is_noise)(struct idem_bytes), const char *const *names, size_t count, bool expected)
{
	for (size_t i = 0; i < count; i++)
		if (is_noise(bytes_of(names[i])) != expected)
			fail_msg("\"%s\" is %s", names[i], expected ? "not noise" : "noise");
}

TEST(traces_retries_and_proxies_are_noise_in_any_case)
{
	static const char *const names[] = {"traceparent",
	                                    "X-Request-Id",
	                                    "X-REQUEST-ID",
	                                    "Sentry-Trace",
	                                    "CF-Ray",
	                                    "X-Forwarded-For",
	                                    "X-Stainless-Retry-Count",
	                                    "Cache-Control",
	                                    "Sec-Fetch-User",
	                                    "X-CSRF-Token"};

	assert_noise(idem_is_noise_field, names, COUNT(names), true);
}

TEST(a_field_that_only_looks_like_noise_or_can_select_the_work_is_compared)
{
	static const char *const names[] = {"X-Merge-Request-Id",
	                                    "X-Request-Id-Of-Order",
	                                    "X-Request",
	                                    "X-Forwarded-User",
	                                    "X-Forwarded-Host",
	                                    "Sec-Role",
	                                    "Sudo",
	                                    "Referer",
	                                    "Origin",
	                                    "Authorization",
	                                    "User-Agent",
	                                    "Accept",
	                                    "Content-Type",
	                                    "If-Match",
	                                    ""};

	assert_noise(idem_is_noise_field, names, COUNT(names), false);
}

TEST(the_cookies_of_analytics_consent_and_balancers_are_noise)
{
	static const char *const names[] = {
		"_ga",       "_ga_X1Y2",       "_ga_",       "_hjSession_1", "mp_1f2e_mixpanel",
		"_mixpanel", "OptanonConsent", "AWSALBCORS", "route"};

	assert_noise(idem_is_noise_cookie, names, COUNT(names), true);
}

TEST(a_cookie_that_only_looks_like_noise_is_compared)
{
	static const char *const names[] = {"_game",           "_g",     "my_ga", "mixpanel",
	                                    "_mixpanel_user",  "router", "cart",  "sessionid",
	                                    IDEM_VISITOR_NAME, ""};

	assert_noise(idem_is_noise_cookie, names, COUNT(names), false);
}

/* ---- Idem's cookie ---- */

#define BROWSER "Sec-Fetch-Site: same-origin\n"
#define SESSION "sessionid=0123456789abcdef"
#define VISITOR "idem_visitor=AbCdEfGhIjKlMnO"
#define KNOWN_BROWSER BROWSER "Cookie: " SESSION "; " VISITOR "\n"

enum change { NONE, SET, REMOVE };

/* Each field ends with a newline. */
static struct idem_fields
parse_fields(const char *text, struct idem_field fields[FIELDS_MAX])
{
	size_t count = 0;

	for (struct idem_bytes rest = bytes_of(text); rest.len > 0; count++) {
		struct idem_bytes value = idem_bytes_split(&rest, '\n'), name = idem_bytes_split(&value, ':');

		assert_true(count < FIELDS_MAX);
		fields[count] = (struct idem_field){name, idem_bytes_trim(value)};
	}
	return (struct idem_fields){fields, count};
}

/* Returns the value of Set-Cookie, which the next call overwrites. */
static const char *
make_cookie(struct idem_http_visit visit, const char *request, const char *response)
{
	static char cookie[IDEM_VISITOR_COOKIE_SIZE];
	struct idem_field request_fields[FIELDS_MAX], response_fields[FIELDS_MAX];

	visit.request = parse_fields(request, request_fields);
	visit.response = parse_fields(response, response_fields);
	visit.target = bytes_of("/cart/add?n=1");
	assert_ok(idem_http_make_visitor_cookie(&visit, cookie));
	return cookie;
}

static void
assert_change(const char *request, const char *response, enum change expected)
{
	const char *cookie = make_cookie((struct idem_http_visit){.status = 200}, request, response);
	enum change change = SET;

	if (cookie[0] == '\0')
		change = NONE;
	else if (strcmp(cookie, "idem_visitor=; Path=/; Max-Age=0") == 0)
		change = REMOVE;
	if (change != expected)
		fail_msg("the request\n%swith the response\n%sgets the cookie \"%s\"", request, response,
		         cookie);
}

TEST(a_browser_gets_the_cookie_if_it_has_an_id_or_is_given_one)
{
	assert_change(BROWSER "Cookie: " SESSION "\n", "", SET);
	assert_change("Sec-Fetch-Dest: document\nCookie: cart=0123456789abcdef\n", "", SET);
	assert_change("Upgrade-Insecure-Requests: 1\n", "Set-Cookie: " SESSION "; Path=/\n", SET);
}

TEST(a_program_or_a_browser_without_an_id_gets_no_cookie)
{
	assert_change("Cookie: " SESSION "\n", "", NONE);
	assert_change(BROWSER, "", NONE);
	assert_change(BROWSER "Cookie: lang=en; _ga=GA1.1.1234567890.1700000000; AWSALB=0123456789abcdef\n",
	              "", NONE);
	assert_change(BROWSER, "Set-Cookie: " SESSION "; Path=/admin\n", NONE);
}

TEST(each_write_renews_the_cookie_of_any_client_that_has_it)
{
	char first[IDEM_VISITOR_COOKIE_SIZE];
	const struct idem_http_visit visit = {.status = 500};

	assert_change("Cookie: " VISITOR "\n", "", SET);
	memcpy(first, make_cookie(visit, KNOWN_BROWSER, ""), sizeof first);
	assert_int_equal(strcspn(first, ";"), strlen(VISITOR));
	assert_null(strstr(first, VISITOR));
	assert_string_not_equal(make_cookie(visit, KNOWN_BROWSER, ""), first);
}

TEST(the_cookie_is_secure_only_over_https)
{
	const struct idem_http_visit plain = {.status = 200}, tls = {.status = 200, .has_tls = true};
	const char *secure = "; Path=/; HttpOnly; SameSite=Lax; Secure";

	assert_string_equal(make_cookie(plain, KNOWN_BROWSER, "") + strlen(VISITOR),
	                    "; Path=/; HttpOnly; SameSite=Lax");
	assert_string_equal(make_cookie(tls, KNOWN_BROWSER, "") + strlen(VISITOR), secure);
	assert_string_equal(
		make_cookie(plain, KNOWN_BROWSER "X-Forwarded-Proto: https\n", "") + strlen(VISITOR), secure);
}

TEST(a_response_that_deletes_the_last_id_deletes_the_cookie)
{
	assert_change(KNOWN_BROWSER, "Set-Cookie: sessionid=; Max-Age=0\n", REMOVE);
	assert_change(KNOWN_BROWSER, "Set-Cookie: sessionid=gone; Expires=Thu, 01 Jan 1970 00:00:00 GMT\n",
	              REMOVE);
	assert_change(KNOWN_BROWSER "Cookie: cart=0123456789abcdef\n", "Set-Cookie: sessionid=; Max-Age=0\n",
	              SET);
	assert_change(BROWSER "Cookie: " SESSION "\n", "Set-Cookie: sessionid=; Max-Age=0\n", NONE);
}

TEST(a_response_that_asks_for_caching_is_left_alone)
{
	static const char *const responses[] = {
		"Cache-Control: public\n",
		"Cache-Control: max-age=60\n",
		"cache-control: max-age=0, S-MaxAge=60\n",
		"Cache-Control: no-cache\nCache-Control: public\n",
		"Cache-Control: private\nCDN-Cache-Control: max-age=60\n",
		"Surrogate-Control: max-age=60\n",
		"Edge-Control: cache-maxage=1h\n",
		"X-Accel-Expires: 60\n",
		"Expires: Fri, 01 Jan 2100 00:00:00 GMT\n",
	};

	for (size_t i = 0; i < COUNT(responses); i++)
		assert_change(KNOWN_BROWSER, responses[i], NONE);
}

TEST(a_response_that_forbids_caching_renews_the_cookie)
{
	static const char *const responses[] = {
		"Cache-Control: no-store\n",
		"Cache-Control: no-cache\n",
		"Cache-Control: private, max-age=60\n",
		"Cache-Control: max-age=0, must-revalidate\n",
		"Cache-Control: no-cache\nExpires: Fri, 01 Jan 2100 00:00:00 GMT\n",
		"X-Accel-Expires: 0\n",
		"Expires: Thu, 19 Nov 1981 08:52:00 GMT\n",
		"Expires: -1\n",
	};

	for (size_t i = 0; i < COUNT(responses); i++)
		assert_change(KNOWN_BROWSER, responses[i], SET);
}

TEST(a_check_of_a_form_and_an_interim_response_are_left_alone)
{
	assert_change(KNOWN_BROWSER "Precognition: true\n", "", NONE);
	assert_change(KNOWN_BROWSER "X-Up-Validate: email\n", "", NONE);
	assert_string_equal(make_cookie((struct idem_http_visit){.status = 101}, KNOWN_BROWSER, ""), "");
}

TEST(a_response_that_another_idem_would_record_is_left_alone)
{
	const char *request = KNOWN_BROWSER "Idempotency-Attempt: 1\n";

	assert_change(request, "", NONE);
	assert_string_not_equal(
		make_cookie((struct idem_http_visit){.status = 200, .has_own_attempt = true}, request, ""),
		"");
}
