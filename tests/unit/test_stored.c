/*
 * The ids, tags and pins that requests leave in a store.
 *
 * Never change these values.  After an upgrade, a retry would miss its cell and be executed again.
 * e2e/stores/test_stored_ids.py has the ids that only the nginx module makes.
 */
#include <fnmatch.h>

#include "../../src/engine/guard_replace.h"
#include "../../src/host/contract.h"
#include "../../src/host/driver.h"
#include "../../src/host/terms.h"
#include "../../src/stores/kinds.h"
#include "sim.h"

#define RANDOM_KEY "6ac50b84-b7cf-4c53-ac49-cac9a01a84ed"

/* The first half of an id: of the scope "alice", and of every pin. */
#define ALICE "5a6ea82770e648cde42318a8db3f8432"
#define PIN "6964656d2070696e2c206e6f206b6579"

#define ALICE_K1 ALICE "5ea006347bbe4415e4c774c956bfb4ba"
#define ALICE_RANDOM ALICE "4de9eda6dd59ba3a526d194212da4724"
#define INTERIM_TAG "*696e746572696d00"

static struct world {
	_Alignas(4096) char region[IDEM_MEMORY_MIN_BYTES];
	struct sim_loop loop;
	struct idem_guard_env env;
	struct idem_driver driver;
	struct idem_route route;
	struct idem_settings settings;
	struct idem_exchange exchange;
	struct idem_field fields[6];
	unsigned seed;
} world;

static void
ignore_reply(struct idem_exchange *exchange, const struct idem_reply *reply)
{
	(void)exchange;
	(void)reply;
}

static void
ignore_end(struct idem_exchange *exchange)
{
	(void)exchange;
}

static int
set_up(void **state)
{
	static const struct store_kind kind = {.name = "test"};
	static const struct store_uri uri = {.kind = &kind};
	const struct idem_memory_options options = {
		.region = world.region, .len = sizeof world.region, .loop = &world.loop.base};

	(void)state;
	memset(&world, 0, sizeof world);
	world.loop = sim_loop_make();
	world.env = (struct idem_guard_env){.loop = &world.loop.base,
	                                    .random = sim_random,
	                                    .random_data = &world.seed,
	                                    .store_timeout_ms = 1000};
	assert_ok(idem_memory_format(world.region, sizeof world.region, bytes_of("test")));
	assert_ok(idem_memory_open(&options, &world.env.store));
	world.driver.env = &world.env;
	world.driver.uri = &uri;
	world.driver.name = "test";
	world.route = (struct idem_route){.driver = &world.driver, .reply = ignore_reply, .end = ignore_end};
	idem_settings_init(&world.settings, IDEM_HOST_NODE);
	return 0;
}

static int
tear_down(void **state)
{
	(void)state;
	idem_exchange_clear(&world.exchange);
	idem_store_close(world.env.store);
	return 0;
}

/* ---- requests ---- */

static void
add_field(const char *name, const char *value)
{
	world.fields[world.exchange.head.fields.count++] =
		(struct idem_field){bytes_of(name), bytes_of(value)};
}

/* Starts a request in the scope "alice".  The caller may change its head. */
static struct idem_head *
prepare(const char *line, const char *key)
{
	world.exchange = (struct idem_exchange){.route = &world.route,
	                                        .head = {.fields.all = world.fields,
	                                                 .line = bytes_of(line),
	                                                 .scope.bytes = bytes_of("alice"),
	                                                 .key = bytes_of(key)}};
	add_field("Idempotency-Key", key);
	return &world.exchange.head;
}

static void
claim(void)
{
	idem_route_configure(&world.route, &world.settings);
	assert_true(idem_exchange_read_key(&world.exchange));
	assert_true(idem_exchange_identify(&world.exchange));
	assert_true(idem_exchange_add_body(&world.exchange, bytes_of("{}")));
	assert_true(idem_exchange_end_body(&world.exchange, bytes_of("{}")));
	idem_exchange_begin(&world.exchange);
	assert_int_equal(world.exchange.stage, IDEM_STAGE_EXECUTING);
}

static void
respond(unsigned status)
{
	const struct idem_field location = {bytes_of("Location"),
	                                    bytes_of("https://shop.example/v2/pay?id=7")};
	const struct idem_recording response = {
		.status = status, .is_whole = true, .fields = {&location, 1}, .body = bytes_of("")};

	idem_exchange_obey(&world.exchange, IDEM_COMMAND_RESPOND, &response);
	sim_pass(&world.loop, 10);
	assert_int_equal(world.exchange.stage, IDEM_STAGE_ENDED);
}

static void
execute(unsigned status)
{
	claim();
	respond(status);
}

/* ---- cells ---- */

/* The bytes of a cell in hexadecimal.  As an expectation, each is a pattern of fnmatch(3), or NULL for any.
 */
struct vector {
	const char *id, *tag, *fingerprint, *payload;
	uint32_t attempt; /* or 0 for any */
};

struct search {
	struct idem_scan scan;
	struct vector wanted;
	FILE *seen;
	bool is_found;
};

static bool
matches(struct search *search, const char *pattern, const void *data, size_t len)
{
	char hex[2 * IDEM_SCAN_PAYLOAD + 1] = "";

	for (size_t i = 0; i < len && i < IDEM_SCAN_PAYLOAD; i++)
		(void)snprintf(hex + 2 * i, 3, "%02x", ((const uint8_t *)data)[i]);
	if (pattern == NULL)
		return true;
	(void)fprintf(search->seen, " %s", hex);
	return fnmatch(pattern, hex, 0) == 0;
}

static void
compare_cell(struct idem_scan *scan, const struct idem_id *id, const struct idem_cell *cell)
{
	struct search *search = (struct search *)scan;
	bool is_wanted = matches(search, search->wanted.id, id->b, IDEM_ID_LEN);

	is_wanted &= matches(search, search->wanted.tag, cell->tag.b, IDEM_TAG_LEN);
	is_wanted &= matches(search, search->wanted.fingerprint, cell->fingerprint.b, IDEM_FINGERPRINT_LEN);
	is_wanted &= matches(search, search->wanted.payload, cell->payload.data, cell->payload.len);
	is_wanted &= search->wanted.attempt == 0 || search->wanted.attempt == cell->attempt;
	(void)fprintf(search->seen, " attempt %u\n", (unsigned)cell->attempt);
	search->is_found |= is_wanted;
}

static void
assert_cell(struct vector wanted)
{
	char seen[4096] = "";
	struct search search = {
		.scan.found = compare_cell, .wanted = wanted, .seen = fmemopen(seen, sizeof seen, "w")};

	assert_non_null(search.seen);
	while (!search.scan.end) {
		assert_ok(world.env.store->ops->scan(world.env.store, &search.scan));
		assert_ok(search.scan.status);
	}
	assert_int_equal(fclose(search.seen), 0);
	if (!search.is_found)
		fail_msg("%s is missing or different. The store has:\n%s", wanted.id, seen);
}

static void
assert_pin(const char *id, const char *content)
{
	assert_cell((struct vector){.id = id,
	                            .tag = INTERIM_TAG,
	                            .fingerprint = content,
	                            .payload = "01030000cc0000000000000000000370696e"});
}

/* Checks the tag of the lock, which a service's transaction keeps, and that of the record. */
static void
assert_marked(const char *tag)
{
	claim();
	assert_cell((struct vector){.id = ALICE_K1, .tag = tag});
	respond(201);
	assert_cell((struct vector){.id = ALICE_K1, .tag = tag});
}

/* ---- ids ---- */

TEST_F(a_request_keeps_its_id_and_fingerprint)
{
	prepare("POST /pay?id=7", "k1");
	execute(201);
	assert_cell((struct vector){
		.id = ALICE_K1,
		.fingerprint = "f8bae3502427190cd286a86ebfe87a637bf92889ef7aa598a92b032e67d3748e"});
}

/* The label is " json:dd8f8f1ab15d98a648d10ce5". */
TEST_F(json_keeps_the_digest_of_its_value)
{
	const char *payload = "010[23]????????????????????????"
			      "1e206a736f6e3a646438663866316162313564393861363438643130636535*";
	const struct vector cell = {
		.id = ALICE_K1,
		.fingerprint = "f8bae3502427190cd286a86ebfe87a637bf92889ef7aa598a92b032e67d3748e",
		.payload = payload};

	world.settings.has_labels = false;
	prepare("POST /pay?id=7", "k1");
	add_field("Content-Type", "application/json");
	claim();
	assert_cell(cell);
	respond(201);
	assert_cell(cell);
}

TEST_F(a_job_and_its_step_keep_their_ids_and_fingerprint)
{
	const char *fingerprint = "ac850a89b18bf221a31fb2dcc4f2837eb2486fc9d7f21d77268f95bd52d4086f";

	world.settings.host = IDEM_HOST_JOB;
	prepare("", "k1");
	execute(200);
	prepare("", "k1")->operation = bytes_of("ship it");
	execute(200);
	assert_cell((struct vector){.id = ALICE_K1, .fingerprint = fingerprint});
	assert_cell(
		(struct vector){.id = ALICE "5ed69d87af62793ad8526dfb9d9a3232", .fingerprint = fingerprint});
}

TEST_F(a_key_of_text_keeps_its_id_at_any_length)
{
	char long_key[201] = "";

	world.settings.computes_key = true;
	prepare("POST /pay", "caf\xc3\xa9 1");
	execute(201);
	assert_cell((struct vector){.id = ALICE "a1059b15da35ab0e5e4f8bd166c1fb45"});

	/* In UTF-8, it has more bytes than a key can hold. */
	prepare("POST /pay", memset(long_key, 0xe9, sizeof long_key - 1));
	execute(201);
	assert_cell((struct vector){.id = ALICE "2ed40950ee2b4af779c23bf3d3c688ae"});
}

static void
deliver(const char *type, const char *body)
{
	const struct idem_contract_request request = {.body = bytes_of(body)};

	idem_exchange_clear(&world.exchange);
	prepare("POST /hook", "unused");
	add_field("Host", "shop.example");
	add_field("Content-Type", type);
	assert_true(idem_exchange_prepare_by_contract(&world.exchange, &request));
	idem_exchange_begin(&world.exchange);
	respond(200);
}

TEST_F(a_form_without_its_ignored_field_keeps_its_id_and_fingerprint)
{
	struct idem_option_fault fault;

	world.settings.contract = bytes_of("standard-webhooks");
	world.settings.event_id = bytes_of("form=id");
	world.settings.ignored_members = bytes_of("/sign");
	assert_ok(idem_terms_read(&world.settings, &fault, &world.route.terms));
	assert_ok(idem_ignored_read(&world.route.ignored, world.route.terms, &world.settings, &fault));
	idem_route_configure(&world.route, &world.settings);
	idem_terms_apply(&world.route);
	deliver("application/x-www-form-urlencoded", "to[1]=a+b&sign=1&id=7&to[0]=c");
	assert_cell((struct vector){
		.id = ALICE "39ccbba41c46389d06303b0f4ad58c6f",
		.fingerprint = "00aea3d830cfdb2bdff09236e5b69ac098471a214733a8de850202fec116b48f"});
	deliver("multipart/form-data; boundary=b",
	        "--b\r\nContent-Disposition: form-data; name=\"id\"\r\n\r\n7\r\n"
	        "--b\r\nContent-Disposition: form-data; name=\"sign\"\r\n\r\n1\r\n--b--\r\n");
	assert_cell((struct vector){
		.id = ALICE "95be1ed608b90669749a336274c5e1f4",
		.fingerprint = "2f1c0805700b659f0050c56b9c1a872c64b80614943816ce18da5ea47f41c76e"});
	idem_ignored_clear(&world.route.ignored);
	idem_terms_free(world.route.terms);
}

TEST_F(a_redirect_keeps_its_mark_and_its_next_id)
{
	prepare("POST /pay", "k1");
	execute(307);
	prepare("POST /v2/pay?id=7", "k1");
	execute(201);
	assert_cell((struct vector){.id = ALICE_K1, .tag = "*333037518cffb02f"});
	assert_cell((struct vector){.id = ALICE "03de1e445fc980089fbf6d34272d08bf"});
}

TEST_F(redirects_to_a_result_another_slash_or_another_site_keep_their_marks)
{
	prepare("POST /order", "k1");
	execute(303);
	assert_cell((struct vector){.id = ALICE_K1, .tag = "*333033518cffb02f"});
	prepare("PUT /v2/pay/?id=7", "k2");
	execute(301);
	assert_cell((struct vector){.id = ALICE "*", .tag = "*333037ae7300b02f"});
	prepare("PUT /v2/pay?id=7", "k3");
	execute(301);
	assert_cell((struct vector){.id = ALICE "*", .tag = "*3330379cd6ece6d7"});
}

/* ---- forms ---- */

#define SESSION "sessionid=0123456789abcdef"
#define VISITOR "idem_visitor=AbCdEfGhIjKlMnO"

/* Starts a browser's request to the gateway, without a scope.  The caller may add fields and a scope. */
static struct idem_head *
prepare_form(const char *cookies)
{
	idem_exchange_clear(&world.exchange);
	world.exchange = (struct idem_exchange){
		.route = &world.route,
		.head = {.fields.all = world.fields, .line = bytes_of("POST /orders")}};
	add_field("Host", "shop.example");
	add_field("User-Agent", "Mozilla/5.0");
	add_field("Content-Type", "application/x-www-form-urlencoded");
	add_field("Cookie", cookies);
	return &world.exchange.head;
}

/* The response sets a cookie. */
static void
submit_to(const char *contract, const char *key_place, const char *body)
{
	const struct idem_contract_request request = {.has_default_scope =
	                                                      world.exchange.head.scope.bytes.len == 0,
	                                              .body = bytes_of(body),
	                                              .peer = bytes_of("192.0.2.1")};
	const struct idem_field cookie = {bytes_of("Set-Cookie"), bytes_of("cart=")};
	const struct idem_recording response = {
		.status = 201, .is_whole = true, .fields = {&cookie, 1}, .body = bytes_of("")};
	struct idem_option_fault fault;

	idem_settings_init(&world.settings, IDEM_HOST_NODE);
	world.settings.contract = bytes_of(contract);
	world.settings.key_place = key_place != nullptr ? bytes_of(key_place) : (struct idem_bytes){};
	assert_ok(idem_terms_read(&world.settings, &fault, &world.route.terms));
	idem_route_configure(&world.route, &world.settings);
	idem_terms_apply(&world.route);
	world.route.settings.sets_visitor_cookie = true;
	assert_true(idem_exchange_prepare_by_contract(&world.exchange, &request));
	idem_exchange_begin(&world.exchange);
	idem_exchange_obey(&world.exchange, IDEM_COMMAND_RESPOND, &response);
	sim_pass(&world.loop, 20);
	assert_int_equal(world.exchange.stage, IDEM_STAGE_ENDED);
	idem_terms_free(world.route.terms);
}

static void
submit(const char *body)
{
	submit_to("double-submit", nullptr, body);
}

TEST_F(a_guests_key_keeps_its_id_and_the_cell_of_its_cookies)
{
	prepare_form("_ga=GA1.1.1234567890.1700000000; lang=en; " SESSION "; " VISITOR);
	submit("n=1&idempotency_key=" RANDOM_KEY);
	assert_cell(
		(struct vector){.id = "3849d60cdd39c660b4e2469f4ad7b88fc65480bef202c03fb39aea99f13c2e31"});
	assert_cell((struct vector){
		.id = "3849d60cdd39c660b4e2469f4ad7b88f09e6a862e2a9cbde26c585caa9d06403",
		.fingerprint = "edde7a93debce8def83e7f2613907829d468ffdb52dd020f020b20472e3b49a7"});
}

TEST_F(a_guests_key_keeps_its_id_with_any_other_proof)
{
	prepare_form("lang=en; " VISITOR);
	submit("n=1&idempotency_key=" RANDOM_KEY);
	assert_cell(
		(struct vector){.id = "56fc51aa900e760ddd02e41d8c9b9740c934ea5bf61bc09ebd8828be3a44ff1a"});

	prepare_form("cart=0123456789abcdef; AWSALB=0123456789abcdef; _hjSession_1=0123456789abcdef");
	submit("n=1&idempotency_key=k1");
	assert_cell(
		(struct vector){.id = "71466bf29523a25887383877889bd5bf5c01c7e4a3045a4915e311ddc6a8c804"});

	prepare_form(SESSION);
	add_field("X-Api-Key", "key-of-the-app");
	submit("n=1&idempotency_key=k2");
	assert_cell(
		(struct vector){.id = "222dbfde5f35c94b10f19275f320c7bc7b936b7aebe755bd225d20cf833ee11c"});
}

TEST_F(a_users_key_keeps_its_id_and_has_a_pin)
{
	prepare_form(SESSION)->scope =
		(struct idem_scope){.bytes = bytes_of("alice"), .trust = IDEM_TRUSTS_VERIFIED};
	submit("n=1&idempotency_key=" RANDOM_KEY);
	assert_pin(PIN "c22b8b1ae9400523bc4df14a05a89b2c", ALICE_RANDOM);
}

/* The second half of the id also depends on the turn's random tag, which the world's seed decides. */
static void
assert_keyless(const char *id, const char *turn)
{
	assert_cell((struct vector){
		.id = id, .fingerprint = "6b65796c657373007bd43e8ecb17db01b21fc3e25544a71166e283421b5cb2a3"});
	assert_cell((struct vector){.id = turn, .fingerprint = id});
}

TEST_F(a_browsers_request_without_a_key_keeps_its_id_and_turn)
{
	prepare_form(SESSION "; " VISITOR);
	submit("n=1");
	assert_keyless("b8e7a22c2b75cc7af34c7a53012e05d1c5df683ec30863dc11e0736a5ffef34d",
	               PIN "33dc8d3465418c5c2f65001bf4c5d3c6");
}

TEST_F(a_users_request_without_a_key_keeps_its_id_and_turn)
{
	prepare_form("lang=en; " SESSION "; " VISITOR)->scope =
		(struct idem_scope){.bytes = bytes_of("alice"), .trust = IDEM_TRUSTS_VERIFIED};
	submit("n=1");
	assert_keyless(ALICE "fb3ba0c1c9b27d42c4895619de52bf20", PIN "79b502b5596ba7b0f528f50c62c02098");
	/* the browser's turn */
	assert_cell((struct vector){.id = PIN "33dc8d3465418c5c2f65001bf4c5d3c6"});
}

TEST_F(a_checkout_keeps_its_id_and_the_digest_of_its_buyer)
{
	prepare_form(SESSION "; cart=7");
	submit_to("checkout", "$cookie_cart", "n=1&csrf_token=a");
	assert_cell((struct vector){
		.id = "8a80661963ca95804a69f266ffdab453ccf981a877a52b09f209e376c869db7a",
		.fingerprint = "636865636b6f757470c30d006d0632889dbf0faa219313d3ed47397da3e16b3c"});
	/* its cookies */
	assert_cell((struct vector){
		.id = "8a80661963ca95804a69f266ffdab453c1907c4d6950085db8b8c2aec49a94bc",
		.fingerprint = "ff5e9ff7ea1b009d1561bfa0f97abf9432f8b3bc1730e70aca596b7a43ff0098"});
}

/* ---- pins ---- */

TEST_F(the_note_of_a_lock_ends_with_the_name_of_its_pin)
{
	prepare("POST /pay", RANDOM_KEY);
	add_field("Authorization", "alice");
	claim();
	assert_cell(
		(struct vector){.id = ALICE_RANDOM, .payload = "*00000010e3f35420dcbd8db6b4ec23317b1b262d"});
}

TEST_F(the_pin_of_a_caller_stays_the_same)
{
	prepare("POST /pay", RANDOM_KEY);
	add_field("Authorization", "alice");
	execute(201);
	assert_cell((struct vector){.id = ALICE_RANDOM});
	assert_pin(PIN "e3f35420dcbd8db6b4ec23317b1b262d", ALICE_RANDOM);
}

TEST_F(the_pin_of_a_caller_behind_another_idem_stays_the_same)
{
	prepare("POST /pay", RANDOM_KEY);
	add_field("Authorization", "alice");
	add_field("Idempotency-Attempt", "1");
	execute(201);
	assert_pin(PIN "277e9879a5f913c861acaae85758edd7", ALICE_RANDOM);
}

TEST_F(the_pin_of_a_host_stays_the_same)
{
	prepare("POST /pay", "k1");
	add_field("Host", "WWW.Shop.example:8443");
	execute(201);
	assert_pin(PIN "b0da6d2f852e5e7856da4f158497f48c",
	           "e105584024bf1d712af4c58cc9e4d8a41444fd449c20e6fc9fcfb6648342605a");
}

TEST_F(the_pin_of_a_request_without_a_tenant_stays_the_same)
{
	prepare("POST /pay", RANDOM_KEY);
	add_field("Authorization", "alice");
	execute(201);
	assert_cell((struct vector){.id = PIN "e3f35420dcbd8db6b4ec23317b1b262d", .attempt = 3});
}

TEST(a_rider_without_a_tenant_is_known_by_its_tag_and_after_a_renewal_by_its_attempt)
{
	struct idem_io io = {.seen = {.state = IDEM_STORED, .attempt = 1, .tag = {"non12345interim"}}};

	assert_int_equal(idem_pin_read_tenant(&io.seen), IDEM_PIN_NO_TENANT);
	idem_pin_prepare_renewal(&io, 1000);
	assert_int_equal(io.write.attempt, 3);
}

TEST_F(the_pin_of_a_tenant_without_a_host_stays_the_same)
{
	prepare("POST /pay", "k1");
	add_field("X-Tenant-Id", "acme");
	add_field("Stripe-Account", "acct_1");
	execute(201);
	assert_cell((struct vector){
		.id = PIN "b0da6d2f852e5e7856da4f158497f48c",
		.fingerprint = "0000000000000000000000000000000000000000000000000000000000000000",
		.attempt = 89597805});
}

/* The JWT has the claims {"sub":"alice","org_id":"acme","roles":["a"],"exp":1}. */
TEST_F(the_pin_of_a_jwts_holder_stays_the_same)
{
	static const char token[] =
		"Bearer eyJhbGciOiJIUzI1NiJ9."
		"eyJzdWIiOiJhbGljZSIsIm9yZ19pZCI6ImFjbWUiLCJyb2xlcyI6WyJhIl0sImV4cCI6MX0.c2ln";

	prepare("POST /pay", "01JGZ8X4N7Q2M5T9VKB3RDWYHC")->scope.bytes = bytes_of(token);
	add_field("Authorization", token);
	add_field("Host", "shop.example");
	execute(201);
	assert_cell((struct vector){.id = PIN "4ad0e4ce3683f0df3963609bd1bf387c", .attempt = 1786917645});
}

/* The JWT has the claims of the test above, and "sid":"1".  So the user's pin is the same. */
TEST_F(the_pins_of_a_jwts_login_stay_the_same)
{
	static const char token[] =
		"Bearer eyJhbGciOiJIUzI1NiJ9."
		"eyJzdWIiOiJhbGljZSIsIm9yZ19pZCI6ImFjbWUiLCJyb2xlcyI6WyJhIl0sImV4cCI6MSwic2lkIjoiMSJ9.c2ln";

	prepare("POST /pay", "01JGZ8X4N7Q2M5T9VKB3RDWYHC")->scope.bytes = bytes_of(token);
	add_field("Authorization", token);
	add_field("Host", "shop.example");
	claim();
	/* The lock names the login's pin where 0.14 looks for it, and the user's pin after an empty work id.
	 */
	assert_cell((struct vector){.id = "a0054897*",
	                            .payload = "*1014de24569ca870dde8ed740735bdebb3"
	                                       "00"
	                                       "104ad0e4ce3683f0df3963609bd1bf387c"});
	assert_cell((struct vector){.id = PIN "4ad0e4ce3683f0df3963609bd1bf387c", .attempt = 1786917645});
	assert_cell((struct vector){.id = PIN "14de24569ca870dde8ed740735bdebb3", .attempt = 1786917645});
	respond(201);
}

/* The JWT has the claims {"account_id":"1","organization":{"acme":{}}}. */
TEST_F(the_pin_of_an_account_stays_the_same)
{
	prepare("POST /pay", "k1");
	add_field("X-Token",
	          "eyJhbGciOiJIUzI1NiJ9.eyJhY2NvdW50X2lkIjoiMSIsIm9yZ2FuaXphdGlvbiI6eyJhY21lIjp7fX19.c2ln");
	execute(201);
	assert_cell((struct vector){
		.id = PIN "b0da6d2f852e5e7856da4f158497f48c", .tag = "??????b574*", .attempt = 738633501});
}

TEST_F(a_pin_without_a_tenant_keeps_its_mark)
{
	prepare("POST /pay", "k1");
	add_field("Host", "shop.example");
	execute(201);
	assert_cell((struct vector){.id = PIN "b0da6d2f852e5e7856da4f158497f48c", .tag = "??????b56e*"});
}

/* It has the machine's byte order, and all supported platforms are little-endian. */
TEST_F(the_pin_of_a_route_stays_the_same)
{
	world.settings.sources = bytes_of("scope key fingerprint");
	prepare("POST /v2/orders/17/charges/ch_3Mt8a4?id=7", RANDOM_KEY);
	add_field("Host", "shop.example");
	execute(201);
	assert_pin(PIN "7f42a9feedb955dd80bd56011246aa22",
	           "080000004be4efe7c0c42950bae7db3400000000000000000000000000000000");
}

/* ---- marks ---- */

TEST_F(a_refusal_keeps_its_mark)
{
	prepare("POST /pay", "k1");
	execute(422);
	assert_cell((struct vector){.id = ALICE_K1, .tag = "*7265667573656400"});
}

TEST_F(an_interim_record_keeps_its_mark)
{
	prepare("POST /pay", "k1");
	claim();
	idem_guard_mark_interim(world.exchange.guard);
	respond(200);
	assert_cell((struct vector){.id = ALICE_K1, .tag = INTERIM_TAG});
}

TEST_F(an_unverified_scope_keeps_its_mark)
{
	prepare("POST /pay", "k1");
	add_field("Authorization", "alice");
	assert_marked("756e7600*");
}

TEST_F(a_scope_from_a_login_keeps_its_marks)
{
	prepare("POST /pay", "k1")->user = bytes_of("alice");
	assert_marked("76657200a701*");
}

TEST_F(a_scope_from_the_request_keeps_its_marks)
{
	prepare("POST /pay", "k1");
	add_field("Cookie", "guest=alice");
	assert_marked("76657200a702*");
}

TEST_F(a_computed_scope_keeps_its_marks)
{
	prepare("POST /pay", "k1");
	assert_marked("76657200a703*");
}

TEST_F(a_key_whose_pin_is_spared_keeps_its_mark)
{
	prepare("POST /pay", RANDOM_KEY)->user = bytes_of("alice");
	execute(201);
	assert_cell((struct vector){.id = ALICE_RANDOM, .tag = "76657200a781*"});
}

/* ---- transactions ---- */

static unsigned
name_schema_version(struct idem_store *store)
{
	(void)store;
	return 3;
}

/* Does what the SQL function finish() does, with a 204. */
static void
commit(void)
{
	static const uint8_t record[14] = {1, 1, 0, 0, 204};
	struct idem_store *store = world.env.store;
	struct idem_io io = {.id = world.exchange.request.id, .want_payload = true};

	memset(&io.expect, 0xff, sizeof io.expect);
	assert_ok(store->ops->cas(store, &io));
	io.expect = io.seen.tag;
	io.write = io.seen;
	store->ops->release(store, &io);
	io.write.state = IDEM_STORED;
	io.write.lease_ms = 0;
	io.write.tag.b[IDEM_TAG_LEN - 1] ^= 0x80;
	io.write.payload = (struct idem_bytes){record, sizeof record};
	assert_ok(store->ops->cas(store, &io));
	assert_true(io.applied);
	store->ops->release(store, &io);
}

TEST_F(a_committed_record_is_marked_until_the_final_response_replaces_it)
{
	world.driver.schema_version = name_schema_version;
	world.settings.sends_claim = true;
	prepare("POST /pay", "k1");
	claim();
	assert_cell((struct vector){.id = ALICE_K1, .tag = "*80000000"});
	commit();
	assert_cell((struct vector){.id = ALICE_K1, .tag = "*80000080", .payload = "????????cc00*"});
	respond(201);
	assert_cell((struct vector){.id = ALICE_K1, .tag = "*80008080", .payload = "????????c900*"});
}
