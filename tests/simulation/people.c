/*
 * People who send forms, sign in and out, get a first session and lose it.  They can share an app's key, an
 * address, a browser, an old cookie, a form's key, and through a cache even Idem's own cookie.
 *
 * - Without a key, a replay reaches only the same verified user, or the same browser with unchanged cookies.
 *   For half a second, that browser may have the cookies of the response instead.
 * - No request is lost after another write that Idem saw.
 * - A form with a key runs once.  Its replay reaches only the same verified user, or during the window the
 *   same session, address and User-Agent.
 * - A plain double click runs once, and is not refused.
 *
 * Browsers behind the cache differ in their address or their User-Agent.  Nothing else could tell them apart.
 */
#include "engine/guard_submit.h"
#include "host/contract.h"
#include "http/fields.h"
#include "http/visitor.h"
#include "simulation.h"

#define BROWSERS 3
#define TEXT_SIZE 128
#define FIELDS_MAX 12
#define GUEST 0 /* as the number of a user */

/* The numbers of sessions.  All higher numbers are random values that the site has given out once. */
enum { NO_SESSION, GUESTS_CONSTANT, SESSIONS = 2 + BROWSERS + 2 * FORM_STEPS };

/* What the form's response does to the session. */
enum habit { KEEPS, RENEWS, CLEARS, LEAVES_CONSTANT, REJECTS, HABITS };

struct cookies {
	unsigned session;
	char visitor[IDEM_VISITOR_LEN + 1]; /* the value of Idem's own cookie, or empty */
};

struct form {
	unsigned input;
	unsigned key;  /* of its hidden field, or 0 */
	unsigned sudo; /* the user for whom an admin acts, or 0 */
};

struct browser {
	unsigned address, agent;
	struct cookies cookies;
	struct form form;
	struct moment wrote;   /* its last write to another route of the gateway */
	struct moment emptied; /* when it last lost its session */
	bool knows_cached_cookie;
};

struct click {
	struct browser *browser;
	struct browser was; /* a copy from the moment of the click */
	unsigned user;
	unsigned next_session;
	unsigned status; /* 0 until the handler has answered */
	struct moment sent, executed, ended;

	struct idem_field fields[FIELDS_MAX];
	char cookie[TEXT_SIZE], trace[TEXT_SIZE], content[TEXT_SIZE];
	char new_cookie[TEXT_SIZE], body[TEXT_SIZE];
};

static struct site {
	struct form_route route;
	bool verifies_users, has_keys, has_htmx, has_sudo, has_cache;
	bool verifies_one_route;  /* the route of input 1 takes everybody for a guest */
	const char *app_key_name; /* the field with a credential that all people share, or NULL */
	enum habit habits[2];     /* for each input */

	struct browser browsers[BROWSERS];
	struct click clicks[FORM_STEPS], *at_node[NODES];
	unsigned users[SESSIONS]; /* who is signed in with each session */
	unsigned count, sessions;
	char cached_visitor[IDEM_VISITOR_LEN + 1];
} site;

/* ---- what Idem can know ---- */

/* A form that htmx sends stays on its page, so its hidden key does not count. */
static bool
has_key(const struct click *click)
{
	return click->was.form.key != 0 && !site.has_htmx;
}

static bool
has_visitor_cookie(const struct click *click)
{
	return site.route.is_gateway && click->was.cookies.visitor[0] != '\0';
}

/* Even if the hidden key does not count, it names a browser that lacks Idem's cookie. */
static bool
is_guarded(const struct click *click)
{
	return click->was.form.key != 0 || click->user != GUEST || has_visitor_cookie(click);
}

static uint64_t
find_window_ms(const struct click *click)
{
	if (site.route.window_ms != IDEM_UNSET)
		return site.route.window_ms;
	return click->user != GUEST ? IDEM_USUAL_WINDOW_MS : IDEM_DOUBLE_CLICK_MS;
}

static bool
ignores_edits(const struct click *click)
{
	return click->user != GUEST && !site.route.takes_edits;
}

static bool
have_one_form(const struct click *one, const struct click *other)
{
	return one->was.form.input == other->was.form.input && one->was.form.key == other->was.form.key &&
	       (has_key(one) || one->was.form.sudo == other->was.form.sudo);
}

static bool
have_one_visitor_cookie(const struct click *one, const struct click *other)
{
	return strcmp(one->was.cookies.visitor, other->was.cookies.visitor) == 0;
}

static bool
have_equal_cookies(const struct click *one, const struct click *other)
{
	return one->was.cookies.session == other->was.cookies.session && have_one_visitor_cookie(one, other);
}

/* A verified user has a turn, and at the gateway so has Idem's cookie. */
static bool
have_one_turn(const struct click *one, const struct click *other)
{
	if (has_visitor_cookie(one) && have_one_visitor_cookie(one, other))
		return true;
	if (one->user != GUEST || other->user != GUEST)
		return one->user == other->user;
	return site.has_htmx && !has_visitor_cookie(one) && !has_visitor_cookie(other) &&
	       one->was.form.key == other->was.form.key;
}

static bool
has_worked(const struct click *click)
{
	return click->status != 0 && click->status != 422;
}

/* ---- no leak, and no lost request ---- */

/*
 * Tells whether the browser has written to another route between two of its clicks.  A verified user who
 * loses the session also loses Idem's cookie, and with it the trace of that write.  So does a guest who has
 * got no such cookie, and whom only a hidden key names.
 */
static bool
follows_other_route(const struct click *first, const struct click *second)
{
	return first->browser == second->browser && precedes(first->sent, second->was.wrote) &&
	       (second->user == GUEST ? has_visitor_cookie(second)
	                              : !precedes(first->sent, second->was.emptied));
}

static bool
follows_write(const struct click *first, const struct click *second)
{
	if (ignores_edits(second))
		return false;
	for (const struct click *write = site.clicks; write < second; write++)
		if (have_one_turn(write, second) && precedes(first->executed, write->sent) &&
		    precedes(write->executed, second->sent))
			return true;
	return follows_other_route(first, second);
}

static bool
is_after_window(const struct click *first, const struct click *second)
{
	return precedes(first->ended, second->sent) &&
	       second->sent.ms > first->ended.ms + find_window_ms(second);
}

static bool
is_next_click(const struct click *first, const struct click *second)
{
	return second->was.cookies.session == first->next_session &&
	       (!site.route.is_gateway || have_one_visitor_cookie(first, second)) &&
	       (!precedes(first->ended, second->sent) ||
	        second->sent.ms <= first->ended.ms + IDEM_DOUBLE_CLICK_MS || has_store_failed(first->sent));
}

/* Two browsers that a cached page has given one hidden key, and that differ in nothing that Idem sees. */
static bool
are_twins(const struct click *one, const struct click *other)
{
	return !has_visitor_cookie(one) && one->was.address == other->was.address &&
	       one->was.agent == other->was.agent;
}

static void
check_replay_to_guest(const struct click *click, const struct click *source)
{
	if (has_key(click)) {
		require(source->was.cookies.session == click->was.cookies.session &&
		                source->was.address == click->was.address &&
		                source->was.agent == click->was.agent,
		        "a form's key gives a guest the response to another session or client");
		require(!is_after_window(source, click),
		        "a form's key gives a guest a response after the window");
	} else {
		require(source->browser == click->browser || are_twins(source, click),
		        "a guest gets the response to another browser");
		require((source->was.cookies.session == click->was.cookies.session &&
		         (!site.route.is_gateway || have_one_visitor_cookie(source, click))) ||
		                is_next_click(source, click),
		        "a guest gets the response to other cookies");
		require(!is_after_window(source, click) || has_store_failed(source->sent),
		        "a guest gets a response after the window");
		sights[NEXT_CLICKS] += !have_equal_cookies(source, click);
	}
	sights[has_key(click) ? GUESTS_KEYS_REPLAYS : BROWSERS_REPLAYS]++;
}

static void
check_replay(const struct click *click, const struct click *source)
{
	require(source != NULL && have_one_form(source, click),
	        "a person gets the response to another request");
	tell("click %td gets the response of click %td", click - site.clicks, source - site.clicks);
	require(source->user == click->user, "a person gets the response to another user");
	require(has_key(click) || !follows_write(source, click), "a request is lost after another write");
	if (click->user == GUEST)
		check_replay_to_guest(click, source);
	else
		sights[USERS_REPLAYS]++;
}

/* ---- no second execution ---- */

/*
 * A verified user may change the session, unless an app's key can be what has verified the user.  Idem's
 * cookie counts only at the gateway, and only where a write ends a double click.
 */
static bool
look_alike(const struct click *one, const struct click *other)
{
	if (one->browser != other->browser || one->user != other->user || !have_one_form(one, other))
		return false;
	if (one->user == GUEST)
		return have_equal_cookies(one, other);
	return (site.app_key_name == NULL || one->was.cookies.session == other->was.cookies.session) &&
	       (!site.route.is_gateway || ignores_edits(one) || have_one_visitor_cookie(one, other));
}

/* Tells whether the clicks are one double click, with no other request in their turn, over a sound store. */
static bool
is_plain_double_click(const struct click *first, const struct click *second)
{
	const struct moment since = precedes(first->sent, second->sent) ? first->sent : second->sent;

	if (!has_worked(first) || !look_alike(first, second) || has_store_failed(since) ||
	    life.loop.now_ms >= since.ms + find_window_ms(second))
		return false;
	for (const struct click *other = site.clicks; other < site.clicks + site.count; other++)
		if (have_one_turn(other, second) && !look_alike(other, second) &&
		    !precedes(other->ended, since))
			return false;
	return true;
}

static void
check_execution_of(const struct click *second)
{
	for (const struct click *first = site.clicks; first < site.clicks + site.count; first++) {
		if (!has_worked(first) || !have_one_form(first, second))
			continue;
		/* Each verified user has keys of their own. */
		if (has_key(second) && second->user != GUEST && second->user != first->user)
			continue;
		require(!has_key(second), "a form with a key is executed twice");
		require(!is_plain_double_click(first, second), "a double click is executed twice");
		sights[SLOWER_CLICKS] += is_guarded(first) && look_alike(first, second) &&
		                         second->user == GUEST && site.route.window_ms == IDEM_UNSET &&
		                         is_after_window(first, second);
		if (!is_guarded(first) || first->user != second->user || is_after_window(first, second))
			continue;
		sights[RUNS_AFTER_WRITES] += follows_write(first, second);
		sights[RUNS_WITH_SHARED_COOKIES] += first->user == GUEST &&
		                                    first->browser != second->browser &&
		                                    have_equal_cookies(first, second);
	}
}

static void
check_refusal(const struct click *second, const char *code)
{
	tell("click %td gets %s", second - site.clicks, code);
	sights[WITHHELD_RECORDS] += strcmp(code, "response-not-kept") == 0;
	for (const struct click *first = site.clicks; first < site.clicks + site.count; first++) {
		require(!is_plain_double_click(first, second), "a double click is refused");
		sights[EXPIRED_LOGINS] += strcmp(code, "caller-changed") == 0 && has_worked(first) &&
		                          have_one_form(first, second) && have_equal_cookies(first, second) &&
		                          first->user != GUEST && second->user == GUEST;
	}
}

/* ---- cookies ---- */

static void
set_session(struct browser *browser, unsigned session)
{
	browser->cookies.session = session;
	if (session == NO_SESSION)
		browser->emptied = now();
}

/* The analytics cookie changes with each click. */
static struct idem_field
write_cookies(char text[TEXT_SIZE], const struct cookies *cookies)
{
	size_t len = (size_t)snprintf(text, TEXT_SIZE, "_ga_X1=GS1.1.1700000000.%u", site.count);

	if (cookies->session != NO_SESSION)
		len += (size_t)snprintf(text + len, TEXT_SIZE - len, "; session=value-of-session-%u",
		                        cookies->session);
	if (cookies->visitor[0] != '\0')
		(void)snprintf(text + len, TEXT_SIZE - len, "; " IDEM_VISITOR_NAME "=%s", cookies->visitor);
	return (struct idem_field){bytes_of("Cookie"), bytes_of(text)};
}

static struct idem_field
write_new_session(char text[TEXT_SIZE], unsigned session)
{
	if (session == NO_SESSION)
		(void)snprintf(text, TEXT_SIZE, "session=; Max-Age=0");
	else
		(void)snprintf(text, TEXT_SIZE, "session=value-of-session-%u", session);
	return (struct idem_field){bytes_of("Set-Cookie"), bytes_of(text)};
}

/* Does what the gateway does to the response to a write that it does not guard, and what the cache keeps. */
static void
renew_visitor_cookie(struct browser *browser, unsigned next_session)
{
	char sent[TEXT_SIZE], received[TEXT_SIZE], line[IDEM_VISITOR_COOKIE_SIZE];
	const struct idem_field request[] = {write_cookies(sent, &browser->cookies),
	                                     {bytes_of("Sec-Fetch-Site"), bytes_of("same-origin")}};
	const struct idem_field response = write_new_session(received, next_session);
	const struct idem_http_visit visit = {
		.request = {request, 2},
		.response = {&response, next_session != browser->cookies.session},
		.target = bytes_of("/account"),
		.status = 200};
	const char *value = line + strlen(IDEM_VISITOR_NAME "=");

	assert_ok(idem_http_make_visitor_cookie(&visit, line));
	if (line[0] == '\0')
		return;
	(void)snprintf(browser->cookies.visitor, sizeof browser->cookies.visitor, "%.*s",
	               (int)strcspn(value, ";"), value);
	if (site.has_cache && site.cached_visitor[0] == '\0' && browser->cookies.visitor[0] != '\0') {
		memcpy(site.cached_visitor, browser->cookies.visitor, sizeof site.cached_visitor);
		browser->knows_cached_cookie = true;
	}
}

/* A package does not see this write. */
static void
write_unguarded(struct browser *browser, unsigned next_session)
{
	if (site.route.is_gateway) {
		renew_visitor_cookie(browser, next_session);
		browser->wrote = now();
	}
	set_session(browser, next_session);
}

/* ---- what the site does ---- */

static void
choose_response(struct click *click)
{
	const enum habit habit = draw(6) > 0 ? site.habits[click->was.form.input] : KEEPS;

	if (habit == KEEPS) {
		click->next_session = click->was.cookies.session;
	} else if (habit == CLEARS) {
		click->next_session = NO_SESSION;
	} else if (habit == LEAVES_CONSTANT) {
		click->next_session = GUESTS_CONSTANT;
	} else {
		click->next_session = site.sessions++;
		site.users[click->next_session] = click->user;
	}
	click->status = habit == REJECTS ? 422 : draw(2) ? 302 : 201;
	(void)snprintf(click->body, TEXT_SIZE, "order %td", click - site.clicks);
	tell("click %td has the response %u with session %u", click - site.clicks, click->status,
	     click->next_session);
}

static void
respond(struct node *node)
{
	struct click *click = site.at_node[node - nodes];
	struct idem_field fields[2] = {{bytes_of("Location"), bytes_of("/receipt")}};
	struct idem_recording recording = {.is_whole = true, .fields = {fields, 1}};

	choose_response(click);
	if (click->next_session != click->was.cookies.session)
		fields[recording.fields.count++] = write_new_session(click->new_cookie, click->next_session);
	recording.status = click->status;
	recording.body = bytes_of(click->body);
	node->at = BUSY;
	idem_exchange_obey(&node->exchange, IDEM_COMMAND_RESPOND, &recording);
}

/* ---- the driver's replies ---- */

static const struct click *
find_source(struct idem_bytes body)
{
	for (const struct click *click = site.clicks; click < site.clicks + site.count; click++)
		if (click->status != 0 && idem_bytes_is(body, click->body))
			return click;
	return NULL;
}

static void
take_replay(const struct click *click, const struct idem_reply *reply)
{
	const struct click *source = find_source(reply->body);

	check_replay(click, source);
	if (find_field(reply->fields, "Set-Cookie").data == NULL)
		return;
	require(source->was.cookies.session == click->was.cookies.session,
	        "a response's cookie reaches another session");
	set_session(click->browser, source->next_session);
}

static void
hear(struct idem_exchange *exchange, const struct idem_reply *reply)
{
	struct node *node = (struct node *)exchange;
	struct click *click = site.at_node[node - nodes];

	if (reply->type == IDEM_REPLY_EXECUTE) {
		tell("node %td executes click %td", node - nodes, click - site.clicks);
		require(is_guarded(click), "a request is guarded, although nothing proves who has sent it");
		check_execution_of(click);
		click->executed = now();
		node->at = HANDLING;
	} else if (reply->type == IDEM_REPLY_PASS) {
		require(!is_guarded(click), "a known person is not guarded");
		choose_response(click);
		write_unguarded(click->browser, click->next_session);
	} else if (reply->type == IDEM_REPLY_RELEASE && click->new_cookie[0] != '\0') {
		set_session(click->browser, click->next_session);
	} else if (reply->type == IDEM_REPLY_REPLACE && reply->code == NULL) {
		take_replay(click, reply);
	} else if (reply->type == IDEM_REPLY_REPLACE) {
		check_refusal(click, reply->code);
	}
}

static void
end(struct idem_exchange *exchange)
{
	struct node *node = (struct node *)exchange;

	site.at_node[node - nodes]->ended = now();
	node->at = IDLE;
}

/* ---- what people do ---- */

static unsigned
open_session(void)
{
	site.users[site.sessions] = site.verifies_users ? draw(SENDERS) : GUEST;
	return site.sessions++;
}

/* Signs in or out, or changes the cart.  Some logins and logouts keep the cookie, and a cart can return. */
static unsigned
choose_next_session(const struct browser *browser)
{
	const unsigned way = draw(5), session = browser->cookies.session;

	if (way == 0)
		return NO_SESSION;
	if (way == 1)
		return open_session();
	if (way == 2 && site.count > 0)
		return site.clicks[draw(site.count)].was.cookies.session;
	if (way == 3 && site.verifies_users && session > GUESTS_CONSTANT)
		site.users[session] = draw(SENDERS);
	return session;
}

/* Only a write reaches the gateway's rules.  A GET, an expiry, a cache's hit and a restart do not. */
static void
leave_form(struct browser *browser)
{
	const unsigned way = draw(8);

	if (way < 4) {
		write_unguarded(browser, choose_next_session(browser));
	} else if (way == 4) {
		set_session(browser, choose_next_session(browser));
	} else if (way < 7) {
		site.users[browser->cookies.session] = GUEST;
	} else {
		/* A restart drops Idem's cookie, and can keep the site's. */
		browser->cookies.visitor[0] = '\0';
		browser->emptied = now();
	}
	if (site.cached_visitor[0] != '\0' && !browser->knows_cached_cookie && draw(2)) {
		memcpy(browser->cookies.visitor, site.cached_visitor, sizeof site.cached_visitor);
		browser->knows_cached_cookie = true;
	}
	tell("browser %td %s, and has session %u", browser - site.browsers,
	     way < 4 ? "writes to another route" : "is used unseen", browser->cookies.session);
}

/* Most clicks come from the first browser, and repeat its last one. */
static struct click *
choose_click(void)
{
	struct browser *browser = &site.browsers[draw(2) ? 0 : draw(BROWSERS)];
	struct click *click = &site.clicks[site.count];

	if (draw(4) == 0)
		leave_form(browser);
	if (draw(3) == 0) {
		browser->form.input = draw(2);
		browser->form.key = site.has_keys ? draw(3) : 0;
		browser->form.sudo = site.has_sudo ? draw(3) : 0;
	}
	*click = (struct click){.browser = browser,
	                        .was = *browser,
	                        .user = site.users[browser->cookies.session],
	                        .sent = now()};
	if (site.verifies_one_route && browser->form.input == 1)
		click->user = GUEST;
	site.count++;
	return click;
}

static struct idem_fields
list_fields(struct click *click)
{
	static const char *const agents[BROWSERS] = {"Mozilla/5.0 (Linux)", "Mozilla/5.0 (Macintosh)",
	                                             "Mozilla/5.0 (Windows)"};
	struct idem_field *field = click->fields;

	(void)snprintf(click->trace, TEXT_SIZE, "trace-of-click-%td", click - site.clicks);
	*field++ = (struct idem_field){bytes_of("Host"), bytes_of("a.example")};
	*field++ = (struct idem_field){bytes_of("User-Agent"), bytes_of(agents[click->was.agent])};
	*field++ =
		(struct idem_field){bytes_of("Content-Type"), bytes_of("application/x-www-form-urlencoded")};
	*field++ = (struct idem_field){bytes_of("Traceparent"), bytes_of(click->trace)};
	*field++ = write_cookies(click->cookie, &click->was.cookies);
	if (site.app_key_name != NULL)
		*field++ = (struct idem_field){bytes_of(site.app_key_name), bytes_of("key-of-the-whole-app")};
	if (site.has_htmx)
		*field++ = (struct idem_field){bytes_of("HX-Request"), bytes_of("true")};
	if (click->was.form.sudo != 0)
		*field++ = (struct idem_field){bytes_of("Sudo"),
		                               bytes_of(click->was.form.sudo == 1 ? "bob" : "carol")};
	return (struct idem_fields){click->fields, (size_t)(field - click->fields)};
}

static struct idem_bytes
write_content(struct click *click)
{
	static const char *const keys[] = {"", "6ac50b84-b7cf-4c53-ac49-cac9a01a84ed",
	                                   "0f3c8a52-91de-4b67-8c20-5e7d4a9b1f36"};

	(void)snprintf(click->content, TEXT_SIZE, "n=%u&idempotency_key=%s", click->was.form.input,
	               keys[click->was.form.key]);
	return bytes_of(click->content);
}

/* The two inputs go to different paths. */
static void
send_click(struct node *node)
{
	static const char *const addresses[BROWSERS] = {"192.0.2.1", "192.0.2.2", "192.0.2.3"};
	static const char *const users[SENDERS] = {NULL, "ann", "bob"};
	struct click *click = choose_click();
	const struct form *form = &click->was.form;
	const struct idem_contract_request request = {.has_default_scope = click->user == GUEST,
	                                              .body = write_content(click),
	                                              .peer = bytes_of(addresses[click->was.address])};
	struct idem_head head = {.fields = list_fields(click),
	                         .line = bytes_of(form->input == 0 ? "POST /add" : "POST /remove")};

	tell("node %td gets click %td of user %u in browser %td: input %u, key %u, sudo %u, %s", node - nodes,
	     click - site.clicks, click->user, click->browser - site.browsers, form->input, form->key,
	     form->sudo, click->cookie);
	if (click->user != GUEST)
		head.scope = (struct idem_scope){.bytes = bytes_of(users[click->user]),
		                                 .trust = IDEM_TRUSTS_VERIFIED};
	site.at_node[node - nodes] = click;
	node->exchange = (struct idem_exchange){.route = &node->route, .head = head};
	node->at = BUSY;
	if (idem_exchange_prepare_by_contract(&node->exchange, &request)) {
		idem_exchange_begin(&node->exchange);
	} else {
		idem_exchange_clear(&node->exchange);
		end(&node->exchange);
	}
}

void
people_act(struct node *node)
{
	if (node->at == IDLE)
		send_click(node);
	else if (node->at == HANDLING)
		respond(node);
}

/* ---- the start ---- */

/* In front of a package, browsers have a cookie that some gateway has left. */
static void
open_browsers(void)
{
	const bool has_one_address = draw(4) > 0,
		   has_one_agent = site.has_cache ? !has_one_address : draw(4) > 0;

	for (unsigned i = 0; i < BROWSERS; i++) {
		struct browser *browser = &site.browsers[i];

		*browser =
			(struct browser){.address = has_one_address ? 0 : i, .agent = has_one_agent ? 0 : i};
		browser->form.key = site.has_keys ? draw(3) : 0;
		if (draw(4) > 0)
			write_unguarded(browser, draw(3) > 0 ? open_session() : GUESTS_CONSTANT);
		if (!site.route.is_gateway)
			(void)snprintf(browser->cookies.visitor, sizeof browser->cookies.visitor,
			               "left-in-number%u", i);
	}
	tell("%s, %s", has_one_address ? "one address" : "several addresses",
	     has_one_agent ? "one User-Agent" : "several User-Agents");
}

void
people_start(void)
{
	static const char *const habits[HABITS] = {"keeps", "renews", "clears", "makes a constant",
	                                           "rejects with"};
	static const uint64_t windows_ms[] = {IDEM_UNSET, IDEM_UNSET, 5000, 60000};

	site = (struct site){.route.window_ms = windows_ms[draw(4)], .sessions = GUESTS_CONSTANT + 1};
	site.route.takes_edits = draw(3) > 0;
	site.route.is_gateway = draw(4) > 0;
	site.verifies_users = draw(2);
	site.verifies_one_route = draw(4) == 0;
	site.has_keys = draw(3) == 0;
	site.has_htmx = site.has_keys && draw(4) == 0;
	site.has_sudo = draw(4) == 0;
	site.has_cache = draw(3) == 0;
	if (draw(3) == 0)
		site.app_key_name = draw(2) ? "X-Api-Key" : "Authorization";
	site.habits[0] = draw(2) ? KEEPS : draw(HABITS);
	site.habits[1] = draw(HABITS);
	tell("people at a %s%s%s, edits %s, a window of %u ms, %s, input 0 %s and input 1 %s the session",
	     site.route.is_gateway ? "gateway" : "package", site.has_cache ? " with a cache" : "",
	     site.has_htmx ? " with htmx" : "", site.route.takes_edits ? "on" : "off",
	     (unsigned)site.route.window_ms, site.app_key_name != NULL ? site.app_key_name : "no credential",
	     habits[site.habits[0]], habits[site.habits[1]]);
	open_browsers();
	start_form_nodes(&site.route, hear, end);
}
