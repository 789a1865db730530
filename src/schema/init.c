/* Makes, upgrades or prints the schema of a PostgreSQL store. */
#include "init.h"

#include <limits.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "server.h"
#include "sql.h"

/* SQLSTATEs */
#define DUPLICATE_SCHEMA "42P06"
#define NO_PRIVILEGE "42501"
#define UNIQUE_VIOLATION "23505"

static const char *const changes_in_3[] = {
	"services that call finish() must change for version 3:",
	"  - cast a binary body ($4::bytea): a body without a type is text now",
	"  - stop escaping backslashes in a text body",
	"  - call confirm() to refuse an empty claim: finish() returns false instead of failing",
	"  - commit within 2 s of finish(), or set idem.commit_timeout",
	"  - call finish() in every handler that gets the claim: a 5xx without it is no longer replayed",
	"  - restart, because prepared statements with finish() fail after the upgrade",
};

__attribute__((format(printf, 2, 3))) static void
say(const struct init_options *options, const char *format, ...)
{
	char sentence[2 * POSTGRES_WHY_MAX];
	va_list arguments;

	va_start(arguments, format);
	(void)vsnprintf(sentence, sizeof sentence, format, arguments);
	va_end(arguments);
	options->complain(options, sentence);
}

static void
print_changes(const struct init_options *options, const char *prefix)
{
	for (size_t i = 0; i < sizeof changes_in_3 / sizeof *changes_in_3; i++)
		(void)fprintf(options->out, "%s%s\n", prefix, changes_in_3[i]);
}

static int
target_version(const struct init_options *options)
{
	return options->schema_version != 0 ? options->schema_version : postgres_schema_version;
}

static int
oldest_version(const struct init_options *options)
{
	return options->schema_version != 0 ? options->schema_version : postgres_oldest_schema_version;
}

static unsigned
wanted_extras(const struct init_options *options)
{
	if (options->upgrade)
		return EXTRAS_ALL;
	return (options->fast_path ? EXTRA_FAST_PATH : 0) | (options->doubt_index ? EXTRA_DOUBT_INDEX : 0);
}

/*
 * Tells whether to ignore that the role lacks the privilege to add the fast path or the index of doubts.  The
 * error is ignored if the schema already has older versions of the requested features.  Scripts request them
 * at each start with the gateway's role, and must keep working.
 */
static bool
may_do_without(const struct postgres_server *server, const struct init_options *options)
{
	unsigned needed =
		(wanted_extras(options) & EXTRA_SWAP_FAST) | (options->doubt_index ? EXTRA_SYNC_DOUBTS : 0);

	return strcmp(server->sqlstate, NO_PRIVILEGE) == 0 && (server->extras & needed) == needed;
}

/*
 * Finds the schema's name.  In a URI, schema=public means the schema "idem", unless Idem's tables are in
 * "public".  Asks the server where the tables are only if an existing schema is to be changed.
 */
static bool
find_schema(struct postgres_server *server, const struct init_options *options)
{
	if (!postgres_server_schema(server, options->uri->address))
		return false;
	if (!server->names_public || wanted_extras(options) == 0)
		return true;
	if (!postgres_server_connect(server, options->uri, options->timeout_ms))
		return false;
	postgres_server_close(server);
	return true;
}

static int
print_schema(const struct init_options *options)
{
	struct postgres_server server;
	char *sql;

	if (!find_schema(&server, options)) {
		say(options, "%s", server.why);
		return INIT_FAILED;
	}
	sql = schema_sql(
		&(struct schema_words){.schema = server.schema,
	                               .gateway = options->role,
	                               .service = options->service,
	                               .extras_only = options->upgrade ? 0 : wanted_extras(options),
	                               .from_version = options->upgrade ? target_version(options) - 1 : 0,
	                               .to_version = target_version(options),
	                               .single_statement = options->single_statement,
	                               .oldest_version = oldest_version(options)});
	if (sql == NULL) {
		say(options, "out of memory");
		return INIT_FAILED;
	}
	if (options->upgrade && target_version(options) == 3)
		print_changes(options, "-- ");
	(void)fputs(sql, options->out);
	free(sql);
	return INIT_DONE;
}

/*
 * Prints what blocks the upgrade: database objects that depend on the SQL function finish(), and sessions
 * that hold a conflicting lock.
 */
static void
name_blockers(const struct postgres_server *server, const struct init_options *options)
{
	static const char statement[] =
		"SELECT format('%s %s depends on finish(): drop it, and create it again afterwards', "
		"o.type, o.identity) "
		"FROM pg_depend d JOIN pg_proc p ON p.oid = d.refobjid "
		"LEFT JOIN pg_rewrite r ON d.classid = 'pg_rewrite'::regclass AND r.oid = d.objid "
		"AND r.rulename = '_RETURN', "
		"pg_identify_object(CASE WHEN r.oid IS NULL THEN d.classid ELSE 'pg_class'::regclass END, "
		"coalesce(r.ev_class, d.objid), d.objsubid) o "
		"WHERE d.refclassid = 'pg_proc'::regclass AND d.deptype = 'n' AND p.proname = 'finish' "
		"AND p.pronamespace = to_regnamespace(quote_ident($1)) "
		"UNION SELECT format('the session with pid %s has a lock on %s: end its transaction', "
		"l.pid, c.relname) "
		"FROM pg_locks l JOIN pg_class c ON c.oid = l.relation "
		"JOIN pg_database b ON b.oid = l.database "
		"WHERE l.granted AND b.datname = current_database() "
		"AND c.relnamespace = to_regnamespace(quote_ident($1)) "
		"AND (c.relname = 'cells_readable' "
		"OR c.relname = 'cells' AND l.mode = 'AccessExclusiveLock') "
		"ORDER BY 1";
	const char *const values[] = {server->schema};
	PGresult *result = PQexecParams(server->connection, statement, 1, NULL, values, NULL, NULL, 0);

	for (int row = 0; row < PQntuples(result); row++)
		say(options, "the upgrade is blocked: %s", PQgetvalue(result, row, 0));
	PQclear(result);
}

static const char *
advice_for(const char *sqlstate)
{
	if (strcmp(sqlstate, NO_PRIVILEGE) == 0)
		return "; give the output of --print to an administrator";
	if (strcmp(sqlstate, "55P03") == 0)
		return "; another session holds a lock: try again, or raise --timeout";
	if (strcmp(sqlstate, "42723") == 0 || strcmp(sqlstate, "42P07") == 0)
		return "; Idem needs that name: rename or drop that object";
	return "";
}

/*
 * Tells whether the error means that another process has just created the schema.  Processes that start
 * together all find no schema, but only one can create it.
 */
static bool
was_created_meanwhile(const struct postgres_server *server)
{
	return strcmp(server->sqlstate, DUPLICATE_SCHEMA) == 0 ||
	       strcmp(server->sqlstate, UNIQUE_VIOLATION) == 0;
}

/* Generates and runs the SQL for the part of the schema that "words" selects. */
static int
run_schema(struct postgres_server *server, const struct init_options *options, struct schema_words words)
{
	char *sql;
	bool done;

	words.schema = server->schema;
	words.gateway = options->role;
	words.service = options->service;
	words.has_extras = server->extras;
	sql = schema_sql(&words);
	if (sql == NULL) {
		say(options, "out of memory");
		return INIT_FAILED;
	}
	done = postgres_server_run(server, sql);
	free(sql);
	if (done)
		return INIT_DONE;
	if (words.from_version == 0 && words.extras_only == 0 && !words.rights_only &&
	    was_created_meanwhile(server))
		return INIT_FAILED; /* no message: init_in() checks again whether the schema exists */
	if (words.from_version > 0 && words.to_version == 3 && strcmp(server->sqlstate, NO_PRIVILEGE) != 0)
		name_blockers(server, options);
	if (words.extras_only == 0 || !may_do_without(server, options))
		say(options, "%s: nothing was changed%s", server->why, advice_for(server->sqlstate));
	return INIT_FAILED;
}

static int
make_schema(struct postgres_server *server, const struct init_options *options)
{
	int code = run_schema(server, options, (struct schema_words){.to_version = target_version(options)});

	if (code != INIT_DONE)
		return code;
	(void)fprintf(options->out, "created the schema \"%s\", version %d\n", server->schema,
	              target_version(options));
	if (options->role == NULL)
		(void)fprintf(options->out, "%s\n",
		              "only its owner can use it: grant the gateways access with --role ROLE");
	return INIT_DONE;
}

static int
add_if_wanted(struct postgres_server *server, const struct init_options *options, unsigned extra,
              const char *name)
{
	int code;

	if (!(wanted_extras(options) & extra) || (server->extras & extra) == extra)
		return INIT_DONE;
	code = run_schema(server, options, (struct schema_words){.extras_only = extra});
	if (code != INIT_DONE)
		return may_do_without(server, options) ? INIT_DONE : code;
	(void)fprintf(options->out, "added %s to the schema \"%s\"; running gateways use it within seconds\n",
	              name, server->schema);
	server->extras |= extra;
	return INIT_DONE;
}

static int
upgrade_schema(struct postgres_server *server, const struct init_options *options, int version)
{
	int target = target_version(options);
	int code = run_schema(server, options,
	                      (struct schema_words){.from_version = version,
	                                            .to_version = target,
	                                            .lock_timeout_ms = options->timeout_ms < INT_MAX
	                                                                       ? (int)options->timeout_ms
	                                                                       : INT_MAX});

	if (code == INIT_DONE)
		(void)fprintf(options->out, "upgraded the schema \"%s\" from version %d to %d\n",
		              server->schema, version, target);
	/* Print the notes for callers of the SQL function finish().  Version 1 lacks that function. */
	if (version == 2)
		print_changes(options, "");
	if (code == INIT_DONE)
		server->extras = EXTRAS_ALL;
	return code;
}

/* Tells whether the schema's version can be used.  Returns false after printing the reason. */
static bool
version_fits(const struct postgres_server *server, const struct init_options *options, int version)
{
	int target = target_version(options);

	if (version < 1 || version > postgres_schema_version)
		say(options,
		    "the schema \"%s\" has version %d, but this Idem supports versions %d and %d: upgrade "
		    "Idem, or create another schema with ?schema=NAME",
		    server->schema, version, postgres_oldest_schema_version, postgres_schema_version);
	else if (version > target)
		say(options,
		    "the schema \"%s\" has version %d and cannot be downgraded to %d: create another one "
		    "with "
		    "?schema=NAME, and move the keys with idem copy",
		    server->schema, version, target);
	else if (version < oldest_version(options))
		say(options, "the schema \"%s\" has version %d: add --upgrade to upgrade it to version %d",
		    server->schema, version, target);
	else
		return true;
	return false;
}

static int
keep_schema(struct postgres_server *server, const struct init_options *options, int version)
{
	int code = INIT_DONE;
	const char *advice;

	if (options->upgrade && version >= 1 && version < target_version(options)) {
		code = upgrade_schema(server, options, version);
		if (code != INIT_DONE)
			return code;
		version = target_version(options);
	}
	if (!version_fits(server, options, version))
		return INIT_INCOMPATIBLE;
	code = add_if_wanted(server, options, EXTRA_FAST_PATH, "the fast path");
	if (code == INIT_DONE)
		code = add_if_wanted(server, options, EXTRA_DOUBT_INDEX, "the index of doubts");
	if (code == INIT_DONE && (options->role != NULL || options->service != NULL))
		code = run_schema(server, options,
		                  (struct schema_words){.rights_only = true, .to_version = version});
	if (code != INIT_DONE)
		return code;
	(void)fprintf(options->out, "the schema \"%s\" exists, version %d\n", server->schema, version);
	advice = postgres_server_advise_fast_path(server);
	/* Give no advice if the schema has no fast path, because that may be on purpose. */
	if (advice != NULL && server->extras & EXTRA_SWAP_FAST)
		(void)fprintf(options->out, "%s\n", advice);
	if ((server->extras & EXTRA_DOUBT_INDEX) == EXTRA_SYNC_DOUBTS)
		(void)fprintf(options->out, "%s\n",
		              "the schema has an older index of doubts: run idem init STORE --doubt-index as "
		              "the schema's owner");
	return INIT_DONE;
}

static int
init_in(struct postgres_server *server, const struct init_options *options)
{
	int version;
	enum schema_is is = postgres_server_look(server, &version);

	if (is == SCHEMA_MISSING) {
		int code = make_schema(server, options);

		if (code == INIT_DONE || !was_created_meanwhile(server))
			return code;
		is = postgres_server_look(server, &version);
	}
	switch (is) {
	case SCHEMA_THERE:
		return keep_schema(server, options, version);
	case SCHEMA_FOREIGN:
		say(options,
		    "the schema \"%s\" exists but is not Idem's: choose another name with ?schema=NAME in "
		    "the URI",
		    server->schema);
		return INIT_INCOMPATIBLE;
	case SCHEMA_MISSING:
	case SCHEMA_UNKNOWN:
	default:
		say(options, "%s", server->why);
		return INIT_FAILED;
	}
}

int
init_postgres(const struct init_options *options)
{
	struct postgres_server server;
	int code;

	if (options->print)
		return print_schema(options);
	if (!postgres_server_connect(&server, options->uri, options->timeout_ms)) {
		say(options, "%s", server.why);
		return INIT_FAILED;
	}
	code = init_in(&server, options);
	postgres_server_close(&server);
	return code;
}
