/*
 * The filter of request headers in idem serve.  Input: a byte of settings, then names with tabs between them.
 * A backend that sees names as CGI does gets no forged header, and plain names stay.
 */
#include "module.h"

#include <ctype.h>

#include "../../nginx/gateway/gateway.h"

static bool is_trusted;

/* NOLINTBEGIN(misc-unused-parameters): stand-ins for nginx */

ngx_int_t
ngx_cidr_match(struct sockaddr *sa, ngx_array_t *cidrs)
{
	return is_trusted ? NGX_OK : NGX_DECLINED;
}

ngx_uint_t
ngx_hash_key(u_char *data, size_t len)
{
	return 0;
}

/* The headers that nginx reads itself. */
void *
ngx_hash_find(ngx_hash_t *hash, ngx_uint_t key, u_char *name, size_t len)
{
	return len == 14 && memcmp(name, "content-length", len) == 0 ? name : NULL;
}

/* NOLINTEND(misc-unused-parameters) */

/* Whether its name as a CGI variable matches; a pattern that ends with "_" is a prefix. */
static bool
passes_for(ngx_str_t name, const char *pattern)
{
	size_t len = strlen(pattern);

	for (size_t i = 0; i < len; i++)
		if (i == name.len || (isalnum(name.data[i]) ? toupper(name.data[i]) : '_') != pattern[i])
			return false;
	return name.len == len || pattern[len - 1] == '_';
}

static bool
is_forwarding(ngx_str_t name)
{
	return passes_for(name, "X_FORWARDED_") || passes_for(name, "FORWARDED") ||
	       passes_for(name, "X_REAL_IP");
}

/* The filter looks at the first 256 bytes. */
static bool
is_plain(ngx_str_t name)
{
	for (size_t i = 0; i < name.len && i < 256; i++)
		if (!isalnum(name.data[i]) && name.data[i] != '-')
			return false;
	return true;
}

static void
require_filtered(const ngx_array_t *sent, const ngx_list_part_t *kept, bool underscores)
{
	const ngx_table_elt_t *h = kept->elts, *end = h + kept->nelts;
	size_t api_keys = 0, odd_api_keys = 0;

	for (const ngx_str_t *name = sent->elts; name < (ngx_str_t *)sent->elts + sent->nelts; name++) {
		bool stays = h < end && h->key.data == name->data, is_read = passes_for(*name, "X_API_KEY");

		if (is_forwarding(*name))
			require(stays == (is_trusted && is_plain(*name)));
		else if (passes_for(*name, "IDEMPOTENCY_") || passes_for(*name, "CONTENT_LENGTH") ||
		         passes_for(*name, "X_TENANT_ID") || (is_read && !underscores))
			require(stays == is_plain(*name));
		else
			require(stays || name->len == 0 || (is_read && !is_plain(*name)));
		api_keys += stays && is_read;
		odd_api_keys += stays && is_read && !is_plain(*name);
		h += stays;
	}
	require(h == end && (odd_api_keys == 0 || api_keys == 1));
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static ngx_http_variable_t variable = {.name = ngx_string("http_x_api_key")};
	static ngx_http_core_main_conf_t core = {.variables = {.elts = &variable, .nelts = 1}};
	static ngx_array_t balancers;
	ngx_http_core_srv_conf_t server = {.underscores_in_headers = size > 0 && (data[0] & 1) != 0};
	ngx_http_idem_serve_conf_t conf = {.trusted = &balancers};
	char directive[] = "idem_serve_headers\tX-Tenant_Id", *text;
	ngx_http_request_t *r;
	ngx_array_t *names;
	ngx_int_t rc;

	if (size == 0)
		return 0;
	is_trusted = (data[0] & 2) != 0;
	require(ngx_http_idem_serve_set_headers(&(ngx_conf_t){.args = words_of(directive)}, NULL, &conf) ==
	        NGX_CONF_OK);
	text = string_copy(data + 1, size - 1);
	names = words_of(text);
	r = request_with("Host", "a", 1);
	r->main_conf = (void *[]){&core};
	r->srv_conf = (void *[]){&server};
	require(ngx_list_init(&r->headers_in.headers, NULL, names->nelts, sizeof(ngx_table_elt_t)) == NGX_OK);
	for (size_t i = 0; i < names->nelts; i++)
		*(ngx_table_elt_t *)ngx_list_push(&r->headers_in.headers) =
			(ngx_table_elt_t){.hash = 1, .key = ((ngx_str_t *)names->elts)[i]};
	rc = ngx_http_idem_serve_filter_headers(r, &conf);
	if (rc == NGX_DECLINED)
		require_filtered(names, &r->headers_in.headers.part, server.underscores_in_headers != 0);
	else
		require(rc == NGX_HTTP_BAD_REQUEST && server.underscores_in_headers && names->nelts > 1);
	free(text);
	free_pools();
	return 0;
}
