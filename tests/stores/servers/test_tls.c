/* What both stores on servers do over TLS. */
#include <signal.h>

#include "../tools/certificates.h"
#include "cases.h"

#define PAYLOAD_LEN ((size_t)1 << 20)

TEST(much_goes_out_and_comes_back_whole)
{
	struct server_scene scene;
	struct request request;
	struct claim claim;
	void *payload = payload_make(7, PAYLOAD_LEN);

	tls_begin(&scene, ON_REDIS ? "?ca=FILES/ca.crt" : "?sslmode=verify-full&sslrootcert=FILES/ca.crt");
	request = scene_key(&scene);
	assert_int_equal(actor_claim(&scene.actor, &request, &claim), IDEM_EXECUTE);
	assert_int_equal(
		actor_complete(&scene.actor, &request, &claim, (struct idem_bytes){payload, PAYLOAD_LEN}),
		IDEM_RECORDED);
	assert_int_equal(actor_claim(&scene.actor, &request, &claim), IDEM_REPLAY);
	assert_true(payload_is(claim.found.payload, 7, PAYLOAD_LEN));
	claim_free(&claim);
	free(payload);
	scene_free(&scene);
}

/* The host may not ignore SIGPIPE, and a library has no say in it: the test would end here. */
TEST(writing_to_a_server_that_is_gone_kills_nobody)
{
	struct server_scene scene;
	struct request request;
	struct claim claim;
	void *payload = payload_make(7, PAYLOAD_LEN);
	int rc;

	assert_true(signal(SIGPIPE, SIG_DFL) == SIG_DFL);
	tls_begin(&scene, ON_REDIS ? "?ca=FILES/ca.crt&connections=1" : "?sslmode=require&connections=1");
	request = scene_key(&scene);
	assert_int_equal(actor_claim(&scene.actor, &request, &claim), IDEM_EXECUTE);
	server_world_kill(&scene.world);
	rc = actor_complete(&scene.actor, &request, &claim, (struct idem_bytes){payload, PAYLOAD_LEN});
	assert_true(ON_REDIS ? rc == IDEM_E_INDOUBT : rc < 0);
	free(payload);
	scene_free(&scene);
}

int
main(void)
{
	return tests_run(certificates_make_all, certificates_remove);
}
