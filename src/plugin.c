/*
 * The stores of servers, for the shared library: loaded when the first of them is opened, so that who uses
 * none needs neither their libraries nor the time to load them.  The static library has the stores themselves
 * in the place of this file.
 */
#define _GNU_SOURCE
#include "plugin.h"

#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "stores/path.h"
#include "stores/report.h"

struct plugin {
	const char *store, *file, *package;
	const struct idem_plugin *table; /* once it is loaded, which it stays */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* The path of this library; "" if it is unknown. */
static char library[PATH_MAX];

/* At load time, because the loader's path may be relative to the working directory of that moment. */
__attribute__((constructor)) static void
locate_library(void)
{
	char buf[PATH_MAX];
	Dl_info here;

	if (dladdr(&lock, &here) != 0 && here.dli_fname != NULL)
		(void)snprintf(library, sizeof library, "%s", idem_path_absolute(here.dli_fname, buf));
}

/* The directory beside this library, wherever that was installed. */
static bool
find(const char *file, char *path, size_t cap)
{
	const char *slash = strrchr(library, '/');
	int len = snprintf(path, cap, "%.*slibidem0/%s", slash != NULL ? (int)(slash + 1 - library) : 0,
	                   library, file);

	return library[0] != '\0' && len > 0 && (size_t)len < cap;
}

static int
load(struct plugin *plugin, char *why, size_t cap)
{
	char path[PATH_MAX];
	const struct idem_plugin *table = NULL;
	void *handle;

	if (!find(plugin->file, path, sizeof path))
		return idem_say(why, cap, IDEM_E_UNAVAILABLE, "%s: cannot locate libidem.so", plugin->file);
	if (access(path, F_OK) != 0 && errno == ENOENT)
		return idem_say(why, cap, IDEM_E_UNAVAILABLE,
		                "%s is missing, and a %s store needs it: install the package %s", path,
		                plugin->store, plugin->package);
	/* Its threads may still be at work when somebody unloads it. */
	handle = dlopen(path, RTLD_NOW | RTLD_LOCAL | RTLD_NODELETE);
	if (handle != NULL)
		table = dlsym(handle, "idem_plugin");
	if (table == NULL)
		return idem_say(why, cap, IDEM_E_UNAVAILABLE,
		                "%s: reinstall the package %s and its dependencies", dlerror(),
		                plugin->package);
	if (strcmp(table->version, IDEM_VERSION) != 0)
		return idem_say(
			why, cap, IDEM_E_VERSION,
			"%s has version %s, but libidem has %s: install the matching version of the package "
			"%s",
			path, table->version, IDEM_VERSION, plugin->package);
	plugin->table = table;
	return IDEM_OK;
}

/* IDEM_OK: *ret_table is what the plugin exports. */
static int
use(struct plugin *plugin, const struct idem_plugin **ret_table, char *why, size_t cap)
{
	int rc = IDEM_OK;

	(void)pthread_mutex_lock(&lock);
	if (plugin->table == NULL)
		rc = load(plugin, why, cap);
	*ret_table = plugin->table;
	(void)pthread_mutex_unlock(&lock);
	return rc;
}

/* NULL: it was never loaded, and so no store of its kind is open. */
static const struct idem_plugin *
loaded(const struct plugin *plugin)
{
	const struct idem_plugin *table;

	(void)pthread_mutex_lock(&lock);
	table = plugin->table;
	(void)pthread_mutex_unlock(&lock);
	return table;
}

/* ---- Redis ---- */

static struct plugin redis = {"Redis", "libidem-redis.so", "libidem0-redis", NULL};

int
idem_redis_open(const struct idem_redis_options *options, struct idem_store **ret_store, char *why,
                size_t cap)
{
	const struct idem_plugin *table;
	int rc = use(&redis, &table, why, cap);

	return rc == IDEM_OK ? table->redis_open(options, ret_store, why, cap) : rc;
}

int
idem_redis_check(const struct idem_redis_options *options, char *why, size_t cap)
{
	const struct idem_plugin *table;
	int rc = use(&redis, &table, why, cap);

	return rc == IDEM_OK ? table->redis_check(options, why, cap) : rc;
}

bool
idem_redis_is_volatile(struct idem_store *store)
{
	const struct idem_plugin *table = loaded(&redis);

	return table != NULL && table->is_volatile(store);
}

int
idem_redis_usage(struct idem_store *store, struct idem_redis_usage *ret_usage)
{
	const struct idem_plugin *table = loaded(&redis);

	return table != NULL ? table->redis_usage(store, ret_usage) : IDEM_E_INVALID;
}

/* ---- PostgreSQL ---- */

static struct plugin postgres = {"PostgreSQL", "libidem-postgres.so", "libidem0-postgres", NULL};

int
idem_postgres_open(const struct idem_postgres_options *options, struct idem_store **ret_store, char *why,
                   size_t cap)
{
	const struct idem_plugin *table;
	int rc = use(&postgres, &table, why, cap);

	return rc == IDEM_OK ? table->postgres_open(options, ret_store, why, cap) : rc;
}

int
idem_postgres_check(const struct idem_postgres_options *options, char *why, size_t cap)
{
	const struct idem_plugin *table;
	int rc = use(&postgres, &table, why, cap);

	return rc == IDEM_OK ? table->postgres_check(options, why, cap) : rc;
}

int
idem_postgres_usage(struct idem_store *store, struct idem_postgres_usage *ret_usage)
{
	const struct idem_plugin *table = loaded(&postgres);

	return table != NULL ? table->postgres_usage(store, ret_usage) : IDEM_E_INVALID;
}

unsigned
idem_postgres_schema_version(struct idem_store *store)
{
	const struct idem_plugin *table = loaded(&postgres);

	return table != NULL ? table->schema_version(store) : 0;
}

int
idem_postgres_finish_in_transaction(struct pg_conn *conn, const char *schema, const struct idem_claim *claim,
                                    const struct idem_response *response, char *why, size_t cap)
{
	const struct idem_plugin *table;
	int rc = use(&postgres, &table, why, cap);

	return rc == IDEM_OK ? table->finish_in_transaction(conn, schema, claim, response, why, cap) : rc;
}

/* ---- both ---- */

int
idem_store_observe(struct idem_store *store,
                   void (*observe)(void *data, enum idem_condition condition, uint64_t value), void *data)
{
	const struct idem_plugin *of_redis = loaded(&redis);
	const struct idem_plugin *of_postgres = loaded(&postgres);

	/* Each knows its own stores. */
	if (of_redis != NULL && of_redis->observe(store, observe, data) == IDEM_OK)
		return IDEM_OK;
	return of_postgres != NULL ? of_postgres->observe(store, observe, data) : IDEM_E_INVALID;
}
