/* Which of the keys of a store. */
#define _GNU_SOURCE /* memmem() */
#include "client/filter.h"

#include <string.h>

#include "io/message.h"
#include "io/progress.h"
#include "io/show.h"

enum { OPTION_STATE = 768, OPTION_OLDER, OPTION_PREFIX, OPTION_SCOPE_FILE, OPTION_LABEL };

static void
take_prefix(struct filter *filter, const char *text, struct argp_state *state)
{
	if (!read_hex(text, filter->prefix, sizeof filter->prefix, &filter->prefix_len) ||
	    filter->prefix_len == 0)
		argp_error(
			state,
			"--prefix: \"%s\" is no beginning of an id: an even number of hexadecimal digits is",
			text);
}

static void
take_state(struct filter *filter, const char *text, struct argp_state *state)
{
	if (strcmp(text, "running") != 0 && strcmp(text, "done") != 0 && strcmp(text, "in_doubt") != 0)
		argp_error(state, "--state: \"%s\" is none of running, done and in_doubt", text);
	filter->state = text;
}

static void
take_scope(struct filter *filter, struct argp_state *state)
{
	if (filter->scope.scope == NULL && filter->scope.scope_file == NULL)
		return;
	if (filter->prefix_len > 0)
		argp_error(state, "--scope and --prefix say the same twice: give one of them");
	if (filter->scope.scope == NULL)
		filter->scope.scope = "";
	if (!scope_id(&filter->scope, filter->prefix))
		argp_failure(state, EXIT_USAGE, 0, "the scope cannot be read");
	filter->prefix_len = IDEM_ID_LEN / 2;
}

static error_t
parse(int key, char *argument, struct argp_state *state)
{
	struct filter *filter = state->input;

	switch (key) {
	case OPTION_STATE:
		take_state(filter, argument, state);
		break;
	case OPTION_OLDER:
		if (!read_time(argument, &filter->older_ms))
			argp_error(state, "--older: \"%s\" is no time, as 90s, 15m, 24h or 7d are", argument);
		break;
	case OPTION_PREFIX:
		take_prefix(filter, argument, state);
		break;
	case 'c':
		filter->scope.scope = argument;
		break;
	case OPTION_LABEL:
		filter->label = argument;
		break;
	case OPTION_SCOPE_FILE:
		filter->scope.scope_file = argument;
		break;
	case ARGP_KEY_END:
		take_scope(filter, state);
		return 0;
	default:
		return ARGP_ERR_UNKNOWN;
	}
	filter->given = true;
	return 0;
}

static const struct argp_option options[] = {
	{NULL, 0, NULL, 0, "Which keys:", 2},
	{"state", OPTION_STATE, "STATE", 0, "Only those: running, done, or in_doubt", 2},
	{"older", OPTION_OLDER, "TIME", 0,
         "Only those that have not changed for so long, as 90s, 15m, 24h or 7d", 2},
	{"scope", 'c', "TEXT", 0, "Only those of that scope (by default, an Authorization field)", 2},
	{"scope-file", OPTION_SCOPE_FILE, "FILE", 0,
         "The scope is in that file; \"-\": it comes on standard input", 2},
	{"prefix", OPTION_PREFIX, "HEX", 0,
         "Only those whose ids begin so; the first 32 digits are the scope's", 2},
	{"label", OPTION_LABEL, "TEXT", 0, "Only those whose label has that in it", 2},
	{0},
};

const struct argp filter_argp = {.options = options, .parser = parse};

/* An encrypted label matches nothing, not even the word that stands in its place. */
static bool
label_has(const struct idem_cell *cell, const char *text)
{
	static bool told;
	struct idem_bytes label = show_label(cell);

	if (label.len != strlen(IDEM_LABEL_ENCRYPTED) ||
	    memcmp(label.data, IDEM_LABEL_ENCRYPTED, label.len) != 0)
		return memmem(label.data, label.len, text, strlen(text)) != NULL;
	if (!told)
		say("--label: keys whose labels are encrypted are left out; select them by --scope, --state "
		    "or --older");
	told = true;
	return false;
}

bool
filter_takes(const struct filter *filter, const struct idem_id *id, const struct idem_cell *cell)
{
	return memcmp(id->b, filter->prefix, filter->prefix_len) == 0 && cell->age_ms >= filter->older_ms &&
	       (filter->state == NULL || strcmp(filter->state, show_state(cell)) == 0) &&
	       (filter->label == NULL || label_has(cell, filter->label));
}

struct total {
	const struct filter *filter;
	uint64_t count;
};

static bool
count_one(void *data, const struct idem_id *id, const struct idem_cell *cell)
{
	struct total *total = data;

	total->count += filter_takes(total->filter, id, cell);
	return true;
}

int
filter_count(const struct filter *filter, struct client *client, uint64_t *ret_count)
{
	struct total total = {.filter = filter};
	int rc = progress_is_watched() ? client_scan(client, "counted", count_one, &total) : IDEM_OK;

	if (rc != IDEM_OK)
		client_complain(client, rc);
	else
		client->unreadable = 0; /* who counts does not miss them yet */
	*ret_count = total.count;
	return rc;
}
