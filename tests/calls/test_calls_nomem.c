/* Every allocation of a call fails once: it is said, nothing is half done, and nothing leaks. */
#include <stdatomic.h>
#include <unistd.h>

#include "../support/allocations.h"
#include "service.h"

struct scene {
	struct service service;
	struct idem_request request; /* of a new key */
	struct idem_request kept;    /* of one that has a response */
	unsigned number;
};

/* ---- one deed each that allocates; its status ---- */

static int
open_and_close(struct scene *scene)
{
	struct idem *idem = NULL;
	char why[512];
	int rc = idem_open(scene->service.uri, NULL, &idem, why, sizeof why);

	idem_close(idem);
	return rc;
}

static int
begin(struct scene *scene)
{
	struct idem_call *call;
	int rc = idem_begin(scene->service.idem, &scene->request, &call);

	if (rc == IDEM_OK)
		idem_call_free(call);
	return rc;
}

/* What was not recorded at once is tried again, so that its retry finds it in the end. */
static int
finish(struct scene *scene)
{
	const struct idem_field fields[] = {{bytes_of("Location"), bytes_of("/charges/1")}};
	const struct idem_response response = {.status = 201,
	                                       .fields = fields,
	                                       .field_count = 1,
	                                       .body_kept = true,
	                                       .body = bytes_of("paid")};
	unsigned long left = atomic_exchange(&allocations_left, 0);
	struct idem_call *call = service_begin(scene->service.idem, &scene->request, IDEM_EXECUTE);
	int rc;

	atomic_store(&allocations_left, left);
	rc = idem_finish(call, &response);
	atomic_store(&allocations_left, 0);
	if (rc == IDEM_E_NOMEM && idem_call_verdict(call) == IDEM_EXECUTE)
		(void)(idem_finish(call, &response) ==
		       IDEM_OK); /* INVALID, where it is being tried already */
	idem_call_free(call);
	scene->request.wait_ms = 5000;
	service_expect(scene->service.idem, &scene->request, IDEM_REPLAY);
	scene->request.wait_ms = 0;
	return rc;
}

static int
replay(struct scene *scene)
{
	struct idem_call *call;
	int rc = idem_begin(scene->service.idem, &scene->kept, &call);

	if (rc == IDEM_OK) {
		assert_int_equal(idem_call_verdict(call), IDEM_REPLAY);
		idem_call_free(call);
	}
	return rc;
}

static int
resolve(struct scene *scene)
{
	const struct idem_response response = {.status = 201, .body_kept = true, .body = bytes_of("paid")};
	unsigned long left = atomic_exchange(&allocations_left, 0);
	struct idem_call *call = service_begin(scene->service.idem, &scene->request, IDEM_EXECUTE);
	int rc;

	assert_ok(idem_abandon(call));
	idem_call_free(call);
	call = service_begin(scene->service.idem, &scene->request, IDEM_IN_DOUBT);
	atomic_store(&allocations_left, left);
	rc = idem_resolve_done(call, &response);
	atomic_store(&allocations_left, 0);
	idem_call_free(call);
	call = NULL;
	assert_ok(idem_begin(scene->service.idem, &scene->request, &call));
	assert_int_equal(idem_call_verdict(call), rc == IDEM_OK ? IDEM_REPLAY : IDEM_IN_DOUBT);
	idem_call_free(call);
	return rc;
}

static int
request(struct scene *scene)
{
	const struct idem_key key = {1, "k"};
	struct idem_request made;

	(void)scene;
	return idem_request_make(bytes_of("alice"), &key, bytes_of("POST /"), bytes_of("{}"), &made);
}

/* Until a run in which nothing failed. */
static void
fail_each(struct scene *scene, int (*deed)(struct scene *scene), unsigned long at_least)
{
	unsigned long before = atomic_load(&allocations_failed);

	for (unsigned long n = 1;; n++) {
		unsigned long failed = atomic_load(&allocations_failed);
		char key[32];
		int rc;

		(void)snprintf(key, sizeof key, "new-%u", scene->number++);
		scene->request = service_request(key, "10");
		atomic_store(&allocations_left, n);
		rc = deed(scene);
		atomic_store(&allocations_left, 0);
		if (atomic_load(&allocations_failed) == failed) {
			assert_ok(rc);
			break;
		}
		/* In the background it may be that nothing but a second try was lost. */
		assert_true(rc == IDEM_E_NOMEM || rc == IDEM_OK);
	}
	assert_true(atomic_load(&allocations_failed) - before >= at_least);
}

TEST(every_allocation_may_fail)
{
	static const char *const uris[] = {"memory:", "lmdb:"};

	for (size_t i = 0; i < sizeof uris / sizeof *uris; i++) {
		struct scene scene = {.kept = service_request("kept", "10")};

		service_open(&scene.service, uris[i], NULL);
		service_finish(service_begin(scene.service.idem, &scene.kept, IDEM_EXECUTE), "paid");
		fail_each(&scene, open_and_close, 3);
		fail_each(&scene, begin, 2);
		fail_each(&scene, finish, 2);
		fail_each(&scene, replay, 2);
		fail_each(&scene, resolve, 1);
		fail_each(&scene, request, 1);
		service_expect_replay(scene.service.idem, &scene.kept, "paid");
		service_close(&scene.service);
	}
}
