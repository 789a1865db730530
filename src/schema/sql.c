/*
 * schema.sql without psql: its variables and conditions are carried out here.
 *
 * psql need not be there where a gateway is, and what is printed is to be read, and run, by any client.  Of
 * psql's language the file uses "\if :{?NAME}", "\else", "\endif", "\set", "\ir" of a step, and :"NAME",
 * and no nesting of conditions.
 */
#include "sql.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "server.h"

/* Made of the files. */
extern const char schema_text[], schema_2_text[], schema_3_text[], schema_fast_text[], schema_doubts_text[];

/* Each leads from the version that is its index to the next. */
static const char *const steps[] = {schema_text, schema_2_text, schema_3_text};

struct reader {
	const struct schema_words *words;
	FILE *out;
	bool inside, wanted; /* of a condition; and what is read now is to be written */
	bool of_rights;
};

/* ---- names ---- */

static const char *
value_of(const struct schema_words *words, const char *name, size_t len)
{
	if (len == strlen("schema") && memcmp(name, "schema", len) == 0)
		return words->schema;
	if (len == strlen("gateway") && memcmp(name, "gateway", len) == 0)
		return words->gateway;
	return len == strlen("service") && memcmp(name, "service", len) == 0 ? words->service : NULL;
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

static bool
line_is(const char *line, size_t len, const char *text)
{
	return len == strlen(text) && memcmp(line, text, len) == 0;
}

static void
put_line(struct reader *reader, const char *line, size_t len)
{
	const char *end = line + len;

	if (reader->words->single_statement &&
	    (line_is(line, len, "BEGIN;") || line_is(line, len, "COMMIT;")))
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
}

/* ---- conditions ---- */

static void
take_if(struct reader *reader, const char *name, size_t len)
{
	size_t name_len = (size_t)((const char *)memchr(name, '}', len) - name);

	reader->inside = true;
	reader->wanted = value_of(reader->words, name, name_len) != NULL;
	reader->of_rights = strncmp(name, "schema}", 7) != 0;
}

static void read_all(struct reader *reader, const char *text);

static void
read_extras(struct reader *reader, unsigned extras)
{
	if (reader->words->rights_only)
		extras &= reader->words->has_extras;
	if (extras & EXTRA_SWAP_FAST)
		read_all(reader, schema_fast_text);
	if (extras & EXTRA_DOUBT_INDEX)
		read_all(reader, schema_doubts_text);
}

/* The newest step ends with the optional parts.  An older version gets them in place of the next step. */
static void
read_step(struct reader *reader, long version)
{
	if (version <= reader->words->to_version)
		read_all(reader, steps[version - 1]);
	else if (version == reader->words->to_version + 1)
		read_extras(reader, EXTRAS_ALL);
}

static void
take_command(struct reader *reader, const char *line, size_t len)
{
	static const char begin[] = "\\if :{?", other[] = "\\ir postgres-", fast[] = "\\ir postgres-fast",
			  doubts[] = "\\ir postgres-doubts";

	if (strncmp(line, begin, strlen(begin)) == 0)
		take_if(reader, line + strlen(begin), len - strlen(begin));
	else if (strncmp(line, "\\else", 5) == 0)
		reader->wanted = !reader->wanted;
	else if (strncmp(line, "\\endif", 6) == 0)
		reader->inside = reader->of_rights = false;
	else if (strncmp(line, fast, strlen(fast)) == 0)
		read_extras(reader, EXTRA_FAST_PATH);
	else if (strncmp(line, doubts, strlen(doubts)) == 0)
		read_extras(reader, EXTRA_DOUBT_INDEX);
	else if (strncmp(line, other, strlen(other)) == 0)
		read_step(reader, strtol(line + strlen(other), NULL, 10));
}

static void
read_all(struct reader *reader, const char *text)
{
	for (const char *line = text; *line != '\0';) {
		size_t len = strcspn(line, "\n");

		if (line[0] == '\\')
			take_command(reader, line, len);
		else if ((!reader->inside || reader->wanted) &&
		         (!reader->words->rights_only || reader->of_rights))
			put_line(reader, line, len);
		line += len + (line[len] == '\n');
	}
}

/* A part of the files, as one transaction.  Settings are local to it: a pooler gives the session to others.
 */
static void
read_part(struct reader *reader)
{
	static const char begin[] = "BEGIN;", search_path[] = "SET LOCAL search_path = :\"schema\", pg_temp;",
			  commit[] = "COMMIT;";
	const struct schema_words *words = reader->words;

	put_line(reader, begin, strlen(begin));
	if (words->lock_timeout_ms > 0)
		(void)fprintf(reader->out, "SET LOCAL lock_timeout = %d;\n", words->lock_timeout_ms);
	if (words->rights_only) {
		put_line(reader, search_path, strlen(search_path));
		read_all(reader, schema_text);
	} else if (words->extras_only != 0) {
		read_extras(reader, words->extras_only);
	} else {
		for (size_t i = (size_t)words->from_version; i < sizeof steps / sizeof *steps; i++)
			read_step(reader, (long)i + 1);
	}
	put_line(reader, commit, strlen(commit));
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

	if (words->extras_only != 0) {
		read_part(reader); /* These files can be repeated. */
		return;
	}
	if (words->from_version > 0) {
		(void)fprintf(reader->out, "IF \"%s\".schema_version() < %d THEN\n", words->schema,
		              words->to_version);
		read_part(reader);
	} else {
		read_all(reader, "IF to_regnamespace(':\"schema\"') IS NULL THEN");
		read_all(reader, schema_text);
		read_all(reader, "ELSIF to_regprocedure(':\"schema\".schema_version()') IS NULL THEN\n"
		                 "RAISE 'the schema :\"schema\" exists but is not Idem''s: "
		                 "choose another name with ?schema=NAME in the URI';");
	}
	read_all(reader, "END IF;");
}

/* Writes the grants for all parts of the schema that the server turns out to have. */
static void
put_grants(const struct reader *reader)
{
	static const struct {
		const char *condition, *text;
	} parts[] = {
		{"schema_version() >= 3", schema_3_text},
		{"to_regproc('swap_fast') IS NOT NULL", schema_fast_text},
		{"to_regproc('sync_doubts') IS NOT NULL", schema_doubts_text},
	};
	struct schema_words words = *reader->words;
	struct reader rights = {.words = &words, .out = reader->out};

	words.rights_only = true;
	words.to_version = postgres_oldest_schema_version;
	read_part(&rights);
	for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
		(void)fprintf(rights.out, "IF %s THEN\n", parts[i].condition);
		read_all(&rights, parts[i].text);
		(void)fputs("END IF;\n", rights.out);
	}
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
	(void)fprintf(reader->out,
	              "IF \"%s\".schema_version() < %d THEN\n"
	              "RAISE 'the schema \"%s\" is older than version %d: run init --upgrade first';\n"
	              "END IF;\n",
	              words->schema, words->oldest_version, words->schema, words->oldest_version);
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
	else if (words->rights_only || words->extras_only != 0 || words->from_version > 0)
		read_part(&reader);
	else
		read_all(&reader, schema_text);
	failed = ferror(reader.out) != 0;
	if (fclose(reader.out) != 0 || failed) {
		free(text);
		return NULL;
	}
	return text;
}
