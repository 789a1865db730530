/* idem/web.h: what the hosts' table cannot reach, such as mistakes, forks and failing allocations. */
#include "../support/test.h"

#include <sys/wait.h>
#include <unistd.h>
#include <zlib.h>

#include "../../src/warnings/catalog.h"
#include "../support/allocations.h"

#define assert_says(text, words) assert_non_null(strstr(text, words))

static const struct idem_bytes nothing;
static struct idem *idem;
static struct idem_web *web;
static char why[2048], reports[16384];
static unsigned executions;

static void
report(void *data, const char *sentence)
{
	(void)data;
	(void)snprintf(reports + strlen(reports), sizeof reports - strlen(reports), "%s\n", sentence);
}

static int
set_up(void **state)
{
	(void)state;
	reports[0] = '\0';
	executions = 0;
	assert_int_equal(unsetenv("KUBERNETES_SERVICE_HOST"), 0);
	assert_ok(idem_open("memory:?size=4m", NULL, &idem, why, sizeof why));
	assert_ok(idem_web_new(idem, NULL, &web, why, sizeof why));
	idem_web_set_report(web, report, NULL);
	return 0;
}

static int
tear_down(void **state)
{
	(void)state;
	idem_web_free(web);
	idem_close(idem);
	return 0;
}

static void
add_route(const char *line)
{
	assert_ok(idem_web_route(web, line, why, sizeof why));
}

/* head has lines of NAME:VALUE.  Its copy is wiped at once, as a server may do. */
static int
try_call(const char *target, const char *head, struct idem_web_call **ret_call)
{
	static char copy[256];
	struct idem_field fields[8];
	size_t count = 0;
	int rc;

	(void)snprintf(copy, sizeof copy, "%s", head);
	for (char *rest = copy; rest != NULL; count++) {
		fields[count].name = bytes_of(strsep(&rest, ":"));
		fields[count].value = bytes_of(strsep(&rest, "\n"));
	}
	rc = idem_web_call_new(web, "POST", target, fields, count, ret_call);
	memset(copy, '?', sizeof copy);
	return rc;
}

static struct idem_web_call *
begin(const char *head)
{
	struct idem_web_call *call;

	assert_ok(try_call("/a", head, &call));
	assert_null(idem_web_begin(call, "alice", nothing));
	return call;
}

/* Returns the status, or 0 if the request is not guarded.  why gets the body. */
static unsigned
post(const char *target, const char *head, const char *user, const char *body)
{
	const struct idem_web_answer *answer;
	struct idem_web_call *call;
	unsigned status;

	if (try_call(target, head, &call) != IDEM_OK)
		return 500;
	if (call == NULL)
		return 0;
	answer = idem_web_begin(call, user, bytes_of(body));
	if (answer == NULL) {
		executions++;
		answer = idem_web_finish(call, 201, NULL, 0, nothing);
	}
	status = answer->status;
	(void)snprintf(why, sizeof why, "%s", (const char *)answer->body.data);
	idem_web_call_free(call);
	return status;
}

/* ---- settings and routes ---- */

TEST_F(settings_are_copied_and_a_route_overrides_them)
{
	char header[] = "X-Key";

	assert_ok(idem_web_set(web, "key-header", header, why, sizeof why));
	header[0] = 'Y';
	assert_ok(idem_web_set(web, "max_body", "2", why, sizeof why));
	add_route("POST /a");
	add_route("POST /b max-body=3");
	assert_int_equal(post("/a", "X-Key:1", "alice", "abc"), 413);
	assert_int_equal(post("/b", "X-Key:1", "alice", "abc"), 201);
	assert_int_equal(post("/b", "X-Key:1\nContent-Length:4", "alice", ""), 413);
	assert_int_equal(idem_web_set(web, "ttl", "7d", why, sizeof why), IDEM_E_INVALID);
	assert_says(why, "must precede");
}

TEST_F(each_path_with_a_key_but_no_route_is_named_once)
{
	add_route("POST /charges");
	add_route("POST /refunds key-header=X-Key");
	for (int i = 0; i < 100; i++) {
		char target[64];

		(void)snprintf(target, sizeof target, "/api/users/%d/avatar?token=secret", i);
		assert_int_equal(post(target, "Idempotency-Key:1", "alice", ""), 0);
	}
	assert_string_equal(
		reports,
		"POST /api/users/{id}/avatar came with an idempotency key but has no route, so its "
		"retry is executed again. Give idem_web_route() the line \"POST "
		"/api/users/{id}/avatar required=off\", or \"POST /api/users/{id}/avatar off\" if it "
		"needs no guard. [route-missing]\n");
	assert_int_equal(post("http://shop.example/api/charges", "idempotency-key:1", "alice", ""), 0);
	assert_says(reports, "\nPOST /api/charges came");
	assert_int_equal(post("/api/refunds/a%0Ab", "X-Key:1", "alice", ""), 0);
	assert_says(reports, "\nPOST /api/refunds/{id} came");
}

TEST_F(nothing_is_said_of_requests_that_need_no_route)
{
	const struct idem_field key = {bytes_of("Idempotency-Key"), bytes_of("1")};
	struct idem_web_call *call;

	add_route("POST /charges");
	add_route("POST /login off");
	assert_int_equal(post("/login", "Idempotency-Key:1", "alice", ""), 0);
	assert_int_equal(post("/search", "Accept:*/*", "alice", ""), 0);
	assert_int_equal(post("/search", "Idempotency-Key:", "alice", ""), 0);
	assert_ok(idem_web_call_new(web, "GET", "/orders", &key, 1, &call));
	assert_string_equal(reports, "");
}

TEST_F(a_missing_route_can_be_silenced)
{
	assert_ok(idem_web_set(web, "silence", "route-missing", why, sizeof why));
	add_route("POST /charges");
	assert_int_equal(post("/api/charges", "Idempotency-Key:1", "alice", ""), 0);
	assert_string_equal(reports, "");
}

static void
assert_without_adapter(const char *text)
{
	if (strstr(text, "mhd") != NULL || strstr(text, "settings.") != NULL || strstr(text, "_ms") != NULL)
		fail_msg("%s", text);
}

TEST_F(no_refusal_names_the_adapter)
{
	char names[] =
		"ask caller contract correctable event-id hide-header hide-headers ignore key key-format "
		"key-length key-syntax label local-store methods outcome repeatable retryable scope statuses "
		"ttl unknown wait";
	char line[64];

	for (char *rest = names, *name; (name = strsep(&rest, " ")) != NULL;) {
		assert_int_equal(idem_web_set(web, name, "?", why, sizeof why), IDEM_E_INVALID);
		assert_without_adapter(why);
		(void)snprintf(line, sizeof line, "POST /a %s=?", name);
		assert_int_equal(idem_web_route(web, line, why, sizeof why), IDEM_E_INVALID);
		assert_without_adapter(why);
	}
	assert_int_equal(idem_web_new(idem, "0.4", &web, why, sizeof why), IDEM_E_INVALID);
	assert_int_equal(idem_web_new(idem, "off", &web, why, sizeof why), IDEM_E_INVALID);
	assert_says(why, "must be removed");
}

TEST(no_warning_names_the_adapter)
{
	struct idem_wording wording;

	for (enum idem_warning each = 0; each < IDEM_WARN_COUNT; each++) {
		/* A web has no claims. */
		if (each == IDEM_WARN_NO_RECORD)
			continue;
		idem_warning_word_at(each, IDEM_HOST_ADAPTER, &(struct idem_particulars){.is_web = true},
		                     &wording);
		assert_without_adapter(wording.cure);
	}
}

TEST_F(a_web_that_guards_nothing_says_so)
{
	add_route("POST /login off");
	assert_int_equal(post("/a", "Idempotency-Key:1", "alice", ""), 500);
	assert_says(reports, "idem_web_route()");
}

TEST_F(a_memory_store_is_refused_under_kubernetes)
{
	assert_int_equal(setenv("KUBERNETES_SERVICE_HOST", "yes", 1), 0);
	assert_int_equal(idem_web_route(web, "POST /a", why, sizeof why), IDEM_E_INVALID);
	assert_ok(idem_web_set(web, "local_store", "allow", why, sizeof why));
	add_route("POST /a");
}

TEST_F(other_spellings_of_a_path_are_guarded)
{
	static const char *const targets[] = {"/A",       "/%61",         "/a/?x",
	                                      "/up/../a", "/up/%2e%2e/a", "http://shop/a"};

	add_route("POST /a");
	add_route("POST /up/* off");
	for (size_t i = 0; i < sizeof targets / sizeof *targets; i++)
		assert_int_equal(post(targets[i], "Host:shop", "alice", ""), 400);
	assert_int_equal(post("/up/a", "Idempotency-Key:1", "alice", ""), 0);
	assert_int_equal(post("/b?/a", "Idempotency-Key:1", "alice", ""), 0);
}

/* ---- requests ---- */

TEST_F(keys_in_another_header_are_reported)
{
	add_route("POST /a required=off");
	for (int i = 0; i < 1000; i++)
		assert_int_equal(post("/a", "X-Idempotency-Key:1", "alice", ""), 0);
	assert_says(reports, "X-Idempotency-Key");
	assert_says(reports, "key-header");
}

TEST_F(a_user_keeps_its_keys_with_a_new_token_and_from_strangers)
{
	add_route("POST /a");
	assert_int_equal(post("/a", "Idempotency-Key:1\nAuthorization:old", "alice", ""), 201);
	assert_int_equal(post("/a", "Idempotency-Key:1\nAuthorization:new", "alice", ""), 201);
	assert_int_equal(post("/a", "Idempotency-Key:1\nAuthorization:alice", NULL, ""), 409);
	assert_int_equal(post("/a", "Idempotency-Key:1\nAuthorization:alice", "", ""), 400);
	assert_int_equal(executions, 1);
}

TEST_F(a_part_of_a_body_is_refused_and_an_empty_or_unpacked_body_is_not)
{
	add_route("POST /a");
	assert_int_equal(post("/a", "Idempotency-Key:1\nContent-Length:3", "alice", "ab"), 500);
	assert_int_equal(
		post("/a", "Idempotency-Key:1\nContent-Type:multipart/form-data; boundary=b", "alice", ""),
		500);
	assert_says(reports, "pass the whole body");
	assert_int_equal(executions, 0);
	assert_int_equal(post("/a", "Idempotency-Key:1\nContent-Type:multipart/form-data", "alice", ""), 201);
	assert_int_equal(
		post("/a", "Idempotency-Key:2\nContent-Length:22\nContent-Encoding:gzip", "alice", "{}"),
		201);
}

/* ---- responses ---- */

TEST_F(a_handler_without_a_response_leaves_a_doubt)
{
	struct idem_web_call *call;

	add_route("POST /a");
	idem_web_call_free(begin("Idempotency-Key:1"));
	assert_says(reports, "[in-doubt]");
	call = begin("Idempotency-Key:2");
	assert_int_equal(strlen(idem_web_id(call)), 64);
	assert_int_equal(idem_web_finish(call, (unsigned)-1, NULL, 0, nothing)->status, 502);
	idem_web_call_free(call);
	assert_int_equal(post("/a", "Idempotency-Key:1", "alice", ""), 409);
	assert_int_equal(post("/a", "Idempotency-Key:2", "alice", ""), 409);
	assert_says(why, "outcome-unknown");
}

TEST_F(a_repeatable_handler_without_a_response_gets_500_and_runs_again)
{
	struct idem_web_call *call;

	add_route("POST /a repeatable=on");
	call = begin("Idempotency-Key:1");
	assert_int_equal(idem_web_finish(call, 0, NULL, 0, nothing)->status, 500);
	idem_web_call_free(call);
	assert_null(strstr(reports, "out of memory"));
	assert_int_equal(post("/a", "Idempotency-Key:1", "alice", ""), 201);
}

TEST_F(calls_in_the_wrong_order_run_nothing_twice)
{
	struct idem_web_call *call;

	add_route("POST /a");
	assert_ok(try_call("/a", "Idempotency-Key:1", &call));
	assert_int_equal(idem_web_finish(call, 200, NULL, 0, nothing)->status, 500);
	assert_null(idem_web_begin(call, "alice", nothing));
	assert_non_null(idem_web_begin(call, "alice", nothing));
	assert_int_equal(idem_web_finish(call, 202, NULL, 0, nothing)->status, 202);
	assert_int_equal(idem_web_finish(call, 200, NULL, 0, nothing)->status, 500);
	idem_web_call_free(call);
	assert_says(reports, "idem_web_begin() once");
	assert_int_equal(post("/a", "Idempotency-Key:1", "alice", ""), 202);
}

TEST_F(a_header_cannot_split_or_frame_the_response)
{
	const struct idem_field fields[] = {{bytes_of("Location"), bytes_of("/\r\nX: 1")},
	                                    {bytes_of("content-length"), bytes_of("9")}};
	const struct idem_web_answer *replay;
	struct idem_web_call *call;

	add_route("POST /a");
	call = begin("Idempotency-Key:1");
	assert_int_equal(idem_web_finish(call, 201, fields, 2, nothing)->field_count, 0);
	idem_web_call_free(call);
	assert_says(reports, "left a header out");
	assert_ok(try_call("/a", "Idempotency-Key:1", &call));
	replay = idem_web_begin(call, "alice", nothing);
	assert_int_equal(replay->status, 201);
	assert_int_equal(replay->field_count, 1); /* Idempotent-Replayed */
	idem_web_call_free(call);
}

TEST_F(a_replay_is_unpacked_for_a_client_that_needs_it)
{
	const struct idem_field coding = {bytes_of("Content-Encoding"), bytes_of("deflate")};
	struct idem_web_call *call;
	Bytef packed[64];
	uLongf len = sizeof packed;

	add_route("POST /a");
	assert_int_equal(compress(packed, &len, (const Bytef *)"paid", 4), Z_OK);
	call = begin("Idempotency-Key:1");
	assert_int_equal(idem_web_finish(call, 201, &coding, 1, (struct idem_bytes){packed, len})->body.len,
	                 len);
	idem_web_call_free(call);
	assert_int_equal(post("/a", "Idempotency-Key:1\nAccept-Encoding:identity", "alice", ""), 201);
	assert_string_equal(why, "paid");
}

/* ---- faults ---- */

TEST_F(a_child_refuses_requests_and_leaves_the_calls_of_its_parent_alone)
{
	struct idem_web_call *call;
	pid_t child;
	int status;

	add_route("POST /a");
	call = begin("Idempotency-Key:1");
	child = fork();
	if (child == 0) {
		unsigned finished;

		(void)alarm(60);
		finished = idem_web_finish(call, 200, NULL, 0, nothing)->status;
		idem_web_call_free(call);
		_exit(finished != 500 || post("/a", "Idempotency-Key:2", "alice", "") != 503 ||
		      strstr(reports, "after fork()") == NULL);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	assert_int_equal(idem_web_finish(call, 201, NULL, 0, nothing)->status, 201);
	idem_web_call_free(call);
}

/* Takes the least of several replays, because the store's thread also allocates now and then. */
static unsigned long
count_allocations_of_replay(const char *head)
{
	const unsigned long plenty = 1000000;
	unsigned long least = plenty;

	for (int i = 0; i < 8; i++) {
		unsigned long count;

		allocations_left = plenty;
		assert_int_equal(post("/a", head, "alice", "{\"b\":1,\"a\":2}"), 201);
		count = plenty - atomic_exchange(&allocations_left, 0);
		least = i > 0 && count < least ? count : least;
	}
	return least;
}

TEST_F(a_replay_of_equal_bytes_is_not_read_as_json_again)
{
	add_route("POST /a");
	assert_int_equal(count_allocations_of_replay("Idempotency-Key:1\nContent-Type:application/json"),
	                 count_allocations_of_replay("Idempotency-Key:2\nContent-Type:text/plain"));
	assert_int_equal(executions, 2);
}

TEST_F(a_setup_without_memory_says_so)
{
	int rc = IDEM_E_NOMEM;

	for (unsigned long nth = 1; rc == IDEM_E_NOMEM; nth++) {
		struct idem_web *other = NULL;

		why[0] = '\0';
		allocations_left = nth;
		rc = idem_web_new(idem, "0.5", &other, why, sizeof why);
		if (rc == IDEM_OK)
			rc = idem_web_route(other, "POST /a contract=stripe-webhooks", why, sizeof why);
		allocations_left = 0;
		assert_true(rc == IDEM_OK || strstr(why, "of memory") != NULL);
		idem_web_free(other);
	}
	assert_ok(rc);
}

TEST_F(no_failed_allocation_runs_a_key_twice)
{
	unsigned long nth = 0;
	char head[64];

	add_route("POST /a wait=0");
	add_route("POST /b wait=0 contract=draft");
	do {
		executions = 0;
		allocations_left = ++nth;
		for (int i = 0; i < 4; i++) {
			(void)snprintf(head, sizeof head, "Idempotency-Key:\"%lu-%d\"", nth, i / 2);
			assert_int_not_equal(post(i < 2 ? "/a" : "/b", head, "alice", "{}"), 0);
		}
		assert_int_equal(executions, 2);
	} while (atomic_exchange(&allocations_left, 0) == 0);
	assert_true(nth > 20);
}
