/* idem doctor: chooses the checks by the URI of a store. */
#include "doctor/redis.h"

/* Also if the store cannot be used: why not, its servers may tell. */
static void
doctor_redis(struct findings *findings, const char *uri, uint64_t timeout_ms)
{
	struct redis_access access;
	struct client client;
	char why[REDIS_WHY_MAX];

	if (doctor_open(findings, &client, uri, timeout_ms))
		client_close(&client);
	if (!redis_access_read(&access, uri, timeout_ms, why))
		return; /* the client has said why */
	if (access.uri.plan == PLAN_SENTINEL)
		doctor_redis_sentinels(findings, &access);
	else if (access.uri.plan == PLAN_CLUSTER)
		doctor_redis_cluster(findings, &access);
	else
		doctor_redis_server(findings, &access, &access.uri.addresses[0], PART_MASTER);
	redis_access_free(&access);
}

void
doctor_store(struct findings *findings, const char *uri, uint64_t timeout_ms)
{
	static void (*const checks[])(struct findings *, const char *, uint64_t) = {
		[STORE_LMDB] = doctor_lmdb,
		[STORE_MEMORY] = doctor_memory,
		[STORE_POSTGRES] = doctor_postgres,
		[STORE_REDIS] = doctor_redis,
	};

	checks[store_kind(uri)](findings, uri, timeout_ms);
}
