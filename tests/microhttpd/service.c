/*
 * A scripted service behind the adapter: service MODE PORT STORE [NAME=VALUE ...].  It says "ready" when it
 * listens, and ends when its input does.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "daemon.h"
#include "differential.h"
#include "script.h"

static const char *hidden[] = {NULL, NULL};
static const char *methods[] = {NULL, NULL};

static void
report(void *cls, const char *sentence)
{
	(void)cls;
	(void)fprintf(stderr, "report: %s\n", sentence);
}

static void
report_and_stall(void *cls, const char *sentence)
{
	report(cls, sentence);
	(void)pause();
}

static struct MHD_Response *log_in;

/* The account is what a service made of its caller's credentials.  NULL: they have expired. */
static const char *
find_user(struct MHD_Connection *connection)
{
	const char *account = MHD_lookup_connection_value(connection, MHD_HEADER_KIND, "X-Account");

	if (account == NULL)
		return "";
	return strcmp(account, "expired") != 0 ? account : NULL;
}

/* docs/c.md quotes it. */
static bool
scope(void *cls, struct MHD_Connection *connection, struct idem_bytes *id)
{
	const char *user = find_user(connection); /* outlives this call */

	(void)cls;
	if (user != NULL && strcmp(user, "nobody-knows") == 0)
		return false;
	if (user == NULL)
		return MHD_queue_response(connection, 401, log_in) == MHD_YES;
	*id = (struct idem_bytes){user, strlen(user)};
	return true;
}

static uint16_t unknown;
static const struct idem_judge_rules own_rules = {.unknown = {&unknown, 1}}, *rules;

static bool
name_member(struct idem_body_rules *body_rules, bool is_only, const char *text)
{
	static struct idem_pointer *member;

	*body_rules = (struct idem_body_rules){.mode = IDEM_BODY_JSON,
	                                       .ignore = &member,
	                                       .ignore_count = !is_only,
	                                       .only = &member,
	                                       .only_count = is_only,
	                                       .json_max = 1 << 20};
	return idem_pointer_parse((struct idem_bytes){text, strlen(text)}, &member) == IDEM_OK;
}

static bool
set(struct idem_options *options, struct idem_mhd_settings *settings, const char *name, const char *value)
{
	static size_t named;
	uint64_t n = strtoull(value, NULL, 10);

	if (strcmp(name, "lease_ms") == 0)
		options->lease_ms = n;
	else if (strcmp(name, "ttl_ms") == 0)
		options->ttl_ms = n;
	else if (strcmp(name, "key_field") == 0)
		settings->key_field = value;
	else if (strcmp(name, "retry") == 0)
		options->retry_in_doubt = n != 0;
	else if (strcmp(name, "wait_ms") == 0)
		settings->wait_ms = n;
	else if (strcmp(name, "retry_after_ms") == 0)
		settings->retry_after_ms = n;
	else if (strcmp(name, "conflict") == 0)
		settings->conflict_status = (unsigned)n;
	else if (strcmp(name, "required") == 0)
		settings->required = n != 0;
	else if (strcmp(name, "scope_required") == 0)
		settings->scope_required = n != 0;
	else if (strcmp(name, "account") == 0)
		settings->scope = scope;
	else if (strcmp(name, "strict") == 0)
		settings->key_rules.syntax = IDEM_KEY_STRICT;
	else if (strcmp(name, "pass") == 0)
		settings->pass_store_errors = n != 0;
	else if (strcmp(name, "max_request") == 0)
		settings->max_request = n;
	else if (strcmp(name, "max_response") == 0)
		settings->max_response = n;
	else if (strcmp(name, "docs_url") == 0)
		settings->docs_url = value;
	else if (strcmp(name, "label") == 0)
		settings->label = n != 0;
	else if (strcmp(name, "rules") == 0)
		rules = &idem_judge_rules_default;
	else if (strcmp(name, "unknown") == 0)
		unknown = (uint16_t)n, rules = &own_rules;
	else if (strcmp(name, "trust") == 0)
		daemon_trust = (int)n;
	else if (strcmp(name, "hide") == 0)
		hidden[0] = value, settings->hide_fields = hidden;
	else if (strcmp(name, "ask") == 0)
		settings->ask = script_ask, settings->ask_cls = (void *)(uintptr_t)value;
	else if (strcmp(name, "files") == 0)
		return differential_use(settings, value);
	else if (strcmp(name, "method") == 0)
		methods[0] = value, settings->methods = methods;
	else if (strcmp(name, "json") == 0)
		settings->body_rules = (struct idem_body_rules){.mode = IDEM_BODY_JSON, .json_max = n << 20};
	else if (strcmp(name, "ignore") == 0 || strcmp(name, "only") == 0)
		return name_member(&settings->body_rules, name[0] == 'o', value);
	else if (strcmp(name, "stall") == 0)
		settings->report = report_and_stall;
	else if (strcmp(name, "mute") == 0)
		options->report = settings->report = NULL;
	else if (named + 2 < sizeof daemon_settings / sizeof *daemon_settings)
		daemon_settings[named++] = name, daemon_settings[named++] = value;
	else
		return false;
	return true;
}

int
main(int argc, char **argv)
{
	struct idem_options options = {.report = report};
	struct idem_mhd_settings settings;
	struct daemon daemon;
	struct idem *idem;
	char why[512], byte;

	log_in = MHD_create_response_from_buffer(0, NULL, MHD_RESPMEM_PERSISTENT);
	idem_mhd_settings_init(&settings);
	settings.handler = script_handle;
	settings.handler_cls = &settings;
	settings.completed = script_completed;
	settings.report = report;
	for (int i = 4; i < argc; i++) {
		char *value = strchr(argv[i], '=');

		if (value == NULL)
			return 2;
		*value++ = '\0';
		if (!set(&options, &settings, argv[i], value))
			return 2;
	}
	if (argc < 4 || idem_open(argv[3], &options, &idem, why, sizeof why) != IDEM_OK)
		return 2;
	if (!daemon_start(&daemon, argv[1], (uint16_t)atoi(argv[2]), idem, &settings, rules))
		return 1;
	printf("ready\n");
	(void)fflush(stdout);
	while (read(STDIN_FILENO, &byte, 1) > 0)
		;
	return daemon_stop(&daemon) && script_open_requests() == 0 ? 0 : 1;
}
