/* What responses reveal about executions.  Headers other than Location never count: most are volatile. */
#include "check/compare.h"

#include <string.h>

#include "check/mask.h"

bool
reports_error(const struct reply *reply)
{
	const struct fields *fields = &reply->fields;

	for (const struct field *field = fields->at; field < fields->at + fields->count; field++) {
		const char *top = pool_copy(field->name,
		                            field->name[0] != '\0' ? 1 + strcspn(field->name + 1, "/") : 0);

		if (strcmp(top, "/error") == 0 || strcmp(top, "/errors") == 0 ||
		    strcmp(field->name, "/result/isError") == 0) {
			if (field_is_truthy(field))
				return true;
		} else if ((strcmp(field->name, "/ok") == 0 || strcmp(field->name, "/success") == 0) &&
		           strcmp(field->value, "false") == 0) {
			return true;
		}
	}
	return false;
}

bool
is_accepted(const struct baseline *baseline, const struct reply *reply)
{
	const struct reply *first = baseline->first;

	if (reply->undone)
		return false;
	/* A form's success is often a redirect. */
	if (reply->status / 100 != 2 && !((reply->status == 302 || reply->status == 303) &&
	                                  reply->status == first->status && reply->detour == DETOUR_NONE))
		return false;
	return !reports_error(reply) || (!fields_have(&reply->fields, "/jsonrpc") && reports_error(first));
}

/*
 * Looks for Idem's error code or detail text in the body.  A contract may change the status and format of a
 * caller-changed refusal, but keeps the code or the text.
 */
bool
says_caller_changed(const struct reply *reply)
{
	for (size_t i = 0; i < reply->fields.count; i++)
		if (strcmp(reply->fields.at[i].value, "caller-changed") == 0 ||
		    strstr(reply->fields.at[i].value, "already sent with other credentials") != NULL)
			return true;
	return false;
}

bool
is_refused(const struct baseline *baseline, const struct reply *reply)
{
	if (says_caller_changed(reply))
		return true;
	return reply->status != 0 && reply->status < 500 && reply->status != 408 && reply->status != 429 &&
	       !is_accepted(baseline, reply);
}

static bool
equal(const char *a, const char *b)
{
	return a == NULL || b == NULL ? a == b : strcmp(a, b) == 0;
}

/* Whether the field describes this HTTP exchange, as a trace id does, rather than the operation's result. */
static bool
is_volatile(const struct baseline *baseline, const struct reply *reply, const char *name)
{
	if (baseline->replay != NULL && !equal(fields_value(&baseline->first->fields, name),
	                                       fields_value(&baseline->replay->fields, name)))
		return true;
	return name_has_word(
		       name,
		       "request req response trace span correlation debug log meta nonce server instance "
		       "host node worker at time timestamp ts date now duration elapsed took latency "
		       "replayed cached idempotency idempotent") ||
	       (strcmp(name, "/id") == 0 && fields_have(&reply->fields, "/jsonrpc"));
}

static bool
is_identifier(const char *name)
{
	return name_has_word(name_leaf(name), "id uuid guid");
}

/*
 * Returns the reply's Location without its query, which may be signed anew for each response.  Returns NULL
 * for a 302, or if there is no Location.
 */
static const char *
resource_of(const struct reply *reply)
{
	return reply->location != NULL && reply->status != 302
	               ? pool_copy(reply->location, strcspn(reply->location, "?#"))
	               : NULL;
}

static bool
equal_bytes(const struct reply *a, const struct reply *b)
{
	return a->fields.text.len == b->fields.text.len && equal(a->location, b->location) &&
	       memcmp(a->fields.text.data, b->fields.text.data, a->fields.text.len) == 0;
}

static bool
has_more(const struct baseline *baseline, const struct reply *reply, const struct reply *than)
{
	for (size_t i = 0; i < reply->fields.count; i++)
		if (!is_volatile(baseline, reply, reply->fields.at[i].name) &&
		    fields_find(&than->fields, reply->fields.at[i].name) == NULL)
			return true;
	return reply->fields.partial;
}

/* For each kind of match or difference between two responses, the name of the first such field. */
struct tally {
	const char *same_id, *other_id, *same_value, *other_value;
	bool other_constant;
};

/*
 * values holds the field's value in four responses: the two being compared, then the baseline's first and
 * second.
 */
static void
tally_value(struct tally *tally, const char *name, bool identifier, const char *const values[4],
            bool has_second)
{
	bool varies = has_second && !equal(values[2], values[3]);
	const char **note;

	if (equal(values[0], values[1]) && (!varies || values[0] == NULL))
		return;
	if (equal(values[0], values[1]))
		note = identifier ? &tally->same_id : &tally->same_value;
	else if (identifier && values[0] != NULL && values[1] != NULL && (varies || !has_second))
		note = &tally->other_id;
	else
		note = &tally->other_value;
	tally->other_constant |= has_second && !varies;
	if (*note == NULL)
		*note = name;
}

struct likeness
compare(const struct baseline *baseline, const struct reply *a, const struct reply *b)
{
	const struct reply *const replies[4] = {a, b, baseline->first, baseline->second};
	bool has_second = is_accepted(baseline, baseline->second);
	struct tally tally = {0};
	const char *values[4];

	if (!is_accepted(baseline, a) || !is_accepted(baseline, b))
		return (struct likeness){LIKE_UNCLEAR, "status", false};
	for (const struct field *field = a->fields.at; field < a->fields.at + a->fields.count; field++) {
		if (is_volatile(baseline, a, field->name))
			continue;
		for (size_t i = 0; i < 4; i++)
			values[i] = fields_value(&replies[i]->fields, field->name);
		tally_value(&tally, field->name[0] != '\0' ? field->name : "body", is_identifier(field->name),
		            values, has_second);
	}
	for (size_t i = 0; i < 4; i++)
		values[i] = resource_of(replies[i]);
	tally_value(&tally, "Location", true, values, has_second);

	if (tally.other_id != NULL)
		return (struct likeness){tally.same_id == NULL && tally.same_value == NULL ? LIKE_DIFFERENT
		                                                                           : LIKE_UNCLEAR,
		                         masked(tally.other_id), false};
	if (tally.same_id != NULL)
		return (struct likeness){LIKE_SAME, masked(tally.same_id), tally.other_constant};
	if (tally.other_value != NULL)
		return (struct likeness){LIKE_UNCLEAR, masked(tally.other_value), false};
	if (tally.same_value != NULL)
		return (struct likeness){LIKE_SAME, masked(tally.same_value), false};
	/*
	 * Equal bodies show a replay if the baseline's two executions gave different bodies.  A coarse
	 * timestamp cannot explain this: the second baseline response came between the first response and any
	 * retry, so it would have the same timestamp.
	 */
	if (equal_bytes(a, b) && has_second && !equal_bytes(baseline->first, baseline->second))
		return (struct likeness){LIKE_SAME, "body", false};
	if (equal_bytes(a, b))
		return (struct likeness){LIKE_CONSTANT, "body", false};
	if (a->fields.format == FORMAT_JSON && b->fields.format == FORMAT_JSON && !a->fields.partial &&
	    !has_more(baseline, b, a))
		return (struct likeness){LIKE_CONSTANT, "body, apart from volatile members", false};
	return (struct likeness){LIKE_UNCLEAR, "body", false};
}

const char *
quoted_identifier(const struct baseline *baseline, const struct reply *reply)
{
	const struct fields *first = &baseline->first->fields;

	/*
	 * Skip numbers and very short values, which could match by chance, and parts of the key, which the
	 * sender already knows.
	 */
	for (const struct field *field = first->at; field < first->at + first->count; field++)
		if (is_accepted(baseline, baseline->second) && is_identifier(field->name) &&
		    !is_volatile(baseline, baseline->first, field->name) && strlen(field->value) >= 4 &&
		    field->value[strspn(field->value, "0123456789")] != '\0' &&
		    !equal(field->value, fields_value(&baseline->second->fields, field->name)) &&
		    strstr(baseline->first_key, field->value) == NULL &&
		    strstr(reply->fields.text.data, field->value) != NULL)
			return masked(field->name);
	return NULL;
}
