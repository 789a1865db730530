/* Reads a line of the JSON access log, in whatever a log collector has put around it. */
#include "report/entry.h"

#include <stdlib.h>

#include "admin/values.h"
#include "formats/json.h"
#include "io/pool.h"
#include "report/table.h"

#define MEMBER(name) #name, sizeof #name - 1, offsetof(struct entry, name)

static const struct {
	const char *name;
	size_t len, offset;
} members[] = {{MEMBER(time)},        {MEMBER(client)},     {MEMBER(method)},      {MEMBER(uri)},
               {MEMBER(status)},      {MEMBER(seconds)},    {MEMBER(idempotency)}, {MEMBER(attempt)},
               {MEMBER(traceparent)}, {MEMBER(id)},         {MEMBER(label)},       {MEMBER(route)},
               {MEMBER(agent)},       {MEMBER(mode)},       {MEMBER(code)},        {MEMBER(cause)},
               {MEMBER(caller)},      {MEMBER(auth)},       {MEMBER(credential)},  {MEMBER(key)},
               {MEMBER(digest)},      {MEMBER(secret_id)},  {MEMBER(request_id)},  {MEMBER(host)},
               {MEMBER(traits)},      {MEMBER(key_header)}, {MEMBER(failure)},     {MEMBER(warnings)},
               {MEMBER(store)},       {MEMBER(gateway)},    {MEMBER(settings)},    {MEMBER(options)}};

enum { MEMBERS = sizeof members / sizeof *members };

static const char absent[] = "";

static void
set_member(struct entry *entry, size_t number, const char *text)
{
	memcpy((char *)entry + members[number].offset, &text, sizeof text);
}

static char *
terminate(const struct idem_json *json, const struct idem_json_value *value)
{
	json->text[value->at + value->len] = '\0';
	return json->text + value->at;
}

/*
 * Stores the object's members in entry.  If the object is a record of Docker, the journal, Loki or
 * CloudWatch, returns the log line inside it.
 */
static char *
take_members(const struct idem_json *json, struct entry *entry)
{
	char *inner = NULL;
	size_t next = 0; /* where to resume the search in members[], whose order the log usually follows */

	for (struct idem_json_value *at = json->values + 1; at < json->values + json->count;
	     at = idem_json_after(at + 1)) {
		const char *name = terminate(json, at);
		size_t tried = 0;

		if (!idem_json_is_scalar(at + 1) || at[1].type == IDEM_JSON_NULL)
			continue;
		for (; tried < MEMBERS && !(members[next].len == at->len && is(members[next].name, name));
		     tried++)
			next = next + 1 < MEMBERS ? next + 1 : 0;
		if (tried < MEMBERS)
			set_member(entry, next, terminate(json, at + 1));
		else if (is(name, "log") || is(name, "MESSAGE") || is(name, "line") || is(name, "message"))
			inner = terminate(json, at + 1);
	}
	return inner;
}

/* Returns the end of the labels that logcli prints before a line, such as {app="idem"}. */
static char *
skip_labels(char *at)
{
	for (bool quoted = false; *at != '\0' && (quoted || *at != '}'); at++)
		if (*at == '\\' && at[1] != '\0')
			at++;
		else
			quoted ^= *at == '"';
	return at;
}

/*
 * Returns the start of a JSON object in the line, or NULL.  Also accepts a JSON string that holds the object,
 * which the aws command prints on a line of its own.
 */
static char *
find_json(char *line)
{
	static const char member[] = "\"message\":";
	char *at = line + strspn(line, " \t");

	if (strncmp(at, member, strlen(member)) == 0)
		at += strlen(member) + strspn(at + strlen(member), " ");
	if (*at == '"')
		return at;
	/* Ignore a "{" that comes after a quote: that is a client's text, quoted in the error log. */
	at = strpbrk(at, "{\"");
	if (at != NULL && *at == '{' && at[1 + strspn(at + 1, " ")] != '"')
		at = strpbrk(skip_labels(at), "{\"");
	return at != NULL && *at == '{' ? at : NULL;
}

static char *
read_object(char *line, size_t len, struct entry *entry)
{
	char *begin, *end = line + len, *inner;
	struct idem_json json;
	int rc;

	for (size_t i = 0; i < MEMBERS; i++)
		set_member(entry, i, absent);
	*end = '\0';
	begin = find_json(line);
	if (begin == NULL)
		return NULL;
	/* Trim what may follow the JSON: a comma, a timestamp, or an escape sequence that ends a colour. */
	while (strchr(" \t\r\n\033[m,0123456789", end[-1]) != NULL)
		end--;
	*end = '\0';
	rc = idem_json_read(begin, (size_t)(end - begin), &json);
	if (rc == IDEM_E_NOMEM)
		exit_without_memory();
	if (rc != IDEM_OK)
		return NULL;
	inner = json.values->type == IDEM_JSON_STRING ? terminate(&json, json.values)
	                                              : take_members(&json, entry);
	entry->hash = is(entry->request_id, "") ? hash_bytes(0, begin, (size_t)(end - begin))
	                                        : hash_text(hash_text(0, entry->time), entry->request_id);
	free(json.values);
	return inner;
}

/* Caches the last date, because parsing is slow and most lines have the same date as the line before. */
static bool
read_time(struct entry *entry)
{
	static uint64_t last_hash, unix_ms;
	uint64_t hash = hash_text(0, entry->time);

	if (strchr(entry->time, ':') == NULL ||
	    (hash != last_hash && !idem_read_moment(entry->time, &unix_ms)))
		return false;
	last_hash = hash;
	entry->second = (uint32_t)(unix_ms / 1000);
	return unix_ms > 0 && unix_ms / 1000 <= UINT32_MAX;
}

bool
entry_read(char *line, size_t len, struct entry *entry)
{
	while ((line = read_object(line, len, entry)) != NULL && entry->idempotency == absent)
		len = strlen(line);
	entry->is_incomplete = entry->mode == absent || entry->failure == absent || entry->warnings == absent;
	entry->lacks_path = is(entry->uri, "") && !is(entry->failure, "");
	if (entry->lacks_path)
		entry->uri = "/";
	return entry->idempotency != absent && entry->uri[0] == '/' && read_time(entry);
}
