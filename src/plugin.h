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

/* Each plugin fills in the members of its store. */
struct idem_plugin {
	const char *version; /* stays the first member */
	__typeof__(idem_store_observe) *observe;

	__typeof__(idem_redis_open) *redis_open;
	__typeof__(idem_redis_check) *redis_check;
	__typeof__(idem_redis_usage) *redis_usage;
	__typeof__(idem_redis_is_volatile) *is_volatile;

	__typeof__(idem_postgres_open) *postgres_open;
	__typeof__(idem_postgres_check) *postgres_check;
	__typeof__(idem_postgres_usage) *postgres_usage;
	__typeof__(idem_postgres_schema_version) *schema_version;
	__typeof__(idem_postgres_finish_in_transaction) *finish_in_transaction;
};

#endif
