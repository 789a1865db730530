/*
 * The request headers that the module takes apart.  Input: a value, which is read as Accept, traceparent,
 * Authorization, Cookie and Idempotency-Execution.  What is found lies within it and has its form.
 */
#include "module.h"

#include "../../nginx/request/nested.c" /* NOLINT(bugprone-suspicious-include) */

static void
require_within(ngx_str_t part, ngx_http_request_t *r)
{
	const ngx_table_elt_t *h = r->headers_in.headers.part.elts;

	require(part.len == 0 ||
	        (part.data >= h->value.data && part.data + part.len <= h->value.data + h->value.len));
}

static void
read_accept(const uint8_t *data, size_t size)
{
	ngx_str_t html = ngx_string("text/html");
	ngx_uint_t quality = ngx_http_idempotency_quality(request_with("Accept", data, size), &html);

	require(quality <= 1000 && (quality == 0 || memchr(data, '/', size) != NULL));
}

static void
read_trace(const uint8_t *data, size_t size)
{
	ngx_http_request_t *r = request_with("traceparent", data, size);
	ngx_str_t id;

	ngx_http_idempotency_trace(r, &id);
	require_within(id, r);
	require(id.len == 0 || id.len == 32);
	/* It becomes a header of replays. */
	for (size_t i = 0; i < id.len; i++)
		require(id.data[i] != '\0' && strchr("0123456789abcdef", id.data[i]) != NULL);
}

static void
read_token(const uint8_t *data, size_t size, bool in_cookie)
{
	ngx_http_request_t *r = request_with(in_cookie ? "Cookie" : "Authorization", data, size);
	ngx_http_idempotency_source_t cookie = {.name = ngx_string("token"), .cookie = 1};
	ngx_http_idempotency_verifier_t verifier = {.sources = {.elts = &cookie, .nelts = in_cookie}};
	ngx_http_idempotency_bearer_t bearer = {.verifier = &verifier};
	ngx_str_t token;

	r->headers_in.authorization = in_cookie ? NULL : r->headers_in.headers.part.elts;
	if (ngx_http_idempotency_find_token(r, &bearer, &token) != NGX_HTTP_IDEMPOTENCY_JWT_OK) {
		require(bearer.detail != NULL);
		return;
	}
	require_within(token, r);
	require(!in_cookie || !has_any_of(ngx_http_idempotency_bytes(&token), ";", 1));
}

static void
read_executions(const uint8_t *data, size_t size)
{
	ngx_http_idempotency_ctx_t ctx = {.request = request_with("Idempotency-Execution", data, size)};
	ngx_http_idempotency_peek_t peek = {0};

	ctx.tokens = ngx_http_idempotency_find_tokens(ctx.request);
	require_within(ctx.tokens, ctx.request);
	require(ctx.tokens.len < NGX_HTTP_IDEMPOTENCY_TOKENS_MAX * NGX_HTTP_IDEMPOTENCY_TOKEN_STEP);
	/* The owner depends on the whole input, so no input has its token. */
	require(idem_fingerprint_make((struct idem_bytes){data, size}, NULL, &peek.cell.fingerprint) ==
	        IDEM_OK);
	memcpy(peek.cell.tag.b, peek.cell.fingerprint.b, IDEM_TAG_OWNER_LEN);
	require(ngx_http_idempotency_nested_found(&ctx, &peek) == NGX_DECLINED && ctx.outer == NULL &&
	        ctx.tokens.len == 0);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	read_accept(data, size);
	read_trace(data, size);
	read_token(data, size, false);
	read_token(data, size, true);
	read_executions(data, size);
	free_pools();
	return 0;
}
