/* What idem check will send. */
#define _GNU_SOURCE /* strcasestr() */
#include "check/plan.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include <idem/idem.h>

#include "check/change.h"
#include "check/mask.h"
#include "http/key_header.h"
#include "io/exit_code.h"
#include "io/message.h"

/* The number of random characters at the end of a key. */
#define RANDOM_LEN 15

/* ---- the key ---- */

static bool
is_key_name(const char *name)
{
	return (strcasestr(name, "idempoten") != NULL && !name_has_word(name, "ttl expiry attempt")) ||
	       strcasecmp(name, "PayPal-Request-Id") == 0 ||
	       strcasecmp(name, "Repeatability-Request-ID") == 0;
}

static struct place
pasted_place(const struct request *request)
{
	struct fields body = request_fields(request), query = fields_of_form(request->query);

	for (size_t i = 0; i < request->headers.count; i++)
		if (is_key_name(request->headers.at[i].name))
			return (struct place){PLACE_HEADER, request->headers.at[i].name};
	for (size_t i = 0; i < body.count; i++)
		if (is_key_name(body.at[i].name))
			return (struct place){body.format == FORMAT_JSON ? PLACE_JSON : PLACE_FORM,
			                      body.at[i].name};
	for (size_t i = 0; i < query.count; i++)
		if (is_key_name(query.at[i].name))
			return (struct place){PLACE_QUERY, query.at[i].name};
	return (struct place){PLACE_HEADER, "Idempotency-Key"};
}

/*
 * The contract lists alternative sources of the key, each made of one or more headers or fields.  Picks the
 * first alternative of which the request has a part, and returns the last such part.  Returns NULL if the
 * request has none.
 */
static const struct place *
contract_place(const struct terms *terms, const struct request *request)
{
	const struct place *place = NULL;

	for (size_t i = 0; i < terms->place_count && !(place != NULL && terms->follows_or[i]); i++)
		if (request_get(request, terms->places[i]) != NULL)
			place = &terms->places[i];
	return place;
}

/*
 * Returns the header of a pasted webhook that looks most like an id, or a NULL name if none does.  Does not
 * invent a header, because the receiver could then pass the check with an id that the real sender never
 * sends.  But a request with only Content-Type and Accept is not a real webhook, so it gets the contract's
 * header, terms->places[0].
 */
static struct place
delivery_place(const struct terms *terms, const struct request *request)
{
	struct place place = {PLACE_HEADER, NULL};
	enum idem_key_likeness best = IDEM_UNLIKE_KEY;
	bool is_bare = true;

	for (size_t i = 0; i < request->headers.count; i++) {
		const struct header *header = &request->headers.at[i];
		enum idem_key_likeness likeness =
			idem_header_key_likeness((struct idem_bytes){header->name, strlen(header->name)});

		is_bare &= strcasecmp(header->name, "Content-Type") == 0 ||
		           strcasecmp(header->name, "Accept") == 0;
		if (header->value != NULL && likeness > best) {
			best = likeness;
			place.name = header->name;
		}
	}
	return is_bare ? terms->places[0] : place;
}

static struct place
choose_place(const struct check_options *options)
{
	const struct terms *terms = &options->terms;
	const struct place *place = contract_place(terms, &options->request);

	if (options->key_place.name != NULL)
		return options->key_place;
	if (place != NULL)
		return *place;
	/*
	 * The contract expects the key in the body, but the request has none.  The check never adds a key
	 * there, so plan_key() will ask the user for one.
	 */
	if (terms->events && terms->places[terms->place_count - 1].kind != PLACE_HEADER)
		return terms->places[terms->place_count - 1];
	if (terms->events)
		return delivery_place(terms, &options->request);
	return terms->place_count == 1 || terms->places[0].kind != PLACE_HEADER
	               ? terms->places[0]
	               : pasted_place(&options->request);
}

static const char *
plan_key(struct plan *plan, struct place place)
{
	const struct check_options *options = plan->options;
	const char *key = request_get(&options->request, place);
	struct fields body = fields_of_json(options->request.body);
	size_t len = key != NULL ? strlen(key) : 0;
	bool has_quotes = place.kind == PLACE_HEADER && len >= 2 && key[0] == '"' && key[len - 1] == '"';

	if (key == NULL && place.kind != PLACE_HEADER)
		return pool_printf("the key is read from %s, which the request lacks: add it, with any value",
		                   place_text(place));
	plan->key_place = place;
	plan->pasted_key = has_quotes ? pool_copy(key + 1, len - 2) : key;
	plan->key_is_quoted = has_quotes || (place.kind == PLACE_HEADER && options->terms.quoted_key);
	plan->key_is_number = place.kind == PLACE_JSON && !fields_find(&body, place.name)->is_string;
	plan->key_may_be_signed = key != NULL && request_is_signed(&options->request);
	return NULL;
}

const char *
plan_new_key(const struct plan *plan)
{
	static const char plain[] = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_.:-";
	const char *pasted = plan->pasted_key != NULL ? plan->pasted_key : "";
	size_t len = strlen(pasted), random_len = RANDOM_LEN;
	bool digits = plan->key_is_number || (len > RANDOM_LEN && strspn(pasted, "0123456789") == len);
	uint8_t random[32];
	char *key;

	if (idem_random(NULL, random, sizeof random) != IDEM_OK) {
		say("%s", idem_strerror(IDEM_E_RANDOM));
		exit(EXIT_NO);
	}
	/*
	 * Keep the beginning of a long pasted key, because an API may demand a prefix or a UUID version.  A
	 * numeric key must fit in a double.
	 */
	if (plan->key_is_number) {
		key = pool_printf("100000000000000");
		random_len = strlen(key) - 1;
	} else if (len > RANDOM_LEN && strspn(pasted, plain) == len) {
		key = pool_copy(pasted, len);
	} else {
		key = pool_printf("%02x%02x%02x%02x-%02x%02x-4000-8000-000000000000", random[16], random[17],
		                  random[18], random[19], random[20], random[21]);
	}
	for (size_t i = strlen(key); i > 0 && random_len > 0; i--)
		if (isalnum((unsigned char)key[i - 1]))
			key[i - 1] = plain[random[--random_len] % (digits ? 10 : 16)];
	return key;
}

/* ---- callers ---- */

static bool
is_key_place(const struct plan *plan, enum place_kind kind, const char *name)
{
	return plan->key_place.kind == kind && strcasecmp(plan->key_place.name, name) == 0;
}

/* Returns false if the request has no credentials in its headers or query. */
static bool
remove_credentials(const struct plan *plan, struct request *request)
{
	const struct check_options *options = plan->options;
	const struct headers *headers = &options->request.headers;
	struct fields query = fields_of_form(request->query);
	size_t query_len = request->query.len;

	for (const struct header *header = headers->at; header < headers->at + headers->count; header++)
		if (header->value != NULL && !is_key_place(plan, PLACE_HEADER, header->name) &&
		    (is_credential_name(header->name) ||
		     headers_find(&options->other_caller, header->name) != NULL))
			headers_set(&request->headers, header->name, NULL);
	for (size_t i = 0; i < query.count; i++)
		if (is_credential_name(query.at[i].name) &&
		    !is_key_place(plan, PLACE_QUERY, query.at[i].name))
			request_set(request, (struct place){PLACE_QUERY, query.at[i].name}, NULL);
	return request->headers.count < headers->count || request->query.len < query_len;
}

/*
 * Returns an error if the request lacks one of the given headers, or if they change nothing; otherwise NULL.
 * Without this error, the check would resend the first caller's credentials, and blame the API for accepting
 * them.
 */
static const char *
replace_credentials(const char *option, const struct headers *given, struct request *request)
{
	bool differs = given->count == 0;

	for (const struct header *header = given->at; header < given->at + given->count; header++) {
		const struct header *own = headers_find(&request->headers, header->name);

		if (own == NULL || own->value == NULL)
			return pool_printf(
				"%s replaces the value of a header, but the request has no header %s", option,
				masked(header->name));
		differs |= header->value != NULL && strcmp(own->value, header->value) != 0;
		headers_set(&request->headers, header->name, header->value);
	}
	return differs ? NULL : pool_printf("%s has the same credentials as the request", option);
}

/*
 * Returns the name of a credential header that is not among the given headers, or NULL.  A header counts as a
 * credential if plan->anonymous lacks it.
 */
static const char *
kept_credential(const struct plan *plan, const struct headers *given)
{
	const struct headers *headers = &plan->options->request.headers;

	for (const struct header *header = headers->at; header < headers->at + headers->count; header++)
		if (headers_find(&plan->anonymous.headers, header->name) == NULL &&
		    headers_find(given, header->name) == NULL)
			return masked(header->name);
	return NULL;
}

/*
 * Whether the body holds credentials.  The check cannot send a retry without them, because the API might
 * refuse the retry just for its changed body.
 */
static bool
has_credentials_in_body(const struct request *request)
{
	struct fields body = request_fields(request);

	for (size_t i = 0; i < body.count; i++)
		if (is_credential_name(body.at[i].name))
			return true;
	return false;
}

static const char *
plan_callers(struct plan *plan)
{
	const struct check_options *options = plan->options;
	const char *error;

	plan->anonymous = plan->other_caller = plan->renewed = options->request;
	if (!remove_credentials(plan, &plan->anonymous))
		plan->omitted[RULE_NO_CREDENTIALS] = has_credentials_in_body(&options->request)
		                                             ? "credentials in the body cannot be left out"
		                                             : "the request has no credentials";
	plan->kept_by_other_caller = kept_credential(plan, &options->other_caller);
	plan->kept_by_renewed = kept_credential(plan, &options->renewed);
	if (options->other_caller.count == 0)
		plan->omitted[RULE_OTHER_CALLER] = "give a second customer's credentials with --other-caller";
	if (options->renewed.count == 0)
		plan->omitted[RULE_RENEWED] = "give a second token of the same customer with --renewed";
	error = replace_credentials("--other-caller", &options->other_caller, &plan->other_caller);
	return error != NULL ? error : replace_credentials("--renewed", &options->renewed, &plan->renewed);
}

/* ---- the rest ---- */

static const char *
plan_other_body(struct plan *plan)
{
	const struct check_options *options = plan->options;
	struct text own = options->request.body, other = options->other_body;

	plan->other_body = options->request;
	if (other.data == NULL) {
		plan->change = change_body(&plan->other_body, plan->key_place);
		if (plan->change == NULL)
			plan->omitted[RULE_OTHER_BODY] =
				"no value is safe to change; give a second body with --other-data";
		return NULL;
	}
	plan->other_body.body = other;
	plan->change = "the body of --other-data";
	if (own.len == other.len && memcmp(own.data, other.data, own.len) == 0)
		return "--other-data is the same as the request's body";
	if (plan->key_place.kind != PLACE_HEADER && request_get(&plan->other_body, plan->key_place) == NULL)
		return pool_printf(
			"the key is read from %s, which --other-data lacks: add it, with any value",
			place_text(plan->key_place));
	return NULL;
}

const char *
plan_requests(const struct check_options *options, struct plan *plan)
{
	const struct terms *terms = &options->terms;
	struct place place = choose_place(options);
	const char *error;

	*plan = (struct plan){.options = options, .is_json_rpc = request_is_json_rpc(&options->request)};
	if (terms->json_rpc && !plan->is_json_rpc)
		return pool_printf(
			"the contract %s needs a body with one call, which has \"jsonrpc\" and \"id\"",
			terms->name);
	if (place.name == NULL)
		return pool_printf("the contract %s reads the id from %s, which this delivery lacks, so each "
		                   "of its repeats would be executed; if the id is elsewhere, give --key-in",
		                   terms->name, place_text(terms->places[0]));
	error = plan_key(plan, place);
	if (error == NULL)
		error = plan_callers(plan);
	if (error == NULL)
		error = plan_other_body(plan);
	if (error != NULL)
		return error;
	if (terms->events)
		plan->omitted[RULE_OTHER_BODY] = plan->omitted[RULE_MISSING_KEY] =
			plan->omitted[RULE_MALFORMED_KEY] = "does not apply to webhooks or events";
	/*
	 * If the JSON-RPC id is the key, do not give each call a new id, because a retry would then have a
	 * new key.
	 */
	plan->is_json_rpc &= !is_key_place(plan, PLACE_JSON, "/id");
	plan->limit = SPARE_REQUESTS + plan->key_may_be_signed;
	for (size_t rule = 0; rule < RULE_COUNT; rule++)
		plan->limit += plan->omitted[rule] == NULL ? rules[rule].requests : 0;
	return NULL;
}
