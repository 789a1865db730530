/* The PostgreSQL store, as the shared library finds it. */
#include "../plugin.h"

IDEM_API extern const struct idem_plugin idem_plugin;

const struct idem_plugin idem_plugin = {
	.version = IDEM_VERSION,
	.postgres_open = idem_postgres_open,
	.postgres_check = idem_postgres_check,
	.postgres_usage = idem_postgres_usage,
	.schema_version = idem_postgres_schema_version,
	.observe = idem_store_observe,
	.finish_in_transaction = idem_postgres_finish_in_transaction,
};
