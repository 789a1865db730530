/* What a named contract expects of an API. */
#include "check/contract.h"

#include <stdlib.h>
#include <string.h>

#include "contracts.h"

/* Reads the words after "idempotency_answer CODE". */
static void
read_answer(const char *const *words, struct answer *answer)
{
	for (; *words != NULL; words++)
		if (strncmp(*words, "status=", 7) == 0)
			answer->status = (unsigned)strtoul(*words + 7, NULL, 10);
		else if (strncmp(*words, "type=", 5) != 0 && strncmp(*words, "header=", 7) != 0 &&
		         strncmp(*words, "without=", 8) != 0)
			answer->text = *words;
}

static void
read_directive(const char *const *words, struct terms *terms, struct answer *fallback)
{
	const char *name = words[0] + strlen("idempotency_");

	if (strcmp(name, "methods") == 0) {
		terms->methods = words + 1;
	} else if (strcmp(name, "first_sent") == 0 && words[1][0] == '$') {
		(void)place_read(words[1], &terms->first_sent);
	} else if (strcmp(name, "outcome") == 0 && words[2] != NULL &&
	           name_has_word(words[1], "not refused unknown")) {
		struct outcome_rule *rule = pool_alloc(sizeof *rule);

		*rule = (struct outcome_rule){terms->undone, words + 2};
		terms->undone = rule;
	} else if (strcmp(name, "key") == 0) {
		for (size_t i = 1; words[i] != NULL && terms->place_count < PLACES_MAX; i++)
			if (strcmp(words[i], "or") == 0)
				terms->follows_or[terms->place_count] = true;
			else if (place_read(words[i], &terms->places[terms->place_count]))
				terms->place_count++;
	} else if (strcmp(name, "key_syntax") == 0) {
		terms->quoted_key = strcmp(words[1], "strict") == 0;
	} else if (strcmp(name, "required") == 0) {
		terms->requirement = strcmp(words[1], "on") == 0 ? KEY_REQUIRED : KEY_OPTIONAL;
	} else if (strcmp(name, "namespace") == 0) {
		terms->events = words[2] != NULL && strcmp(words[2], "body") == 0;
	} else if (strcmp(name, "double_submit") == 0) {
		terms->stops_double_submits = strcmp(words[1], "on") == 0;
		terms->is_checkout = strcmp(words[1], "checkout") == 0;
	} else if (strcmp(name, "jsonrpc") == 0) {
		terms->json_rpc = strcmp(words[1], "off") != 0;
	} else if (strcmp(name, "conflict_status") == 0) {
		terms->answers[IDEM_PROBLEM_IN_PROGRESS].status = (unsigned)strtoul(words[1], NULL, 10);
	} else if (strcmp(name, "answer") == 0) {
		struct answer *answer = fallback;

		for (enum idem_problem_code code = 0; code < IDEM_PROBLEM_COUNT; code++)
			if (strcmp(words[1], idem_problem_name(code)) == 0)
				answer = &terms->answers[code];
		read_answer(words + 2, answer);
	}
}

bool
terms_read(const char *name, struct terms *ret_terms)
{
	const struct contract *contract = idem_contract_find(name);
	struct contract_directive directive;
	struct answer fallback = {0};

	if (contract == NULL)
		return false;
	*ret_terms = (struct terms){.name = contract->name};
	for (const char *text = contract->text; idem_contract_next(&text, &directive);) {
		const char **words = pool_alloc((CONTRACT_WORDS_MAX + 1) * sizeof *words);

		for (size_t i = 0; i < directive.count; i++)
			words[i] = pool_copy(directive.words[i].data, directive.words[i].len);
		if (directive.count >= 2)
			read_directive(words, ret_terms, &fallback);
	}
	for (enum idem_problem_code code = 0; code < IDEM_PROBLEM_COUNT; code++) {
		struct answer *answer = &ret_terms->answers[code];

		if (answer->status == 0)
			answer->status = fallback.status != 0 ? fallback.status : idem_problem_status(code);
		if (answer->text == NULL)
			answer->text = fallback.text;
	}
	return true;
}

const char *
terms_names(void)
{
	return idem_contract_names;
}

const char *
terms_apply(struct terms *terms, const struct request *request)
{
	const char *path = strchr(strstr(request->url, "://") + 3, '/'), *covered = "";

	if (terms->is_checkout)
		return "the contract checkout cannot be checked from outside, because only your shop can "
		       "fill a cart: "
		       "test it with a double click on a real form";
	if (terms->methods == NULL)
		return NULL;
	for (const char *const *word = terms->methods; *word != NULL; word++) {
		const char *method = pool_copy(*word, strcspn(*word, "=")),
			   *prefix = *word + strcspn(*word, "/");

		if (strcmp(method, "optional") == 0 || strcmp(method, "lenient") == 0)
			terms->requirement =
				terms->requirement == KEY_REQUIRED ? KEY_MAY_BE_REQUIRED : terms->requirement;
		else if (strcmp(method, request->method) == 0 && strncmp(path, prefix, strlen(prefix)) == 0)
			return NULL;
		else
			covered = pool_printf("%s%s %s%s%s", covered, *covered != '\0' ? "," : "", method,
			                      *prefix != '\0' ? " under " : "", prefix);
	}
	return pool_printf("the contract %s does not cover %s, only%s", terms->name, request->method,
	                   covered);
}

/*
 * Whether a condition of idempotency_outcome holds for a 2xx response with these fields.  The condition
 * "alone" always counts as true here, because the contracts use it only to distinguish kinds of failure.
 */
static bool
holds(const char *condition, const struct fields *fields)
{
	const char *rest = condition + strcspn(condition, "/"), *wanted = strchr(rest, '=');
	const char *pointer = pool_copy(rest, strcspn(rest, "=")), *value = fields_value(fields, pointer);

	if (strncmp(condition, "absent=", 7) == 0)
		return !fields_have(fields, pointer);
	if (strncmp(condition, "truthy=", 7) == 0)
		return value != NULL ? field_is_truthy(fields_find(fields, pointer))
		                     : fields_have(fields, pointer);
	if (strncmp(condition, "body=", 5) != 0)
		return strncmp(condition, "status=", 7) != 0 || condition[7] == '2';
	if (wanted != NULL)
		return value != NULL && strcmp(value, wanted + 1) == 0;
	return fields_have(fields, pointer) && (value == NULL || strcmp(value, "null") != 0);
}

bool
terms_say_undone(const struct terms *terms, const struct reply *reply)
{
	for (const struct outcome_rule *rule = terms->undone; rule != NULL && reply->status / 100 == 2;
	     rule = rule->next) {
		const char *const *condition = rule->conditions;

		while (*condition != NULL && holds(*condition, &reply->fields))
			condition++;
		if (*condition == NULL)
			return true;
	}
	return false;
}

/*
 * Compares the received body (got) with the contract's body (text), and returns a missing part, or NULL.
 * Checks only what clients rely on: the top-level members, and the error's code, or else its type.
 */
static const char *
missing_part(const char *text, const struct fields *got)
{
	struct fields wanted = fields_of_json(text_of(text));
	const struct field *mark = NULL;
	const char *value;

	for (size_t i = 0; i < wanted.count; i++) {
		const struct field *field = &wanted.at[i];
		const char *top = pool_copy(field->name, 1 + strcspn(field->name + 1, "/"));

		if (!fields_have(got, top))
			return pool_printf("the member %s", top);
		if (field->value[0] != '$' && (strcmp(name_leaf(field->name), "code") == 0 ||
		                               (mark == NULL && strcmp(name_leaf(field->name), "type") == 0)))
			mark = field;
	}
	if (mark == NULL)
		return NULL;
	value = fields_value(got, mark->name);
	return value != NULL && strcmp(value, mark->value) == 0
	               ? NULL
	               : pool_printf("\"%s\" in %s", mark->value, mark->name);
}

const char *
terms_breach(const struct terms *terms, enum idem_problem_code code, const struct reply *refusal)
{
	const struct answer *answer = &terms->answers[code];
	const char *wanted = NULL;

	if (terms->name == NULL || terms->events)
		return NULL;
	if (refusal->status != answer->status)
		wanted = pool_printf("%u", answer->status);
	else if (answer->text != NULL)
		wanted = missing_part(answer->text, &refusal->fields);
	return wanted != NULL ? pool_printf("the contract %s requires %s", terms->name, wanted) : NULL;
}
