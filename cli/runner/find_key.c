/* Finds a key by its label, if the command was given no scope and the empty scope does not have the key. */
#include "runner/find_key.h"
#include "base/utf8.h"

#include <stdlib.h>
#include <string.h>

#include "admin/describe.h"
#include "http/rules.h"
#include "io/message.h"
#include "io/secrets.h"
#include "io/words.h"

#define LISTED_MAX 10

struct candidate {
	struct idem_id id;
	const char *state;
	char label[IDEM_LABEL_MAX + 1], caller[IDEM_CALLER_MAX + 1];
};

struct search {
	const char *word;
	struct candidate found[LISTED_MAX];
	size_t count;
	bool has_more;
	bool lacks_key; /* a label cannot be decrypted */
};

/*
 * Copies the text, with "?" for each unprintable character.  Labels and callers' names come from clients, and
 * could otherwise send control codes to the terminal.
 */
static void
copy_printable(struct idem_bytes bytes, char *text, size_t size)
{
	size_t len = idem_utf8_copy(bytes, text, size - 1);

	text[idem_utf8_mask(text, len)] = '\0';
}

static bool
collect(void *data, const struct idem_id *id, const struct idem_cell *cell)
{
	struct search *search = data;
	struct candidate *candidate;

	if (idem_cell_hides_label(cell)) {
		search->lacks_key = true;
		return false;
	}
	if (!idem_label_has_word(idem_cell_label(cell), search->word))
		return true;
	/* A scan may bring one key twice. */
	for (size_t i = 0; i < search->count; i++)
		if (memcmp(id, &search->found[i].id, sizeof *id) == 0)
			return true;
	if (search->count == LISTED_MAX) {
		search->has_more = true;
		return false;
	}
	candidate = &search->found[search->count++];
	candidate->id = *id;
	candidate->state = idem_cell_state(cell);
	copy_printable(idem_cell_label(cell), candidate->label, sizeof candidate->label);
	copy_printable(idem_cell_clues(cell).caller, candidate->caller, sizeof candidate->caller);
	return true;
}

/* ---- the command for one key ---- */

/* Tells whether this argument holds KEY or a part of it, as "--part=TEXT" does. */
static bool
holds_key(const struct idem_key_name *key, const char *argument)
{
	const char *equals = strchr(argument, '=');

	for (size_t i = 0; i < key->part_count; i++)
		if (key->parts[i].data == argument || (equals != NULL && key->parts[i].data == equals + 1))
			return true;
	return key->text == argument;
}

/* Tells whether put_command() leaves out this argument, because --id replaces it. */
static bool
is_replaced(const struct context *context, int number)
{
	const struct idem_key_name *key = &context->arguments.key;
	const char *argument = context->argv[number];

	if (holds_key(key, argument) || strcmp(argument, "--") == 0)
		return true;
	/* If the next argument is a part of the key, this one is the option "--part". */
	for (size_t i = 0; i < key->part_count; i++)
		if (key->parts[i].data == context->argv[number + 1])
			return true;
	return false;
}

/*
 * Prints the command as it was typed, but with --id in place of the key.  The filter on stderr masks the
 * store's password.
 */
static bool
put_command(const struct context *context, const char *id)
{
	char *word = NULL;
	bool good = true;

	(void)fprintf(stderr, "    idem %s", context->command->name);
	for (int i = 1; good && i < context->argc; i++) {
		const char *argument = context->argv[i];

		if (is_replaced(context, i))
			continue;
		/*
		 * Mask the argument here if it has a secret and an apostrophe.  Shell quoting would change
		 * the text, so secrets_filter() would no longer recognize the secret on stderr.
		 */
		if (strchr(argument, '\'') != NULL && secrets_are_in(argument))
			argument = "***";
		good = set_shell_word(&word, "%s", argument);
		if (good)
			(void)fprintf(stderr, " %s", word);
	}
	free(word);
	if (good)
		(void)fprintf(stderr, " --id %s\n", id);
	return good;
}

static int
list_candidates(const struct context *context, const struct search *search)
{
	char id[IDEM_ID_TEXT_LEN];

	if (search->count > 1)
		say("several keys have that label, perhaps of different callers, or because a retry had "
		    "another scope: pass --scope-file, or run the command shown below for the key that you "
		    "mean");
	else
		say("one key has that label, but it may belong to another caller or namespace: pass "
		    "--scope-file, or run the command below if it shows the key that you mean");
	for (const struct candidate *each = search->found; each < search->found + search->count; each++) {
		idem_id_text(&each->id, id);
		(void)fprintf(stderr, "  %s: %s%s%s\n", each->state, each->label,
		              each->caller[0] != '\0' ? ", caller " : "", each->caller);
		if (!put_command(context, id))
			return EXIT_STORE;
	}
	say("%s\"idem list --label KEY\" lists them all, and \"idem get --id ID\" shows one",
	    search->has_more ? "there are more: " : "");
	return EXIT_NO;
}

/* ---- the search ---- */

/* The search has found exactly one key with KEY in its label.  Tells whether the command may use that key. */
static bool
may_use(const struct arguments *arguments, enum find_purpose purpose)
{
	const char *key = arguments->key.text;

	if (purpose == FIND_TO_SHOW)
		return true;
	/*
	 * The search ignores the namespace and --part.  If the user gave either, the key found may be wrong.
	 */
	if (arguments->key_space != NULL || arguments->key.part_count > 0)
		return false;
	/*
	 * Without a confirmation, accept only a random key.  A key such as "order-1" may be another caller's.
	 */
	return purpose == FIND_TO_ASK || idem_http_is_random((struct idem_bytes){key, strlen(key)});
}

int
find_key_by_label(struct context *context, enum find_purpose purpose)
{
	const struct arguments *arguments = &context->arguments;
	struct search search = {.word = arguments->key.text};
	struct idem_io io;
	bool absent;
	int rc;

	if (arguments->is_id || arguments->scope != NULL || arguments->scope_file != NULL)
		return EXIT_DONE;
	rc = client_look(&context->client, &context->id, false, &io);
	absent = rc == IDEM_OK && io.seen.state == IDEM_ABSENT;
	client_forget(&context->client, &io);
	context->client.scans_labels = true;
	context->client.skips_pins = true;
	if (absent)
		rc = client_scan(&context->client, "searched", collect, &search);
	if (rc != IDEM_OK)
		return client_complain(&context->client, rc);
	if (search.lacks_key) {
		say("the key cannot be searched for, because a label cannot be decrypted: add the gateways' "
		    "key_file to the store's URI, or pass --scope-file or --id");
		return EXIT_STORE;
	}
	if (search.count == 0)
		return EXIT_DONE;
	if (search.count > 1 || !may_use(arguments, purpose))
		return list_candidates(context, &search);
	context->id = search.found[0].id;
	if (purpose == FIND_TO_ASK && search.found[0].caller[0] != '\0')
		say("the key was found by its label, and belongs to the caller %s", search.found[0].caller);
	else if (purpose == FIND_TO_ASK)
		say("the key was found by its label, so make sure that it belongs to the caller that you "
		    "mean");
	return EXIT_DONE;
}
