/*
 * Lists the URI options of other PostgreSQL and Redis clients.  Idem drops an option only if it tunes that
 * client's own pool, statements or session.  An option that asks to verify the server, or that selects a
 * separate set of keys, is translated.  A URI with another client's option that is not listed here is
 * refused.
 */
#include "synonyms.h"

#include <string.h>

#define STRICT "sslaccept=strict"

const struct uri_synonym idem_postgres_synonyms[] = {
	/* Prisma's TLS options.  For Prisma, sslcert is the certificate authority of the server. */
	{.from = STRICT, .beside = "sslmode=disable"},
	{.from = STRICT, .to = "sslmode=verify-full"},
	{.from = "sslmode=disable", .to = "sslmode=disable"},
	{.from = "sslmode=", .beside = STRICT},
	{.from = "ssl=true", .beside = STRICT},
	{.from = "sslcert=", .to = "sslcert=", .beside = "sslkey="},
	{.from = "sslcert=", .to = "sslrootcert=", .beside = STRICT},
	{.from = "sslcert=", .beside = "sslaccept=accept_invalid_certs"},
	{.from = "sslaccept=accept_invalid_certs"},

	/*
         * The TLS options of pg, Postgres.js and asyncpg.  libpq accepts ssl=true, but no other value of
         * ssl=.
         */
	{.from = "sslmode=no-verify", .to = "sslmode=require"},
	{.from = "ssl=", .to = "ssl=", .beside = "sslmode="},
	{.from = "ssl=", .to = "ssl=", .beside = STRICT},
	{.from = "ssl=true", .to = "ssl=true"},
	{.from = "ssl=1", .to = "sslmode=verify-full"},
	{.from = "ssl=0", .to = "sslmode=disable"},
	{.from = "ssl=false", .to = "sslmode=disable"},
	{.from = "ssl=no-verify", .to = "sslmode=require"},
	{.from = "ssl=", .to = "sslmode="},

	/* Prisma */
	{.from = "connection_limit="},
	{.from = "max_connection_lifetime="},
	{.from = "max_idle_connection_lifetime="},
	{.from = "pgbouncer="},
	{.from = "pool="},
	{.from = "pool_timeout="},
	{.from = "single_use_connections="},
	{.from = "socket_timeout="},
	{.from = "statement_cache_size="},

	/* Supabase */
	{.from = "supa="},
	{.from = "workaround="},

	/* pg and Postgres.js */
	{.from = "connectionTimeoutMillis="},
	{.from = "idle_timeout="},
	{.from = "idleTimeoutMillis="},
	{.from = "max="},
	{.from = "max_lifetime="},
	{.from = "prepare="},
	{.from = "query_timeout="},
	{.from = "uselibpqcompat="},

	/* SQLAlchemy, asyncpg and Django */
	{.from = "async_fallback="},
	{.from = "conn_max_age="},
	{.from = "prepare_threshold="},
	{.from = "prepared_statement_cache_size="},

	/* pgx and lib/pq */
	{.from = "binary_parameters="},
	{.from = "default_query_exec_mode="},
	{.from = "description_cache_capacity="},
	{.from = "pool_health_check_period="},
	{.from = "pool_max_conn_idle_time="},
	{.from = "pool_max_conn_lifetime="},
	{.from = "pool_max_conn_lifetime_jitter="},
	{.from = "pool_max_conns="},
	{.from = "pool_min_conns="},
	{.from = "pool_min_idle_conns="},
	{.from = "statement_cache_capacity="},

	/* Settings of a client's session.  Idem's statements name their schema, and have their own limits. */
	{.from = "idle_in_transaction_session_timeout="},
	{.from = "lock_timeout="},
	{.from = "search_path="},
	{.from = "statement_timeout="},
	{.from = "timezone="},
	{.from = "TimeZone="},
	{0},
};

const struct uri_synonym idem_redis_synonyms[] = {
	/* The TLS and login options of redis-py, Celery and go-redis */
	{.from = "ssl_cert_reqs=none", .to = "verify=none"},
	{.from = "ssl_cert_reqs=CERT_NONE", .to = "verify=none"},
	{.from = "ssl_cert_reqs=", .to = "verify=full"},
	{.from = "ssl_ca_certs=", .to = "ca="},
	{.from = "ssl_certfile=", .to = "cert="},
	{.from = "ssl_keyfile=", .to = "key="},
	{.from = "skip_verify=true", .to = "verify=none"},
	{.from = "skip_verify=false", .to = "verify=full"},
	{.from = "username=", .to = "user="},

	/* The options of ioredis.  "family" is dropped, because Idem tries both IPv4 and IPv6. */
	{.from = "commandTimeout="},
	{.from = "connectionName="},
	{.from = "connectTimeout="},
	{.from = "enableOfflineQueue="},
	{.from = "enableReadyCheck="},
	{.from = "family="},
	{.from = "keepAlive="},
	{.from = "lazyConnect="},
	{.from = "maxRetriesPerRequest="},
	{.from = "noDelay="},

	/* redis-py */
	{.from = "client_name="},
	{.from = "decode_responses="},
	{.from = "health_check_interval="},
	{.from = "max_connections="},
	{.from = "protocol="},
	{.from = "retry_on_timeout="},
	{.from = "socket_connect_timeout="},
	{.from = "socket_keepalive="},
	{.from = "socket_timeout="},

	/* go-redis */
	{.from = "conn_max_idle_time="},
	{.from = "conn_max_lifetime="},
	{.from = "dial_timeout="},
	{.from = "max_active_conns="},
	{.from = "max_idle_conns="},
	{.from = "max_retries="},
	{.from = "max_retry_backoff="},
	{.from = "min_idle_conns="},
	{.from = "min_retry_backoff="},
	{.from = "pool_fifo="},
	{.from = "pool_size="},
	{.from = "pool_timeout="},
	{.from = "read_timeout="},
	{.from = "write_timeout="},
	{0},
};

/* Tells whether the option matches the pattern.  The option ends at "&" or at the end of the string. */
static bool
fits(const char *pattern, const char *option)
{
	size_t len = strlen(pattern);

	return strncmp(option, pattern, len) == 0 && (pattern[len - 1] == '=' || strcspn(option, "&") == len);
}

static bool
has_option(const char *uri, const char *pattern)
{
	for (const char *mark = strchr(uri, '?'); mark != NULL; mark = strchr(mark + 1, '&'))
		if (fits(pattern, mark + 1))
			return true;
	return false;
}

const struct uri_synonym *
idem_synonym_find(const struct uri_synonym *rows, const char *uri, const char *option)
{
	for (; rows->from != NULL; rows++)
		if (fits(rows->from, option) && (rows->beside == NULL || has_option(uri, rows->beside)))
			return rows;
	return NULL;
}
