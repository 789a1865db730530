/* Keeps the secrets in a store's address out of messages. */
#include "address.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "../base/ascii.h"
#include "options.h"
#include "postgres/syntax.h"

/* Pointers into the text; NULL if it has no such part. */
struct parts {
	const char *body; /* after the scheme, or the whole text */
	const char *at;   /* the last "@"; NULL if it is in a file's path, or a bad port follows it */
	/* the password ends at parts.at, or at the end of the text if parts.at is NULL */
	const char *password;
	const char *equals; /* the "=" of the first secret option */
	bool is_url;        /* the body follows "://" */
};

static const char *
start_of_name(const char *text, const char *end)
{
	while (end > text &&
	       strchr("abcdefghijklmnopqrstuvwxyz0123456789_%", idem_ascii_lower(end[-1])) != NULL)
		end--;
	return end;
}

static bool
is_word(const char *text, const char *end, const char *word)
{
	return (size_t)(end - text) == strlen(word) && idem_text_ends_with(text, end, word);
}

static const char *
find_secret_option(const char *text)
{
	static const char *const endings[] = {"password", "passwd",           "pwd",
	                                      "secret",   "scram_client_key", "scram_server_key"};

	for (const char *equals = strchr(text, '='); equals != NULL; equals = strchr(equals + 1, '=')) {
		const char *name = start_of_name(text, equals), *end = equals;

		/*
		 * libpq percent-decodes option names too, so treat any option with an encoded name as secret.
		 */
		if (name > text && strchr("?&", name[-1]) != NULL &&
		    (name + strcspn(name, "%") < equals || is_word(name, equals, "pass") ||
		     is_word(name, equals, "auth")))
			return equals;
		while (end > text && end[-1] == ' ')
			end--;
		for (size_t i = 0; i < sizeof endings / sizeof *endings; i++)
			if (idem_text_ends_with(text, end, endings[i]))
				return equals;
	}
	return NULL;
}

/*
 * Returns the first port that is not a number, or NULL.  Such a port results when a shell or nginx cuts
 * "redis://user:pass;word@host" at the ";".
 */
static const char *
find_bad_port(const char *hosts)
{
	bool in_brackets = false;

	for (const char *p = hosts; strchr("/?", *p) == NULL; p++) {
		if (*p == '[' || *p == ']')
			in_brackets = *p == '[';
		else if (*p == ':' && !in_brackets &&
		         strchr(",/? \r\n\"%$", p[1 + strspn(p + 1, "0123456789")]) == NULL)
			return p + 1;
	}
	return NULL;
}

/* What follows "lmdb:", "unix:" or "http://unix:"; else NULL. */
static const char *
find_path(const char *text, const char *colon)
{
	if (idem_text_ends_with(text, colon, "lmdb") || idem_text_ends_with(text, colon, "unix"))
		return strncmp(colon, "://", 3) != 0 || colon[3] == '/' ? colon + 1 : NULL;
	if (idem_text_ends_with(text, colon, "http") || idem_text_ends_with(text, colon, "https"))
		return strncmp(colon, "://unix:", 8) == 0 ? colon + 8 : NULL;
	return NULL;
}

static bool
is_postgres(const char *text, const char *body)
{
	for (const char *const *scheme = postgres_schemes; *scheme != NULL; scheme++)
		if (idem_text_ends_with(text, body, *scheme))
			return true;
	return false;
}

static struct parts
split(const char *text)
{
	struct parts parts = {.body = text, .equals = find_secret_option(text)};
	const char *colon = strchr(text, ':'), *path = colon != NULL ? find_path(text, colon) : NULL;

	if (path != NULL) {
		parts.body = path;
	} else if (colon != NULL && strncmp(colon, "://", 3) == 0) {
		parts.body = colon + 3;
		parts.is_url = true;
	}
	parts.at = strrchr(parts.body, '@');
	colon = strchr(parts.body, ':');
	if (parts.at == NULL)
		parts.password = parts.is_url ? find_bad_port(parts.body) : NULL;
	else if (colon != NULL && colon < parts.at)
		parts.password = colon + 1;
	else if (path != NULL || text[0] == '/')
		parts.at = NULL;
	else if (parts.is_url && !is_postgres(text, parts.body) &&
	         strstr(parts.at, "?password_file=") == NULL && strstr(parts.at, "&password_file=") == NULL)
		parts.password = parts.body; /* in redis-cli, redis://PASSWORD@HOST is valid */
	/* USER@HOST:PASSWORD, HOST@USER:PASSWORD */
	if (parts.is_url && parts.at != NULL && parts.at < parts.body + strcspn(parts.body, "/?") &&
	    find_bad_port(parts.at) != NULL) {
		if (parts.password == NULL)
			parts.password = find_bad_port(parts.at);
		parts.at = NULL;
	}
	return parts;
}

struct address_secrets
idem_address_secrets(const char *text)
{
	struct parts parts = split(text);
	struct address_secrets secrets = {0};

	if (parts.password != NULL)
		secrets.password = (struct idem_bytes){parts.password,
		                                       parts.at != NULL ? (size_t)(parts.at - parts.password)
		                                                        : strlen(parts.password)};
	if (parts.equals != NULL)
		secrets.option = (struct idem_bytes){parts.equals + 1, strlen(parts.equals + 1)};
	return secrets;
}

bool
idem_address_has_secret(const char *text)
{
	struct address_secrets secrets = idem_address_secrets(text);

	return secrets.password.len > 0 || secrets.option.len > 0;
}

static void
write_public(const char *text, char buf[ADDRESS_MAX])
{
	struct parts parts = split(text);
	const char *host = parts.at != NULL ? parts.at + 1 : parts.body;
	const char *options = parts.body + strcspn(parts.body, "?"), *end = options;

	if (parts.equals != NULL && parts.equals < end)
		end = parts.equals + 1;
	if (parts.at == NULL && parts.password != NULL && parts.password < end)
		end = parts.password;
	if (end < host)
		(void)snprintf(buf, ADDRESS_MAX, "%.*s***",
		               (int)((end < parts.body ? end : parts.body) - text), text);
	else
		(void)snprintf(buf, ADDRESS_MAX, "%.*s%s%.*s%s", (int)(parts.body - text), text,
		               parts.at != NULL && !parts.is_url ? "***@" : "", (int)(end - host), host,
		               end < options ? "***" : "");
}

char *
idem_address_public(const char *text, size_t len, char buf[ADDRESS_MAX])
{
	char *copy = len == SIZE_MAX ? strdup(text) : strndup(text, len);

	write_public(copy != NULL ? copy : "***", buf);
	if (copy != NULL)
		explicit_bzero(copy, strlen(copy));
	free(copy);
	return buf;
}

bool
idem_address_is_ambiguous(const char *text)
{
	struct parts parts = split(text);

	if (parts.at == NULL)
		return parts.password != NULL;
	return idem_address_has_secret(text) && parts.at != parts.body + strcspn(parts.body, "@/?");
}

/*
 * Tells whether a password option lacks its proper separator, as in "unix:/socket&password=..." or
 * "postgres://host/db?sslmode=require;password=...".
 */
static bool
has_stray_password(const char *text, const struct parts *parts)
{
	const char *host = parts->body, *name;

	for (const char *p = host; parts->is_url && strchr("/", *p) == NULL; p++)
		if (*p == '@')
			host = p + 1;
	if (parts->equals == NULL || parts->equals < host ||
	    !idem_text_ends_with(host, parts->equals, "password"))
		return false;
	name = start_of_name(host, parts->equals);
	if (name > host && name[-1] == '&')
		return text + strcspn(text, "?") > name;
	return name != host + strcspn(host, "?") + 1;
}

const char *
idem_address_mistake(const struct uri_option *options, const char *text)
{
	struct parts parts = split(text);

	if (has_stray_password(text, &parts))
		return "a password is an option of its own: write \"?\" before the first option, and \"&\" "
		       "before each other one";
	if (parts.at == NULL && parts.password != NULL)
		return "a port is a number; if it is a password, percent-encode it and write @HOST after it";
	return idem_option_find_nested(options, text);
}
