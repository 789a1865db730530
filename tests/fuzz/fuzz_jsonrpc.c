/*
 * JSON-RPC.  Input: a body, which is read as a request, as a response and as an event stream.  A replay
 * depends on the last retry alone, and has its id.
 */
#include "../../src/engine/jsonrpc.h"
#include "fuzz.h"

#define TEXT(literal)                                                                                        \
	{                                                                                                    \
		literal, sizeof(literal) - 1                                                                 \
	}
#define MAX (1 << 24)

static const struct idem_bytes methods[] = {TEXT("tools/call")};
static const struct idem_jsonrpc_call calls[] = {
	{IDEM_JSONRPC_CALL, TEXT("\"a\\\"b\""), TEXT("-0")},
	{IDEM_JSONRPC_CALL, TEXT("12345678901234567890"), TEXT("\"\"")},
	{IDEM_JSONRPC_CALL, TEXT("1.5e3"), TEXT("")},
};

static bool
equal(struct idem_bytes a, struct idem_bytes b)
{
	return a.len == b.len && (a.len == 0 || memcmp(a.data, b.data, a.len) == 0);
}

static struct idem_bytes
text_of(const struct idem_jsonrpc_replay *replay)
{
	return (struct idem_bytes){replay->len > 0 ? replay->text : "", replay->len};
}

static void
require_within(struct idem_bytes part, struct idem_bytes whole)
{
	const char *begin = whole.data, *p = part.data;

	require(part.len == 0 || (p > begin && p + part.len < begin + whole.len));
}

static void
require_replays(struct idem_bytes body, bool is_stream)
{
	struct idem_jsonrpc_replay first, second, direct, bounded;

	require(idem_jsonrpc_replay(&calls[0], body, is_stream, MAX, &first) == IDEM_OK);
	if (first.len > 0)
		require(idem_jsonrpc_replay(&calls[0], body, is_stream, first.len - 1, &bounded) ==
		        IDEM_E_FULL);
	for (size_t i = 1; i < sizeof calls / sizeof calls[0]; i++) {
		require(idem_jsonrpc_replay(&calls[i], text_of(&first), is_stream, MAX, &second) == IDEM_OK);
		require(idem_jsonrpc_replay(&calls[i], body, is_stream, MAX, &direct) == IDEM_OK);
		require(direct.answers == first.answers && second.answers == first.answers);
		/* Progress that stays, beside a result, keeps its token if the retry has none. */
		require(calls[i].progress_token.len == 0 || equal(text_of(&second), text_of(&direct)));
		free(second.text);
		free(direct.text);
	}
	if (!is_stream && first.answers) {
		struct idem_jsonrpc_call read;

		require(idem_jsonrpc_read(text_of(&first), methods, 1, &read) == IDEM_OK);
		require(read.id.len == 0 || equal(read.id, (struct idem_bytes)TEXT("null")) ||
		        equal(read.id, calls[0].id));
	}
	free(first.text);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct idem_bytes body = {data, size};
	struct idem_jsonrpc_call call;
	int rc = idem_jsonrpc_read(body, methods, 1, &call);

	require(rc == IDEM_OK || rc == IDEM_E_INVALID);
	if (rc == IDEM_OK) {
		require_within(call.id, body);
		require_within(call.progress_token, body);
	}
	require_replays(body, false);
	require_replays(body, true);
	return 0;
}
