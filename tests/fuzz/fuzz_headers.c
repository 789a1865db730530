/*
 * The headers that the module takes apart.  Input: a value, which is read as Accept, Accept-Encoding,
 * Content-Type, traceparent, Authorization, Cookie, Set-Cookie, Idempotency-Execution and as a scope.  What
 * is found lies within it and has its form.
 */
#include "module.h"

/* NOLINTBEGIN(bugprone-suspicious-include) */
#include "../../nginx/request/nested.c"
#include "../../nginx/scope/value.c"
#include "../../src/warnings/scopes.c"
/* NOLINTEND(bugprone-suspicious-include) */

#define OLD_COOKIE "12345678"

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
	ngx_str_t name = ngx_string("traceparent");
	struct idem_bytes trace = idem_http_read_trace_id(ngx_http_idempotency_single_field(r, name));
	ngx_str_t id = {trace.len, (u_char *)trace.data};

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

static void
read_codings_and_type(const uint8_t *data, size_t size)
{
	ngx_http_request_t *r = request_with("Accept-Encoding", data, size);
	ngx_table_elt_t *h = r->headers_in.content_type = r->headers_in.headers.part.elts;
	bool has_gzip = ngx_strlcasestrn(h->value.data, h->value.data + size, (u_char *)"gzip", 3) != NULL ||
	                memchr(h->value.data, '*', size) != NULL;

	require(ngx_http_idempotency_rpc(r) != IDEM_RPC_GRPC || size >= strlen("application/grpc"));
	ngx_http_idempotency_limit_codings(r);
	require(ngx_http_idempotency_key_is(h->value, "identity") ||
	        (has_gzip && ngx_http_idempotency_key_is(h->value, "gzip")));
}

static void
read_set_cookie(const uint8_t *data, size_t size)
{
	ngx_http_request_t *r = request_with("Set-Cookie", data, size);
	ngx_str_t *value = &((ngx_table_elt_t *)r->headers_in.headers.part.elts)->value;
	const struct idem_field cookie = {idem_bytes_of("Cookie"), idem_bytes_of("s=" OLD_COOKIE)};
	const struct idem_field any = {cookie.name, {data, size}};
	char *text = string_copy(data, size);

	require(!idem_http_is_session_cookie(ngx_http_idempotency_bytes(value)) ||
	        memchr(data, '=', size) != NULL);
	require(!has_any_of(find_cookie((struct idem_fields){&any, 1}, idem_bytes_of("s")), ";", 1));
	if (renews_scope(any.value, (struct idem_fields){&cookie, 1}, idem_bytes_of("user " OLD_COOKIE)))
		require(strncasecmp(text, "s=", 2) == 0 && text[2] != ';' &&
		        strncmp(text + 2, OLD_COOKIE ";", sizeof OLD_COOKIE) != 0);
	free(text);
}

static void
read_scope(const uint8_t *data, size_t size)
{
	ngx_http_request_t *r = request_with("Authorization", data, size);
	ngx_table_elt_t *h = r->headers_in.authorization = r->headers_in.headers.part.elts;
	const struct idem_bytes scope = {data, size}, issuer = {"id", 2}, any = {0};
	const uint8_t *url = memmem(data, size, "://", 3);

	require(ngx_http_idempotency_covers_bearer(r, &h->value));
	require(!is_signature(scope) || memchr(data, '=', size) != NULL);
	require((idem_http_distrust_scope(scope, issuer) == IDEM_TRUST_SUSPECT) ==
	        (memmem(data, size, "id#", 3) != NULL));
	require((idem_http_distrust_scope(scope, any) == IDEM_TRUST_SUSPECT) ==
	        (url != NULL && memchr(url, '#', size - (size_t)(url - data)) != NULL));
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	read_accept(data, size);
	read_trace(data, size);
	read_token(data, size, false);
	read_token(data, size, true);
	read_executions(data, size);
	read_codings_and_type(data, size);
	read_set_cookie(data, size);
	read_scope(data, size);
	free_pools();
	return 0;
}
