/*
 * The proof that a response without a length is whole.  Input: a body.  A JSON object or array is whole,
 * plain or compressed and however it arrives, and none of its beginnings is.
 */
#include "module.h"

#include <jansson.h>
#include <zlib.h>

static bool
is_whole(const uint8_t *data, size_t size, bool packed)
{
	ngx_table_elt_t coding = {.value = ngx_string("deflate")};
	ngx_buf_t second = {.start = (u_char *)data + size / 3, .last = (u_char *)data + size};
	ngx_buf_t first = {.start = (u_char *)data, .last = second.start};
	ngx_chain_t rest = {&second, NULL}, copy = {&first, &rest};
	static ngx_http_upstream_conf_t upstream_conf;
	static ngx_http_upstream_t upstream = {.conf = &upstream_conf};
	static ngx_http_request_t r = {.upstream = &upstream,
	                               .headers_out.content_type = ngx_string("application/json")};
	static ngx_http_idempotency_loc_conf_t conf;
	static ngx_http_idempotency_ctx_t ctx;
	ngx_http_idempotency_exec_t ex = {.request = &r,
	                                  .conf = &conf,
	                                  .ctx = &ctx,
	                                  .upstreamed = 1,
	                                  .length = -1,
	                                  .received = (off_t)size,
	                                  .copy = &copy,
	                                  .coding = packed ? &coding : NULL};

	return ngx_http_idempotency_proven(&ex) != 0;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	json_t *json = json_loadb((const char *)data, size, JSON_ALLOW_NUL, NULL);
	uLongf packed_len = compressBound(size);
	Bytef *packed = ngx_palloc(NULL, packed_len);
	bool whole = is_whole(data, size, false);
	size_t end = size, nesting = 0;

	(void)is_whole(data, size, true);
	require(compress(packed, &packed_len, data, size) == Z_OK);
	require(is_whole(packed, packed_len, true) == whole && !is_whole(packed, packed_len - 1, true));
	for (size_t i = 0; i < size; i++)
		nesting += data[i] == '[' || data[i] == '{';
	/* Its depth is bounded, and jansson overlooks a NUL behind a number. */
	require(json == NULL || whole || nesting > 64 || memchr(data, '\0', size) != NULL);
	while (whole && strchr(" \t\r\n", data[end - 1]) != NULL)
		end--;
	for (size_t len = 0; whole && len < end; len += 1 + (end - len) / 8)
		require(!is_whole(data, len, false));
	json_decref(json);
	free_pools();
	return 0;
}
