/* Joins the layers of the Redis store, and presents them to its users and to the server store. */
#include "ops/ops.h"
#include "persistence.h"

/* ---- the events of a node ---- */

static void
handle_link_up(struct connection *connection)
{
	struct link *link = (struct link *)connection;
	struct node *node = connection->user_data;

	idem_redis_survey_handle_node_up(node, link);
	idem_redis_route_handle_node_up(node->topology);
}

/* Takes back the swaps that a link still holds after its connection has ended. */
static void
abandon_swaps(struct link *link)
{
	idem_redis_batches_close(link);
	idem_redis_replicas_abandon(link);
}

static void
handle_link_down(struct connection *connection)
{
	struct link *link = (struct link *)connection;
	struct node *node = connection->user_data;

	abandon_swaps(link);
	idem_redis_witnesses_doubt(node, "after a restart, a failover or a change of server");
	idem_redis_route_refresh(node->topology);
}

static bool
prepare_write(struct link *link)
{
	idem_redis_share_close(link);
	idem_redis_batches_close(link);
	return idem_redis_replicas_await(link);
}

static bool
prepare_node(struct node *node)
{
	for (size_t i = 0; i < node->shared->uri.connections; i++)
		node->links[i].before_write = prepare_write;
	return idem_redis_survey_add_node(node);
}

static const struct node_user node_user = {
	.links = {.trouble = TROUBLE_SERVER,
                  .outage = "cannot use the server",
                  .up = handle_link_up,
                  .down = handle_link_down},
	.created = prepare_node,
	.unmapped = idem_redis_swap_drop_redirects,
	.link_closed = abandon_swaps,
	.closed = idem_redis_survey_reset_node,
	.replaced = idem_redis_witnesses_doubt,
};

/* ---- the store ---- */

static uint64_t
get_timeout_ms(const struct idem_redis_options *options)
{
	return options->timeout_ms > 0 ? options->timeout_ms : IDEM_REDIS_DEFAULT_TIMEOUT_MS;
}

static int
check(const char *text, uint64_t timeout_ms, struct redis_uri *uri, struct tls *tls, char *why, size_t cap)
{
	int rc;

	if (text == NULL)
		return idem_say(why, cap, IDEM_E_INVALID, "a Redis store needs a URI");
	rc = idem_redis_uri_parse(uri, text, why, cap);
	if (rc != IDEM_OK)
		return rc;
	if (uri->wait_ms >= timeout_ms)
		rc = idem_say(why, cap, IDEM_E_INVALID,
		              "wait_replicas waits for %llu ms, and the store's timeout is %llu ms: raise "
		              "the timeout above that wait",
		              (unsigned long long)uri->wait_ms, (unsigned long long)timeout_ms);
	if (rc == IDEM_OK)
		rc = idem_redis_login_check(&uri->login, why, cap);
	if (rc == IDEM_OK)
		rc = idem_redis_login_check(&uri->sentinel_login, why, cap);
	if (rc == IDEM_OK)
		rc = idem_redis_tls_init(tls, uri, why, cap);
	if (rc != IDEM_OK)
		idem_redis_uri_free(uri);
	return rc;
}

int
idem_redis_check(const struct idem_redis_options *options, char *why, size_t cap)
{
	struct redis_uri uri;
	struct tls tls;
	int rc;

	(void)idem_say(why, cap, 0, "%s", "");
	rc = check(options->uri, get_timeout_ms(options), &uri, &tls, why, cap);
	if (rc != IDEM_OK)
		return rc;
	idem_redis_tls_deinit(&tls);
	idem_redis_uri_free(&uri);
	return IDEM_OK;
}

static int
open_store(struct server_store *core, char *why, size_t cap)
{
	struct redis_store *store = (struct redis_store *)core;
	int rc = check(core->options.uri, core->options.timeout_ms, &store->shared.uri, &store->shared.tls,
	               why, cap);

	core->opening.limit_ms = store->shared.uri.connect_timeout_ms;
	store->shared.greet = idem_redis_greet;
	idem_redis_route_init(&store->topology, &store->shared, &node_user);
	if (rc == IDEM_OK)
		rc = idem_redis_scripts_make(store->shared.scripts);
	if (rc == IDEM_OK)
		rc = idem_redis_route_open(&store->topology);
	if (rc == IDEM_OK)
		idem_redis_survey_open(&store->survey, &store->topology);
	return rc;
}

static void
close_store(struct server_store *core)
{
	struct redis_store *store = (struct redis_store *)core;

	idem_server_store_disarm(core, &store->survey.timer);
	idem_server_store_disarm(core, &store->deferral);
	idem_connection_close(&store->recheck.link.base);
	idem_connection_close(&store->topology.hints.link.base);
	idem_redis_route_close(&store->topology);
	idem_redis_tls_deinit(&store->shared.tls);
	idem_redis_uri_free(&store->shared.uri);
}

static int
start_swap(struct call *call)
{
	idem_redis_survey_resume(&((struct redis_store *)call->core)->survey);
	return idem_redis_swap_start(call);
}

static void
thaw(struct server_store *core)
{
	struct redis_store *store = (struct redis_store *)core;

	for (struct node *node = store->topology.nodes; node != NULL; node = node->next)
		for (size_t i = 0; i < store->shared.uri.connections; i++)
			idem_connection_thaw(&node->links[i].base);
}

static void
start_recheck(struct server_store *core)
{
	struct redis_store *store = (struct redis_store *)core;

	idem_redis_recheck_start(&store->recheck, &store->topology);
}

static void
add_watch(struct server_store *core, struct watchers *watchers, bool is_first)
{
	idem_redis_hints_add_watch(&((struct redis_store *)core)->topology.hints, watchers, is_first);
}

static void
remove_watchers(struct server_store *core, struct watchers *watchers)
{
	idem_redis_hints_unsubscribe(&((struct redis_store *)core)->topology.hints, watchers);
}

static const struct protocol protocol = {
	.ops = SERVER_STORE_OPS("redis"),
	.title = "Redis",
	.store_size = sizeof(struct redis_store),
	.call_size = sizeof(struct swap),
	.page_size = sizeof(struct page),
	.watchers_size = sizeof(struct subscription),
	.payload_max = IDEM_REDIS_PAYLOAD_MAX,
	.has_deadlines = false, /* replies come in order, so a link times its oldest command */
	.counts_news = true,
	.index_cure = "the index of doubts cannot be used, so keys in doubt are found slowly: grant the "
		      "user " REDIS_INDEX_RIGHTS,
	.open = open_store,
	.close = close_store,
	.thaw = thaw,
	.start = start_swap,
	.start_page = idem_redis_page_start,
	.page_cancelled = idem_redis_page_cancel,
	.take_turn = idem_redis_swap_send_queued,
	.recheck = start_recheck,
	.sync_index = idem_redis_index_sync,
	.watched = add_watch,
	.unwatched = remove_watchers,
};

int
idem_redis_open(const struct idem_redis_options *options, struct idem_store **ret_store, char *why,
                size_t cap)
{
	const struct server_store_options common = {.uri = options->uri,
	                                            .loop = options->loop,
	                                            .timeout_ms = get_timeout_ms(options),
	                                            .report = options->report,
	                                            .connected = options->connected,
	                                            .report_data = options->report_data};

	return idem_server_store_open(&protocol, &common, ret_store, why, cap);
}

int
idem_redis_usage(struct idem_store *base, struct idem_redis_usage *ret_usage)
{
	const struct capacity *capacity;

	if (base->ops != &protocol.ops)
		return IDEM_E_INVALID;
	capacity = idem_redis_capacity_find_fullest(&((struct redis_store *)base)->topology);
	if (capacity == NULL || ((struct redis_store *)base)->survey.rests)
		return IDEM_E_UNAVAILABLE;
	*ret_usage = (struct idem_redis_usage){.bytes_total = capacity->limit, .bytes_used = capacity->used};
	return IDEM_OK;
}

bool
idem_redis_is_volatile(struct idem_store *store)
{
	for (struct node *node = ((struct redis_store *)store)->topology.nodes; node != NULL;
	     node = node->next)
		if (node->health->capacity.is_volatile)
			return true;
	return false;
}
