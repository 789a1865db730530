/*
 * The table of the kinds of store.
 *
 * Redis and PostgreSQL are reached only through their public functions, which libidem.so forwards to plugins.
 */
#include "kinds.h"

#include <idem/lmdb.h>
#include <idem/memory.h>
#include <idem/postgres.h>
#include <idem/redis.h>

#include "lmdb/estimate.h"
#include "memory/estimate.h"
#include "path.h"
#include "postgres/syntax.h"
#include "redis/persistence.h"
#include "redis/syntax.h"
#include "sqlite.h"

#define SIZE_OPTION                                                                                          \
	URI_OPTION("size"), .type = URI_OPTION_SIZE, .usage = "\"size=SIZE\"", .is_common_word = true

/* Initializes the public options struct of a Redis or PostgreSQL store.  The two have the same members. */
#define SERVER_OPTIONS(parsed, host)                                                                         \
	{                                                                                                    \
		.uri = (parsed)->address, .loop = (host)->loop,                                              \
		.timeout_ms = (parsed)->timeout_ms != 0 ? (parsed)->timeout_ms : (host)->timeout_ms,         \
		.report = (host)->report, .connected = (host)->connected, .report_data = (host)->report_data \
	}

/*
 * The WebAssembly build cannot map files, so it has no LMDB.  Its addresses have 32 bits, so its memory store
 * is smaller.  Only this build has SQLite, which the packages provide.
 */
#ifdef __wasm__
#define MEMORY_MAX_SIZE .max_size = (size_t)1 << 30, .max_size_text = "1g"
#define HAS_SQLITE
#else
#define MEMORY_MAX_SIZE .max_size = (size_t)1 << 38, .max_size_text = "256g"
#define HAS_LMDB
#endif

/* ---- LMDB ---- */

#ifdef HAS_LMDB
static const char *const lmdb_schemes[] = {"lmdb:", NULL};

static const struct uri_option lmdb_options[] = {
	{SIZE_OPTION, .may_repeat = true},
	{URI_OPTION("sync"), .type = URI_OPTION_SYNC,
         .usage = "\"sync=full\", \"sync=completion\", \"sync=process\"", .is_common_word = true,
         .may_repeat = true},
	{0},
};

static struct idem_lmdb_options
make_lmdb_options(const struct store_uri *uri, const struct store_host *host)
{
	return (struct idem_lmdb_options){.path = uri->address,
	                                  .size = uri->size,
	                                  .sync = uri->sync,
	                                  .loop = host->loop,
	                                  .report = host->report,
	                                  .report_data = host->report_data};
}

static int
create_lmdb(const struct store_uri *uri, const struct store_host *host, char *why, size_t cap)
{
	const struct idem_lmdb_options options = make_lmdb_options(uri, host);

	return idem_lmdb_check(&options, why, cap);
}

static int
open_lmdb(const struct store_uri *uri, const struct store_host *host, struct idem_store **ret_store,
          char *why, size_t cap)
{
	const struct idem_lmdb_options options = make_lmdb_options(uri, host);

	return idem_lmdb_open(&options, ret_store, why, cap);
}

static bool
is_lmdb_unsafe(const struct store_uri *uri, struct idem_store *store)
{
	(void)store;
	return idem_path_is_remote(uri->address);
}

static int
measure_lmdb(const struct store_uri *uri, struct idem_store *store, struct store_usage *ret_usage)
{
	struct idem_lmdb_usage usage;
	int rc = idem_lmdb_usage(store, &usage);

	if (rc == IDEM_OK)
		*ret_usage = (struct store_usage){usage.bytes_used,
		                                  idem_lmdb_estimate_limit(uri->address, uri->size, &usage)};
	return rc;
}
#endif

/* ---- memory ---- */

static const char *const memory_schemes[] = {"memory:", NULL};
static const struct uri_option memory_options[] = {{SIZE_OPTION}, {0}};

static int
open_memory(const struct store_uri *uri, const struct store_host *host, struct idem_store **ret_store,
            char *why, size_t cap)
{
	const struct idem_memory_options options = {
		.region = host->region, .len = host->region_len, .loop = host->loop};

	(void)uri;
	if (cap > 0)
		why[0] = '\0';
	return idem_memory_open(&options, ret_store);
}

static int
measure_memory(const struct store_uri *uri, struct idem_store *store, struct store_usage *ret_usage)
{
	struct idem_memory_usage usage;
	int rc = idem_memory_usage(store, &usage);

	(void)uri;
	if (rc == IDEM_OK)
		*ret_usage = (struct store_usage){usage.bytes_used, usage.bytes_total};
	return rc;
}

/* ---- PostgreSQL ---- */

static int
check_postgres(const struct store_uri *uri, const struct store_host *host, char *why, size_t cap)
{
	const struct idem_postgres_options options = SERVER_OPTIONS(uri, host);

	return idem_postgres_check(&options, why, cap);
}

static int
open_postgres(const struct store_uri *uri, const struct store_host *host, struct idem_store **ret_store,
              char *why, size_t cap)
{
	const struct idem_postgres_options options = SERVER_OPTIONS(uri, host);

	return idem_postgres_open(&options, ret_store, why, cap);
}

static int
measure_postgres(const struct store_uri *uri, struct idem_store *store, struct store_usage *ret_usage)
{
	struct idem_postgres_usage usage;
	int rc = idem_postgres_usage(store, &usage);

	(void)uri;
	if (rc == IDEM_OK)
		*ret_usage = (struct store_usage){usage.bytes_used, 0};
	return rc;
}

/* ---- Redis ---- */

static int
check_redis(const struct store_uri *uri, const struct store_host *host, char *why, size_t cap)
{
	const struct idem_redis_options options = SERVER_OPTIONS(uri, host);

	return idem_redis_check(&options, why, cap);
}

static int
open_redis(const struct store_uri *uri, const struct store_host *host, struct idem_store **ret_store,
           char *why, size_t cap)
{
	const struct idem_redis_options options = SERVER_OPTIONS(uri, host);

	return idem_redis_open(&options, ret_store, why, cap);
}

static int
measure_redis(const struct store_uri *uri, struct idem_store *store, struct store_usage *ret_usage)
{
	struct idem_redis_usage usage;
	int rc = idem_redis_usage(store, &usage);

	(void)uri;
	if (rc == IDEM_OK)
		*ret_usage = (struct store_usage){usage.bytes_used, usage.bytes_total};
	return rc;
}

static bool
is_redis_unsafe(const struct store_uri *uri, struct idem_store *store)
{
	(void)uri;
	return idem_redis_is_volatile(store);
}

/* ---- SQLite ---- */

#ifdef HAS_SQLITE
static const char *const sqlite_schemes[] = {IDEM_SQLITE_SCHEME, NULL};

static const struct uri_option sqlite_options[] = {
	{SIZE_OPTION},
	{URI_OPTION("single_server"), .type = URI_OPTION_SINGLE_SERVER, .usage = "\"single_server=yes\""},
	{0},
};
#endif

/* ---- the table ---- */

const struct store_kind idem_kinds[] = {
#ifdef HAS_LMDB
	{
		.name = "lmdb",
		.schemes = lmdb_schemes,
		.usual_schemes = 1,
		.options = lmdb_options,
		.uri_usage =
			"\"lmdb:DIRECTORY\", or \"lmdb:DIRECTORY?size=SIZE&sync=full|completion|process\"",
		.option_cure = "invalid option; an LMDB store takes \"size=SIZE\", \"key_file=FILE\" and "
			       "\"sync=full|completion|process\"",
		.min_size = IDEM_LMDB_MIN_BYTES,
		.max_size = IDEM_LMDB_MAX_BYTES,
		.default_size = IDEM_LMDB_AUTO_BYTES,
		.min_size_text = "1m",
		.max_size_text = "16t",
		.remembers_size = true,
		.in_directory = true,
		.limit_name = "size",
		.payload_max = IDEM_PAYLOAD_MAX,
		.reserve_pages = LMDB_RESERVE_PAGES_MAX,
		.create = create_lmdb,
		.open = open_lmdb,
		.usage = measure_lmdb,
		.is_unsafe = is_lmdb_unsafe,
		.footprint = idem_lmdb_estimate_footprint,
	},
#endif
	{
		.name = "memory",
		.schemes = memory_schemes,
		.usual_schemes = 1,
		.options = memory_options,
		.uri_usage = "\"memory:\", or \"memory:?size=SIZE\"",
		.option_cure =
			"a memory store has one option besides key_file and timeout: \"memory:?size=SIZE\"",
		.min_size = IDEM_MEMORY_MIN_BYTES,
		.default_size = (size_t)64 << 20,
		.min_size_text = "1m",
		MEMORY_MAX_SIZE,
		.in_region = true,
		.limit_name = "size",
		.payload_max = IDEM_PAYLOAD_MAX,
		.open = open_memory,
		.usage = measure_memory,
		.expire = idem_memory_expire,
		.footprint = idem_memory_estimate_footprint,
	},
	{
		.name = "postgres",
		.schemes = postgres_schemes,
		.usual_schemes = 1,
		.options = postgres_options,
		.synonyms = idem_postgres_synonyms,
		.uri_usage = "\"postgres://USER@HOST:PORT/DATABASE\"",
		.has_default_server = true,
		.on_server = true,
		.has_transactions = true,
		.payload_max = IDEM_POSTGRES_PAYLOAD_MAX,
		.check = check_postgres,
		.open = open_postgres,
		.usage = measure_postgres,
	},
	{
		.name = "redis",
		.schemes = redis_schemes,
		.usual_schemes = REDIS_USUAL_SCHEMES,
		.options = redis_options,
		.synonyms = idem_redis_synonyms,
		.uri_usage = "\"redis://HOST:PORT/DATABASE\", \"redis+sentinel://HOST,HOST/NAME\", "
			     "\"redis+cluster://HOST,HOST\" or \"unix:PATH\"",
		.on_server = true,
		.may_evict = true,
		.scans_key_by_key = true,
		.limit_name = "maxmemory",
		.payload_max = IDEM_REDIS_PAYLOAD_MAX,
		.check = check_redis,
		.open = open_redis,
		.usage = measure_redis,
		.is_unsafe = is_redis_unsafe,
	},
#ifdef HAS_SQLITE
	{
		.name = "sqlite",
		.schemes = sqlite_schemes,
		.usual_schemes = 1,
		.options = sqlite_options,
		.uri_usage = "\"sqlite:/DIRECTORY\"",
		.option_cure = "invalid option; a SQLite store takes \"size=SIZE\", \"timeout=TIME\", "
			       "\"key_file=FILE\" and \"single_server=yes\"",
		.min_size = (size_t)1 << 20,
		.max_size = (size_t)3 << 30,
		.default_size = (size_t)1 << 30,
		.min_size_text = "1m",
		.max_size_text = "3g",
		.default_timeout_ms = 5000, /* in a burst, requests queue for the disk's syncs */
		.in_directory = true,
		.limit_name = "size",
		.payload_max = IDEM_SQLITE_PAYLOAD_MAX,
		.open = idem_sqlite_open,
		.usage = idem_sqlite_measure,
	},
#endif
	{0},
};

const struct store_kind *
idem_kind_find(const char *uri)
{
	for (const struct store_kind *kind = idem_kinds; kind->name != NULL; kind++)
		if (idem_scheme_find(kind->schemes, uri) != NULL)
			return kind;
	return NULL;
}
