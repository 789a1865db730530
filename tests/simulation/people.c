/*
 * People who send forms, sign in and out, get a first session and lose it.  They can share an app's key, an
 * address, a browser, an old cookie and a form's key.
 *
 * No response may reach another person, except as "What it cannot stop" in docs/guides/double-submit.md
 * lists.  A plain double click must run once, whatever its response does to the session.
 */
#include "engine/guard_submit.h"
#include "host/contract.h"
#include "http/fields.h"
#include "simulation.h"

#define BROWSERS 3
#define TEXT_SIZE 64

/* The numbers of sessions.  All higher numbers are random values that the site has given out once. */
enum { NO_SESSION, GUESTS_CONSTANT, SESSIONS = 2 + BROWSERS + 2 * FORM_STEPS };

/* What a guarded response does to the session. */
enum habit { KEEPS, RENEWS, REDIRECTS, CLEARS, LEAVES_CONSTANT, REJECTS, HABITS };

struct click {
	unsigned person, address, input;
	unsigned key; /* 0 if the form has none */
	unsigned session, next_session;
	unsigned status; /* 0 until the handler has answered */
	unsigned failures_before, changes_before;
	uint64_t sent_ms, ended_ms;
	bool has_ended;

	struct idem_field fields[4];
	char cookie[TEXT_SIZE], new_cookie[TEXT_SIZE], body[TEXT_SIZE];
};

static struct site {
	uint64_t window_ms;
	bool takes_edits, has_keys, has_one_address;
	bool has_app_key, names_app_as_caller;
	enum habit habits[2]; /* for each input */

	struct browser {
		unsigned person, session, input, key;
	} browsers[BROWSERS];
	struct click clicks[FORM_STEPS], *at_node[NODES];
	struct browser *senders[FORM_STEPS];
	unsigned count, sessions;
	unsigned changes; /* counts all that happens apart from repeated clicks of one browser */
} site;

/* ---- the promises ---- */

/* Tells whether Idem cannot see that this response may have changed the person. */
static bool
hides_change(const struct click *link, unsigned key)
{
	if (link->status == 0 || link->key != key)
		return false;
	if (key != 0)
		return link->next_session != NO_SESSION;
	return link->status == 201 && link->session != NO_SESSION && link->next_session != NO_SESSION;
}

static bool
are_linked(unsigned session, unsigned other, unsigned key)
{
	bool is_reached[SESSIONS] = {false};

	is_reached[session] = true;
	for (unsigned round = 0; round < site.count; round++)
		for (const struct click *link = site.clicks; link < site.clicks + site.count; link++)
			if (hides_change(link, key) &&
			    (is_reached[link->session] || is_reached[link->next_session]))
				is_reached[link->session] = is_reached[link->next_session] = true;
	return is_reached[other];
}

/* Tells whether a click looks like the second click of "first", with the cookie that "first" has got. */
static bool
may_repeat(const struct click *click, const struct click *first)
{
	return first->status != 0 && first->key == click->key && first->next_session == click->session &&
	       (click->key != 0 ? first->address == click->address : first->input == click->input) &&
	       (!first->has_ended || click->sent_ms <= first->ended_ms + site.window_ms + 2000);
}

static bool
may_pass_for(const struct click *click, const struct click *other)
{
	for (const struct click *first = site.clicks; first < site.clicks + site.count; first++)
		if (may_repeat(click, first) && are_linked(first->session, other->session, click->key))
			return true;
	return false;
}

/* Counts the row of the manual that excuses a leak, so that a row without a leak fails the simulation. */
static void
check_replay(const struct click *click, const struct click *source)
{
	require(source != NULL && source->input == click->input && source->key == click->key,
	        "a person gets the response to another request");
	if (source->person == click->person)
		return;
	tell("click %td gets the response of click %td", click - site.clicks, source - site.clicks);
	require(click->key != 0 || site.names_app_as_caller || source->address == click->address,
	        "a person gets a response from another address");
	if (source->session == click->session)
		sights[EQUAL_COOKIES]++;
	else if (click->key != 0 && site.has_app_key)
		sights[SHARED_CREDENTIALS]++;
	else if (are_linked(source->session, click->session, click->key))
		sights[click->key != 0 ? HIDDEN_BY_KEY : HIDDEN_BY_VALUE]++;
	else if (may_pass_for(click, source) || may_pass_for(source, click))
		sights[LIKE_SECOND_CLICKS]++;
	else
		require(false, "a person gets the response to another person");
}

/* Tells whether the clicks are one double click, with nothing between them, over a sound store. */
static bool
is_plain_double_click(const struct click *first, const struct click *second)
{
	return first->changes_before == site.changes && second->changes_before == site.changes &&
	       first->failures_before == count_failures() &&
	       life.loop.now_ms < first->sent_ms + site.window_ms;
}

static void
check_execution_of(const struct click *second)
{
	for (const struct click *first = site.clicks; first < site.clicks + site.count; first++)
		require(first->status == 0 || first->status == 422 || !is_plain_double_click(first, second),
		        "a double click that changes the session is executed twice");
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

/* A rejection, or the response to an earlier request, can change a session between two clicks. */
static void
store_cookie(const struct click *click, const struct click *source)
{
	if (source->next_session == source->session)
		return;
	site.senders[click - site.clicks]->session = source->next_session;
	site.changes += source->status == 422 || source->changes_before != site.changes;
}

static void
hear(struct idem_exchange *exchange, const struct idem_reply *reply)
{
	struct node *node = (struct node *)exchange;
	const struct click *click = site.at_node[node - nodes];

	if (reply->type == IDEM_REPLY_EXECUTE) {
		tell("node %td executes click %td", node - nodes, click - site.clicks);
		check_execution_of(click);
		node->at = HANDLING;
	} else if (reply->type == IDEM_REPLY_RELEASE) {
		store_cookie(click, click);
	} else if (reply->type == IDEM_REPLY_REPLACE && reply->code == NULL) {
		const struct click *source = find_source(reply->body);

		check_replay(click, source);
		if (find_field(reply->fields, "Set-Cookie").data != NULL)
			store_cookie(click, source);
	}
}

static void
end(struct idem_exchange *exchange)
{
	struct node *node = (struct node *)exchange;
	struct click *click = site.at_node[node - nodes];

	click->has_ended = true;
	click->ended_ms = life.loop.now_ms;
	node->at = IDLE;
}

void
people_start(void)
{
	static const char *const habits[HABITS] = {"keeps",  "renews",           "redirects with",
	                                           "clears", "makes a constant", "rejects with"};

	site = (struct site){.window_ms = draw(2) ? 5000 : 60000, .sessions = GUESTS_CONSTANT + 1};
	site.takes_edits = draw(2);
	site.has_keys = draw(3) == 0;
	site.has_one_address = draw(4) > 0;
	site.has_app_key = draw(3) == 0;
	site.names_app_as_caller = site.has_app_key && !site.has_keys && draw(3) == 0;
	site.habits[0] = draw(HABITS);
	site.habits[1] = draw(HABITS);
	for (unsigned i = 0; i < BROWSERS; i++)
		site.browsers[i] =
			(struct browser){.person = i, .session = draw(2) ? site.sessions++ : NO_SESSION};
	tell("people, edits %s, a window of %u ms, %s, %s, input 0 %s and input 1 %s the session",
	     site.takes_edits ? "on" : "off", (unsigned)site.window_ms,
	     site.has_one_address ? "one address" : "several addresses",
	     site.has_app_key ? "an app's key" : "no credential", habits[site.habits[0]],
	     habits[site.habits[1]]);
	start_form_nodes(site.window_ms, site.takes_edits, hear, end);
}

/* ---- what people do ---- */

/* None of this passes a guard.  A login may renew the session or keep it. */
static void
change_person(struct browser *browser)
{
	const struct click *earlier = site.count > 0 ? &site.clicks[draw(site.count)] : NULL;
	unsigned way = draw(5);

	browser->person = draw(SENDERS);
	if (way == 0)
		browser->session = NO_SESSION;
	else if (way == 1)
		browser->session = site.sessions++;
	else if (way == 2 && earlier != NULL)
		browser->session = earlier->session;
	site.changes++;
	tell("person %u uses browser %td with session %u", browser->person, browser - site.browsers,
	     browser->session);
}

/* Most clicks come from the first browser, and repeat its last one. */
static struct click *
choose_click(void)
{
	struct browser *browser = &site.browsers[draw(2) ? 0 : draw(BROWSERS)];
	struct click *click = &site.clicks[site.count];

	if (draw(5) == 0)
		change_person(browser);
	if (draw(3) == 0) {
		browser->input = draw(2);
		browser->key = site.has_keys ? draw(3) : 0;
		site.changes++;
	}
	site.changes += site.count > 0 && site.senders[site.count - 1] != browser;
	site.senders[site.count++] = browser;
	*click = (struct click){.person = browser->person,
	                        .address = site.has_one_address ? 0 : (unsigned)(browser - site.browsers),
	                        .input = browser->input,
	                        .key = browser->key,
	                        .session = browser->session,
	                        .failures_before = count_failures(),
	                        .changes_before = site.changes,
	                        .sent_ms = life.loop.now_ms};
	for (const struct click *other = site.clicks; other < click; other++)
		site.changes += !other->has_ended && other->changes_before != site.changes;
	return click;
}

static void
write_cookie(char *text, unsigned session)
{
	if (session == NO_SESSION)
		(void)snprintf(text, TEXT_SIZE, "session=; Max-Age=0");
	else
		(void)snprintf(text, TEXT_SIZE, "session=value-of-session-%u", session);
}

static struct idem_fields
list_fields(struct click *click)
{
	static const char *const keys[] = {NULL, "6ac50b84-b7cf-4c53-ac49-cac9a01a84ed",
	                                   "0f3c8a52-91de-4b67-8c20-5e7d4a9b1f36"};
	size_t count = 0;

	write_cookie(click->cookie, click->session);
	click->fields[count++] = (struct idem_field){bytes_of("Host"), bytes_of("a.example")};
	if (click->session != NO_SESSION)
		click->fields[count++] = (struct idem_field){bytes_of("Cookie"), bytes_of(click->cookie)};
	if (site.has_app_key)
		click->fields[count++] =
			(struct idem_field){bytes_of("X-Api-Key"), bytes_of("key-of-the-app")};
	if (click->key != 0)
		click->fields[count++] =
			(struct idem_field){bytes_of("Idempotency-Key"), bytes_of(keys[click->key])};
	return (struct idem_fields){click->fields, count};
}

static void
send_click(struct node *node)
{
	static const char *const addresses[BROWSERS] = {"192.0.2.1", "192.0.2.2", "192.0.2.3"};
	struct click *click = choose_click();
	const struct idem_contract_request request = {.has_default_scope = !site.names_app_as_caller,
	                                              .body = bytes_of(click->input == 0 ? "n=0" : "n=1"),
	                                              .peer = bytes_of(addresses[click->address])};
	struct idem_head head = {.fields = list_fields(click), .line = bytes_of("POST /orders")};

	tell("node %td gets click %td of person %u: input %u, key %u, session %u", node - nodes,
	     click - site.clicks, click->person, click->input, click->key, click->session);
	if (site.names_app_as_caller)
		head.scope = (struct idem_scope){.bytes = bytes_of("app"), .trust = IDEM_TRUSTS_UNVERIFIED};
	site.at_node[node - nodes] = click;
	node->exchange = (struct idem_exchange){.route = &node->route, .head = head};
	node->at = BUSY;
	if (idem_exchange_prepare_by_contract(&node->exchange, &request))
		idem_exchange_begin(&node->exchange);
	else
		end(&node->exchange);
}

/* ---- what the site does ---- */

static void
choose_response(struct click *click)
{
	enum habit habit = draw(6) > 0 ? site.habits[click->input] : KEEPS;

	if (habit == KEEPS)
		click->next_session = click->session;
	else if (habit == CLEARS)
		click->next_session = NO_SESSION;
	else if (habit == LEAVES_CONSTANT)
		click->next_session = GUESTS_CONSTANT;
	else
		click->next_session = site.sessions++;
	if (habit == REJECTS)
		click->status = 422;
	else if (habit == REDIRECTS || (habit != RENEWS && draw(2)))
		click->status = 302;
	else
		click->status = 201;
}

static void
respond(struct node *node)
{
	struct click *click = site.at_node[node - nodes];
	struct idem_field fields[2] = {{bytes_of("Location"), bytes_of("/receipt")}};
	struct idem_recording recording = {.is_whole = true, .fields = {fields, 1}};

	choose_response(click);
	write_cookie(click->new_cookie, click->next_session);
	if (click->next_session != click->session)
		fields[recording.fields.count++] =
			(struct idem_field){bytes_of("Set-Cookie"), bytes_of(click->new_cookie)};
	(void)snprintf(click->body, TEXT_SIZE, "order %td", click - site.clicks);
	recording.status = click->status;
	recording.body = bytes_of(click->body);
	tell("click %td has the response %u with session %u", click - site.clicks, click->status,
	     click->next_session);
	node->at = BUSY;
	idem_exchange_obey(&node->exchange, IDEM_COMMAND_RESPOND, &recording);
}

void
people_act(struct node *node)
{
	if (node->at == IDLE)
		send_click(node);
	else if (node->at == HANDLING)
		respond(node);
}
