/* Makes, upgrades or prints the schema of a PostgreSQL store. */
#include "init.h"

#include <limits.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "server.h"
#include "sql.h"

/* SQLSTATEs */
#define DEADLOCK "40P01"
#define DUPLICATE_SCHEMA "42P06"
#define DUPLICATE_OBJECT "42710"
#define NO_PRIVILEGE "42501"
#define UNIQUE_VIOLATION "23505"

static const char *const changes_in_3[] = {
	"if the schema has version 2, services that call finish() must change for version 3:",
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

/*
 * Finds the schema's name.  In a URI, schema=public means the schema "idem", unless Idem's tables are in
 * "public".  Asks the server where the tables are only if an existing schema is to be changed.
 */
static bool
find_schema(struct postgres_server *server, const struct init_options *options)
{
	if (!postgres_server_schema(server, options->uri->address))
		return false;
	if (!server->names_public || !options->upgrade)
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
	sql = schema_sql(&(struct schema_words){.action = options->upgrade ? SCHEMA_UPGRADE : SCHEMA_CREATE,
	                                        .schema = server.schema,
	                                        .gateway = options->role,
	                                        .service = options->service,
	                                        .single_statement = options->single_statement});
	if (sql == NULL) {
		say(options, "out of memory");
		return INIT_FAILED;
	}
	if (options->upgrade)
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
		"AND p.prorettype = 'void'::regtype "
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
	if (strcmp(sqlstate, DUPLICATE_OBJECT) == 0 || strcmp(sqlstate, "42P07") == 0)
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

/*
 * Runs the SQL, and runs it again if it has collided with another change of the same functions.  A GRANT of
 * an older Idem or of an administrator does not take the upgrade's lock.  PostgreSQL never translates that
 * message.
 */
static bool
run_despite_collisions(struct postgres_server *server, const char *sql)
{
	constexpr int tries_max = 5;

	for (int tries = 1; !postgres_server_run(server, sql); tries++) {
		bool has_collided = strcmp(server->sqlstate, DEADLOCK) == 0 ||
		                    strstr(server->why, "tuple concurrently updated") != nullptr;

		if (!has_collided || tries == tries_max)
			return false;
	}
	return true;
}

/* Generates and runs the SQL for the action. */
static int
run_schema(struct postgres_server *server, const struct init_options *options, enum schema_action action)
{
	struct schema_words words = {.action = action,
	                             .schema = server->schema,
	                             .gateway = options->role,
	                             .service = options->service};
	char *sql;
	bool done;

	if (action == SCHEMA_UPGRADE)
		words.lock_timeout_ms = options->timeout_ms < INT_MAX ? (int)options->timeout_ms : INT_MAX;
	sql = schema_sql(&words);
	if (sql == NULL) {
		say(options, "out of memory");
		return INIT_FAILED;
	}
	done = run_despite_collisions(server, sql);
	free(sql);
	if (done)
		return INIT_DONE;
	if (action == SCHEMA_CREATE && was_created_meanwhile(server))
		return INIT_FAILED; /* no message: init_in() checks again whether the schema exists */
	if (action == SCHEMA_UPGRADE && strcmp(server->sqlstate, NO_PRIVILEGE) != 0)
		name_blockers(server, options);
	say(options, "%s: nothing was changed%s", server->why, advice_for(server->sqlstate));
	return INIT_FAILED;
}

static int
make_schema(struct postgres_server *server, const struct init_options *options)
{
	int code = run_schema(server, options, SCHEMA_CREATE);

	if (code != INIT_DONE)
		return code;
	(void)fprintf(options->out, "created the schema \"%s\", version %d\n", server->schema,
	              postgres_schema_version);
	if (options->role == NULL)
		(void)fprintf(options->out, "%s\n",
		              "only its owner can use it: grant the gateways access with --role ROLE");
	return INIT_DONE;
}

static int
upgrade_schema(struct postgres_server *server, const struct init_options *options)
{
	int code = run_schema(server, options, SCHEMA_UPGRADE);

	if (code == INIT_DONE && server->version == postgres_schema_version)
		(void)fprintf(options->out, "upgraded the schema \"%s\" to revision %d of version %d\n",
		              server->schema, postgres_schema_revision, postgres_schema_version);
	else if (code == INIT_DONE)
		(void)fprintf(options->out, "upgraded the schema \"%s\" from version %d to %d\n",
		              server->schema, server->version, postgres_schema_version);
	/* Print the notes for callers of the SQL function finish().  Version 1 lacks that function. */
	if (server->version == 2)
		print_changes(options, "");
	return code;
}

static int
keep_schema(struct postgres_server *server, const struct init_options *options)
{
	const char *advice = postgres_server_advise_fast_path(server);
	const char *lack = postgres_server_explain_revision(server);

	if ((options->role != NULL || options->service != NULL) &&
	    run_schema(server, options, SCHEMA_GRANT) != INIT_DONE)
		return INIT_FAILED;
	if (lack != nullptr)
		(void)fprintf(
			options->out,
			"the schema \"%s\" works, but %s: run init --upgrade as its owner, which interrupts "
			"no running process\n",
			server->schema, lack);
	else
		(void)fprintf(options->out, "the schema \"%s\" exists, version %d\n", server->schema,
		              server->version);
	if (advice != NULL)
		(void)fprintf(options->out, "%s\n", advice);
	return INIT_DONE;
}

static bool
can_upgrade(const struct postgres_server *server, enum schema_is is)
{
	return is == SCHEMA_OUTDATED || (is == SCHEMA_CURRENT && server->revision < postgres_schema_revision);
}

static int
init_in(struct postgres_server *server, const struct init_options *options)
{
	enum schema_is is = postgres_server_look(server);

	if (is == SCHEMA_MISSING) {
		int code = make_schema(server, options);

		if (code == INIT_DONE || !was_created_meanwhile(server))
			return code;
		is = postgres_server_look(server);
	}
	if (options->upgrade && can_upgrade(server, is)) {
		if (upgrade_schema(server, options) != INIT_DONE) {
			if (is == SCHEMA_CURRENT)
				say(options, "the store still works with the schema's older revision");
			return INIT_FAILED;
		}
		is = postgres_server_look(server);
	}
	switch (is) {
	case SCHEMA_CURRENT:
		return keep_schema(server, options);
	case SCHEMA_OUTDATED:
		say(options,
		    "the schema \"%s\" is outdated: run init --upgrade as its owner; if your own SQL calls "
		    "finish(), first add --print to see what must change",
		    server->schema);
		return INIT_INCOMPATIBLE;
	case SCHEMA_TOO_NEW:
		say(options, "%s", server->why);
		return INIT_INCOMPATIBLE;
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
