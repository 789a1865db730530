/* A request, and the variants of it that the checks send. */
#define _GNU_SOURCE /* strcasestr() */
#include "check/request.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "check/mask.h"

const struct header *
headers_find(const struct headers *headers, const char *name)
{
	for (size_t i = 0; i < headers->count; i++)
		if (strcasecmp(headers->at[i].name, name) == 0)
			return &headers->at[i];
	return NULL;
}

void
headers_set(struct headers *headers, const char *name, const char *value)
{
	size_t kept = 0;

	for (size_t i = 0; i < headers->count; i++)
		if (strcasecmp(headers->at[i].name, name) != 0)
			headers->at[kept++] = headers->at[i];
	if (value != NULL && kept < sizeof headers->at / sizeof *headers->at)
		headers->at[kept++] = (struct header){name, value};
	headers->count = kept;
}

struct fields
request_fields(const struct request *request)
{
	const struct header *type = headers_find(&request->headers, "Content-Type");
	struct fields fields = fields_of_json(request->body);

	if (fields.format == FORMAT_OTHER && type != NULL && type->value != NULL &&
	    strcasestr(type->value, "x-www-form-urlencoded") != NULL && request->body.data[0] != '<')
		return fields_of_form(request->body);
	return fields;
}

static struct fields
fields_at(const struct request *request, struct place place)
{
	if (place.kind == PLACE_JSON)
		return fields_of_json(request->body);
	return fields_of_form(place.kind == PLACE_QUERY ? request->query : request->body);
}

const char *
request_get(const struct request *request, struct place place)
{
	const struct header *header = headers_find(&request->headers, place.name);
	struct fields fields;

	if (place.kind == PLACE_HEADER)
		return header != NULL ? header->value : NULL;
	fields = fields_at(request, place);
	return fields_value(&fields, place.name);
}

void
request_set(struct request *request, struct place place, const char *value)
{
	const struct field *field;
	struct fields fields;

	if (place.kind == PLACE_HEADER) {
		headers_set(&request->headers, place.name, value);
		return;
	}
	fields = fields_at(request, place);
	field = fields_find(&fields, place.name);
	if (field != NULL)
		*(place.kind == PLACE_QUERY ? &request->query : &request->body) =
			fields_replace(&fields, field, value);
}

const char *
place_text(struct place place)
{
	if (place.kind == PLACE_HEADER)
		return pool_printf("the header %s", masked(place.name));
	return pool_printf("%s in the %s", masked(place.name), place.kind == PLACE_QUERY ? "query" : "body");
}

bool
place_read(const char *text, struct place *ret_place)
{
	static const char *const prefixes[] = {
		[PLACE_JSON] = "body=", [PLACE_FORM] = "form=", [PLACE_QUERY] = "query="};
	bool is_variable = strncmp(text, "$http_", 6) == 0;
	char *name = pool_printf("%s", is_variable ? text + 6 : text);

	for (enum place_kind kind = PLACE_JSON; kind <= PLACE_QUERY; kind++) {
		size_t len = strlen(prefixes[kind]);

		if (strncmp(text, prefixes[kind], len) == 0 && text[len] != '\0' &&
		    (kind != PLACE_JSON || text[len] == '/')) {
			*ret_place = (struct place){kind, name + len};
			return true;
		}
	}
	for (char *at = name; *at != '\0'; at++)
		if (!isalnum((unsigned char)*at) && *at != '-' && *at != '_')
			return false;
		else if (is_variable && *at == '_')
			*at = '-';
		else if (is_variable && (at == name || at[-1] == '-'))
			*at = (char)toupper((unsigned char)*at);
	if (name[0] != '\0')
		*ret_place = (struct place){PLACE_HEADER, name};
	return name[0] != '\0';
}

bool
is_credential_name(const char *name)
{
	return strcasestr(name, "idempoten") == NULL &&
	       name_has_word(name,
	                     "authorization authentication auth cookie session sessionid token jwt bearer "
	                     "key apikey secret password passwd credential credentials");
}

bool
request_is_signed(const struct request *request)
{
	for (size_t i = 0; i < request->headers.count; i++) {
		const struct header *header = &request->headers.at[i];

		if (header->value != NULL && (name_has_word(header->name, "signature sig hmac digest") ||
		                              strcasestr(header->value, "signature=") != NULL))
			return true;
	}
	return false;
}

bool
request_is_json_rpc(const struct request *request)
{
	struct fields fields = fields_of_json(request->body);

	return fields_have(&fields, "/jsonrpc") && fields_have(&fields, "/id");
}
