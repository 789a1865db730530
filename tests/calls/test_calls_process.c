/* A process that has a store open may start programs, and change its working directory. */
#include <unistd.h>

#include "../stores/tools/server_world.h"
#include "service.h"

/* What a program that is started now has open, except for its standard streams and its own listing. */
static void
list_inherited(char *list, size_t cap)
{
	/* NOLINTNEXTLINE(cert-env33-c): a constant command */
	FILE *child = popen("exec find /proc/self/fd/ -type l ! -name '[012]' ! -lname '/proc/*' "
	                    "-printf '%l\\n'",
	                    "re");

	assert_non_null(child);
	list[fread(list, 1, cap - 1, child)] = '\0';
	assert_int_equal(pclose(child), 0);
}

/* The duplicate waits, which opens what a store needs for notifications. */
static void
assert_nothing_is_inherited(const char *uri)
{
	struct idem_request request = service_request("inherited", "10");
	char before[4096], after[4096];
	struct service service;
	struct idem_call *call;

	list_inherited(before, sizeof before);
	service_open(&service, uri, &(struct idem_options){.store_timeout_ms = 20000});
	call = service_begin(service.idem, &request, IDEM_EXECUTE);
	request.wait_ms = 100;
	service_expect(service.idem, &request, IDEM_IN_PROGRESS);
	list_inherited(after, sizeof after);
	assert_string_equal(after, before);
	service_finish(call, "paid");
	service_close(&service);
}

TEST(a_child_inherits_no_descriptor_of_any_store)
{
	struct server_world world;

	assert_nothing_is_inherited("memory:");
	assert_nothing_is_inherited("lmdb:");
	for (int is_redis = 0; is_redis < 2; is_redis++) {
		server_world_make(&world, is_redis);
		assert_nothing_is_inherited(world.uri);
		server_world_free(&world);
	}
}

TEST(a_relative_lmdb_path_names_the_directory_that_it_named_when_the_store_was_opened)
{
	struct idem_request request = service_request("relative", "10");
	struct service one = {.directory = "/tmp/idem-calls-XXXXXX", .uri = "lmdb:.?size=16m&sync=process"};
	struct service other = one;

	assert_non_null(mkdtemp(one.directory));
	assert_non_null(mkdtemp(other.directory));
	assert_int_equal(chdir(one.directory), 0);
	one.idem = service_open_again(&one, NULL);
	service_finish(service_begin(one.idem, &request, IDEM_EXECUTE), "one");
	assert_int_equal(chdir(other.directory), 0);
	other.idem = service_open_again(&other, NULL);
	service_finish(service_begin(other.idem, &request, IDEM_EXECUTE), "other");
	service_expect_replay(one.idem, &request, "one");
	assert_int_equal(chdir("/"), 0);
	service_close(&one);
	service_close(&other);
}
