/* idem doctor: a PostgreSQL store. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "doctor/doctor.h"
#include "schema/server.h"

/* What the server answers, as one text; "" if it is NULL.  False, found: it does not. */
static bool
ask(struct findings *findings, struct postgres_server *server, const char *statement, char *text, size_t cap)
{
	PGresult *result = postgres_server_ask(server, statement);

	if (result == NULL) {
		found_problem(findings, NULL, "a query failed: %s", server->why);
		return false;
	}
	(void)snprintf(text, cap, "%s", PQgetvalue(result, 0, 0));
	PQclear(result);
	return true;
}

static void
check_version(struct findings *findings, struct postgres_server *server)
{
	int version = PQserverVersion(server->connection);

	if (version < 150000)
		found_problem(findings, "upgrade to PostgreSQL 15 or newer", "the server is PostgreSQL %d",
		              version / 10000);
	else
		found_ok(findings, "the server is PostgreSQL %d.%d", version / 10000, version % 10000);
}

/* False: there is no store to look into. */
static bool
check_schema(struct findings *findings, struct postgres_server *server)
{
	enum schema_is is = postgres_server_look(server);
	bool usable = is == SCHEMA_CURRENT;
	const char *advice = usable ? postgres_server_advise_fast_path(server) : NULL;
	const char *lack = usable ? postgres_server_explain_revision(server) : nullptr;

	if (usable)
		found_ok(findings, "the schema \"%s\" has version %d, revision %d", server->schema,
		         server->version, server->revision);
	else if (is == SCHEMA_OUTDATED || is == SCHEMA_TOO_NEW)
		found_problem(findings, NULL, "%s", server->why);
	else if (is == SCHEMA_UNKNOWN)
		found_problem(findings,
		              "to grant access, run idem init STORE --role ROLE, with the schema's owner as "
		              "the user in STORE",
		              "%s", server->why);
	else
		found_problem(findings,
		              "run idem init STORE --role ROLE to create the schema; if the name is taken, "
		              "add ?schema=NAME to the URI",
		              "the schema \"%s\" is %s", server->schema,
		              is == SCHEMA_MISSING ? "missing" : "not Idem's");
	if (lack != nullptr)
		found_warning(findings,
		              "run idem init --upgrade as its owner, which interrupts no running process",
		              "the schema \"%s\" %s", server->schema, lack);
	if (advice != NULL)
		found_ok(findings, "%s", advice);
	return usable;
}

static void
check_setting(struct findings *findings, struct postgres_server *server, const char *name, const char *cost)
{
	char statement[64], value[64];

	(void)snprintf(statement, sizeof statement, "SHOW %s", name);
	if (!ask(findings, server, statement, value, sizeof value))
		return;
	if (strcmp(value, "off") == 0)
		found_problem(findings, cost, "%s is off", name);
	else
		found_ok(findings, "%s is %s", name, value);
}

/*
 * Only a logical reader, such as a subscriber or Debezium, connects to a database.  Every role may see that,
 * and the view calls this function itself, so the query needs no further right.
 */
#define COUNT_SENDERS(condition)                                                                             \
	"SELECT count(*) FROM pg_stat_replication r, pg_stat_get_activity(r.pid) a WHERE " condition

static void
check_standbys(struct findings *findings, struct postgres_server *server)
{
	char standbys[24], readers[24], names[256];
	bool has_standby, has_reader, is_synchronous;

	if (!ask(findings, server, COUNT_SENDERS("a.datid IS NULL"), standbys, sizeof standbys) ||
	    !ask(findings, server, COUNT_SENDERS("a.datid IS NOT NULL"), readers, sizeof readers) ||
	    !ask(findings, server, "SHOW synchronous_standby_names", names, sizeof names))
		return;
	has_standby = strcmp(standbys, "0") != 0;
	has_reader = strcmp(readers, "0") != 0;
	is_synchronous = names[0] != '\0';
	if (is_synchronous && !has_standby && has_reader)
		found_warning(findings,
		              "all writes hang unless one of those readers confirms them: connect a standby, "
		              "or clear synchronous_standby_names",
		              "synchronous_standby_names is \"%s\", and only logical readers are connected",
		              names);
	else if (is_synchronous && !has_standby)
		found_problem(findings, "reconnect a standby: until then, every guarded request times out",
		              "synchronous_standby_names is \"%s\", and no standby is connected", names);
	else if (!is_synchronous && has_standby)
		found_warning(
			findings,
			has_reader ? "a failover can lose the latest keys: name the standbys in "
				     "synchronous_standby_names, because \"*\" also matches logical readers"
				   : "a failover can lose the latest keys: set synchronous_standby_names",
			"connected standbys: %s, none of them synchronous", standbys);
	else
		found_ok(findings, "connected standbys: %s%s", standbys,
		         is_synchronous ? ", with synchronous replication" : "");
	if (has_reader)
		found_ok(findings, "connected logical readers: %s, which do not count as standbys", readers);
}

static void
check_user(struct findings *findings, struct postgres_server *server)
{
	char super[8];

	if (!ask(findings, server, "SELECT rolsuper FROM pg_roles WHERE rolname = current_user", super,
	         sizeof super))
		return;
	if (super[0] == 't')
		found_warning(findings,
		              "use an ordinary role, and grant it access with idem init STORE --role ROLE",
		              "the role of this URI is a superuser");
	else
		found_ok(findings, "the role of this URI is not a superuser");
}

static void
check_doubt_index(struct findings *findings, struct postgres_server *server)
{
	static const char cure[] = "run idem init --role ROLE as the schema's owner";
	char statement[192], usable[8];

	(void)snprintf(statement, sizeof statement,
	               "SELECT has_function_privilege(to_regproc('\"%s\".update_doubts'), 'EXECUTE')",
	               server->schema);
	if (ask(findings, server, statement, usable, sizeof usable) && usable[0] != 't')
		found_warning(findings, cure,
		              "the role may not use the index of doubts, so keys in doubt are found slowly");
}

/* Gateways may not read the table; somebody who may is told how much there is. */
static void
check_sweep(struct findings *findings, struct postgres_server *server)
{
	char statement[256], text[24];

	(void)snprintf(statement, sizeof statement, "SELECT has_table_privilege('%s.cells', 'SELECT')",
	               server->schema);
	if (!ask(findings, server, statement, text, sizeof text) || text[0] != 't')
		return;
	(void)snprintf(
		statement, sizeof statement,
		"SELECT count(*) FROM \"%s\".cells WHERE expires < clock_timestamp() - interval '10 minutes'",
		server->schema);
	if (!ask(findings, server, statement, text, sizeof text))
		return;
	if (strtoull(text, NULL, 10) > 10000)
		found_warning(findings,
		              "gateways delete expired rows: check that one is running, and read its log",
		              "%s rows expired over 10 minutes ago and are not deleted", text);
	else
		found_ok(findings, "%s rows expired over 10 minutes ago", text);
}

/* ---- connections ---- */

struct slots {
	long available; /* to ordinary roles */
	long ours, others;
	long limit; /* of the gateways' role; -1: none */
	bool pooled;
	char role[160]; /* quoted if need be */
};

/* Gateways have the same application_name as this command.  Everybody may see these columns. */
static bool
ask_slots(struct findings *findings, struct postgres_server *server, struct slots *slots)
{
	static const char statement[] =
		"WITH sessions AS (SELECT usename, datname = current_database() "
		"AND application_name = current_setting('application_name') AS ours FROM pg_stat_activity "
		"WHERE datname IS NOT NULL AND usename IS NOT NULL AND pid <> pg_backend_pid()) "
		"SELECT current_setting('max_connections')::int - "
		"current_setting('superuser_reserved_connections')::int "
		"- coalesce(current_setting('reserved_connections', true)::int, 0), "
		"(SELECT count(*) FROM sessions WHERE ours), (SELECT count(*) FROM sessions WHERE ours IS "
		"NOT TRUE), "
		"CASE WHEN rolsuper THEN -1 ELSE rolconnlimit END, pg_backend_pid(), quote_ident(rolname) "
		"FROM pg_roles "
		"WHERE rolname = coalesce((SELECT mode() WITHIN GROUP (ORDER BY usename) FROM sessions WHERE "
		"ours), "
		"session_user)";
	PGresult *result = postgres_server_ask(server, statement);
	long fields[5];

	if (result == NULL || PQntuples(result) != 1) {
		found_warning(findings, NULL, "cannot count connections: %s",
		              result == NULL ? server->why : "the gateways' role no longer exists");
		PQclear(result);
		return false;
	}
	for (int i = 0; i < 5; i++)
		fields[i] = strtol(PQgetvalue(result, 0, i), NULL, 10);
	*slots = (struct slots){.available = fields[0],
	                        .ours = fields[1],
	                        .others = fields[2],
	                        .limit = fields[3],
	                        .pooled = fields[4] != PQbackendPID(server->connection)};
	(void)snprintf(slots->role, sizeof slots->role, "%s", PQgetvalue(result, 0, 5));
	PQclear(result);
	return true;
}

/* An idle worker has one connection, so their number tells how many workers all gateways have. */
static void
judge_slots(struct findings *findings, const struct slots *slots, long workers, long each)
{
	static const char no_room[] =
		"lower connections= in the URI, run fewer workers, raise max_connections, or use a pooler";
	long peak = workers * each, room = slots->available - slots->others;
	bool limited = slots->limit >= 0;
	char need[256], cure[256];

	(void)snprintf(
		need, sizeof need,
		"%ld workers need %ld to %ld connections; max_connections allows %ld, and others use %ld",
		workers, workers, peak, slots->available, slots->others);
	/* During a reload, each new worker needs a connection while the old ones may have all of theirs. */
	if (peak + workers < room)
		(void)snprintf(cure, sizeof cure, "ALTER ROLE %s CONNECTION LIMIT %ld", slots->role,
		               peak + workers);
	else
		(void)snprintf(cure, sizeof cure, "%s", no_room);
	if (workers > room)
		found_problem(findings, no_room, "%s", need);
	else if (limited && slots->limit < 2 * workers)
		found_warning(findings, cure,
		              "%s: the role's limit of %ld is too low for a reload, which needs at least %ld",
		              need, slots->limit, 2 * workers);
	else if (limited ? peak >= room && slots->limit >= room : peak > room / 2)
		found_warning(
			findings, cure,
			"%s: under load, gateways can use up the connections that your application needs",
			need);
	else
		found_ok(findings, "%s", need);
}

static void
check_connections(struct findings *findings, struct postgres_server *server)
{
	long each = server->connections + 1; /* with the one that listens */
	struct slots slots;

	if (!ask_slots(findings, server, &slots))
		return;
	if (slots.pooled)
		found_ok(findings,
		         "a pooler limits the server's connections; each worker opens up to %ld connections "
		         "to the pooler",
		         each);
	else if (slots.ours > 0 || findings->workers > 0)
		judge_slots(findings, &slots, slots.ours > findings->workers ? slots.ours : findings->workers,
		            each);
	else
		found_ok(findings,
		         "no gateway is connected; each worker needs 1 to %ld connections; max_connections "
		         "allows %ld, "
		         "and others use %ld",
		         each, slots.available, slots.others);
}

/* ---- all ---- */

static void
check_clock(struct findings *findings, struct postgres_server *server)
{
	char text[32];

	if (ask(findings, server, "SELECT (extract(epoch FROM clock_timestamp()) * 1000)::bigint", text,
	        sizeof text))
		found_clock(findings, strtoll(text, NULL, 10));
}

static void
check_server(struct findings *findings, struct postgres_server *server)
{
	check_setting(findings, server, "fsync",
	              "a crash of the machine can destroy the database: set it to on");
	check_setting(findings, server, "full_page_writes",
	              "a crash of the machine can damage pages: set it to on");
	if (server->rival)
		found_problem(findings,
		              "stop it, or make it a standby: a gateway that reaches only that host executes "
		              "retries again",
		              "%s", "another host of the URI is an old primary, and accepts writes");
	if (!server->has_identity)
		found_warning(
			findings,
			"let the role execute pg_control_system(), pg_current_wal_lsn() and "
			"pg_walfile_name(), if your provider allows it",
			"cannot read the server's identity, so gateways cannot tell it from another server "
			"or an old primary");
	check_standbys(findings, server);
	check_user(findings, server);
	check_doubt_index(findings, server);
	check_sweep(findings, server);
	check_clock(findings, server);
}

void
doctor_postgres(struct findings *findings, const struct store_uri *uri, uint64_t timeout_ms)
{
	struct postgres_server server;
	struct client client;

	if (!postgres_server_connect(&server, uri, timeout_ms)) {
		findings->unusable++;
		found_problem(findings,
		              "start the server or correct the URI: until then, guarded requests are refused",
		              "%s", server.why);
		return;
	}
	check_version(findings, &server);
	check_connections(findings, &server); /* before this command makes more */
	if (!check_schema(findings, &server)) {
		findings->unusable++;
	} else if (doctor_open(findings, &client, uri, timeout_ms)) {
		client_close(&client);
		check_server(findings, &server);
	}
	postgres_server_close(&server);
}
