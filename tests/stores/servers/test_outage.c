/* What both stores do with a write that a stopped server reads too late. */
#include <signal.h>

#include "cases.h"

/* It is answered too late, and must not lock the key for nobody. */
TEST(a_claim_that_a_stopped_server_reads_when_it_goes_on_is_not_carried_out)
{
	struct server_scene scene;
	struct request request;

	outage_begin(&scene);
	assert_recovers(&scene);
	server_world_signal(&scene.world, SIGSTOP);
	request = scene_key(&scene);
	assert_int_equal(actor_claim(&scene.actor, &request, NULL), IDEM_E_INDOUBT);
	assert_true(scene_claim_in_time(&scene, 2 * OUTAGE_TIMEOUT_MS) < 0);
	server_world_signal(&scene.world, SIGCONT);
	assert_recovers(&scene);
	assert_int_equal(actor_claim(&scene.actor, &request, NULL), IDEM_EXECUTE);
	scene_free(&scene);
}

TEST(a_completion_in_doubt_is_settled_when_the_server_goes_on)
{
	struct server_scene scene;
	struct request request;
	struct idem_tag fresh = actor_tag();
	struct claim claim, found;

	outage_begin(&scene);
	request = scene_key(&scene);
	claim = scene_win(&scene, &request);
	server_world_signal(&scene.world, SIGSTOP);
	assert_int_equal(actor_settle_again(&scene.actor, &request, &claim, IDEM_COMPLETE,
	                                    bytes_of("the answer"), &fresh),
	                 IDEM_E_INDOUBT);
	server_world_signal(&scene.world, SIGCONT);
	assert_recovers(&scene);
	assert_int_equal(actor_settle_again(&scene.actor, &request, &claim, IDEM_COMPLETE,
	                                    bytes_of("the answer"), &fresh),
	                 IDEM_RECORDED);
	assert_int_equal(actor_claim(&scene.actor, &request, &found), IDEM_REPLAY);
	claim_free(&found);
	scene_free(&scene);
}
