/* The PostgreSQL store, as its users and the server store see it. */
#include <openssl/crypto.h>

#include "../server/password.h"
#include "internal.h"

static uint64_t
timeout_of(const struct idem_postgres_options *options)
{
	if (options->timeout_ms > INT32_MAX)
		return INT32_MAX; /* PostgreSQL waits no longer */
	return options->timeout_ms > 0 ? options->timeout_ms : IDEM_POSTGRES_DEFAULT_TIMEOUT_MS;
}

static int
check(const char *text, struct postgres_uri *uri, char *why, size_t cap)
{
	if (text == NULL)
		return idem_say(why, cap, IDEM_E_INVALID, "a PostgreSQL store needs a URI");
	return idem_postgres_uri_parse(uri, text, why, cap);
}

int
idem_postgres_check(const struct idem_postgres_options *options, char *why, size_t cap)
{
	struct postgres_uri uri = {0};
	char password[PASSWORD_MAX];
	int rc;

	(void)idem_say(why, cap, 0, "%s", "");
	rc = check(options->uri, &uri, why, cap);
	if (rc != IDEM_OK)
		return rc;
	/* Not when a store is opened: a worker that starts while the file is replaced must try again. */
	if (uri.password_file[0] != '\0')
		rc = idem_password_read("password_file", uri.password_file, password, why, cap);
	OPENSSL_cleanse(password, sizeof password);
	idem_postgres_uri_free(&uri);
	return rc;
}

static int
open_store(struct server_store *core, char *why, size_t cap)
{
	struct postgres_store *store = (struct postgres_store *)core;
	int rc = check(core->options.uri, &store->shared.uri, why, cap);

	idem_postgres_hints_init(&store->hints, store);
	if (rc != IDEM_OK)
		return rc;
	core->schema = store->shared.uri.schema;
	core->opening.limit_ms = store->shared.uri.connect_timeout_ms;
	idem_postgres_pool_open(store);
	idem_postgres_sweep_init(&store->sweep, store);
	return IDEM_OK;
}

static void
close_store(struct server_store *core)
{
	struct postgres_store *store = (struct postgres_store *)core;

	idem_postgres_pool_close(store);
	idem_server_store_disarm(core, &store->sweep.timer);
	idem_postgres_primary_check_close(store);
	if (store->recheck.attempt != NULL)
		idem_postgres_connect_cancel(store->recheck.attempt);
	idem_postgres_hints_close(&store->hints);
	idem_postgres_uri_free(&store->shared.uri);
}

static const struct protocol protocol = {
	.ops = SERVER_STORE_OPS("postgres"),
	.title = "PostgreSQL",
	.store_size = sizeof(struct postgres_store),
	.call_size = sizeof(struct swap),
	.page_size = sizeof(struct call),
	.watchers_size = sizeof(struct lock_watchers),
	.payload_max = IDEM_POSTGRES_PAYLOAD_MAX,
	.has_deadlines = true,
	.index_cure = "the index of doubts cannot be used, so keys in doubt are found slowly: run idem init "
		      "--role ROLE as the schema's owner",
	.open = open_store,
	.close = close_store,
	.retire = idem_postgres_retire,
	.rest = idem_postgres_rest,
	.thaw = idem_postgres_thaw,
	.start = idem_postgres_start,
	.start_page = idem_postgres_start,
	.select_scope = idem_postgres_select_scope,
	.take_turn = idem_postgres_take_turn,
	.recheck = idem_postgres_recheck,
	.sync_index = idem_postgres_sync_index,
	.watched = idem_postgres_hints_add_watch,
	.unwatched = idem_postgres_hints_forget_watchers,
};

int
idem_postgres_open(const struct idem_postgres_options *options, struct idem_store **ret_store, char *why,
                   size_t cap)
{
	const struct server_store_options common = {.uri = options->uri,
	                                            .loop = options->loop,
	                                            .timeout_ms = timeout_of(options),
	                                            .report = options->report,
	                                            .connected = options->connected,
	                                            .report_data = options->report_data};

	return idem_server_store_open(&protocol, &common, ret_store, why, cap);
}

int
idem_postgres_usage(struct idem_store *base, struct idem_postgres_usage *ret_usage)
{
	const struct postgres_store *store = (const struct postgres_store *)base;

	if (base->ops != &protocol.ops)
		return IDEM_E_INVALID;
	if (idem_postgres_count_connections(store, CONNECTION_UP) == 0 || store->sweep.table_bytes == 0)
		return IDEM_E_UNAVAILABLE;
	ret_usage->bytes_used = store->sweep.table_bytes;
	return IDEM_OK;
}

unsigned
idem_postgres_schema_version(struct idem_store *base)
{
	const struct postgres_store *store = (const struct postgres_store *)base;

	return base->ops == &protocol.ops && store->shared.has_worked ? SCHEMA_VERSION : 0;
}
