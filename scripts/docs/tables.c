/* Prints the tables from which the reference is made: one JSON object for each row, with the name of its
 * table. */
#include <stdio.h>
#include <stdlib.h>

#include <jansson.h>

#include <idem/problem.h>

#include "contracts/contracts.h"
#include "src/admin/causes.h"
#include "src/base/bytes.h"
#include "src/host/terms.h"
#include "src/http/noise.h"
#include "src/http/result.h"
#include "src/http/settings.h"

static const char *const host_names[] = {"module", "serve", "adapter", "node", "job"}; /* by their bits */

static void
require(bool holds)
{
	if (holds)
		return;
	perror("cannot print the tables");
	exit(EXIT_FAILURE);
}

static void
print_row(const char *table, json_t *row)
{
	require(json_object_set_new(row, "table", json_string(table)) == 0 &&
	        json_dumpf(row, stdout, 0) == 0 && putchar('\n') != EOF);
	json_decref(row);
}

/* The words end with NULL, and may be NULL. */
static json_t *
list_words(const char *const *words)
{
	json_t *list = json_array();

	for (; words != NULL && *words != NULL; words++)
		require(json_array_append_new(list, json_string(*words)) == 0);
	return list;
}

static json_t *
list_hosts(unsigned hosts)
{
	json_t *list = json_array();

	for (unsigned bit = 0; bit < sizeof host_names / sizeof *host_names; bit++)
		if ((hosts >> bit & 1) != 0)
			require(json_array_append_new(list, json_string(host_names[bit])) == 0);
	return list;
}

/* Returns, for each of these hosts, its default or null. */
static json_t *
list_defaults(unsigned hosts, const char *name)
{
	json_t *all = json_object();

	for (unsigned bit = 0; bit < sizeof host_names / sizeof *host_names; bit++)
		if ((hosts >> bit & 1) != 0)
			require(json_object_set_new(all, host_names[bit],
			                            json_pack("s?", idem_default_find(1U << bit, name))) ==
			        0);
	return all;
}

static void
print_settings(void)
{
	static const char *const types[] = {
		[IDEM_SETTING_FLAG] = "flag", [IDEM_SETTING_CHOICE] = "choice", [IDEM_SETTING_TIME] = "time",
		[IDEM_SETTING_SIZE] = "size", [IDEM_SETTING_NUMBER] = "number", [IDEM_SETTING_TEXT] = "text",
		[IDEM_SETTING_LIST] = "list",
	};

	/* Skip the first row, "defaults", which has no effect. */
	for (const struct idem_setting *row = idem_setting_rows + 1; row->name != NULL; row++)
		print_row("settings",
		          json_pack("{ss ss so ss? ss? so so ss? sb ss ss?}", "name", row->name, "type",
		                    types[row->type], "words", list_words(row->words), "min", row->min, "max",
		                    row->max, "defaults", list_defaults(row->hosts, row->name), "unnamed_in",
		                    list_hosts(row->unnamed_in), "in_adapter", row->in_adapter,
		                    "has_directive", row->has_directive, "text", row->text, "node_text",
		                    row->node_text));
}

/* Returns the cure as the user of idem.conf gets it, or NULL if a gateway never gives the warning. */
static json_t *
word_for_file(enum idem_warning warning)
{
	const struct idem_warning_row *row = &idem_warnings[warning];
	struct idem_wording words;

	if (row->gateway == NULL)
		return NULL;
	idem_warning_word(warning, IDEM_HOST_SERVE, idem_bytes_of(row->subject != NULL ? "" : "…"),
	                  (struct idem_bytes){0}, &words);
	return json_string(words.cure);
}

static json_t *
spell_for_node(const char *text)
{
	char spelled[IDEM_MESSAGE_SIZE];

	if (text == NULL)
		return NULL;
	idem_language_spell(IDEM_LANGUAGE_NODE, text, spelled, sizeof spelled);
	return json_string(spelled);
}

/* A text that is not set is left out. */
static void
print_warnings(void)
{
	for (const struct idem_warning_row *row = idem_warnings; row < idem_warnings + IDEM_WARN_COUNT; row++)
		print_row("warnings",
		          json_pack("{ss ss ss ss sb ss* ss* so* ss* ss* ss* so* ss* ss* so*}", "name",
		                    row->name, "code", row->code, "harm", idem_harm_names[row->harm],
		                    "cured_by", row->cured_by, "is_listed", row->is_listed, "node_code",
		                    row->node_code, "lead", row->lead, "cause", spell_for_node(row->cause),
		                    "subject", row->subject, "detail", row->detail, "gateway", row->gateway,
		                    "node", spell_for_node(row->node), "adapter", row->adapter, "embedded",
		                    row->embedded, "file",
		                    word_for_file((enum idem_warning)(row - idem_warnings))));
}

static void
print_node_contracts(void)
{
	for (const struct contract *contract = idem_contracts; contract->name != NULL; contract++) {
		struct idem_settings settings;
		struct idem_option_fault fault;
		struct idem_terms *terms;
		int rc;

		idem_settings_init(&settings, IDEM_HOST_NODE);
		settings.contract = idem_bytes_of(contract->name);
		settings.computes_key = true; /* a checkout needs some key */
		rc = idem_terms_read(&settings, &fault, &terms);
		require(rc != IDEM_E_NOMEM);
		if (rc != IDEM_OK)
			continue;
		idem_terms_free(terms);
		print_row("node_contracts", json_pack("{ss}", "name", contract->name));
	}
}

static void
print_metrics(void)
{
#define METRIC(name, type, unit, of, labels, help, ...)                                                      \
	print_row("metrics", json_pack("{ss ss ss ss ss}", "name", name, "type", type, "of", #of, "labels",  \
	                               labels, "help", help));
#include "nginx/status/metrics.def"
#undef METRIC
}

int
main(void)
{
	print_settings();
	for (const char *const *name = idem_result_names; *name != NULL; name++)
		print_row("results", json_pack("{ss}", "name", *name));
	print_warnings();
	print_node_contracts();
	print_metrics();
	print_row("noise", json_pack("{so so}", "headers", list_words(idem_noise_fields), "cookies",
	                             list_words(idem_noise_cookies)));
	for (unsigned code = 0; code < IDEM_PROBLEM_COUNT; code++)
		print_row("problems",
		          json_pack("{ss si ss}", "name", idem_problem_name(code), "status",
		                    idem_problem_status(code), "title", idem_problem_title(code)));
	for (const struct idem_cause *row = idem_causes; row->name != NULL; row++)
		print_row("causes",
		          json_pack("{ss ss ss ss ss}", "name", row->name, "meaning", row->advice.meaning,
		                    "risk", row->advice.risk, "cure", row->advice.cure, "file",
		                    idem_cause_explain_for(IDEM_HOST_SERVE, row->name).cure));
	require(fflush(stdout) == 0);
	return EXIT_SUCCESS;
}
