/*
 * What idem check takes apart.  Input: a text, which is read as JSON, as a form, as events, as the argument
 * of -H, as the URL, as the place of the key, as the output of --count, and as a server's message that echoes
 * a credential, its header line and its response.  An edit changes one field alone, and no credential is
 * printed.  Nothing is sent or run.
 */
#define _GNU_SOURCE /* as mask.c has it */
#include <argp.h>
#include <setjmp.h>

#include "base/bytes.h"
#include "base/utf8.h"
#include "check/change.h"
#include "fuzz.h"

/* Their lists last as long as the command, and must be emptied here. */
#include "check/mask.c" /* NOLINT(bugprone-suspicious-include) */
#include "io/pool.c"    /* NOLINT(bugprone-suspicious-include) */

/* Each response is a 200. */
#include <curl/curl.h>
#undef curl_easy_getinfo
#define curl_easy_getinfo(curl, info, ret) ((void)(curl), *(ret) = 200, CURLE_OK)
#define add_header add_curl_header /* pasted.c has one, too */
#include "check/http.c"            /* NOLINT(bugprone-suspicious-include) */
#undef add_header

#include "check/compare.c" /* NOLINT(bugprone-suspicious-include) */
#include "check/count.c"   /* NOLINT(bugprone-suspicious-include) */

static jmp_buf refused;
static CURLU *last_url; /* a refusal would end the process, and does not free it */

#define argp_error(state, ...) ((void)(state), (void)snprintf(NULL, 0, __VA_ARGS__), longjmp(refused, 1))
#define curl_url() ((curl_url_cleanup)(last_url), last_url = curl_url())
#define curl_url_cleanup(url) (void)(url)
#include "check/pasted.c" /* NOLINT(bugprone-suspicious-include) */

static void
require_edits(struct fields (*read)(struct text), struct text text)
{
	struct fields fields = read(text);

	for (size_t i = 0; i < fields.count && i < 4 && !fields.partial; i++) {
		struct fields edited = read(fields_replace(&fields, &fields.at[i], "7"));

		require(fields.at[i].name_start <= fields.at[i].start && fields.at[i].end <= text.len);
		require(edited.format == fields.format && edited.count == fields.count);
		for (size_t j = 0; j < fields.count; j++)
			require(strcmp(edited.at[j].name, fields.at[j].name) == 0 &&
			        strcmp(edited.at[j].value, j == i ? "7" : fields.at[j].value) == 0);
		/* A scalar that is the whole document has no name, and leaves nothing. */
		edited = read(fields_replace(&fields, &fields.at[i], NULL));
		require(fields.at[i].name[0] == '\0' ||
		        (edited.format == fields.format && edited.count == fields.count - 1));
	}
}

/* The text can have a NUL. */
static bool
has_words(struct text text, const char *words)
{
	return memmem(text.data, text.len, words, strlen(words)) != NULL;
}

static void
require_events(struct text text)
{
	struct fields fields = fields_of_body(text);

	if (fields.text.data != text.data)
		require(fields_have(&fields, "/jsonrpc") &&
		        (has_words(text, pool_printf("data:%s", fields.text.data)) ||
		         has_words(text, pool_printf("data: %s", fields.text.data))));
}

/* Whatever a response says, it is not taken for another execution than itself. */
static void
require_response(struct text text)
{
	struct reply reply = {.status = 200, .fields = fields_of_body(text)};
	struct reply second = {.status = 200, .fields = fields_of_body(text_of("{\"id\":\"other\"}"))};
	const struct baseline baseline = {.first = &reply, .second = &second, .first_key = "key"};
	struct batch batch = {0};
	struct transfer transfer = {.batch = &batch, .reply = &reply, .answered_ms = 1};

	require(take_header(pool_copy(text.data, text.len), 1, text.len, &transfer) == text.len);
	require(reply.location == NULL || strpbrk(reply.location, "\r\n") == NULL);
	require(compare(&baseline, &reply, &reply).kind != LIKE_DIFFERENT);
	(void)compare(&baseline, &reply, &second);
	(void)quoted_identifier(&baseline, &reply);
}

/* The value of --data-urlencode cannot begin another field.  "@" would name a file. */
static void
require_form_field(const char *text)
{
	if (strchr(text, '@') == NULL)
		require(strchr(pasted_form_field(text, NULL).data +
		                       (strchr(text, '=') != NULL ? strcspn(text, "=") : 0),
		               '&') == NULL);
}

static void
require_headers(const char *text)
{
	static struct headers headers;

	headers.count = 0;
	/* "@" would name a file. */
	if (text[0] != '@' && setjmp(refused) == 0) /* NOLINT(cert-err52-cpp) */
		pasted_credentials("-H", text, &headers, NULL);
	for (size_t i = 0; i < headers.count; i++)
		require(strpbrk(headers.at[i].name, ": \r\n") == NULL &&
		        (headers.at[i].value == NULL || strpbrk(headers.at[i].value, "\r\n") == NULL));
}

static void
require_change(struct text text)
{
	struct request request = {.body = text};
	struct fields before, after;
	size_t changed = 0;

	headers_set(&request.headers, "Content-Type", "application/x-www-form-urlencoded");
	before = request_fields(&request);
	if (before.partial || change_body(&request, (struct place){PLACE_JSON, "/name"}) == NULL)
		return;
	after = request_fields(&request);
	require(after.format == before.format && after.count == before.count);
	for (size_t i = 0; i < before.count; i++)
		changed += strcmp(before.at[i].value, after.at[i].value) != 0;
	require(changed <= 1 && (changed == 1 || strstr(text.data, "00") != NULL));
}

static void
require_url(const char *text)
{
	static struct check_options options;

	options = (struct check_options){.request.body = text_of("")};
	if (setjmp(refused) != 0) /* NOLINT(cert-err52-cpp) */
		return;
	pasted_url(&options, text, NULL);
	pasted_finish(&options, NULL);
	require(strpbrk(options.request.url, "?#\r\n") == NULL);
}

static void
require_place(const char *text)
{
	struct place place;

	if (place_read(text, &place))
		require(place.name[0] != '\0' &&
		        (place.kind != PLACE_HEADER || strpbrk(place.name, ": \r\n") == NULL));
}

/* Of two lines, such as those of "wc -l A B", neither is the count. */
static void
require_count(const char *text)
{
	long long count;

	if (!read_number(text, &count))
		return;
	require(count >= 0 && strstr(text, pool_printf("%lld", count)) != NULL);
	require(!read_number(pool_printf("%s\n1", text), &count));
}

static void
require_masking(const char *text)
{
	size_t half = strlen(text) / 2;
	const char *shown;

	mask_remember("Bearer " SECRET);
	shown = masked(pool_printf("%.*s" SECRET "%s", (int)half, text, text + half));
	require(strstr(shown, SECRET) == NULL);
	for (struct idem_bytes rest = idem_bytes_of(shown); rest.len > 0;) {
		struct idem_character character = idem_utf8_read(rest);

		require(idem_is_printable(character));
		(void)idem_bytes_take(&rest, character.len);
	}
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct text text = {pool_copy((const char *)data, size), size};

	require_edits(fields_of_json, text);
	require_edits(fields_of_form, text_of(text.data));
	require(fields_of_form(text).count <= size);
	require_events(text);
	require_response(text);
	require_form_field(text.data);
	require_masking(text.data);
	require_headers(text.data);
	require_change(text_of(text.data));
	require_url(text.data);
	require_place(text.data);
	require_count(text.data);
	secrets = NULL;
	while (blocks != NULL) {
		struct block *next = blocks->next;

		free(blocks);
		blocks = next;
	}
	return 0;
}
