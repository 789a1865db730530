/* Lists the lines in which two configurations differ. */
#include "serve/compare.h"

#include <stdlib.h>
#include <string.h>

#include "io/text.h"
#include "stores/address.h"

#define LINES_NAMED 3

/* Converts "NAME=VALUE" from serve->shown to a line of idem.conf, and adds that line to the list. */
static bool
add_line(struct words *lines, const char *option)
{
	int len = (int)strcspn(option, "=");
	const char *value = option + len + 1;
	char *plain = NULL;
	bool good = strncmp(option, "set=", strlen("set=")) != 0 || plain_spell(value, &plain);

	good = good && (plain != NULL ? words_add(lines, "%s", plain)
	                              : words_add(lines, "%.*s %s", len, option, value));
	free(plain);
	return good;
}

/*
 * Lists the options that "all" has and "others" lacks.  It skips the path of the configuration file, which is
 * not a setting, and changes with each update in Kubernetes.
 */
static bool
list_missing(const struct serve *all, const struct serve *others, struct words *lines)
{
	struct lookup present = {0};
	bool good = lookup_add_words(&present, &others->given);

	for (size_t i = 0; good && i < all->given.count; i++) {
		const char *option = all->given.all[i];

		if (lookup_get(&present, option, strlen(option)) == NULL &&
		    strncmp(option, "config=", strlen("config=")) != 0)
			good = strcmp(all->shown.all[i], "store=" WITHHELD) == 0
			               ? words_add(lines, "store %s " WITHHELD,
			                           PUBLIC_ADDRESS(option + strlen("store=")))
			               : add_line(lines, all->shown.all[i]);
	}
	lookup_free(&present);
	return good;
}

bool
serve_compare(const struct serve *running, const struct serve *next, uint64_t changed_ago_ms,
              struct comparison *ret_comparison)
{
	*ret_comparison = (struct comparison){0};
	if (!list_missing(running, next, &ret_comparison->removed) ||
	    !list_missing(next, running, &ret_comparison->added))
		return false;
	return ret_comparison->removed.count + ret_comparison->added.count == 0 ||
	       serve_find_risks(running, next, changed_ago_ms, ret_comparison);
}

void
comparison_free(struct comparison *comparison)
{
	words_free(&comparison->removed);
	words_free(&comparison->added);
	words_free(&comparison->risks);
	words_free(&comparison->cures);
}

static bool
append_lines(char **text, const char *before, const struct words *lines)
{
	bool good = true;

	for (size_t i = 0; good && i < lines->count && i < LINES_NAMED; i++)
		good = set_text(text, "%s%s\"%s\"", *text, i == 0 ? before : ", ", lines->all[i]);
	return good && (lines->count <= LINES_NAMED ||
	                set_text(text, "%s and %zu more", *text, lines->count - LINES_NAMED));
}

bool
comparison_sum_up(const struct comparison *comparison, char **text)
{
	return set_text(text, "%s", "") && append_lines(text, "it still has ", &comparison->removed) &&
	       append_lines(text, comparison->removed.count > 0 ? ", and lacks " : "it lacks ",
	                    &comparison->added);
}
