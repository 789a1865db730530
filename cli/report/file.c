/*
 * Reads the gateway's file, and compares it with logged options.
 *
 * The file's options go through serve_describe(), as the logged ones did, so secrets are withheld on both
 * sides.  Nothing here needs a running gateway, its nginx or its store.
 */
#include "report/file.h"

#include <stdlib.h>

#include "io/pool.h"
#include "io/text.h"
#include "report/entry.h"
#include "report/secrets.h"

/*
 * A gateway resolves these paths relative to its configuration file, so their directory depends on where that
 * file is.
 */
#define PATH_OPTIONS                                                                                         \
	"log-file log-secret-file store-file set-file admin-token-file admin-tls admin-tls-key tls-cert "    \
	"tls-key upstream-ca jwks-ca module"

static bool
put_value(struct serve *serve, const char *name, const char *value)
{
	const struct setting *setting = serve_find_setting(name);

	if (setting == NULL)
		return true;
	if (setting->arity == ONE)
		return set_text(serve_member(serve, setting), "%s", value);
	return words_add(serve_member(serve, setting), "%s", value);
}

/*
 * Applies a logged option to serve.  Skips a value that the log withholds entirely, unless it is the store.
 * Also skips the upstream, on which no comparison depends.
 */
static bool
put_option(struct serve *serve, const struct serve_option *option)
{
	const char *name = option->name, *value = masks_as_text(option->value);
	const char *contract = serve_find_contract_name(value);

	if (!words_add(&serve->given, "%s=%s", name, option->value) ||
	    !words_add(&serve->shown, "%s=%s", name, option->value))
		return false;
	if (is(name, "store-file"))
		return put_value(serve, "store", value);
	if (is(name, "contract"))
		return words_add(&serve->sets, "%.*scontract=%s", (int)(contract - value), value, contract);
	if (is(name, "upstream") || (is(option->value, WITHHELD) && !is(name, "store")))
		return true;
	return put_value(serve, name, value);
}

/* Fills *serve from the options, and adds only the defaults that plan_make() and serve_compare() need. */
static bool
make_serve(const struct options *options, struct serve *serve)
{
	bool good = put_value(serve, "upstream", "http://api") && put_value(serve, "observe", "off");

	for (const struct serve_option *each = options->first; good && each != NULL; each = each->next)
		good = put_option(serve, each);
	if (good && serve->store == NULL)
		good = set_text(&serve->store, "lmdb:default/%s",
		                serve->store_name != NULL ? serve->store_name : "");
	if (good && !options_set_anywhere(options, "guard"))
		good = put_value(serve, "guard", "/");
	return good && serve_translate(serve);
}

static const char *
name_without_directory(const char *path)
{
	return strrchr(path, '/') != NULL ? strrchr(path, '/') + 1 : path;
}

static void
take_logged_directories(struct options *options, const struct options *logged)
{
	for (struct serve_option *each = options->first; each != NULL; each = each->next) {
		if (!names_have(PATH_OPTIONS, each->name) || options_have(logged, each))
			continue;
		for (const struct serve_option *old = logged->first; old != NULL; old = old->next)
			if (is(old->name, each->name) &&
			    is(name_without_directory(old->value), name_without_directory(each->value)))
				each->value = old->value;
	}
}

/*
 * Reads the configuration file into *options.  Also copies the logged options that come before "config".
 * They are the gateway's flags and environment variables, which override the file.
 */
static bool
read_options(const char *path, const struct options *logged, struct options *options)
{
	struct serve serve = {0};
	bool good = true;

	for (const struct serve_option *each = logged->first; good && !is(each->name, "config");
	     each = each->next)
		good = put_value(&serve, each->name, each->value);
	good = good && serve_read_file(path, &serve);
	if (serve.store_file != NULL) {
		free(serve.store);
		serve.store = NULL;
	}
	serve.has_api_words = false; /* keeps serve_describe() from adding the option "config" */
	good = good && serve_describe(&serve) && options_read_logged(options, serve.description);
	serve_free(&serve);
	take_logged_directories(options, logged);
	return good;
}

bool
file_is_marked_in(const struct options *logged)
{
	for (const struct serve_option *each = logged->first; each != NULL; each = each->next)
		if (is(each->name, "config"))
			return each->next != NULL;
	return false;
}

const struct file *
file_read(const char *path, const struct options *logged)
{
	struct file *file = pool_alloc(sizeof *file);

	file->path = path;
	if (read_options(path, logged, &file->options) && make_serve(&file->options, &file->serve) &&
	    plan_make(&file->plan, &file->serve))
		return file;
	plan_free(&file->plan);
	serve_free(&file->serve);
	return NULL;
}

bool
file_compare(const struct file *file, const struct options *logged, struct comparison *ret_comparison)
{
	struct serve running = {0};
	bool good;

	*ret_comparison = (struct comparison){0};
	good = make_serve(logged, &running) &&
	       serve_compare(&running, &file->serve, UINT64_MAX, ret_comparison);
	serve_free(&running);
	return good;
}

const char *
file_find_key_demand(const struct file *file, const char *method, const char *path)
{
	struct block block = plan_match(&file->plan, method, masks_as_text(without_secrets(path)));
	char *methods = NULL, *required = NULL;
	bool demands;

	if (!plan_get_value(&block, "idempotency_methods", serve_find_default("methods"), &methods) ||
	    !plan_get_value(&block, "idempotency_required", "on", &required))
		exit_without_memory();
	demands = block.guarded && names_have(methods, method) && is(required, "on") &&
	          !plan_stops_double_submits(&block);
	free(methods);
	free(required);
	if (!demands)
		return NULL;
	return block.line != NULL ? restore_masks(block.line->name) : path;
}
