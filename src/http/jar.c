/* Reads Cookie and Set-Cookie (RFC 6265).  Stored ids depend on which cookies count, and on their order. */
#include "jar.h"

#include <stdlib.h>

#include "../formats/jwt_hints.h"
#include "fields.h"

/*
 * A cookie value of at least this length is taken for an id or a signed state, even if the cookie's name is
 * unknown.
 */
#define UNIQUE_MIN 16

static bool
starts_with(struct idem_bytes text, const char *start)
{
	return idem_ascii_is(idem_bytes_take(&text, strlen(start)), start);
}

static bool
ends_with(struct idem_bytes text, const char *end)
{
	(void)idem_bytes_take(&text, text.len > strlen(end) ? text.len - strlen(end) : 0);
	return idem_ascii_is(text, end);
}

/*
 * Tells whether a cookie is useless for identifying a visitor.  Scripts and proxies change these cookies
 * between two clicks, or give many visitors the same value.
 */
static bool
is_ignored(struct idem_bytes name)
{
	static const char *const names[] = {"_ga",           "_gid",           "_gat",
	                                    "_fbp",          "_fbc",           "_clck",
	                                    "_clsk",         "_dd_s",          "__vdpl",
	                                    "_uetsid",       "_uetvid",        "route",
	                                    "serverid",      "gclb",           "ingresscookie",
	                                    "awselb",        "optanonconsent", "optanonalertboxclosed",
	                                    "cookieconsent", "euconsent-v2",   "cookieyes-consent"};
	static const char *const starts[] = {
		"_ga_",       "_gat_",   "_gcl_", "__utm",  "_hj",         "_pk_",
		"__hs",       "ph_phc_", "__cf",  "awsalb", "arraffinity", "applicationgatewayaffinity",
		"bigipserver"};

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (idem_ascii_is(name, names[i]))
			return true;
	for (size_t i = 0; i < sizeof starts / sizeof *starts; i++)
		if (starts_with(name, starts[i]))
			return true;
	return ends_with(name, "_mixpanel");
}

static struct idem_field
take_pair(struct idem_bytes *list)
{
	struct idem_bytes value = idem_bytes_split(list, ';'), name = idem_bytes_split(&value, '=');

	return (struct idem_field){idem_bytes_trim(name), idem_bytes_trim(value)};
}

static void
add(struct idem_jar *jar, struct idem_field cookie)
{
	if (cookie.value.len == 0 || is_ignored(cookie.name))
		return;
	if (jar->count < IDEM_JAR_MAX)
		jar->cookies[jar->count++] = cookie;
	else
		jar->is_overfull = true;
}

static int
compare_bytes(struct idem_bytes a, struct idem_bytes b)
{
	if (a.len != b.len)
		return a.len < b.len ? -1 : 1;
	return a.len > 0 ? memcmp(a.data, b.data, a.len) : 0;
}

static int
compare_cookies(const void *left, const void *right)
{
	const struct idem_field *a = left, *b = right;
	int order = compare_bytes(a->name, b->name);

	return order != 0 ? order : compare_bytes(a->value, b->value);
}

void
idem_jar_read(struct idem_jar *jar, struct idem_fields request)
{
	jar->count = 0;
	jar->is_overfull = false;
	for (size_t i = 0; i < request.count; i++) {
		if (!IS_NAMED(request.all[i].name, "Cookie"))
			continue;
		for (struct idem_bytes list = request.all[i].value; list.len > 0;)
			add(jar, take_pair(&list));
	}
	qsort(jar->cookies, jar->count, sizeof *jar->cookies, compare_cookies);
}

/* ---- Set-Cookie ---- */

static bool
covers(struct idem_bytes cookie_path, struct idem_bytes path)
{
	if (!starts_with(cookie_path, "/"))
		return true;
	return idem_bytes_equal(idem_bytes_take(&path, cookie_path.len), cookie_path) &&
	       (path.len == 0 || starts_with(path, "/") || ends_with(cookie_path, "/"));
}

static bool
deletes(struct idem_field attribute)
{
	if (IS_NAMED(attribute.name, "Max-Age"))
		return idem_bytes_is(attribute.value, "0") || starts_with(attribute.value, "-");
	return IS_NAMED(attribute.name, "Expires") && idem_ascii_contains(attribute.value, "1970");
}

void
idem_jar_remove(struct idem_jar *jar, struct idem_bytes name)
{
	size_t kept = 0;

	for (size_t i = 0; i < jar->count; i++)
		if (!idem_bytes_equal(jar->cookies[i].name, name))
			jar->cookies[kept++] = jar->cookies[i];
	jar->count = kept;
}

static void
set(struct idem_jar *jar, struct idem_bytes line, struct idem_bytes path)
{
	struct idem_field cookie = take_pair(&line);

	while (line.len > 0) {
		struct idem_field attribute = take_pair(&line);

		if (IS_NAMED(attribute.name, "Path") && !covers(attribute.value, path))
			return;
		if (deletes(attribute))
			cookie.value.len = 0;
	}
	idem_jar_remove(jar, cookie.name);
	add(jar, cookie);
}

void
idem_jar_update(struct idem_jar *jar, struct idem_fields response, struct idem_bytes path)
{
	for (size_t i = 0; i < response.count; i++)
		if (IS_NAMED(response.all[i].name, "Set-Cookie"))
			set(jar, response.all[i].value, path);
	qsort(jar->cookies, jar->count, sizeof *jar->cookies, compare_cookies);
}

/* ---- visitors ---- */

static bool
is_preference(struct idem_bytes name)
{
	static const char *const words[] = {
		"consent", "gdpr",     "privacy", "pref",       "setting", "lang",   "locale",
		"culture", "zone",     "theme",   "currency",   "country", "region", "utm",
		"refer",   "campaign", "landing", "experiment", "variant", "flash",  "message"};

	for (size_t i = 0; i < sizeof words / sizeof *words; i++)
		if (idem_ascii_contains(name, words[i]))
			return true;
	return idem_ascii_is(name, "tz");
}

bool
idem_is_placeholder(struct idem_bytes value)
{
	static const char *const words[] = {"true",      "false",   "yes",   "none",     "null",
	                                    "undefined", "deleted", "guest", "anonymous"};

	for (size_t i = 0; i < sizeof words / sizeof *words; i++)
		if (idem_ascii_is(value, words[i]))
			return true;
	return false;
}

static bool
is_prose(struct idem_bytes value)
{
	static const char *const signs[] = {" ", "%20", "true", "false"};

	for (size_t i = 0; i < sizeof signs / sizeof *signs; i++)
		if (idem_ascii_contains(value, signs[i]))
			return true;
	return false;
}

static bool
has_session_name(struct idem_bytes name)
{
	static const char *const ends[] = {"sess", "session", "sid", "sessionid", "session_id", "token"};

	for (size_t i = 0; i < sizeof ends / sizeof *ends; i++)
		if (ends_with(name, ends[i]))
			return true;
	return false;
}

enum idem_cookie_rank
idem_cookie_rank(struct idem_field cookie)
{
	bool is_long = cookie.value.len >= UNIQUE_MIN;

	if (idem_ascii_contains(cookie.name, "affinity") || idem_ascii_contains(cookie.name, "sticky"))
		return IDEM_COOKIE_COMMON;
	/*
	 * Check the ending first: Rails and Laravel begin the cookie's name with the application's name,
	 * which can contain any word.
	 */
	if (is_long && ends_with(cookie.name, "session"))
		return IDEM_COOKIE_SESSION;
	if (is_preference(cookie.name) || cookie.value.len < 3 || idem_is_placeholder(cookie.value))
		return IDEM_COOKIE_COMMON;
	if (has_session_name(cookie.name) || (is_long && idem_ascii_contains(cookie.name, "sess")))
		return IDEM_COOKIE_SESSION;
	return is_long && !is_prose(cookie.value) ? IDEM_COOKIE_UNIQUE : IDEM_COOKIE_COMMON;
}

enum idem_cookie_rank
idem_jar_best_rank(const struct idem_jar *jar)
{
	enum idem_cookie_rank best = IDEM_COOKIE_COMMON;

	for (size_t i = 0; i < jar->count; i++)
		if (idem_cookie_rank(jar->cookies[i]) > best)
			best = idem_cookie_rank(jar->cookies[i]);
	return best;
}

/*
 * Recognizes the login cookies of well-known platforms, which idem_cookie_rank() does not recognize as
 * sessions.
 */
static bool
is_platforms_login(struct idem_field cookie)
{
	static const char *const starts[] = {"wordpress_logged_in_",
	                                     "wordpress_sec_",
	                                     ".aspnetcore.identity.application",
	                                     ".aspnetcore.cookies",
	                                     ".aspnet.applicationcookie",
	                                     ".aspnet.cookies",
	                                     ".aspxauth",
	                                     "_oauth2_proxy"};

	for (size_t i = 0; i < sizeof starts / sizeof *starts; i++)
		if (starts_with(cookie.name, starts[i]))
			return cookie.value.len >= UNIQUE_MIN;
	return false;
}

static bool
may_be_session(struct idem_field cookie)
{
	return idem_cookie_rank(cookie) == IDEM_COOKIE_SESSION || is_platforms_login(cookie);
}

/* Some balancers call their cookie a session, such as Envoy's global-session-cookie. */
static bool
may_be_of_balancer(struct idem_bytes name)
{
	static const char *const starts[] = {"lb_",    "lb-",     "lbsess", "lbsid",   "srv",
	                                     "server", "backend", "route",  "balancer"};

	for (size_t i = 0; i < sizeof starts / sizeof *starts; i++)
		if (starts_with(name, starts[i]))
			return true;
	return ends_with(name, "session-cookie") || ends_with(name, "lb_session") ||
	       starts_with(name, "cookiesession") || starts_with(name, "haproxy");
}

static bool
has_login_name(struct idem_bytes name)
{
	static const char *const ends[] = {
		"auth",     "authentication", "authorization", "authcookie", "auth_cookie", "auth-cookie",
		"auth_key", "auth-token.0",   "jwt",           "tkt",        "ticket",      "bearer",
		"identity", "credentials",    "remember",      "rememberme", "remember_me", "remember-me"};
	/* These must match the whole name.  As suffixes, they would also match last_login and node_uid. */
	static const char *const names[] = {"login", "user",   "userid",  "user_id",
	                                    "uid",   "member", "customer"};

	if (starts_with(name, "__host-") || starts_with(name, "__secure-"))
		(void)idem_bytes_split(&name, '-');
	for (size_t i = 0; i < sizeof ends / sizeof *ends; i++)
		if (ends_with(name, ends[i]))
			return true;
	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (idem_ascii_is(name, names[i]))
			return true;
	return starts_with(name, "remember_web_") || starts_with(name, "_identity-"); /* Laravel and Yii */
}

/*
 * Tells whether the value is a JWT with a subject.  A JWT without a subject, such as a site's public API key,
 * may be the same for all guests.
 */
static bool
is_users_jwt(struct idem_bytes value)
{
	struct idem_bytes tenants, subject;
	char *claims = starts_with(value, "eyj") ? malloc(3 * value.len) : NULL;
	bool has_subject =
		claims != NULL && idem_jwt_find_tenants(value, claims, &tenants, &subject) && subject.len > 0;

	free(claims);
	return has_subject;
}

/*
 * Tells whether a value looks like a URL, JSON or a placeholder.  All guests can share such a value, even in
 * a cookie that is named like a login.
 */
static bool
may_be_of_guest(struct idem_bytes value)
{
	static const char *const starts[] = {"/",    "%2f",       "http",  "{",        "%7b",
	                                     "j%3a", "00000000-", "guest", "anonymous"};

	for (size_t i = 0; i < sizeof starts / sizeof *starts; i++)
		if (starts_with(value, starts[i]))
			return true;
	return false;
}

bool
idem_cookie_is_login(struct idem_field cookie)
{
	if (is_platforms_login(cookie))
		return true;
	if (idem_cookie_rank(cookie) != IDEM_COOKIE_UNIQUE || may_be_of_balancer(cookie.name))
		return false;
	return is_users_jwt(cookie.value) || (has_login_name(cookie.name) && !may_be_of_guest(cookie.value));
}

static bool
has_login(const struct idem_jar *jar)
{
	for (size_t i = 0; i < jar->count; i++)
		if (idem_cookie_is_login(jar->cookies[i]))
			return true;
	return false;
}

bool
idem_jar_has_session(const struct idem_jar *jar)
{
	for (size_t i = 0; i < jar->count; i++)
		if (may_be_session(jar->cookies[i]) && !may_be_of_balancer(jar->cookies[i].name))
			return true;
	return false;
}

bool
idem_jar_has_visitor(const struct idem_jar *jar)
{
	return idem_jar_find(jar, idem_bytes_of(IDEM_VISITOR_NAME)).len == IDEM_VISITOR_LEN;
}

bool
idem_jar_names_person(const struct idem_jar *jar)
{
	return idem_jar_has_session(jar) || has_login(jar) ||
	       (idem_jar_has_visitor(jar) && idem_jar_best_rank(jar) != IDEM_COOKIE_COMMON);
}

/*
 * Tells whether a cookie's name suggests a user, a cart or a workspace.  A false match is safe, because it
 * can only make two requests count as different.
 */
static bool
may_name_user(struct idem_bytes name)
{
	static const char *const words[] = {
		"auth",     "login",           "logged",   "user",    "jwt",  "remember", "account",
		"identity", "member",          "customer", "token",   "cart", "tenant",   "workspace",
		"org",      "project",         "team",     "company", "shop", "store",    "basket",
		"currency", IDEM_VISITOR_NAME, NULL};

	/* Exclude these cookies, because the scripts of Adobe and Shopify change them. */
	if (ends_with(name, "adobeorg") || starts_with(name, "_shopify_s"))
		return false;
	return contains_any(name, words);
}

void
idem_jar_keep_sessions(struct idem_jar *jar)
{
	size_t kept = 0;

	for (size_t i = 0; i < jar->count; i++)
		if (may_be_session(jar->cookies[i]) || idem_cookie_is_login(jar->cookies[i]) ||
		    may_name_user(jar->cookies[i].name))
			jar->cookies[kept++] = jar->cookies[i];
	jar->count = kept;
}

struct idem_bytes
idem_jar_find(const struct idem_jar *jar, struct idem_bytes name)
{
	for (size_t i = 0; i < jar->count; i++)
		if (idem_bytes_equal(jar->cookies[i].name, name))
			return jar->cookies[i].value;
	return (struct idem_bytes){0};
}
