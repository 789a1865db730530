/*
 * The state file of idem serve, as a worker reads it.  Input: the file.  The upstream gets each complete line
 * of its name, or the whole file is refused.  No address is connected to.
 */
#include "module.h"

#include "../../nginx/gateway/gateway.h"

#define SERVER "api:80"

static size_t servers;
static bool refused;

/* NOLINTBEGIN(misc-unused-parameters): stand-ins for nginx */

ngx_int_t
ngx_parse_url(ngx_pool_t *pool, ngx_url_t *u)
{
	const struct idem_bytes address = ngx_http_idempotency_bytes(&u->url);

	require(u->no_resolve && !has_any_of(address, "\n", 1) && u->url.data[u->url.len] == '\n');
	require(ngx_strncasecmp(u->url.data - strlen(SERVER " "), (u_char *)SERVER " ", sizeof SERVER) == 0);
	u->naddrs = has_any_of(address, ":", 1);
	refused |= u->naddrs == 0;
	return NGX_OK;
}

ngx_int_t
ngx_http_upstream_init_round_robin(ngx_conf_t *cf, ngx_http_upstream_srv_conf_t *us)
{
	servers = us->servers->nelts;
	return NGX_OK;
}

/* NOLINTEND(misc-unused-parameters) */

/* "SERVER -" has no address. */
static size_t
count_addresses(const char *text, size_t len)
{
	size_t count = 0;

	for (const char *line = text, *end; (end = memchr(line, '\n', len - (line - text))) != NULL;
	     line = end + 1)
		count += (size_t)(end - line) > strlen(SERVER " -") &&
		         strncasecmp(line, SERVER " ", sizeof SERVER) == 0;
	return count;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static ngx_http_upstream_srv_conf_t upstream;
	char names[] = SERVER;
	ngx_http_idem_serve_conf_t conf = {.directory = AT_FDCWD,
	                                   .file = (u_char *)file_with(data, size),
	                                   .upstream = &upstream,
	                                   .servers = words_of(names)};

	servers = 0;
	refused = false;
	ngx_http_idem_serve_read_state(&conf);
	require(conf.draining == (size >= 9 && memcmp(data, "draining\n", 9) == 0));
	require(servers == (refused ? 0 : count_addresses((const char *)data, size)));
	require((conf.peers != NULL) == (servers > 0) && conf.state.len == (refused ? 0 : size));
	free(conf.state.data);
	free_pools();
	return 0;
}
