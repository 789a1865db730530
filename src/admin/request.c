/* Parses a request to the admin API, which packaging/admin-openapi.json defines. */
#include "request.h"

#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>

#include "../base/bytes.h"
#include "../formats/percent.h"
#include "../http/rules.h"
#include "name.h"
#include "values.h"

#define WHO_MAX 128
#define WHY_MAX 512
#define PARAMETERS_MAX 16

static bool
is(const char *text, const char *word)
{
	return strcmp(text, word) == 0;
}

static struct idem_bytes
bytes_of(const char *text)
{
	return (struct idem_bytes){text, strlen(text)};
}

/* Decodes %XX in place, except for %00.  Any other "%" stays. */
static void
decode(char *text, bool plus_is_space)
{
	unsigned flags = IDEM_PERCENT_NO_NUL | (plus_is_space ? IDEM_PERCENT_PLUS_IS_SPACE : 0U);

	text[idem_percent_copy(text, strlen(text), flags, text)] = '\0';
}

/* ---- the query ---- */

static const char *
take_flag(bool *flag, const char *text)
{
	*flag = is(text, "true");
	return *flag || is(text, "false") ? NULL : "is neither true nor false";
}

static const char *
take_list_parameter(struct idem_admin_request *request, const char *name, const char *text)
{
	if (is(name, "index"))
		return take_flag(&request->use_index, text);
	if (is(name, "cursor")) {
		request->cursor = text;
		return NULL;
	}
	if (is(name, "limit")) {
		request->limit = text[strspn(text, "0123456789")] == '\0' ? strtoul(text, NULL, 10) : 0;
		return request->limit >= 1 && request->limit <= IDEM_ADMIN_KEYS_MAX
		               ? NULL
		               : "is not a number from 1 to 1000";
	}
	if ((is(name, "scope") || is(name, "prefix")) && request->filter.prefix_len > 0)
		return "is one too many: give either scope or prefix";
	return idem_filter_set(&request->filter, name, text);
}

/* Returns NULL, or what is wrong. */
static const char *
take_parameter(struct idem_admin_request *request, const char *name, const char *text)
{
	if (request->verb == IDEM_ADMIN_LIST)
		return take_list_parameter(request, name, text);
	if (request->verb == IDEM_ADMIN_GET && is(name, "body"))
		return take_flag(&request->with_body, text);
	if (request->verb != IDEM_ADMIN_GET && is(name, "replace"))
		return take_flag(&request->replace, text);
	if (request->verb == IDEM_ADMIN_RECORD && is(name, "force"))
		return take_flag(&request->force, text);
	return "is unknown";
}

/*
 * Refuses any parameter that is unknown, empty or repeated.  Ignoring a filter would select too many keys,
 * and a tool might then release them.
 */
static bool
parse_query(struct idem_admin_request *request, char *query, struct idem_admin_answer *refusal)
{
	const char *names[PARAMETERS_MAX];
	size_t count = 0;

	request->use_index = request->with_body = true;
	while (query != NULL) {
		char *text = strsep(&query, "&"), *name = strsep(&text, "=");
		const char *fault;

		if (name[0] == '\0' && text == NULL)
			continue;
		if (text == NULL || text[0] == '\0')
			return IDEM_ADMIN_INVALID(refusal, "The parameter \"%.40s\" has no value.", name);
		decode(text, true);
		fault = count < PARAMETERS_MAX ? take_parameter(request, name, text)
		                               : "exceeds the limit on the number of parameters";
		for (size_t i = 0; i < count; i++)
			if (is(names[i], name))
				fault = "is given twice";
		if (fault != NULL)
			return IDEM_ADMIN_INVALID(refusal, "The parameter \"%.40s\" %s.", name, fault);
		names[count++] = name;
	}
	return true;
}

/* ---- bodies ---- */

/* jansson's message is left out, because it quotes the body, which can hold a credential. */
static bool
load_json(struct idem_admin_request *request, struct idem_bytes body, size_t flags,
          struct idem_admin_answer *refusal)
{
	size_t mark = idem_byte_order_mark_len(body.data, body.len);
	json_error_t error;

	if (body.len == 0)
		return IDEM_ADMIN_INVALID(refusal, "The body is empty. Send a JSON object.");
	request->json = json_loadb((const char *)body.data + mark, body.len - mark,
	                           flags | JSON_REJECT_DUPLICATES, &error);
	return request->json != NULL || IDEM_ADMIN_INVALID(refusal,
	                                                   "The body must be a JSON object in UTF-8, without "
	                                                   "repeated members. See line %d, column %d.",
	                                                   error.line, error.column);
}

static bool
refuse_members(struct idem_admin_answer *refusal, const json_error_t *error, const char *example)
{
	const char *names = strchr(error->text, ':');

	if (json_error_code(error) == json_error_end_of_input_expected && names != NULL)
		return IDEM_ADMIN_INVALID(refusal, "Unknown members%s. Send a body like %s.", names, example);
	return IDEM_ADMIN_INVALID(refusal, "%s. Send a body like %s.", error->text, example);
}

static struct idem_bytes
string_of(const json_t *string)
{
	return (struct idem_bytes){json_string_value(string), json_string_length(string)};
}

static bool
take_parts(struct idem_key_name *name, const json_t *parts)
{
	name->part_count = json_array_size(parts);
	if (name->part_count < 2 || name->part_count > IDEM_KEY_PARTS_MAX)
		return false;
	for (size_t i = 0; i < name->part_count; i++) {
		name->parts[i] = string_of(json_array_get(parts, i));
		if (name->parts[i].len == 0)
			return false;
	}
	return true;
}

static bool
parse_lookup(struct idem_admin_request *request, struct idem_admin_answer *refusal)
{
	const char *scope = "", *space = "";
	struct idem_key_name name = {0};
	struct idem_key key;
	json_t *parts = NULL, *whole_scope;
	json_error_t error;
	int nocase = 0, unverified = 0, rc;
	char why[160];

	if (json_unpack_ex(request->json, &error, JSON_STRICT, "{s?s, s?s, s?o, s?s, s?b, s?b}", "scope",
	                   &scope, "key", &name.text, "parts", &parts, "namespace", &space, "nocase", &nocase,
	                   "unverified", &unverified) != 0)
		return refuse_members(refusal, &error, "{\"scope\": \"...\", \"key\": \"...\"}");
	if ((name.text == NULL) == (parts == NULL) || (parts != NULL && !take_parts(&name, parts)))
		return IDEM_ADMIN_INVALID(
			refusal, "Give either \"key\", or \"parts\" with 2 to %d strings that are not empty.",
			IDEM_KEY_PARTS_MAX);
	name.nocase = nocase != 0;
	rc = idem_key_from_name(&name, &key, why, sizeof why);
	if (rc == IDEM_E_INVALID)
		return IDEM_ADMIN_INVALID(refusal, "%s", why);
	if (rc == IDEM_OK)
		rc = idem_key_add_namespace(&key, bytes_of(space), NULL);
	whole_scope = json_pack("s+", unverified ? "unverified\n" : "", scope);
	if (rc == IDEM_OK)
		rc = whole_scope != NULL ? idem_id_make(string_of(whole_scope), &key, &request->id)
		                         : IDEM_E_NOMEM;
	json_decref(whole_scope);
	return rc == IDEM_OK || idem_admin_fail(refusal, rc);
}

static bool
take_fields(struct idem_draft *draft, const char *member, const json_t *fields,
            struct idem_admin_answer *refusal)
{
	static const char form[] = "write a list of pairs, like [[\"Content-Type\", \"text/plain\"]]";
	const char *fault = fields == NULL || json_is_array(fields) ? NULL : form;

	for (size_t i = 0; fault == NULL && i < json_array_size(fields); i++) {
		const json_t *pair = json_array_get(fields, i);
		struct idem_field field = {string_of(json_array_get(pair, 0)),
		                           string_of(json_array_get(pair, 1))};

		fault = json_array_size(pair) == 2 && field.value.data != NULL ? idem_draft_add(draft, field)
		                                                               : form;
	}
	return fault == NULL || IDEM_ADMIN_INVALID(refusal, "In \"%s\": %s.", member, fault);
}

/*
 * Decodes base64, which may have line breaks as base64(1) writes them.  Refuses any "-" first, because
 * OpenSSL's decoder would silently stop there.
 */
static bool
take_base64(struct idem_admin_request *request, const char *text, size_t len,
            struct idem_admin_answer *refusal)
{
	EVP_ENCODE_CTX *context;
	int head = 0, tail = 0;
	bool valid;

	request->binary = malloc(len + 1);
	context = request->binary != NULL ? EVP_ENCODE_CTX_new() : NULL;
	if (context == NULL)
		return idem_admin_fail(refusal, IDEM_E_NOMEM);
	EVP_DecodeInit(context);
	valid = strcspn(text, "-") == len &&
	        EVP_DecodeUpdate(context, request->binary, &head, (const unsigned char *)text, (int)len) >=
	                0 &&
	        EVP_DecodeFinal(context, request->binary + head, &tail) == 1;
	EVP_ENCODE_CTX_free(context);
	request->draft.response.body = (struct idem_bytes){request->binary, (size_t)head + (size_t)tail};
	return valid || IDEM_ADMIN_INVALID(refusal, "\"body_base64\" is not standard base64 with padding.");
}

static bool
check_response(struct idem_admin_request *request, struct idem_admin_answer *refusal)
{
	static const struct idem_settings none;
	static const struct idem_http_rules rules = {.settings = &none, .reads_grpc_status = true};
	const struct idem_response *response = &request->draft.response;
	const char *fault = idem_draft_check_body(&request->draft);

	if (fault != nullptr)
		return IDEM_ADMIN_INVALID(refusal, "In the response, %s.", fault);
	if (idem_draft_is_truncated(&request->draft))
		return IDEM_ADMIN_INVALID(refusal, "The response's body is shorter than its Content-Length.");
	if ((response->status == 204 || response->status == 304) && response->body.len > 0)
		return IDEM_ADMIN_INVALID(refusal, "A response with status %u cannot have a body.",
		                          response->status);
	/*
	 * Ignore the result.  It is false only for an invalid Idempotency-Outcome or
	 * Trailer-Idempotency-Outcome, which counts as absent.
	 */
	for (size_t i = 0; i < response->field_count + response->trailer_count; i++)
		(void)idem_http_note_field(&rules, request->draft.fields[i], &request->draft.evidence);
	return request->force || idem_draft_is_final(&request->draft) ||
	       idem_admin_refuse(refusal, 422, "not-final",
	                         "This response is not a final outcome, and a gateway would not record it. "
	                         "Give the execution's response, or add force=true.");
}

static bool
parse_response(struct idem_admin_request *request, struct idem_admin_answer *refusal)
{
	struct idem_response *response = &request->draft.response;
	const char *body = NULL, *base64 = NULL;
	size_t body_len = 0, base64_len = 0, header_count;
	json_t *headers = NULL, *trailers = NULL;
	json_int_t status;
	json_error_t error;

	if (json_unpack_ex(request->json, &error, JSON_STRICT, "{s:I, s?o, s?o, s?s%, s?s%}", "status",
	                   &status, "headers", &headers, "trailers", &trailers, "body", &body, &body_len,
	                   "body_base64", &base64, &base64_len) != 0)
		return refuse_members(refusal, &error,
		                      "{\"status\": 201, \"headers\": [], \"body\": \"...\"}");
	if (status < 200 || status > 599)
		return IDEM_ADMIN_INVALID(refusal, "\"status\" is not a number from 200 to 599.");
	if (body != NULL && base64 != NULL)
		return IDEM_ADMIN_INVALID(refusal, "Give either \"body\" or \"body_base64\".");
	response->status = (unsigned)status;
	response->body = (struct idem_bytes){body, body_len};
	if (!take_fields(&request->draft, "headers", headers, refusal))
		return false;
	header_count = response->field_count;
	if (!take_fields(&request->draft, "trailers", trailers, refusal))
		return false;
	response->trailers = request->draft.fields + header_count;
	response->trailer_count = response->field_count - header_count;
	response->field_count = header_count;
	return (base64 == NULL || take_base64(request, base64, base64_len, refusal)) &&
	       check_response(request, refusal);
}

/* ---- the request ---- */

static bool
clean_remark(const char *name, char *text, size_t max, struct idem_admin_answer *refusal)
{
	decode(text, false);
	for (char *p = text; *p != '\0'; p++)
		if ((unsigned char)*p < ' ' || *p == 0x7f)
			*p = ' ';
		else if (*p == '"')
			*p = '\'';
	return strlen(text) <= max ||
	       IDEM_ADMIN_INVALID(refusal, "%s may have at most %zu bytes.", name, max);
}

/*
 * Refuses "If-Match: *".  With it, a repeated DELETE could release the key when it is in doubt again, after a
 * later execution that no operator has checked.
 */
static bool
parse_write(struct idem_admin_request *request, const struct idem_admin_message *message,
            struct idem_admin_answer *refusal)
{
	if (is(message->if_match, "") || is(message->if_match, "*"))
		return idem_admin_refuse(
			refusal, 428, "if-match-required",
			"Read the key, and send its ETag in If-Match. \"*\" is not accepted.");
	if (request->verb == IDEM_ADMIN_RELEASE && message->body.len > 0)
		return IDEM_ADMIN_INVALID(
			refusal,
			"DELETE takes no body. Use the headers Idempotency-Who and Idempotency-Why.");
	request->if_match = message->if_match;
	request->who = message->who;
	request->why = message->why;
	return clean_remark("Idempotency-Who", message->who, WHO_MAX, refusal) &&
	       clean_remark("Idempotency-Why", message->why, WHY_MAX, refusal) &&
	       (request->verb == IDEM_ADMIN_RELEASE ||
	        (load_json(request, message->body, JSON_ALLOW_NUL, refusal) &&
	         parse_response(request, refusal)));
}

static bool
route(struct idem_admin_request *request, const char *method, const char *path,
      struct idem_admin_answer *refusal)
{
	bool reads = is(method, "GET") || is(method, "HEAD");
	size_t len;

	request->verb = is(method, "PUT")      ? IDEM_ADMIN_RECORD
	                : is(method, "DELETE") ? IDEM_ADMIN_RELEASE
	                                       : IDEM_ADMIN_GET;
	if (is(path, "keys")) {
		request->verb = IDEM_ADMIN_LIST;
		refusal->allow = reads ? NULL : "GET, HEAD";
	} else if (is(path, "keys/lookup")) {
		refusal->allow = is(method, "POST") ? NULL : "POST";
	} else if (strncmp(path, "keys/", 5) == 0 &&
	           idem_read_hex(path + 5, request->id.b, IDEM_ID_LEN, &len) && len == IDEM_ID_LEN) {
		refusal->allow = reads || request->verb != IDEM_ADMIN_GET ? NULL : "GET, HEAD, PUT, DELETE";
	} else {
		return idem_admin_refuse(refusal, 404, "not-found",
		                         "The paths are status, keys, keys/lookup and keys/ID. An id has 64 "
		                         "hexadecimal digits in lower case.");
	}
	return refusal->allow == NULL ||
	       idem_admin_refuse(refusal, 405, "method-not-allowed", "This path takes %s.", refusal->allow);
}

bool
idem_admin_request_parse(struct idem_admin_request *request, const struct idem_admin_message *message,
                         struct idem_admin_answer *refusal)
{
	if (!route(request, message->method, message->path, refusal) ||
	    !parse_query(request, message->query, refusal))
		return false;
	if (request->verb == IDEM_ADMIN_RECORD || request->verb == IDEM_ADMIN_RELEASE)
		return parse_write(request, message, refusal);
	return !is(message->method, "POST") ||
	       (load_json(request, message->body, 0, refusal) && parse_lookup(request, refusal));
}

void
idem_admin_request_deinit(struct idem_admin_request *request)
{
	json_decref(request->json);
	free(request->binary);
}
