/* Guards four requests on an event loop, over a memory store that child processes could share. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include <idem/idem.h>

#define REGION_BYTES ((size_t)8 << 20)

static int charges; /* how often money was taken */

static struct idem_bytes
bytes(const char *text)
{
	return (struct idem_bytes){text, strlen(text)};
}

/* The operation that must happen once. */
static void
charge(const char *body, char *answer, size_t cap)
{
	charges++;
	(void)snprintf(answer, cap, "{\"charge\":%d,\"of\":%s}", charges, body);
}

/* ---- a loop that runs until the guard has something to say ---- */

static void
wake(struct idem_guard *guard, void *host)
{
	(void)guard;
	*(bool *)host = true;
}

static const struct idem_guard_events events = {.decided = wake, .settled = wake};

/* rc is what a call on the guard returned. */
static int
await(struct idem_guard_env *env, int rc, bool *woken)
{
	if (rc == IDEM_PENDING)
		rc = idem_poll_loop_run(env->loop, woken, -1);
	*woken = false;
	return rc;
}

/* ---- answers ---- */

static void
refuse(enum idem_problem_code code)
{
	struct idem_problem problem = {.code = code};
	char *json;
	size_t len;

	if (idem_problem_render(&problem, &json, &len) != IDEM_OK)
		return;
	printf("%u %s\n", idem_problem_status(code), idem_problem_name(code));
	free(json); /* a server would send it, as IDEM_PROBLEM_MEDIA_TYPE */
}

static void
replay(const struct idem_guard *guard)
{
	struct idem_response response;

	if (idem_response_decode(idem_guard_found(guard)->payload, &response) != IDEM_OK ||
	    idem_response_has_route(&response)) {
		refuse(IDEM_PROBLEM_OUTCOME_UNKNOWN);
		return;
	}
	printf("%u %.*s (replayed)\n", response.status, (int)response.body.len,
	       (const char *)response.body.data);
}

/* The record of a response, made by malloc(3), as idem_guard_complete() wants it.  NULL: no memory. */
static void *
record_of(const char *body, size_t *ret_len)
{
	struct idem_response response = {.status = 201, .body_kept = true, .body = bytes(body)};
	size_t head = idem_response_head_len(&response);
	char *record = malloc(head + response.body.len);

	if (record == NULL)
		return NULL;
	idem_response_encode_head(&response, record);
	memcpy(record + head, body, response.body.len);
	*ret_len = head + response.body.len;
	return record;
}

static void
execute(struct idem_guard_env *env, struct idem_guard *guard, bool *woken, const char *body)
{
	char answer[200];
	size_t len;
	void *record;

	charge(body, answer, sizeof answer);
	record = record_of(answer, &len);
	if (record == NULL) {
		refuse(IDEM_PROBLEM_OUTCOME_UNKNOWN); /* freed unsettled, the key is in doubt */
		return;
	}
	if (await(env, idem_guard_complete(guard, record, len), woken) != IDEM_OK ||
	    idem_guard_settled_status(guard) != IDEM_OK ||
	    idem_guard_settled_verdict(guard) != IDEM_RECORDED) {
		refuse(IDEM_PROBLEM_OUTCOME_UNKNOWN);
		return;
	}
	printf("201 %s\n", answer); /* only now: a retry will see the same */
}

/* ---- one request ---- */

static int
identify(const char *caller, const char *field, const char *body, struct idem_guard_request *request)
{
	static const struct idem_key_rules key_rules = IDEM_KEY_RULES_DEFAULT;
	static const struct idem_body_rules body_rules = {.mode = IDEM_BODY_RAW};
	struct idem_body *hashed;
	struct idem_key key;
	int rc;

	if (idem_key_parse(&key_rules, bytes(field), &key) != IDEM_KEY_OK)
		return IDEM_E_INVALID;
	rc = idem_id_make(bytes(caller), &key, &request->id);
	if (rc != IDEM_OK)
		return rc;
	rc = idem_body_new(&body_rules, &hashed);
	if (rc != IDEM_OK)
		return rc;
	rc = idem_body_add(hashed, body, strlen(body)); /* as often as there are pieces */
	if (rc == IDEM_OK)
		rc = idem_body_finish(hashed);
	if (rc == IDEM_OK)
		rc = idem_fingerprint_make(bytes("POST /charges"), hashed, &request->fingerprint);
	idem_body_free(hashed);
	return rc;
}

static void
serve(struct idem_guard_env *env, const char *caller, const char *field, const char *body)
{
	struct idem_guard_request request = {.policy = {.lease_ms = 60000, .ttl_ms = 24 * 3600 * 1000},
	                                     .wait_ms = 1000};
	struct idem_guard *guard;
	bool woken = false;
	int rc = identify(caller, field, body, &request);

	if (rc == IDEM_E_INVALID) {
		refuse(IDEM_PROBLEM_KEY_INVALID);
		return;
	}
	if (rc != IDEM_OK || idem_guard_new(env, &request, &events, &woken, &guard) != IDEM_OK) {
		refuse(IDEM_PROBLEM_STORE_UNAVAILABLE);
		return;
	}
	if (await(env, idem_guard_begin(guard), &woken) != IDEM_OK || idem_guard_status(guard) != IDEM_OK)
		refuse(IDEM_PROBLEM_STORE_UNAVAILABLE);
	else if (idem_guard_verdict(guard) == IDEM_EXECUTE)
		execute(env, guard, &woken, body);
	else if (idem_guard_verdict(guard) == IDEM_REPLAY)
		replay(guard);
	else if (idem_guard_verdict(guard) == IDEM_IN_PROGRESS)
		refuse(IDEM_PROBLEM_IN_PROGRESS);
	else if (idem_guard_verdict(guard) == IDEM_MISMATCH)
		refuse(IDEM_PROBLEM_KEY_REUSED);
	else
		refuse(IDEM_PROBLEM_OUTCOME_UNKNOWN);
	idem_guard_free(guard);
}

/* ---- the store ---- */

static int
open_env(struct idem_guard_env *env)
{
	struct idem_memory_options options = {.len = REGION_BYTES};
	int rc;

	options.region = mmap(NULL, REGION_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (options.region == MAP_FAILED)
		return IDEM_E_SYSTEM;
	rc = idem_memory_format(options.region, REGION_BYTES, bytes("keys"));
	if (rc == IDEM_OK)
		rc = idem_poll_loop_new(&env->loop);
	options.loop = env->loop;
	if (rc == IDEM_OK)
		rc = idem_memory_open(&options, &env->store);
	env->store_timeout_ms = 1000;
	return rc;
}

int
main(void)
{
	struct idem_guard_env env = {0};
	int rc = open_env(&env);

	if (rc != IDEM_OK) {
		(void)fprintf(stderr, "cannot open the store: %s\n", idem_strerror(rc));
		return 1;
	}
	serve(&env, "alice", "7f3c9a", "10");
	serve(&env, "alice", "\"7f3c9a\"", "10"); /* the retry, in the draft's spelling */
	serve(&env, "alice", "7f3c9a", "99");     /* the same key for something else */
	serve(&env, "bob", "7f3c9a", "10");       /* another caller's key */
	printf("%d charges\n", charges);
	idem_store_close(env.store);
	idem_poll_loop_free(env.loop);
	return charges == 2 ? 0 : 1;
}
