/*
 * People who check out carts, under the contract checkout.  Strangers know the carts' ids too.
 *
 * A request loads its cart when it arrives, and reaches the guard later.  The handler trusts that copy.
 *
 * - No two handlers overlap for a cart, and no cart is charged twice.
 * - A response and its cookie reach only the same person with the same form, and only during the window.
 * - A request is refused only because of an earlier one that was still running, or has failed.
 */
#include "host/contract.h"
#include "http/fields.h"
#include "simulation.h"

#define CARTS 2
#define TEXT_SIZE 64

struct cart {
	unsigned fillings, charges, declines;
	bool is_in_use; /* by a handler */
	bool may_be_blocked;
};

struct click {
	struct cart *cart;
	unsigned person, card;
	unsigned filling; /* that it has loaded, or 0 for an empty cart */
	unsigned status;  /* 0 until the handler has answered */
	struct moment arrived, ended;

	char cookie[TEXT_SIZE], content[TEXT_SIZE], key[TEXT_SIZE];
	char new_cookie[TEXT_SIZE], body[TEXT_SIZE];
};

static struct shop {
	struct form_route route;
	struct cart carts[CARTS];
	struct click clicks[FORM_STEPS], *at_node[NODES];
	unsigned count;
	struct click *slow; /* it has arrived, and is still in the middleware; or NULL */
} shop;

/* ---- the promises ---- */

static void
check_start(const struct click *click)
{
	require(!click->cart->is_in_use, "two handlers overlap for a cart");
	require(click->filling == 0 || click->filling > click->cart->charges, "a cart is charged twice");
	for (const struct click *earlier = shop.clicks; earlier < click; earlier++)
		sights[LATER_CHECKOUTS] += earlier->cart == click->cart && earlier->status == 303;
}

static void
check_replay(const struct click *click, const struct idem_reply *reply)
{
	const struct idem_bytes cookie = find_field(reply->fields, "Set-Cookie");
	const struct click *source = shop.clicks;

	while (source < shop.clicks + shop.count &&
	       !(source->status != 0 && idem_bytes_is(reply->body, source->body)))
		source++;
	require(source < shop.clicks + shop.count && source->cart == click->cart &&
	                source->card == click->card,
	        "a buyer gets the response to another request");
	require(source->person == click->person, "a stranger gets a buyer's response");
	require(source->status == 303, "a checkout's decline or failure is replayed");
	require(cookie.data == NULL || idem_bytes_is(cookie, source->new_cookie),
	        "a buyer gets the cookie of another response");
	require(!precedes(source->ended, click->arrived) || has_store_failed(source->arrived) ||
	                click->arrived.ms <=
	                        source->ended.ms + shop.route.window_ms + life.env.store_timeout_ms,
	        "a checkout's response is replayed after its window");
	sights[CHECKOUTS_REPLAYED]++;
}

/* A decline restores the earlier record, which then looks younger by the time of two slow calls. */
static void
check_refusal(const struct click *click, const char *code)
{
	const uint64_t drift_ms = 20 * (uint64_t)click->cart->declines;
	bool has_cause = click->cart->may_be_blocked || has_store_failed((struct moment){});

	tell("click %td gets %s", click - shop.clicks, code);
	for (const struct click *other = shop.clicks; other < shop.clicks + shop.count; other++) {
		const bool overlaps = !precedes(other->ended, click->arrived) ||
		                      other->ended.ms + drift_ms > click->arrived.ms;

		if (other == click || other->cart != click->cart)
			continue;
		has_cause |= overlaps && (other->status == 303 || strcmp(code, "in-progress") == 0);
		sights[STALE_CARTS] += click->filling != 0 && click->filling <= click->cart->charges &&
		                       overlaps && other->status == 303 && strcmp(code, "key-reused") == 0;
	}
	require(has_cause, "a checkout is refused, although nothing was running for its cart");
}

/* ---- the driver's replies ---- */

static void
hear(struct idem_exchange *exchange, const struct idem_reply *reply)
{
	struct node *node = (struct node *)exchange;
	struct click *click = shop.at_node[node - nodes];

	require(reply->type != IDEM_REPLY_PASS, "a checkout with a cart is not guarded");
	if (reply->type == IDEM_REPLY_EXECUTE) {
		tell("node %td executes click %td", node - nodes, click - shop.clicks);
		check_start(click);
		click->cart->is_in_use = true;
		node->at = HANDLING;
	} else if (reply->type == IDEM_REPLY_REPLACE && reply->code == NULL) {
		check_replay(click, reply);
	} else if (reply->type == IDEM_REPLY_REPLACE && click->status == 0) {
		check_refusal(click, reply->code);
	}
}

static void
end(struct idem_exchange *exchange)
{
	struct node *node = (struct node *)exchange;

	shop.at_node[node - nodes]->ended = now();
	node->at = IDLE;
}

/* ---- what people and the shop do ---- */

/* Most clicks are the first person's, for the first cart.  That person may fill an empty cart again. */
static struct click *
arrive(void)
{
	struct click *click = &shop.clicks[shop.count++];
	struct cart *cart = &shop.carts[draw(4) == 0];

	if (cart->fillings == cart->charges && draw(2))
		cart->fillings++;
	*click = (struct click){.cart = cart,
	                        .person = draw(2) ? 0 : draw(SENDERS),
	                        .card = draw(3) == 0,
	                        .filling = cart->fillings > cart->charges ? cart->fillings : 0,
	                        .arrived = now()};
	tell("click %td of person %u arrives, with card %u and filling %u of cart %td", click - shop.clicks,
	     click->person, click->card, click->filling, cart - shop.carts);
	return click;
}

static void
reach_guard(struct node *node, struct click *click)
{
	struct idem_contract_request request = {.has_default_scope = true,
	                                        .peer = bytes_of("192.0.2.1"),
	                                        .age_ms = life.loop.now_ms - click->arrived.ms};

	tell("node %td gets click %td", node - nodes, click - shop.clicks);
	(void)snprintf(click->cookie, TEXT_SIZE, "sessionid=session-of-person-%u", click->person);
	(void)snprintf(click->content, TEXT_SIZE, "card=%u&csrf_token=%td", click->card, click - shop.clicks);
	(void)snprintf(click->key, TEXT_SIZE, "%td", click->cart - shop.carts);
	request.body = bytes_of(click->content);
	node->fields[0] = (struct idem_field){bytes_of("Host"), bytes_of("a.example")};
	node->fields[1] = (struct idem_field){bytes_of("Cookie"), bytes_of(click->cookie)};
	node->fields[2] =
		(struct idem_field){bytes_of("Content-Type"), bytes_of("application/x-www-form-urlencoded")};
	node->exchange = (struct idem_exchange){.route = &node->route,
	                                        .head = {.fields = {node->fields, 3},
	                                                 .line = bytes_of("POST /orders"),
	                                                 .key = bytes_of(click->key)}};
	shop.at_node[node - nodes] = click;
	require(idem_exchange_prepare_by_contract(&node->exchange, &request), "a valid checkout is refused");
	node->at = BUSY;
	idem_exchange_begin(&node->exchange);
}

static void
charge(const struct click *click)
{
	if (click->filling != 0)
		click->cart->charges = click->filling;
}

/* An empty cart gets a redirect or a 409.  A 500 comes after the charge. */
static void
respond(struct node *node)
{
	struct click *click = shop.at_node[node - nodes];
	struct idem_recording recording = {.is_whole = true};
	struct idem_field cookie;

	click->status = draw(4) <= life.work_rate ? 303 : click->filling != 0 ? 402 : 409;
	if (life.is_rough && draw(16) == 0)
		click->status = 500;
	if (click->status / 100 != 4)
		charge(click);
	click->cart->declines += click->status / 100 == 4;
	click->cart->may_be_blocked |= click->status == 500;
	click->cart->is_in_use = false;
	(void)snprintf(click->body, TEXT_SIZE, "order %td", click - shop.clicks);
	if (draw(2)) {
		(void)snprintf(click->new_cookie, TEXT_SIZE, "receipt=%td", click - shop.clicks);
		cookie = (struct idem_field){bytes_of("Set-Cookie"), bytes_of(click->new_cookie)};
		recording.fields = (struct idem_fields){&cookie, 1};
	}
	tell("click %td has the response %u", click - shop.clicks, click->status);
	recording.status = click->status;
	recording.body = bytes_of(click->body);
	node->at = BUSY;
	idem_exchange_obey(&node->exchange, IDEM_COMMAND_RESPOND, &recording);
}

static void
crash(struct node *node)
{
	struct click *click = shop.at_node[node - nodes];

	if (node->at == HANDLING) {
		charge(click);
		click->cart->is_in_use = false;
	}
	click->cart->may_be_blocked = true;
	(draw(2) ? node_kill : node_shut_down)(node);
	end(&node->exchange);
}

void
buyers_act(struct node *node)
{
	if (node->at == IDLE && shop.slow == NULL && draw(3) == 0) {
		shop.slow = arrive();
	} else if (node->at == IDLE && shop.slow != NULL && draw(3) == 0) {
		reach_guard(node, shop.slow);
		shop.slow = NULL;
	} else if (node->at == IDLE) {
		reach_guard(node, arrive());
	} else if (life.is_rough && draw(24) == 0) {
		crash(node);
	} else if (node->at == HANDLING) {
		respond(node);
	}
}

void
buyers_start(void)
{
	shop = (struct shop){.route = {.is_checkout = true, .window_ms = draw(3) > 0 ? 2000 : 60000}};
	tell("buyers, a window of %u ms, %u faults in 16 calls", (unsigned)shop.route.window_ms,
	     life.fault_rate);
	start_form_nodes(&shop.route, hear, end);
}
