/* Refuses PostgreSQL in the addon that loads without libpq. */
#include <idem/postgres.h>

#include "../../src/schema/init.h"
#include "../../src/stores/report.h"

int
idem_postgres_check(const struct idem_postgres_options *options, char *why, size_t cap)
{
	(void)options;
	return idem_say(why, cap, IDEM_E_INVALID, "begin the URI of a PostgreSQL store with \"postgres://\"");
}

int
idem_postgres_open(const struct idem_postgres_options *options, struct idem_store **ret_store, char *why,
                   size_t cap)
{
	(void)ret_store;
	return idem_postgres_check(options, why, cap);
}

int
idem_postgres_usage(struct idem_store *store, struct idem_postgres_usage *ret_usage)
{
	(void)store;
	(void)ret_usage;
	return IDEM_E_INVALID;
}

unsigned
idem_postgres_schema_version(struct idem_store *store)
{
	(void)store;
	return 0;
}

int
init_postgres(const struct init_options *options)
{
	(void)options;
	return INIT_FAILED;
}
