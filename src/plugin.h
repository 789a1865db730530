/*
 * What a plugin of the shared library exports, as "idem_plugin".
 *
 * A plugin goes with one version of the library: what they hand to each other may differ in the next.
 */
#ifndef IDEM_STORES_PLUGIN_H
#define IDEM_STORES_PLUGIN_H

#include <idem/condition.h>
#include <idem/postgres.h>
#include <idem/postgres_transaction.h>
#include <idem/redis.h>

#include "stores/redis/persistence.h"

struct idem_redis_plugin {
	const char *version; /* first in each of them */
	int (*open)(const struct idem_redis_options *options, struct idem_store **ret_store, char *why,
	            size_t cap);
	int (*check)(const struct idem_redis_options *options, char *why, size_t cap);
	int (*usage)(struct idem_store *store, struct idem_redis_usage *ret_usage);
	__typeof__(idem_redis_is_volatile) *is_volatile;
	__typeof__(idem_store_observe) *observe;
};

struct idem_postgres_plugin {
	const char *version;
	int (*open)(const struct idem_postgres_options *options, struct idem_store **ret_store, char *why,
	            size_t cap);
	int (*check)(const struct idem_postgres_options *options, char *why, size_t cap);
	int (*usage)(struct idem_store *store, struct idem_postgres_usage *ret_usage);
	__typeof__(idem_postgres_schema_version) *schema_version;
	__typeof__(idem_store_observe) *observe;
	int (*finish_in_transaction)(struct pg_conn *conn, const char *schema, const struct idem_claim *claim,
	                             const struct idem_response *response, char *why, size_t cap);
};

#endif
