/* A real PostgreSQL server for tests. */
#include "postgres_server.h"

#include <glob.h>
#include <grp.h>
#include <pwd.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include <libpq-fe.h>

#include "../../support/test.h"

#define ANSWERS_WITHIN_MS 30000
#define TURN_US 10000
#define STARTS_MAX 5
#define ROOM_BYTES ((uint64_t)1 << 30)
#define WORDS_MAX 64

/* ---- the connection by which we speak to it ---- */

/* To begin a connection costs the server more than most statements do. */
static struct {
	PGconn *conn;
	pid_t user, server; /* no child of ours may use it, and no other server has it */
} kept;

static void
forget_connection(void)
{
	if (kept.user == getpid())
		PQfinish(kept.conn);
	kept.conn = NULL;
}

static bool
connect_to(const struct postgres_server *server)
{
	char port[16];
	const char *const names[] = {"host", "port", "user", "dbname", "connect_timeout", NULL};
	const char *const values[] = {server->directory, port, "owner", "postgres", "5", NULL};

	if (kept.conn != NULL && kept.user == getpid() && kept.server == server->pid &&
	    PQstatus(kept.conn) == CONNECTION_OK)
		return true;
	forget_connection();
	(void)snprintf(port, sizeof port, "%u", server->port);
	kept.conn = PQconnectdbParams(names, values, 0);
	kept.user = getpid();
	kept.server = server->pid;
	return PQstatus(kept.conn) == CONNECTION_OK;
}

/* NULL: there is no connection, or it was lost before. */
static PGresult *
execute(const struct postgres_server *server, const char *statement)
{
	PGresult *result;

	if (!connect_to(server))
		return NULL;
	result = PQexec(kept.conn, statement);
	if (PQstatus(kept.conn) == CONNECTION_OK)
		return result;
	PQclear(result);
	return NULL;
}

/* ---- who, and where ---- */

static const struct passwd *
user(void)
{
	const struct passwd *entry;

	if (geteuid() != 0)
		return NULL;
	entry = getpwnam("postgres");
	if (entry == NULL)
		entry = getpwnam("nobody");
	return entry;
}

void
postgres_become_user(void)
{
	const struct passwd *entry = user();

	if (entry != NULL &&
	    (setgroups(0, NULL) != 0 || setgid(entry->pw_gid) != 0 || setuid(entry->pw_uid) != 0))
		_exit(126);
}

void
postgres_give_directory(const char *path)
{
	const struct passwd *entry = user();

	if (entry != NULL)
		assert_int_equal(chown(path, entry->pw_uid, entry->pw_gid), 0);
}

/* Debian has a directory for each version, and none of them in PATH.  IDEM_POSTGRES names another. */
const char *
postgres_programs(void)
{
	static char directory[256];
	const char *given = getenv("IDEM_POSTGRES");
	glob_t found;

	if (directory[0] != '\0')
		return directory;
	if (given != NULL) {
		(void)snprintf(directory, sizeof directory, "%s/", given);
	} else if (glob("/usr/lib/postgresql/*/bin/postgres", 0, NULL, &found) == 0) {
		(void)snprintf(directory, sizeof directory, "%s", found.gl_pathv[found.gl_pathc - 1]);
		globfree(&found);
		*(strrchr(directory, '/') + 1) = '\0';
	}
	return directory;
}

/* ---- processes ---- */

static pid_t
spawn(const char *directory, const char *program, const char *const *words, bool as_user)
{
	char path[384];
	const char *argv[WORDS_MAX] = {path};
	pid_t child = fork();

	assert_true(child >= 0);
	if (child != 0)
		return child;
	if (as_user)
		postgres_become_user();
	(void)snprintf(path, sizeof path, "%s%s", program[0] != '/' ? postgres_programs() : "", program);
	/* PostgreSQL's programs find each other by the first word. */
	for (size_t i = 1; i + 1 < WORDS_MAX && words[i] != NULL; i++)
		argv[i] = words[i];
	process_exec(directory, argv, SIGINT); /* it takes its children with it */
}

static bool
run(const char *directory, const char *program, const char *const *words, bool as_user)
{
	pid_t child = spawn(directory, program, words, as_user);
	int status;

	assert_int_equal(waitpid(child, &status, 0), child);
	return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

static void
begin(struct postgres_server *server)
{
	static const char *const settings[] = {
		"listen_addresses=127.0.0.1",
		/* In our directory, and with the fewest processes and bytes. */
		"unix_socket_directories=..",
		"max_connections=60",
		"shared_buffers=16MB",
		"max_wal_senders=8",
		"log_line_prefix=%m [%p] ",
	};
	char data[96], port[16];
	const char *words[WORDS_MAX] = {"postgres", "-D", data, "-p", port};
	size_t count = 5;

	(void)snprintf(data, sizeof data, "%s/data", server->directory);
	(void)snprintf(port, sizeof port, "%u", server->port);
	for (size_t i = 0; i < sizeof settings / sizeof *settings; i++) {
		words[count++] = "-c";
		words[count++] = settings[i];
	}
	for (size_t i = 0; server->more != NULL && server->more[i] != NULL; i++) {
		assert_true(count + 3 < WORDS_MAX);
		words[count++] = "-c";
		words[count++] = server->more[i];
	}
	words[count] = NULL;
	server->pid = spawn(server->directory, "postgres", words, true);
}

static bool
come_up(struct postgres_server *server)
{
	begin(server);
	for (int i = 0; i < ANSWERS_WITHIN_MS * 1000 / TURN_US; i++) {
		const char *answer = postgres_server_say(server, "SELECT 1");

		if (answer != NULL && strcmp(answer, "1") == 0)
			return true;
		if (process_is_gone(&server->pid))
			return false;
		(void)usleep(TURN_US);
	}
	fail_msg("the PostgreSQL server in %s does not answer", server->directory);
	return false;
}

/* In memory, if there is room: each commit waits for the disk, and nothing here is to outlive the machine. */
static const char *
place(void)
{
	struct statvfs room;

	if (statvfs("/dev/shm", &room) == 0 && (uint64_t)room.f_bavail * room.f_frsize >= ROOM_BYTES)
		return "/dev/shm";
	return "/tmp";
}

static void
make_directory(char *path, size_t cap)
{
	(void)snprintf(path, cap, "%s/idem-test-postgres-XXXXXX", place());
	assert_non_null(mkdtemp(path));
	assert_int_equal(chmod(path, 0755), 0);
	postgres_give_directory(path);
}

/* The data of a server that nobody has used yet: to copy them takes a part of the time. */
static char new_data[96];
static pid_t new_data_maker;

static void
remove_new_data(void)
{
	if (getpid() == new_data_maker)
		(void)remove_tree(new_data);
}

static void
make_new_data(void)
{
	const char *const words[] = {"initdb",    "-D",         "data", "-A",       "trust", "-U", "owner",
	                             "--no-sync", "--encoding", "UTF8", "--locale", "C",     NULL};

	make_directory(new_data, sizeof new_data);
	new_data_maker = getpid();
	assert_int_equal(atexit(remove_new_data), 0);
	assert_true(run(new_data, "initdb", words, true));
}

static void
make_database(const struct postgres_server *server)
{
	char from[112];
	const char *const words[] = {"cp", "-a", from, "data", NULL};

	if (new_data[0] == '\0')
		make_new_data();
	(void)snprintf(from, sizeof from, "%s/data", new_data);
	assert_true(run(server->directory, "/bin/cp", words, true));
}

bool
postgres_server_make_schema(const struct postgres_server *server, const char *schema, const char *gateway)
{
	char name[80], role[80], host[80], port[16];
	const char *words[24] = {"psql", "-X", "-q",    "-v", "ON_ERROR_STOP=1",
	                         "-v",   name, "-h",    host, "-p",
	                         port,   "-U", "owner", "-f", IDEM_POSTGRES_SCHEMA};
	size_t count = 15;

	(void)snprintf(name, sizeof name, "schema=%s", schema);
	(void)snprintf(role, sizeof role, "gateway=%s", gateway != NULL ? gateway : "");
	(void)snprintf(host, sizeof host, "%s", server->directory);
	(void)snprintf(port, sizeof port, "%u", server->port);
	if (gateway != NULL) {
		words[count++] = "-v";
		words[count++] = role;
		words[count++] = "-v";
		words[count++] = "service=service";
	}
	words[count++] = "postgres";
	words[count] = NULL;
	return run(server->directory, "psql", words, false);
}

static void
take_port(struct postgres_server *server)
{
	bool up = false;

	/* Somebody else may take the port first. */
	for (int i = 0; i < STARTS_MAX && !up; i++) {
		server->port = free_port();
		up = come_up(server);
	}
	assert_true(up);
}

void
postgres_server_start(struct postgres_server *server, const char *const *more)
{
	*server = (struct postgres_server){.more = more};
	make_directory(server->directory, sizeof server->directory);
	make_database(server);
	take_port(server);
	assert_string_equal(
		postgres_server_say(server, "CREATE ROLE gateway LOGIN; CREATE ROLE service LOGIN"), "");
	assert_true(postgres_server_make_schema(server, "idem", "gateway"));
}

void
postgres_server_start_standby(struct postgres_server *standby, const struct postgres_server *primary)
{
	char data[96], host[80], port[16];
	const char *const words[] = {"pg_basebackup", "-D", data,     "-h",        host, "-p", port, "-U",
	                             "owner",         "-R", "-cfast", "--no-sync", NULL};

	*standby = (struct postgres_server){.more = primary->more};
	make_directory(standby->directory, sizeof standby->directory);
	(void)snprintf(data, sizeof data, "%s/data", standby->directory);
	(void)snprintf(host, sizeof host, "%s", primary->directory);
	(void)snprintf(port, sizeof port, "%u", primary->port);
	assert_true(run(standby->directory, "pg_basebackup", words, true));
	take_port(standby);
}

void
postgres_server_start_again(struct postgres_server *server)
{
	assert_true(come_up(server));
}

void
postgres_server_end(struct postgres_server *server, int signal)
{
	process_end(&server->pid, signal);
}

void
postgres_server_signal_all(const struct postgres_server *server, int signal)
{
	char path[64], line[4096];
	FILE *children;

	assert_true(server->pid > 0);
	forget_connection(); /* who is stopped would never answer */
	if (signal == SIGSTOP) {
		siginfo_t stopped;

		/* Stop the postmaster first, or it could start a backend that keeps running. */
		assert_int_equal(kill(server->pid, SIGSTOP), 0);
		assert_int_equal(waitid(P_PID, (id_t)server->pid, &stopped, WSTOPPED | WEXITED | WNOWAIT), 0);
	}
	(void)snprintf(path, sizeof path, "/proc/%d/task/%d/children", (int)server->pid, (int)server->pid);
	children = fopen(path, "re");
	assert_non_null(children);
	if (fgets(line, sizeof line, children) != NULL) {
		char *at = line, *end;
		long pid;

		for (; (pid = strtol(at, &end, 10)) > 0; at = end)
			(void)kill((pid_t)pid, signal);
	}
	(void)fclose(children);
	assert_int_equal(kill(server->pid, signal), 0);
}

void
postgres_server_free(struct postgres_server *server)
{
	postgres_server_end(server, SIGQUIT);
	(void)remove_tree(server->directory);
}

/* ---- what we say to it ---- */

const char *
postgres_server_say(const struct postgres_server *server, const char *format, ...)
{
	static char answer[1 << 16];
	char statement[4096];
	PGresult *result;
	va_list arguments;

	va_start(arguments, format);
	(void)vsnprintf(statement, sizeof statement, format, arguments);
	va_end(arguments);
	result = execute(server, statement);
	if (result == NULL)
		result = execute(server, statement);
	if (result == NULL)
		return NULL;
	if (PQresultStatus(result) == PGRES_TUPLES_OK || PQresultStatus(result) == PGRES_COMMAND_OK)
		(void)snprintf(answer, sizeof answer, "%s",
		               PQntuples(result) > 0 ? PQgetvalue(result, 0, 0) : "");
	else
		(void)snprintf(answer, sizeof answer, "%s", PQresultErrorMessage(result));
	PQclear(result);
	return answer;
}

void
postgres_server_await(const struct postgres_server *server, const char *statement, const char *text)
{
	const char *answer = NULL;

	for (int i = 0; i < ANSWERS_WITHIN_MS * 1000 / TURN_US; i++) {
		answer = postgres_server_say(server, "%s", statement);
		if (answer != NULL && strcmp(answer, text) == 0)
			return;
		(void)usleep(TURN_US);
	}
	fail_msg("%s was never answered with %s, but with %s", statement, text,
	         answer != NULL ? answer : "nothing");
}

void
postgres_server_let_in(const struct postgres_server *server, const char *lines)
{
	char path[96], newer[96];
	FILE *file;

	(void)snprintf(path, sizeof path, "%s/data/pg_hba.conf", server->directory);
	file = fopen(path, "we");
	assert_non_null(file);
	assert_true(fputs(lines, file) >= 0);
	assert_int_equal(fclose(file), 0);
	(void)snprintf(newer, sizeof newer, "SELECT pg_conf_load_time() > '%s'",
	               postgres_server_say(server, "SELECT pg_conf_load_time()"));
	assert_string_equal(postgres_server_say(server, "SELECT pg_reload_conf()"), "t");
	postgres_server_await(server, newer, "t");
}
