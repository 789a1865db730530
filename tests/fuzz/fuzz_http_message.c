/*
 * Responses as curl -i prints them.  Input: the file.  Its record can be read, has a body from the file, and
 * cannot put a line of its own into a replay.
 */
#include "fuzz.h"
#include "io/http_message.h"

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const char breaks[] = "\r\n"; /* with its NUL */
	struct idem_response response;
	bool final;
	struct idem_field field;
	size_t len;
	void *record = http_message_record("input", (struct idem_bytes){data, size},
	                                   (struct idem_bytes){"label", 5}, &len, &final);

	if (record == NULL)
		return 0;
	require(idem_response_decode((struct idem_bytes){record, len}, &response) == IDEM_OK);
	require(response.status >= 200 && response.body_kept && response.body.len < size);
	require(!has_any_of(response.reason, breaks, sizeof breaks));
	while (idem_response_next(&response.field_run, &field)) {
		require(field.name.len > 0 && !idem_response_field_left_out(field.name));
		require(!has_any_of(field.name, breaks, sizeof breaks) &&
		        !has_any_of(field.value, breaks, sizeof breaks));
	}
	free(record);
	return 0;
}
