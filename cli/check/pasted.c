/* Reads the values of curl's options. */
#include "check/pasted.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include <curl/curl.h>

#include "check/mask.h"
#include "io/exit_code.h"
#include "io/text.h"
#include "stores/address.h"

#define FILE_MAX (4 << 20)

const char *
pasted_file_name(const char *option, const char *argument, const struct argp_state *state)
{
	if (access(argument, R_OK) != 0)
		argp_failure(state, EXIT_USAGE, errno, "%s: cannot read its file", option);
	return argument;
}

struct text
pasted_text(const char *option, const char *argument, const struct argp_state *state)
{
	struct text text;
	char *bytes;

	if (argument[0] != '@')
		return text_of(argument);
	if (strcmp(argument, "@-") != 0)
		(void)pasted_file_name(option, argument + 1, state);
	bytes = read_file(argument + 1, FILE_MAX, "it exceeds 4 MB", &text.len);
	if (bytes == NULL)
		exit(EXIT_USAGE);
	text.data = pool_copy(bytes, text.len);
	free(bytes);
	return text;
}

/* Like pasted_text(), but refuses binary data, and skips the byte order mark that editors on Windows add. */
static const char *
pasted_string(const char *option, const char *argument, const struct argp_state *state)
{
	struct text text = pasted_text(option, argument, state);

	if (strlen(text.data) != text.len)
		argp_error(state, "%s: the file is binary or UTF-16: save it as UTF-8%s", option,
		           strcmp(option, "-d") == 0 ? ", or use --data-binary" : "");
	return text.data + byte_order_mark_len(text.data, text.len);
}

struct text
pasted_line(const char *option, const char *argument, const struct argp_state *state)
{
	char *line = pool_printf("%s", pasted_string(option, argument, state));
	size_t len = 0;

	for (const char *at = line; *at != '\0'; at++)
		if (argument[0] != '@' || (*at != '\r' && *at != '\n'))
			line[len++] = *at;
	line[len] = '\0';
	return (struct text){line, len};
}

struct text
pasted_form_field(const char *argument, const struct argp_state *state)
{
	size_t name_len = strcspn(argument, strchr(argument, '=') != NULL ? "=" : "@");
	const char *rest = argument + name_len, *field;
	struct text value = *rest == '@' ? pasted_text("--data-urlencode", rest, state)
	                                 : text_of(*rest == '=' ? rest + 1 : argument);
	char *encoded = curl_easy_escape(NULL, value.data, (int)value.len);

	if (encoded == NULL)
		exit_without_memory();
	field = name_len > 0 && *rest != '\0' ? pool_printf("%.*s=%s", (int)name_len, argument, encoded)
	                                      : pool_printf("%s", encoded);
	curl_free(encoded);
	return text_of(field);
}

void
pasted_data(struct check_options *options, const char *separator, struct text data)
{
	struct text body = options->request.body;

	if (options->has_data)
		body = pool_splice(body, body.len, body.len, text_of(separator));
	options->request.body = pool_splice(body, body.len, body.len, data);
	options->has_data = true;
}

/* ---- headers ---- */

static void
add_header(const char *option, const char *line, struct headers *headers, const struct argp_state *state)
{
	size_t name_len = 0, len;
	struct header header;
	const char *value;

	while (isalnum((unsigned char)line[name_len]) ||
	       (line[name_len] != '\0' && strchr("!#$%&'*+-.^_`|~", line[name_len])))
		name_len++;
	if (name_len == 0 || (line[name_len] != ':' && strcmp(line + name_len, ";") != 0))
		argp_error(state, "%s takes headers such as 'Authorization: Bearer TOKEN', in quotes",
		           option);
	if (headers->count == HEADERS_MAX)
		argp_error(state, "%s: there are more than %d headers", option, HEADERS_MAX);
	value = line + name_len + 1;
	value += strspn(value, " \t");
	for (len = strlen(value); len > 0 && isblank((unsigned char)value[len - 1]);)
		len--;
	header.name = pool_copy(line, name_len);
	header.value = len > 0 || line[name_len] == ';' ? pool_copy(value, len) : NULL;
	/* libcurl frames each body itself. */
	if (strcasecmp(header.name, "Content-Length") == 0 ||
	    strcasecmp(header.name, "Transfer-Encoding") == 0 || strcasecmp(header.name, "Expect") == 0)
		return;
	/* Any header may be a credential, except those that only describe the request. */
	if (header.value != NULL &&
	    (is_credential_name(header.name) ||
	     !name_has_word(header.name, "content accept agent host origin connection fetch idempotency")))
		mask_remember(header.value);
	headers->at[headers->count++] = header;
}

static const char *
basic_header(const char *user_password)
{
	return pool_printf("Authorization: Basic %s", base64_of(user_password));
}

static void
add_lines(const char *option, const char *text, bool basic, struct headers *headers,
          const struct argp_state *state)
{
	size_t lines = 0;

	for (size_t len; *(text += strspn(text, " \t\r\n")) != '\0'; text += len, lines++) {
		const char *line = pool_copy(text, len = strcspn(text, "\r\n"));

		if (basic && strchr(line, ':') == NULL)
			argp_error(state, "%s takes USER:PASSWORD; keep the colon if the password is empty",
			           option);
		add_header(option, basic ? basic_header(line) : line, headers, state);
	}
	if (lines == 0)
		argp_error(state, "%s: the value or the file is empty", option);
}

void
pasted_headers(const char *option, const char *argument, bool basic, struct headers *headers,
               const struct argp_state *state)
{
	add_lines(option, pasted_string(option, argument, state), basic, headers, state);
}

void
pasted_credentials(const char *option, const char *argument, struct headers *headers,
                   const struct argp_state *state)
{
	const char *text = pasted_string(option, argument, state), *colon = strchr(text, ':');
	bool is_header = colon == NULL || isblank((unsigned char)colon[1]) ||
	                 name_has_word(pool_copy(text, (size_t)(colon - text)), "x authorization cookie");

	add_lines(option, text, !is_header, headers, state);
}

/* ---- the URL ---- */

/* Returns NULL if the URL has no such part. */
static const char *
url_part(CURLU *url, CURLUPart which, unsigned flags)
{
	const char *copy;
	char *part;

	if (curl_url_get(url, which, &part, flags) != CURLUE_OK)
		return NULL;
	copy = pool_printf("%s", part);
	curl_free(part);
	return copy;
}

static bool
is_loopback(const char *host)
{
	struct in_addr address;

	return strcasecmp(host, "localhost") == 0 || strcmp(host, "[::1]") == 0 ||
	       (inet_pton(AF_INET, host, &address) == 1 && ntohl(address.s_addr) >> 24 == 127);
}

/*
 * Remembers parts of the path for masking, because many APIs have a token in the path, or a session id after
 * ";".
 */
static void
remember_path(const char *path)
{
	for (size_t len; *path != '\0'; path += len) {
		bool is_parameter = *path++ == ';';
		const char *segment = pool_copy(path, len = strcspn(path, "/;"));

		if (is_parameter || (len >= 8 && strpbrk(segment, "0123456789") != NULL &&
		                     segment[strspn(segment, "0123456789-.")] != '\0'))
			mask_remember(segment);
	}
}

void
pasted_url(struct check_options *options, const char *argument, const struct argp_state *state)
{
	static const CURLUPart private_parts[] = {CURLUPART_USER, CURLUPART_PASSWORD, CURLUPART_QUERY,
	                                          CURLUPART_FRAGMENT};
	struct request *request = &options->request;
	const char *user, *password, *query, *host;
	CURLU *url = curl_url();
	CURLUcode code;

	if (url == NULL)
		exit_without_memory();
	if (request->url != NULL)
		argp_error(state, "there is more than one URL; put a header or a body with spaces in quotes");
	/*
	 * Require the scheme.  Guessing it could send credentials in plain text, or take a misplaced word for
	 * the host.
	 */
	if (strncasecmp(argument, "http://", 7) != 0 && strncasecmp(argument, "https://", 8) != 0)
		argp_error(state,
		           "the URL must begin with https:// or http://; put a header or a body with spaces "
		           "in quotes");
	code = curl_url_set(url, CURLUPART_URL, argument, 0);
	if (code != CURLUE_OK)
		argp_error(state, "the URL is not valid: %s", curl_url_strerror(code));
	user = url_part(url, CURLUPART_USER, CURLU_URLDECODE);
	password = url_part(url, CURLUPART_PASSWORD, CURLU_URLDECODE);
	query = url_part(url, CURLUPART_QUERY, 0);
	host = url_part(url, CURLUPART_HOST, 0);
	for (size_t i = 0; i < sizeof private_parts / sizeof *private_parts && code == CURLUE_OK; i++)
		code = curl_url_set(url, private_parts[i], NULL, 0);
	request->url = url_part(url, CURLUPART_URL, 0);
	curl_url_cleanup(url);
	if (code != CURLUE_OK || request->url == NULL || host == NULL)
		exit_without_memory();
	request->query = text_of(query != NULL ? query : "");
	options->transport.loopback = is_loopback(host);
	remember_path(strchr(strstr(request->url, "://") + 3, '/'));
	if (user != NULL)
		options->url_credentials =
			basic_header(pool_printf("%s:%s", user, password != NULL ? password : ""));
}

void
pasted_finish(struct check_options *options, const struct argp_state *state)
{
	struct request *request = &options->request;
	struct headers *headers = &request->headers, unused = {0};
	struct fields fields = fields_of_form(request->query);

	if (request->url == NULL)
		argp_error(state, "no URL given; for example: idem check https://api.example.com/charges -d "
		                  "amount=100");
	if (options->url_credentials != NULL)
		add_header("the URL", options->url_credentials,
		           headers_find(headers, "Authorization") == NULL ? headers : &unused, state);
	if (options->has_json_data && headers_find(headers, "Accept") == NULL)
		add_header("--json", "Accept: application/json", headers, state);
	if (options->has_data && headers_find(headers, "Content-Type") == NULL)
		headers_set(headers, "Content-Type",
		            options->has_json_data ? "application/json"
		                                   : "application/x-www-form-urlencoded");

	if (options->count_command != NULL) {
		struct address_secrets found = idem_address_secrets(options->count_command);

		mask_remember(pool_copy(found.password.data, found.password.len));
		mask_remember(pool_copy(found.option.data, found.option.len));
	}
	if (fields.count == 0)
		mask_remember(request->query.data);
	for (size_t i = 0; i < fields.count; i++)
		mask_remember(fields.at[i].value);
	fields = request_fields(request);
	for (size_t i = 0; i < fields.count; i++)
		if (is_credential_name(fields.at[i].name))
			mask_remember(fields.at[i].value);
}
