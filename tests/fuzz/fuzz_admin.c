/*
 * Requests to the admin API.  Input: the method, path, query, If-Match, who and why on a line each, then the
 * body. Each refusal says why.  An accepted request can add no line to the log or to a replay, and no made-up
 * cursor reaches a store.
 */
#include "admin/search.h"
#include "fuzz.h"

static char *
take_line(struct idem_bytes *rest)
{
	const char *start = rest->data, *end = rest->len > 0 ? memchr(start, '\n', rest->len) : NULL;
	size_t len = end != NULL ? (size_t)(end - start) : 0;

	if (end != NULL)
		*rest = (struct idem_bytes){end + 1, rest->len - len - 1};
	return string_copy(start, len);
}

static void
require_record(const struct idem_draft *draft)
{
	static const char breaks[] = "\r\n"; /* with its NUL */
	struct idem_response response;
	struct idem_field field;
	void *record;
	size_t len;

	if (idem_draft_encode(draft, (struct idem_bytes){"label", 5}, &record, &len) != IDEM_OK)
		return;
	require(idem_response_decode((struct idem_bytes){record, len}, &response) == IDEM_OK);
	require(response.status >= 200 && response.status <= 599 && !idem_response_has_route(&response));
	while (idem_response_next(&response.field_run, &field) ||
	       idem_response_next(&response.trailer_run, &field)) {
		require(field.name.len > 0 && !idem_response_field_left_out(field.name));
		require(!has_any_of(field.name, breaks, sizeof breaks) &&
		        !has_any_of(field.value, breaks, sizeof breaks));
	}
	free(record);
}

static void
require_request(const struct idem_admin_request *request)
{
	static const uint8_t secret[IDEM_ADMIN_SECRET_LEN];
	struct idem_search search = {0};

	require(request->limit <= IDEM_ADMIN_KEYS_MAX && request->filter.prefix_len <= IDEM_ID_LEN);
	require(request->cursor == NULL ||
	        idem_search_begin(&search, request, NULL, secret) == IDEM_E_INVALID);
	idem_search_deinit(&search);
	if (request->verb == IDEM_ADMIN_LIST || request->verb == IDEM_ADMIN_GET)
		return;
	require(request->if_match[0] != '\0');
	require(strpbrk(request->who, "\r\n\"\033") == NULL && strpbrk(request->why, "\r\n\"\033") == NULL);
	if (request->verb == IDEM_ADMIN_RECORD)
		require_record(&request->draft);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct idem_admin_message message = {.body = {data, size}};
	char **lines[] = {&message.method,   &message.path, &message.query,
	                  &message.if_match, &message.who,  &message.why};
	struct idem_admin_request request = {0};
	struct idem_admin_answer refusal = {0};

	for (size_t i = 0; i < sizeof lines / sizeof *lines; i++)
		*lines[i] = take_line(&message.body);
	if (idem_admin_request_parse(&request, &message, &refusal)) {
		require(refusal.status == 0);
		require_request(&request);
	} else {
		require(refusal.status / 100 == 4 &&
		        json_string_length(json_object_get(refusal.body, "detail")) > 0);
	}
	idem_admin_request_deinit(&request);
	json_decref(refusal.body);
	for (size_t i = 0; i < sizeof lines / sizeof *lines; i++)
		free(*lines[i]);
	return 0;
}
