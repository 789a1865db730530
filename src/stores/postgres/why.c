/* What libpq's and a server's errors mean to those who use a store, and what helps. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "internal.h"

void
idem_postgres_join_lines(const char *message, char *line, size_t cap)
{
	size_t len = 0;

	for (; *message != '\0' && len + 1 < cap; message++) {
		bool space = isspace((unsigned char)*message) != 0;

		/* What libpq guesses is in lines of its own. */
		if (*message == '\n' && message[1] == '\t') {
			message += strcspn(message + 1, "\n");
			continue;
		}
		/* A line that ends without a full stop is a sentence all the same. */
		if (*message == '\n' && message[1] != '\0' && len > 0 &&
		    isalnum((unsigned char)line[len - 1]) != 0)
			line[len++] = '.';
		else if (!space)
			line[len++] = *message;
		else if (len > 0 && line[len - 1] != ' ')
			line[len++] = ' ';
	}
	while (len > 0 && line[len - 1] == ' ')
		len--;
	line[len] = '\0';
}

void
idem_postgres_explain_connection(const PGconn *conn, char *why, size_t cap)
{
	static const struct {
		const char *message, *cure;
	} known[] = {
		{"certificate verify failed", "set sslrootcert in the URI to the CA certificate"},
		{"too many c", "each worker needs a connection: run idem doctor to check the limits"},
	};
	size_t len;

	idem_postgres_join_lines(conn != NULL ? PQerrorMessage(conn) : "out of memory", why, cap);
	for (size_t i = 0; i < sizeof known / sizeof *known; i++)
		if (strstr(why, known[i].message) != NULL) {
			len = strlen(why);
			(void)snprintf(why + len, cap - len, ": %s", known[i].cure);
		}
}

/* By the first bytes of an SQLSTATE, which names a class or one error. */
static const struct cure {
	const char *sqlstate;
	const char *text; /* $: the schema */
} cures[] = {
	{"3F000", "the schema \"$\" is missing: create it with idem init or postgres.sql"},
	{"42883", "the schema \"$\" lacks a function: create the schema with idem init or postgres.sql"},
	{"42P01", "the schema \"$\" lacks a table: create the schema with idem init or postgres.sql"},
	{"42501", "the role may not use the schema \"$\": grant it access with idem init --role ROLE"},
	{"25006", "the server is a standby, or read-only: name all hosts in the URI, so that Idem can find "
                  "the primary"},
	{"53100", "its disk is full: new keys are refused until there is room"},
};

/* Replaces $ in text with the schema's name. */
static void
put_name(const char *text, const char *schema, char *cure, size_t cap)
{
	const char *mark = strchr(text, '$');

	if (mark == NULL)
		(void)snprintf(cure, cap, "%s", text);
	else
		(void)snprintf(cure, cap, "%.*s%s%s", (int)(mark - text), text, schema, mark + 1);
}

void
idem_postgres_explain(const struct postgres_shared *shared, const PGresult *result, char *why, size_t cap)
{
	const char *sqlstate = PQresultErrorField(result, PG_DIAG_SQLSTATE);
	const char *message = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
	char cure[WHY_MAX] = "";

	for (size_t i = 0; sqlstate != NULL && i < sizeof cures / sizeof *cures; i++)
		if (strcmp(sqlstate, cures[i].sqlstate) == 0)
			put_name(cures[i].text, shared->uri.schema, cure, sizeof cure);
	if (message == NULL)
		message = PQresultErrorMessage(result);
	idem_postgres_join_lines(message, why, cap);
	if (cure[0] != '\0') {
		size_t len = strlen(why);

		(void)snprintf(why + len, cap - len, "%s%s", len > 0 ? ": " : "", cure);
	}
}

void
idem_postgres_explain_outdated(const char *schema, char *why, size_t cap)
{
	(void)snprintf(why, cap,
	               "the schema \"%s\" is outdated: run idem init --upgrade as its owner; if your own SQL "
	               "calls finish(), first add --print to see what must change",
	               schema);
}

/* It recognizes the error by its text, so it works only if the server's messages are in English. */
bool
idem_postgres_is_at_limit(const char *message)
{
	return strstr(message, "too many connections") != NULL;
}
