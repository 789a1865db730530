/*
 * The route in a record.  Input: the value of its field.  A hop's target and arguments each end within it,
 * whatever was stored.
 */
#include "module.h"

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct idem_field field = ngx_http_idempotency_field(IDEM_OUTCOME_FIELD, data, size);
	struct idem_response response = {.status = 200,
	                                 .host_flags = IDEM_RECORD_ROUTED,
	                                 .body_kept = true,
	                                 .fields = &field,
	                                 .field_count = 1};
	ngx_http_idempotency_ctx_t ctx = {.request = request_with("Host", "a", 1)};
	size_t len = idem_response_head_len(&response);
	void *record = ngx_palloc(NULL, len);

	if (len > 0)
		idem_response_encode_head(&response, record);
	if (len > 0 && idem_response_decode((struct idem_bytes){record, len}, &response) == IDEM_OK &&
	    ngx_http_idempotency_next_hop(&ctx, &response) == NGX_OK) {
		const char *target = (const char *)ctx.hop->target;

		require(sizeof *ctx.hop + strlen(target) + strlen(target + strlen(target) + 1) < size);
		require(ngx_http_idempotency_next_hop(&ctx, &response) == NGX_DECLINED);
	}
	free_pools();
	return 0;
}
