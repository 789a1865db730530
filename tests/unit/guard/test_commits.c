/* The final response replaces the record of a transaction, because middleware may have hidden a field. */
#include <idem/response.h>

#include "../../../src/base/bytes.h"
#include "../../../src/engine/guard_commit.h"
#include "../../../src/engine/guard_setup.h"
#include "world.h"

#define COMMITTED "name and password"
#define FINAL "name"

static struct host host;

/* Returns a record from malloc(3). */
static struct idem_bytes
make_record(unsigned status, const char *body)
{
	const struct idem_response response = {
		.status = status, .body_kept = true, .body = idem_bytes_of(body)};
	size_t head_len = idem_response_head_len(&response);
	uint8_t *record = malloc(head_len + response.body.len);

	assert_non_null(record);
	idem_response_encode_head(&response, record);
	memcpy(record + head_len, body, response.body.len);
	return (struct idem_bytes){record, head_len + response.body.len};
}

static struct idem_guard *
begin(struct world *world)
{
	const struct idem_guard_setup setup = {
		.request = {.id = *make_id(7), .policy = world->policy},
		.expects_commit = true,
	};
	struct idem_guard *guard;

	assert_ok(idem_guard_set_up(&world->env, &setup, &events, &host, &guard));
	assert_ok(idem_guard_begin(guard));
	return guard;
}

/* The transaction commits a 201, and then middleware gives the response its final status and body. */
static void
check_retry(unsigned final_status, unsigned status, const char *body)
{
	WORLD(world);
	struct idem_guard *first = begin(&world), *retry;
	struct idem_bytes committed = make_record(201, COMMITTED), final = make_record(final_status, FINAL);
	struct idem_response replayed;
	struct idem_claim claim;

	assert_ok(idem_guard_claimed(first, &claim));
	assert_true(sim_record_bytes_for(&world.store, &claim.id, claim.owner, committed));
	retry = begin(&world);
	assert_int_equal(idem_guard_verdict(retry), IDEM_IN_PROGRESS);
	idem_guard_free(retry);

	idem_guard_keep_final(first, (void *) final.data, final.len);
	assert_ok(idem_guard_give_up(first));
	assert_int_equal(idem_guard_find_commit(first),
	                 status == final_status ? IDEM_COMMIT_REPLACED : IDEM_COMMIT_STANDS);
	idem_guard_free(first);

	retry = begin(&world);
	assert_int_equal(idem_guard_verdict(retry), IDEM_REPLAY);
	assert_ok(idem_response_decode(idem_guard_found(retry)->payload, &replayed));
	assert_int_equal(replayed.status, status);
	assert_true(idem_bytes_is(replayed.body, body));
	idem_guard_free(retry);
	free((void *)committed.data);
	assert_quiet(&world);
}

TEST(no_duplicate_gets_a_committed_body_that_middleware_filters_or_forbids)
{
	check_retry(201, 201, FINAL);
	check_retry(200, 200, FINAL);
	check_retry(401, 401, FINAL);
	check_retry(403, 403, FINAL);
}

TEST(a_later_error_does_not_hide_a_committed_success)
{
	check_retry(429, 201, COMMITTED);
	check_retry(500, 201, COMMITTED);
}
