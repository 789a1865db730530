/* idem init: what a store needs before its first request. */
#define _GNU_SOURCE /* fchownat() */
#include <errno.h>
#include <fcntl.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <idem/lmdb.h>

#include "client/postgres_server.h"
#include "client/redis_server.h"
#include "commands/command.h"
#include "init/schema.h"
#include "io/message.h"

enum { OPTION_ROLE = 512, OPTION_SERVICE, OPTION_UPGRADE, OPTION_PRINT };

struct arguments {
	struct store_arguments store;
	const char *role, *service;
	bool upgrade, print;
};

static error_t
parse(int key, char *argument, struct argp_state *state)
{
	struct arguments *arguments = state->input;

	switch (key) {
	case ARGP_KEY_INIT:
		state->child_inputs[0] = &arguments->store;
		return 0;
	case OPTION_ROLE:
		arguments->role = argument;
		return 0;
	case OPTION_SERVICE:
		arguments->service = argument;
		return 0;
	case OPTION_UPGRADE:
		arguments->upgrade = true;
		return 0;
	case OPTION_PRINT:
		arguments->print = true;
		return 0;
	default:
		return ARGP_ERR_UNKNOWN;
	}
}

static const struct argp_option options[] = {
	{"role", OPTION_ROLE, "ROLE", 0,
         "Who the gateways are: PostgreSQL's role, Redis' user, or the user of the machine to whom an LMDB "
         "store's files belong",
         0},
	{"service", OPTION_SERVICE, "ROLE", 0,
         "PostgreSQL's role of services that record their responses in their own transactions", 0},
	{"upgrade", OPTION_UPGRADE, NULL, 0,
         "Bring a schema of PostgreSQL of an older version up to date; an older Idem then uses it no more",
         0},
	{"print", OPTION_PRINT, NULL, 0,
         "Print what would be run, for somebody who may run it: SQL, or an ACL line", 0},
	{0},
};

static const struct argp_child children[] = {{&store_place_argp, 0, NULL, 0}, {0}};

static const struct argp argp = {
	options,
	parse,
	"[STORE]",
	"Makes what a store needs: PostgreSQL's schema, an LMDB store's directory. Of a Redis store it tries "
	"whether its step can be carried out; a memory store needs nothing. What is there already stays as "
	"it "
	"is, but that each ROLE gets its rights.\vExits with 1 if something else is there, and 3 if the "
	"store "
	"cannot "
	"be used.",
	children,
	NULL,
	NULL,
};

/* ---- PostgreSQL ---- */

static int
print_schema(const struct arguments *arguments)
{
	struct postgres_server server;
	char *sql;

	if (!postgres_server_schema(&server, arguments->store.uri)) {
		say("%s", server.why);
		return EXIT_STORE;
	}
	sql = schema_sql(&(struct schema_words){.schema = server.schema,
	                                        .gateway = arguments->role,
	                                        .service = arguments->service,
	                                        .upgrade_only = arguments->upgrade});
	if (sql == NULL) {
		say("out of memory");
		return EXIT_STORE;
	}
	(void)fputs(sql, stdout);
	free(sql);
	return EXIT_DONE;
}

static int
run_schema(struct postgres_server *server, const struct arguments *arguments, bool rights_only,
           bool upgrade_only)
{
	char *sql = schema_sql(&(struct schema_words){.schema = server->schema,
	                                              .gateway = arguments->role,
	                                              .service = arguments->service,
	                                              .rights_only = rights_only,
	                                              .upgrade_only = upgrade_only});
	bool done = sql != NULL && postgres_server_run(server, sql);

	if (sql == NULL)
		say("out of memory");
	else if (!done)
		say("%s: nothing was changed; somebody who may do it can run what --print prints",
		    server->why);
	free(sql);
	return done ? EXIT_DONE : EXIT_STORE;
}

static int
make_schema(struct postgres_server *server, const struct arguments *arguments)
{
	int code = run_schema(server, arguments, false, false);

	if (code != EXIT_DONE)
		return code;
	(void)printf("the schema \"%s\" is made, version %d\n", server->schema, postgres_schema_version);
	if (arguments->role == NULL)
		(void)puts("nobody else may use it yet: --role ROLE gives the gateways' role its rights");
	return EXIT_DONE;
}

static int
keep_schema(struct postgres_server *server, const struct arguments *arguments, int version)
{
	int code = EXIT_DONE;

	if (version == 1 && arguments->upgrade) {
		code = run_schema(server, arguments, false, true);
		if (code != EXIT_DONE)
			return code;
		(void)printf("the schema \"%s\" is brought from version %d to %d\n", server->schema, version,
		             postgres_schema_version);
		version = postgres_schema_version;
	}
	if (version == 1) {
		say("the schema \"%s\" is of version %d, and this program wants %d: --upgrade brings it up "
		    "to "
		    "date, and "
		    "then no older Idem can use it",
		    server->schema, version, postgres_schema_version);
		return EXIT_NO;
	}
	if (version != postgres_schema_version) {
		say("the schema \"%s\" is of version %d, and this program wants %d: use the Idem of that "
		    "version, or "
		    "make another one with ?schema=NAME and copy the keys",
		    server->schema, version, postgres_schema_version);
		return EXIT_NO;
	}
	if (arguments->role != NULL || arguments->service != NULL)
		code = run_schema(server, arguments, true, false);
	if (code == EXIT_DONE)
		(void)printf("the schema \"%s\" is there, version %d\n", server->schema, version);
	return code;
}

static int
init_in(struct postgres_server *server, const struct arguments *arguments)
{
	int version;

	switch (postgres_server_look(server, &version)) {
	case SCHEMA_MISSING:
		return make_schema(server, arguments);
	case SCHEMA_THERE:
		return keep_schema(server, arguments, version);
	case SCHEMA_FOREIGN:
		say("the schema \"%s\" is there, and it is not Idem's: make another one with ?schema=NAME in "
		    "the URI",
		    server->schema);
		return EXIT_NO;
	case SCHEMA_UNKNOWN:
	default:
		say("%s", server->why);
		return EXIT_STORE;
	}
}

static int
init_postgres(const struct arguments *arguments)
{
	struct postgres_server server;
	int code;

	if (arguments->print)
		return print_schema(arguments);
	if (!postgres_server_connect(&server, arguments->store.uri, arguments->store.timeout_ms)) {
		say("%s", server.why);
		return EXIT_STORE;
	}
	code = init_in(&server, arguments);
	postgres_server_close(&server);
	return code;
}

/* ---- Redis ---- */

/* As docs/stores.md has it, which is tested. */
static int
print_acl(const struct arguments *arguments)
{
	struct redis_access access;
	char why[REDIS_WHY_MAX];

	if (!redis_access_read(&access, arguments->store.uri, arguments->store.timeout_ms, why)) {
		say("%s", why);
		return EXIT_STORE;
	}
	(void)printf(
		"ACL SETUSER %s on >PASSWORD ~%s* &%s* -@all +eval +evalsha +exists +getrange +set +del "
		"+pttl +pexpire +setrange "
		"+time +publish +subscribe +unsubscribe +ping +wait +info +select +asking +cluster +scan\n",
		arguments->role != NULL ? arguments->role : "gateway", access.uri.prefix, access.uri.prefix);
	redis_access_free(&access);
	return EXIT_DONE;
}

/* A look at a cell that nobody has runs the script. */
static int
init_redis(const struct arguments *arguments)
{
	struct client client;
	struct idem_io io;
	struct idem_id id = {{0}};
	int rc;

	if (arguments->print)
		return print_acl(arguments);
	if (!client_open(&client, arguments->store.uri, arguments->store.timeout_ms))
		return EXIT_STORE;
	rc = client_look(&client, &id, false, &io);
	client_forget(&client, &io);
	if (rc == IDEM_OK)
		(void)puts("nothing is to be made: the server carries out the store's step");
	else
		client_complain(&client, rc);
	client_close(&client);
	return rc == IDEM_OK ? EXIT_DONE : EXIT_STORE;
}

/* ---- LMDB ---- */

static bool
find_user(const char *role, uid_t *ret_user, gid_t *ret_group)
{
	const struct passwd *user;

	*ret_user = geteuid();
	*ret_group = getegid();
	if (role == NULL)
		return true;
	errno = 0;
	user = getpwnam(role);
	if (user == NULL) {
		say("\"%s\": %s", role, errno != 0 ? strerror(errno) : "this machine has no such user");
		return false;
	}
	*ret_user = user->pw_uid;
	*ret_group = user->pw_gid;
	return true;
}

/* What is made in it is that user's too.  A directory that was there before is given to nobody. */
static bool
make_directory(const char *path, const char *role)
{
	bool made = mkdir(path, 0700) == 0;
	uid_t user;
	gid_t group;

	if (!made && errno != EEXIST) {
		say("%s: %s", path, strerror(errno));
		return false;
	}
	if (!find_user(role, &user, &group))
		return false;
	if (user == geteuid())
		return true;
	if ((!made || chown(path, user, group) == 0) && setegid(group) == 0 && seteuid(user) == 0)
		return true;
	say("%s: it cannot be given to \"%s\": %s", path, role, strerror(errno));
	return false;
}

static int
make_environment(const struct arguments *arguments, const char *path)
{
	const struct idem_lmdb_options lmdb = {.path = path};
	char why[REASON_MAX];
	int rc;

	if (!make_directory(path, arguments->role))
		return EXIT_STORE;
	rc = idem_lmdb_check(&lmdb, why, sizeof why);
	if (rc == IDEM_OK) {
		(void)printf("%s is made\n", path);
		if (arguments->role == NULL && geteuid() == 0)
			(void)puts("root alone may use it yet: --role USER gives it to the gateways' user");
		return EXIT_DONE;
	}
	say("%s", why[0] != '\0' ? why : idem_strerror(rc));
	return EXIT_STORE;
}

/* The directory first: who owned it can then put nothing else in the place of a file. */
static bool
give_files(int directory, uid_t user, gid_t group)
{
	static const char *const names[] = {"data.mdb", "lock.mdb", "idem.run"};

	if (fchown(directory, user, group) == -1)
		return false;
	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (fchownat(directory, names[i], user, group, AT_SYMLINK_NOFOLLOW) == -1 && errno != ENOENT)
			return false;
	return true;
}

/* Who has it may be using it, and would be shut out.  Not so root, who has made it for somebody. */
static bool
may_be_given(const char *path, int directory, uid_t user)
{
	struct stat st;

	if (fstat(directory, &st) == -1 || st.st_uid == 0 || st.st_uid == user)
		return true;
	say("%s: user id %u has it, and may be using it: chown -R it when nobody does", path,
	    (unsigned)st.st_uid);
	return false;
}

static bool
give_environment(const char *path, const char *role)
{
	uid_t user;
	gid_t group;
	int directory;
	bool given = false;

	if (!find_user(role, &user, &group))
		return false;
	directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (directory == -1) {
		say("%s: %s", path, strerror(errno));
		return false;
	}
	if (may_be_given(path, directory, user)) {
		given = give_files(directory, user, group);
		if (!given)
			say("%s: it cannot be given to \"%s\": %s", path, role, strerror(errno));
	}
	(void)close(directory);
	return given;
}

/* What is there stays its owner's, for whom a client acts, unless a role is named. */
static int
keep_environment(const struct arguments *arguments, const char *path)
{
	struct client client;

	if (!client_open(&client, arguments->store.uri, arguments->store.timeout_ms))
		return EXIT_STORE;
	client_close(&client);
	if (arguments->role != NULL && (seteuid(getuid()) == -1 || !give_environment(path, arguments->role)))
		return EXIT_STORE;
	(void)printf("%s is there\n", path);
	return EXIT_DONE;
}

static int
init_lmdb(const struct arguments *arguments)
{
	const char *rest = strchr(arguments->store.uri, ':') + 1;
	char path[4096], data[4200];

	if (arguments->print) {
		say("of an LMDB store there is nothing to print: it is a directory");
		return EXIT_USAGE;
	}
	(void)snprintf(path, sizeof path, "%.*s", (int)strcspn(rest, "?"), rest);
	(void)snprintf(data, sizeof data, "%s/data.mdb", path);
	return access(data, F_OK) == 0 ? keep_environment(arguments, path)
	                               : make_environment(arguments, path);
}

/* ---- which ---- */

static int
init_memory(const struct arguments *arguments)
{
	(void)arguments;
	(void)puts("nothing is to be made: nginx makes a memory store when it starts");
	return EXIT_DONE;
}

static bool
key_file_is_good(const char *uri)
{
	struct idem_keyring *keyring = NULL;
	bool good = client_read_keyring(uri, &keyring);

	idem_keyring_free(keyring);
	return good;
}

int
command_init(int argc, char **argv)
{
	static const struct {
		const char *begins;
		int (*init)(const struct arguments *arguments);
	} kinds[] = {{"lmdb:", init_lmdb},
	             {"memory:", init_memory},
	             {"postgres://", init_postgres},
	             {"postgresql://", init_postgres}};
	struct arguments arguments = {0};

	if (argp_parse(&argp, argc, argv, 0, NULL, &arguments) != 0)
		return EXIT_USAGE;
	if (!key_file_is_good(arguments.store.uri))
		return EXIT_STORE;
	for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++)
		if (strncmp(arguments.store.uri, kinds[i].begins, strlen(kinds[i].begins)) == 0)
			return kinds[i].init(&arguments);
	return init_redis(&arguments); /* of what is none, the client says so */
}
