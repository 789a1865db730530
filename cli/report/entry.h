/* One line of the JSON access log. */
#ifndef IDEM_CLI_REPORT_ENTRY_H
#define IDEM_CLI_REPORT_ENTRY_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

/*
 * The texts point into the line, and are "" if absent.  Many of them come from clients, and so are untrusted.
 */
struct entry {
	const char *time, *client, *method, *uri, *status, *idempotency, *attempt, *id, *mode, *code, *route,
		*agent, *caller, *auth, *credential, *key, *digest, *cause, *secret_id, *request_id, *seconds,
		*label, *traceparent;
	const char *host, *traits, *key_header, *failure, *warnings, *store, *gateway, *settings, *options;
	uint32_t second;    /* Unix time */
	uint64_t hash;      /* equal for copies of one line */
	bool is_incomplete; /* the line lacks the member "mode", "failure" or "warnings" */
	bool lacks_path;    /* nginx could not read the request line, and uri is "/" */
};

/*
 * Parses the line in place, and also overwrites the byte after it.  Returns false if the line does not
 * describe a request.
 */
bool entry_read(char *line, size_t len, struct entry *entry);

static inline bool
is(const char *text, const char *other)
{
	return text[0] == other[0] && strcmp(text, other) == 0;
}

static inline bool
entry_has_trait(const struct entry *entry, const char *trait)
{
	return strstr(entry->traits, trait) != NULL;
}

#endif
