/*
 * schema.sql and upgrade.sql without psql: their variables and conditions are carried out here.
 *
 * psql need not be there where a gateway is, and what is printed is to be read, and run, by any client.  Of
 * psql's language the files use "\if :{?NAME}", "\else", "\endif", "\set", "\unset", "\ir" of the schema, and
 * :"NAME", and no nesting of conditions.
 */
#include "sql.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "../stores/postgres/internal.h"

static const char schema_text[] = {
#embed "../stores/postgres/schema.sql" suffix(, 0)
};
static const char upgrade_text[] = {
#embed "../stores/postgres/upgrade.sql" suffix(, 0)
};

struct reader {
	const struct schema_words *words;
	FILE *out;
	bool inside, wanted; /* of a condition; and what is read now is to be written */
	bool of_rights, wants_only_rights;
};

/* ---- names ---- */

static bool
text_is(const char *start, size_t len, const char *text)
{
	return len == strlen(text) && memcmp(start, text, len) == 0;
}

static const char *
value_of(const struct schema_words *words, const char *name, size_t len)
{
	if (text_is(name, len, "schema"))
		return words->schema;
	if (text_is(name, len, "is_upgrade"))
		return words->action == SCHEMA_UPGRADE ? "yes" : NULL;
	if (text_is(name, len, "gateway"))
		return words->gateway;
	return text_is(name, len, "service") ? words->service : NULL;
}

/* As PostgreSQL quotes it. */
static void
put_name(FILE *out, const char *name)
{
	(void)fputc('"', out);
	for (; *name != '\0'; name++) {
		if (*name == '"')
			(void)fputc('"', out);
		(void)fputc(*name, out);
	}
	(void)fputc('"', out);
}

static void
put_line(struct reader *reader, const char *line, size_t len)
{
	const char *end = line + len;
	bool is_begin = text_is(line, len, "BEGIN;");

	if (reader->words->single_statement && (is_begin || text_is(line, len, "COMMIT;")))
		return;
	while (line < end) {
		const char *name = line + 2, *close;

		close = end - line > 2 && line[0] == ':' && line[1] == '"'
		                ? memchr(name, '"', (size_t)(end - name))
		                : NULL;
		if (close != NULL && value_of(reader->words, name, (size_t)(close - name)) != NULL) {
			put_name(reader->out, value_of(reader->words, name, (size_t)(close - name)));
			line = close + 1;
		} else {
			(void)fputc(*line++, reader->out);
		}
	}
	(void)fputc('\n', reader->out);
	/* Settings are local to the transaction, because a pooler gives the session to others. */
	if (is_begin && reader->words->lock_timeout_ms > 0)
		(void)fprintf(reader->out, "SET LOCAL lock_timeout = %d;\n", reader->words->lock_timeout_ms);
}

/* ---- conditions ---- */

static void
take_if(struct reader *reader, const char *name, size_t len)
{
	size_t name_len = (size_t)((const char *)memchr(name, '}', len) - name);

	reader->inside = true;
	reader->wanted = value_of(reader->words, name, name_len) != NULL;
	reader->of_rights = text_is(name, name_len, "gateway") || text_is(name, name_len, "service");
}

static void read_all(struct reader *reader, const char *text);

static void
take_command(struct reader *reader, const char *line, size_t len)
{
	static const char begin[] = "\\if :{?";

	if (strncmp(line, begin, strlen(begin)) == 0)
		take_if(reader, line + strlen(begin), len - strlen(begin));
	else if (strncmp(line, "\\else", 5) == 0)
		reader->wanted = !reader->wanted;
	else if (strncmp(line, "\\endif", 6) == 0)
		reader->inside = reader->of_rights = false;
	else if (text_is(line, len, "\\ir postgres.sql"))
		read_all(reader, schema_text);
}

static void
read_all(struct reader *reader, const char *text)
{
	for (const char *line = text; *line != '\0';) {
		size_t len = strcspn(line, "\n");

		if (line[0] == '\\')
			take_command(reader, line, len);
		else if ((!reader->inside || reader->wanted) &&
		         (!reader->wants_only_rights || reader->of_rights))
			put_line(reader, line, len);
		line += len + (line[len] == '\n');
	}
}

/*
 * Writes only the lines that give the roles their rights, as one transaction.  It takes the lock of
 * upgrade.sql, because PostgreSQL fails one of two transactions that change a function's row in the catalog.
 */
static void
put_grants(struct reader *reader)
{
	read_all(reader, "BEGIN;\nSET LOCAL search_path = :\"schema\", pg_temp;\n"
	                 "DO $$ BEGIN PERFORM pg_advisory_xact_lock(hashtext('idem upgrade'), "
	                 "to_regclass('cells')::oid::integer); END $$;");
	reader->wants_only_rights = true;
	read_all(reader, schema_text);
	reader->wants_only_rights = false;
	read_all(reader, "COMMIT;");
}

/* ---- a single statement ---- */

/* Writes a dollar quote that no name contains. */
static void
put_quote(struct reader *reader)
{
	const char *const names[] = {reader->words->schema, reader->words->gateway, reader->words->service};

	(void)fputs("$idem", reader->out);
	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (names[i] != NULL && strchr(names[i], '$') != NULL)
			(void)fprintf(reader->out, "%0*d", (int)strlen(names[i]), 0);
	(void)fputc('$', reader->out);
}

/*
 * Writes the change, under the condition that the schema lacks it.  A tool's reset drops only the
 * application's own schema, and then repeats all migrations.
 */
static void
put_change(struct reader *reader)
{
	const struct schema_words *words = reader->words;

	if (words->action == SCHEMA_CREATE) {
		read_all(reader, "IF to_regnamespace(':\"schema\"') IS NULL THEN");
		read_all(reader, schema_text);
		read_all(reader, "ELSIF to_regprocedure(':\"schema\".schema_version()') IS NULL THEN\n"
		                 "RAISE 'the schema :\"schema\" exists but is not Idem''s: "
		                 "choose another name with ?schema=NAME in the URI';\n"
		                 "END IF;");
	}
	if (words->action == SCHEMA_UPGRADE) {
		(void)fprintf(reader->out,
		              "IF NOT " IS_SCHEMA_CURRENT " OR " READ_SCHEMA_REVISION " < %2$d THEN\n",
		              words->schema, SCHEMA_REVISION);
		read_all(reader, upgrade_text);
	} else {
		(void)fprintf(reader->out, "IF NOT " IS_SCHEMA_CURRENT " THEN\n", words->schema);
		read_all(reader, "RAISE 'the schema :\"schema\" is outdated: run init --upgrade first';");
	}
	read_all(reader, "END IF;");
}

/*
 * Writes one DO.  It restores the settings that the files change, because the migration's transaction goes
 * on.  It raises only an error's code and message, because the context can quote pages of SQL.
 */
static void
put_statement(struct reader *reader)
{
	const struct schema_words *words = reader->words;

	(void)fputs("DO ", reader->out);
	put_quote(reader);
	(void)fputs("\nDECLARE\n"
	            "\tformer_role text := current_setting('role');\n"
	            "\tformer_path text := current_setting('search_path');\n"
	            "BEGIN\n",
	            reader->out);
	put_change(reader);
	if (words->gateway != NULL || words->service != NULL)
		put_grants(reader);
	(void)fputs("PERFORM set_config('role', former_role, true);\n"
	            "PERFORM set_config('search_path', former_path, true);\n"
	            "EXCEPTION WHEN OTHERS THEN\n"
	            "RAISE USING MESSAGE = SQLERRM, ERRCODE = SQLSTATE;\n"
	            "END\n",
	            reader->out);
	put_quote(reader);
	(void)fputs(";\n", reader->out);
}

char *
schema_sql(const struct schema_words *words)
{
	char *text = NULL;
	size_t len;
	struct reader reader = {.words = words, .out = open_memstream(&text, &len)};
	bool failed;

	if (reader.out == NULL)
		return NULL;
	if (words->single_statement)
		put_statement(&reader);
	else if (words->action == SCHEMA_GRANT)
		put_grants(&reader);
	else
		read_all(&reader, words->action == SCHEMA_UPGRADE ? upgrade_text : schema_text);
	failed = ferror(reader.out) != 0;
	if (fclose(reader.out) != 0 || failed) {
		free(text);
		return NULL;
	}
	return text;
}
