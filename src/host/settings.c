/* Reads settings by name, and checks their values. */
#include "settings.h"

#include <inttypes.h>
#include <stdio.h>

#include <idem/open.h>

#include "../base/units.h"
#include "../http/fields.h"
#include "../http/redirect.h"

enum type { CHOICE, TIME, SIZE, CODES, TEXT };

struct option {
	const char *name;
	size_t offset;
	enum type type;
	const char *const *words;                /* of a CHOICE */
	const char *min, *max;                   /* of a TIME or a SIZE */
	bool (*accepts)(struct idem_bytes text); /* of a TEXT */
	const char *expected;                    /* likewise */
	bool is_for_adapter;                     /* which has members for most of the others */
};

static bool
is_header_name(struct idem_bytes name)
{
	return idem_http_is_valid_field((struct idem_field){.name = name});
}

static bool
are_header_names(struct idem_bytes list)
{
	for (size_t count = 0; list.len > 0; count++)
		if (count == IDEM_HIDDEN_MAX || !is_header_name(idem_bytes_split(&list, ' ')))
			return false;
	return true;
}

/* Safe methods need no key, and a HEAD or a tunnel has no body to keep. */
static bool
is_method(struct idem_bytes name)
{
	const char *text = name.data;

	for (size_t i = 0; i < name.len; i++)
		if (text[i] != '-' && (text[i] < 'A' || text[i] > 'Z'))
			return false;
	return name.len > 0 && !idem_bytes_is(name, "HEAD") && !idem_bytes_is(name, "OPTIONS") &&
	       !idem_bytes_is(name, "TRACE") && !idem_bytes_is(name, "CONNECT");
}

static bool
are_methods(struct idem_bytes list)
{
	for (;;) {
		struct idem_bytes word = idem_bytes_split(&list, ' ');

		if (list.len == 0)
			return is_method(word);
		if (!is_method(word) && !idem_bytes_is(word, "optional"))
			return false;
	}
}

/* It stands between "<" and ">" in a Link field, and gets a fragment. */
static bool
is_docs_url(struct idem_bytes url)
{
	const char *text = url.data;
	struct idem_bytes rest = url, scheme = idem_bytes_split(&rest, ':');

	for (size_t i = 0; i < url.len; i++)
		if (text[i] <= ' ' || text[i] > '~' || strchr("\"#<>", text[i]) != NULL)
			return false;
	return (idem_bytes_is(scheme, "http") || idem_bytes_is(scheme, "https")) &&
	       idem_bytes_is(idem_bytes_take(&rest, 2), "//") && rest.len > 0 &&
	       url.len <= IDEM_PROBLEM_URL_MAX;
}

#define AT(member) offsetof(struct idem_settings, member)
#define ONE_OF(...) CHOICE, .words = ((const char *const[]){__VA_ARGS__, NULL})
#define FLAG ONE_OF("off", "on")

/* "defaults" is first, because the others depend on it. */
static const struct option options[] = {
	{"defaults", AT(level), CHOICE, .words = idem_level_names, .is_for_adapter = true},
	{"silence", AT(silenced), CODES, .is_for_adapter = true},
	{"store_checks", AT(checks_store), FLAG, .is_for_adapter = true},
	{"former_scope", AT(has_former_scope), FLAG},
	{"sources", AT(sources), TEXT, .accepts = are_header_names, .expected = "a list of words"},

	{"methods", AT(methods), TEXT, .accepts = are_methods,
         .expected = "a list of methods in upper case, without HEAD, OPTIONS, TRACE and CONNECT"},
	{"key_header", AT(key_header), TEXT, .accepts = is_header_name, .expected = "a header's name"},
	{"computed_key", AT(computes_key), FLAG},
	{"required", AT(required), FLAG},
	{"anonymous", AT(refuses_anonymous), ONE_OF("share", "refuse"), .is_for_adapter = true},
	{"new_credential", AT(pins_callers), ONE_OF("execute", "refuse"), .is_for_adapter = true},
	{"random_keys", AT(keys_are_random), ONE_OF("uuid", "all"), .is_for_adapter = true},
	{"other_host", AT(pins_hosts), ONE_OF("replay", "refuse"), .is_for_adapter = true},
	{"labels", AT(has_labels), FLAG},
	{"request_ids", AT(keeps_request_ids), ONE_OF("off", "keep"), .is_for_adapter = true},
	{"doubt_caller", AT(keeps_caller), FLAG, .is_for_adapter = true},
	{"trust", AT(trust), ONE_OF("any", "verified", "unverified", "auto")},
	{"sent_scope", AT(distrusts_sent_scopes), ONE_OF("verified", "unverified")},
	{"fingerprint_body", AT(body_mode), ONE_OF("raw", "json", "off")},

	{"ttl", AT(ttl_ms), TIME, .min = "1s", .max = "10y"},
	{"lease", AT(lease_ms), TIME, .min = "100ms", .max = "1d"},
	{"wait", AT(wait_ms), TIME, .min = "0", .max = "1h"},
	{"timeout", AT(timeout_ms), TIME, .min = "100ms", .max = "1d"},
	{"late", AT(late_ms), TIME, .min = "0", .max = "1d"},
	{"linger", AT(linger_ms), TIME, .min = "0", .max = "1d"},
	{"max_body", AT(max_body), SIZE, .min = "0", .max = "512m"},
	{"max_response", AT(max_response), SIZE, .min = "0", .max = "512m"},
	{"max_waiting", AT(max_waiting), SIZE, .min = "0", .max = "1m"},

	{"statuses", AT(has_old_statuses), ONE_OF("gateway", "0.1"), .is_for_adapter = true},
	{"in_doubt", AT(retries_doubts), ONE_OF("reject", "retry")},
	{"ask", AT(asks), FLAG},
	{"redirects", AT(keeps_redirects), ONE_OF("release", "record"), .is_for_adapter = true},
	{"login_page", AT(login_pages), TEXT, .accepts = idem_http_are_login_pages,
         .expected = IDEM_HTTP_LOGIN_PAGES_EXPECTED},
	{"ask_proof", AT(needs_explicit_proof), ONE_OF("status", "explicit")},
	{"foreign_errors", AT(keeps_foreign_errors), ONE_OF("release", "record")},
	{"local_store", AT(refuses_local_store), ONE_OF("allow", "refuse"), .is_for_adapter = true},
	{"not_executed", AT(keeps_results), ONE_OF("always", "if-thrown")},
	{"first_result", AT(returns_record), ONE_OF("original", "recorded")},
	{"transaction", AT(sends_claim), FLAG},
	{"store_error", AT(passes_store_errors), ONE_OF("fail", "pass")},

	{"retry_after", AT(retry_after_ms), TIME, .min = "1s", .max = "1d"},
	{"conflict_status", AT(conflict_is_429), ONE_OF("409", "429")},
	{"doubt_status", AT(doubt_is_5xx), ONE_OF("409", "5xx"), .is_for_adapter = true},
	{"stream", AT(streams), ONE_OF("auto", "on")},
	{"resume", AT(resumes), FLAG, .is_for_adapter = true},
	{"session_cookies", AT(hides_sessions), ONE_OF("replay", "hide"), .is_for_adapter = true},
	{"replay_coding", AT(decodes_replays), ONE_OF("recorded", "accepted"), .is_for_adapter = true},
	{"hide_headers", AT(hide_headers), TEXT, .accepts = are_header_names,
         .expected = "a list of up to 32 names of headers"},
	{"docs_url", AT(docs_url), TEXT, .accepts = is_docs_url,
         .expected = "an HTTP or HTTPS URL without a fragment"},
	{0},
};

static void *
find_member(struct idem_settings *settings, const struct option *option)
{
	return (char *)settings + option->offset;
}

/* A time needs its unit, because a bare number means seconds to a gateway and milliseconds to most programs.
 */
static bool
parse_amount(enum type type, struct idem_bytes text, uint64_t *ret_amount)
{
	int last = text.len > 0 ? idem_ascii_lower(((const char *)text.data)[text.len - 1]) : '\0';
	size_t size;

	if (type == TIME)
		return (last >= 'a' || idem_bytes_is(text, "0")) &&
		       idem_time_parse(text.data, text.len, ret_amount);
	if (!idem_size_parse(text.data, text.len - (last == 'b'), &size))
		return false;
	*ret_amount = size;
	return true;
}

static bool
read_amount(const struct option *option, struct idem_bytes text, uint64_t *ret_amount)
{
	uint64_t amount, min, max;

	if (!parse_amount(option->type, text, &amount) ||
	    !parse_amount(option->type, idem_bytes_of(option->min), &min) ||
	    !parse_amount(option->type, idem_bytes_of(option->max), &max) || amount < min || amount > max)
		return false;
	*ret_amount = amount;
	return true;
}

static bool
read_choice(const struct option *option, struct idem_bytes text, uint64_t *ret_index)
{
	for (size_t i = 0; option->words[i] != NULL; i++) {
		if (idem_bytes_is(text, option->words[i])) {
			*ret_index = i;
			return true;
		}
	}
	return false;
}

static bool
read_codes(enum idem_host host, struct idem_bytes list, struct idem_warning_set *ret_set)
{
	struct idem_warning_set set = {0};

	while (list.len > 0)
		if (!idem_warning_set_add(&set, host, idem_bytes_split(&list, ' ')))
			return false;
	*ret_set = set;
	return true;
}

static bool
read_value(struct idem_settings *settings, const struct option *option, struct idem_bytes text)
{
	void *member = find_member(settings, option);

	switch (option->type) {
	case CHOICE:
		return read_choice(option, text, member);
	case CODES:
		return read_codes(settings->host, text, member);
	case TEXT:
		if (!option->accepts(text))
			return false;
		*(struct idem_bytes *)member = text;
		return true;
	default:
		return read_amount(option, text, member);
	}
}

static void
explain(const struct option *option, enum idem_host host, char why[IDEM_EXPECTED_SIZE])
{
	const size_t size = IDEM_EXPECTED_SIZE;
	size_t len = 0;

	switch (option->type) {
	case CHOICE:
		for (size_t i = 0; option->words[i] != NULL; i++)
			len += (size_t)snprintf(why + len, size - len, "%s \"%s\"",
			                        i == 0 ? "must be" : " or", option->words[i]);
		break;
	case CODES:
		len = (size_t)snprintf(why, size, "must be a list of these codes: ");
		idem_warning_list(host, why + len, size - len);
		break;
	case TEXT:
		(void)snprintf(why, size, "must be %s", option->expected);
		break;
	default:
		(void)snprintf(why, size, "must be %s from \"%s\" to \"%s\"",
		               option->type == TIME ? "a time with its unit," : "a size", option->min,
		               option->max);
	}
}

static bool
has_option(enum idem_host host, const struct option *option)
{
	return host != IDEM_HOST_ADAPTER || option->is_for_adapter;
}

static void
list_options(enum idem_host host, char why[IDEM_EXPECTED_SIZE])
{
	size_t len = 0;

	for (const struct option *option = options; option->name != NULL && len < IDEM_EXPECTED_SIZE;
	     option++)
		if (has_option(host, option))
			len += (size_t)snprintf(why + len, IDEM_EXPECTED_SIZE - len, "%s %s",
			                        len == 0 ? "does not exist; there are" : ",", option->name);
}

void
idem_settings_init(struct idem_settings *settings, enum idem_host host)
{
	*settings = (struct idem_settings){.host = host};
	for (const struct option *option = options; option->name != NULL; option++)
		if (option->type != TEXT && option->type != CODES)
			*(uint64_t *)find_member(settings, option) = IDEM_UNSET;
}

bool
idem_settings_set(struct idem_settings *settings, struct idem_bytes name, struct idem_bytes value,
                  char ret_why[IDEM_EXPECTED_SIZE])
{
	for (const struct option *option = options; option->name != NULL; option++) {
		if (!idem_bytes_is(name, option->name) || !has_option(settings->host, option))
			continue;
		if (read_value(settings, option, value))
			return true;
		explain(option, settings->host, ret_why);
		return false;
	}
	list_options(settings->host, ret_why);
	return false;
}

void
idem_settings_complete(struct idem_settings *settings)
{
	for (const struct option *option = options; option->name != NULL; option++) {
		void *member = find_member(settings, option);
		const char *usual;

		if (option->type == CODES)
			continue;
		if (option->type == TEXT ? ((struct idem_bytes *)member)->data != NULL
		                         : *(uint64_t *)member != IDEM_UNSET)
			continue;
		if (option->type != TEXT)
			*(uint64_t *)member = 0;
		usual = idem_default_find(settings->host, (enum idem_level)settings->level, option->name);
		if (usual != NULL) /* tests/unit/test_settings.c holds that each is valid */
			(void)read_value(settings, option, idem_bytes_of(usual));
	}
}

const char *
idem_settings_show(const struct idem_settings *settings, size_t index, char buf[24],
                   struct idem_bytes *ret_value)
{
	const struct option *option = &options[index];
	const void *member = (const char *)settings + option->offset;

	if (option->name == NULL)
		return NULL;
	if (option->type == TEXT) {
		*ret_value = *(const struct idem_bytes *)member;
	} else if (option->type == CODES) {
		*ret_value = idem_bytes_of("");
	} else if (option->type == CHOICE) {
		*ret_value = idem_bytes_of(option->words[*(const uint64_t *)member]);
	} else {
		(void)snprintf(buf, 24, "%" PRIu64, *(const uint64_t *)member);
		*ret_value = idem_bytes_of(buf);
	}
	return option->name;
}
