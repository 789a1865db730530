/* Responses' bodies.  Input: the body.  What it says depends neither on its pieces nor on its coding. */
#include <zlib.h>

#include "../../src/engine/content.h"
#include "../../src/http/rules.h"
#include "fuzz.h"

static struct idem_bytes
to_bytes(const char *text)
{
	return (struct idem_bytes){text, strlen(text)};
}

static struct idem_evidence
read_body(const char *type, const char *coding, const uint8_t *data, size_t size, size_t piece)
{
	struct idem_body_test present = {0};
	const struct idem_body_test fail = {.wanted = IDEM_BODY_TEXT, .value = to_bytes("fail")};
	const struct idem_content_rule rules[] = {{IDEM_JUDGED_REFUSED, 0, false, &fail, 1},
	                                          {IDEM_JUDGED_NOT_EXECUTED, 200, true, &present, 1},
	                                          {IDEM_JUDGED_UNKNOWN, 0, false, &present, 1}};
	struct idem_evidence evidence = {0};
	struct idem_content *content = NULL;
	struct idem_pointer *pointer = NULL;
	int rc;

	require(idem_pointer_parse(to_bytes("/error"), &pointer) == IDEM_OK);
	present.member = pointer;
	require(idem_content_new(to_bytes(type), to_bytes(coding), (size_t)1 << 20, &content) == IDEM_OK);
	for (size_t at = 0; at < size; at += piece)
		idem_content_add(content,
		                 (struct idem_bytes){data + at, size - at < piece ? size - at : piece});
	rc = idem_content_end(content, true, &evidence);
	evidence.configured = idem_content_judge(content, 200, rules, 3);
	require(rc == IDEM_OK || (evidence.configured == IDEM_JUDGED_NONE && !evidence.grpc));
	idem_content_free(content);
	idem_pointer_free(pointer);
	return evidence;
}

static void
require_same(struct idem_evidence a, struct idem_evidence b)
{
	require(a.configured == b.configured && a.said == b.said && a.grpc == b.grpc &&
	        a.grpc_status == b.grpc_status);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const char *const types[] = {"application/json", "text/event-stream", "application/grpc-web",
	                                    "application/grpc-web-text", "application/connect+json"};
	uLongf packed_len = compressBound(size);
	Bytef *packed = malloc(packed_len);

	require(packed != NULL && compress(packed, &packed_len, data, size) == Z_OK);
	for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
		struct idem_evidence whole = read_body(types[i], "", data, size, size);

		require_same(whole, read_body(types[i], "", data, size, 1));
		require_same(whole, read_body(types[i], "deflate", packed, packed_len, 3));
		require_same((struct idem_evidence){0},
		             read_body(types[i], "deflate", packed, packed_len - 1, 7));
	}
	(void)read_body(types[1], "gzip", data, size, 5);
	require(idem_http_skip_events((struct idem_bytes){data, size}, to_bytes("1")) <= size);
	free(packed);
	return 0;
}
