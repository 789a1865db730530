/*
 * The texts of idempotency_answer.  Input: a text, a line feed, and the value of all its variables.  A text
 * that nginx accepts as JSON is JSON with any value.
 */
#include "module.h"

#include <jansson.h>

static ngx_str_t variable_value;

/* NOLINTBEGIN(misc-unused-parameters): a stand-in for nginx's variables */

ngx_int_t
ngx_http_complex_value(ngx_http_request_t *r, ngx_http_complex_value_t *val, ngx_str_t *value)
{
	*value = variable_value;
	return NGX_OK;
}

/* NOLINTEND(misc-unused-parameters) */

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const uint8_t *line_end = size > 0 ? memchr(data, '\n', size) : NULL;
	ngx_str_t type = ngx_string("application/json"), text, filled;
	char directive[] = "idempotency_answer";
	ngx_conf_t cf = {0};
	ngx_array_t *template;

	if (line_end == NULL || memchr(data, '\0', (size_t)(line_end - data)) != NULL)
		return 0;
	text.len = (size_t)(line_end - data);
	cf.args = words_of(directive);
	text.data = (u_char *)string_copy(data, text.len);
	variable_value = (ngx_str_t){size - text.len - 1, (u_char *)line_end + 1};
	template = ngx_http_idempotency_template(&cf, &type, &text);
	if (template != NULL) {
		json_t *json;

		require(ngx_http_idempotency_fill(request_with("Host", "a", 1), template, &filled) == NGX_OK);
		json = json_loadb((const char *)filled.data, filled.len,
		                  JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, NULL);
		/* jansson takes no NUL in a member's name. */
		require(json != NULL || has_any_of(ngx_http_idempotency_bytes(&variable_value), "", 1));
		json_decref(json);
	}
	free(text.data);
	free_pools();
	return 0;
}
