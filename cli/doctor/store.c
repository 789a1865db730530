/* idem doctor: chooses the checks by the URI of a store. */
#include "doctor/redis.h"

/* Checks the servers even if the store cannot be opened, because those checks may reveal why. */
static void
doctor_redis(struct findings *findings, const struct store_uri *uri, uint64_t timeout_ms)
{
	struct redis_access access;
	struct client client;
	char why[REDIS_WHY_MAX];

	if (doctor_open(findings, &client, uri, timeout_ms))
		client_close(&client);
	if (!redis_access_read(&access, uri->address, timeout_ms, why))
		return; /* doctor_open() has already reported this error */
	if (access.uri.plan == PLAN_SENTINEL)
		doctor_redis_sentinels(findings, &access);
	else if (access.uri.plan == PLAN_CLUSTER)
		doctor_redis_cluster(findings, &access);
	else
		doctor_redis_server(findings, &access, &access.uri.addresses[0], PART_MASTER);
	redis_access_free(&access);
}

void
doctor_store(struct findings *findings, const struct store_uri *uri, uint64_t timeout_ms)
{
	static const struct {
		const char *kind;
		void (*check)(struct findings *findings, const struct store_uri *uri, uint64_t timeout_ms);
	} checks[] = {
		{"lmdb", doctor_lmdb},
		{"memory", doctor_memory},
		{"postgres", doctor_postgres},
		{"redis", doctor_redis},
	};
	struct client client;

	for (size_t i = 0; i < sizeof checks / sizeof *checks; i++)
		if (store_is(uri, checks[i].kind)) {
			checks[i].check(findings, uri, timeout_ms);
			/*
			 * The check may have switched to the user who owns the store.  Switch back, because
			 * later checks need files that this user may not read.
			 */
			if (!client_restore_user())
				found_problem(findings, NULL,
				              "cannot switch back to root, so the next checks run without "
				              "root's rights; the reason is above");
			return;
		}
	if (doctor_open(findings, &client, uri, timeout_ms))
		client_close(&client);
}

void
doctor_refused_uri(struct findings *findings, const struct uri_fault *fault)
{
	bool in_region = fault->kind != NULL && fault->kind->in_region;
	char why[REASON_MAX];

	/*
	 * Report a memory store's wrong size as a problem, but do not count it in findings->unusable, because
	 * the doctor never opens a memory store.
	 */
	if (in_region && fault->type == URI_FAULT_SIZE) {
		found_problem(findings, "write a size such as 8m or 1g", "\"%s\" has an invalid size",
		              fault->text);
	} else if (in_region && fault->type == URI_FAULT_SIZE_RANGE) {
		idem_uri_explain(fault, why, sizeof why);
		found_problem(findings, "nginx will not start: set a size within the allowed range", "%s",
		              why);
	} else {
		client_explain(fault);
		findings->unusable++;
		found_problem(findings, NULL, "cannot open the store; the reason is above");
	}
}
