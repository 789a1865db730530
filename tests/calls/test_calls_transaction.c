/* A service whose work and whose response are one transaction: its calls find out what was committed. */
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../stores/tools/charges.h"
#include "service.h"

/* One for all tests: each begins with empty tables. */
static struct postgres_server server;

struct shop {
	struct service service;
	PGconn *conn;
};

static void
shop_open(struct shop *shop, const struct idem_options *options)
{
	char uri[200];

	memset(shop, 0, sizeof *shop);
	(void)postgres_server_say(&server, "TRUNCATE charges, idem.cells");
	(void)snprintf(uri, sizeof uri, "postgres://gateway@/postgres?host=%s&port=%u", server.directory,
	               server.port);
	service_open(&shop->service, uri, options);
	shop->conn = charges_connect(&server);
}

static void
shop_close(struct shop *shop)
{
	PQfinish(shop->conn);
	service_close(&shop->service);
}

/* Up to the end of the transaction. */
static bool
charge(PGconn *conn, const struct idem_call *call)
{
	struct idem_claim claim;

	return idem_call_claimed(call, &claim) == IDEM_OK && charges_add(conn, &claim);
}

static void
assert_paid(const struct idem_call *call)
{
	struct idem_response response;

	assert_int_equal(idem_call_verdict(call), IDEM_REPLAY);
	assert_ok(idem_call_response(call, &response));
	assert_int_equal(response.status, 201);
	assert_int_equal(response.body.len, 4);
	assert_memory_equal(response.body.data, "paid", 4);
}

TEST(what_was_committed_is_what_everybody_is_told)
{
	const struct idem_response another = {.status = 200};
	struct idem_request requests[] = {service_request("finished", "10"),
	                                  service_request("abandoned", "10"), service_request("freed", "10")};
	struct idem_claim claim;
	struct shop shop;

	shop_open(&shop, NULL);
	for (int i = 0; i < 3; i++) {
		struct idem_call *call = service_begin(shop.service.idem, &requests[i], IDEM_EXECUTE);

		assert_true(charge(shop.conn, call) && charges_say(shop.conn, "COMMIT"));
		if (i < 2) {
			assert_ok(i == 0 ? idem_finish(call, &another) : idem_abandon(call));
			assert_paid(call);
			assert_int_equal(idem_call_claimed(call, &claim), IDEM_E_INVALID);
		}
		idem_call_free(call);
		call = service_begin(shop.service.idem, &requests[i], IDEM_REPLAY);
		assert_paid(call);
		idem_call_free(call);
	}
	charges_expect(&server, "3");
	shop_close(&shop);
}

TEST(what_was_rolled_back_is_done_by_the_next)
{
	struct idem_request request = service_request("k", "10");
	struct idem_call *call;
	struct shop shop;

	shop_open(&shop, NULL);
	call = service_begin(shop.service.idem, &request, IDEM_EXECUTE);
	assert_true(charge(shop.conn, call) && charges_say(shop.conn, "ROLLBACK"));
	assert_ok(idem_release(call));
	idem_call_free(call);
	call = service_begin(shop.service.idem, &request, IDEM_EXECUTE);
	assert_true(charge(shop.conn, call) && charges_say(shop.conn, "COMMIT"));
	idem_call_free(call);
	charges_expect(&server, "1");
	shop_close(&shop);
}

/* A process of its own, which ends by SIGKILL, with its transaction committed or open. */
static void
charge_and_die(const struct service *service, const struct idem_options *options,
               const struct idem_request *request, bool committed)
{
	pid_t child = fork();
	int status;

	assert_true(child >= 0);
	if (child == 0) {
		PGconn *conn = charges_connect(&server);
		struct idem *idem = service_open_again(service, options);

		if (charge(conn, service_begin(idem, request, IDEM_EXECUTE)) &&
		    (!committed || charges_say(conn, "COMMIT")))
			(void)raise(SIGKILL);
		_exit(1);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
}

TEST(who_dies_before_the_commit_has_done_nothing_and_after_it_all)
{
	const struct idem_options options = {.lease_ms = 500, .retry_in_doubt = true};
	struct idem_request before = service_request("before", "10"), after = service_request("after", "10");
	struct idem_call *call;
	struct shop shop;

	shop_open(&shop, &options);
	before.wait_ms = after.wait_ms = 30000; /* for the lease of the dead */
	charge_and_die(&shop.service, &options, &after, true);
	charges_expect(&server, "1");
	call = service_begin(shop.service.idem, &after, IDEM_REPLAY);
	assert_paid(call);
	idem_call_free(call);
	charge_and_die(&shop.service, &options, &before, false);
	charges_expect(&server, "1");
	call = service_begin(shop.service.idem, &before, IDEM_EXECUTE);
	assert_int_equal(idem_call_attempt(call), 2);
	assert_true(charge(shop.conn, call) && charges_say(shop.conn, "COMMIT"));
	idem_call_free(call);
	charges_expect(&server, "2");
	shop_close(&shop);
}

/* It leaves version 3, as the other tests expect. */
TEST(a_call_knows_the_version_of_the_schema)
{
	struct idem_request request = service_request("versioned", "10");
	struct idem_call *call;
	struct shop shop;

	shop_open(&shop, NULL);
	call = service_begin(shop.service.idem, &request, IDEM_EXECUTE);
	assert_int_equal(idem_call_schema_version(call), 3);
	assert_true(charge(shop.conn, call) && charges_say(shop.conn, "COMMIT"));
	idem_call_free(call);
	shop_close(&shop);
}

static int
start_server(void **state)
{
	(void)state;
	postgres_server_start(&server, NULL);
	PQfinish(charges_open(&server));
	return 0;
}

static int
end_server(void **state)
{
	(void)state;
	postgres_server_free(&server);
	return 0;
}

int
main(void)
{
	return tests_run(start_server, end_server);
}
