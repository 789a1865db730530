/* idem init: makes the directory of an LMDB store, for the gateways' user. */
#define _GNU_SOURCE /* fchownat() */
#include <errno.h>
#include <fcntl.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <idem/lmdb.h>

#include "client/client.h"
#include "init/init.h"
#include "io/message.h"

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
		say("\"%s\": %s", role, errno != 0 ? strerror(errno) : "no such user");
		return false;
	}
	*ret_user = user->pw_uid;
	*ret_group = user->pw_gid;
	return true;
}

/*
 * Creates the directory for the user that --role names.  Then switches to that user, so that new files get
 * the same owner.  An existing directory keeps its owner.
 */
static bool
make_directory(const char *path, const char *role)
{
	bool made;
	uid_t user;
	gid_t group;

	if (!find_user(role, &user, &group))
		return false;
	made = mkdir(path, 0700) == 0;
	if (!made && errno != EEXIST) {
		say("%s: %s: %s", path, strerror(errno),
		    errno == ENOENT ? "create its parent directory first"
		                    : "choose a path where this user can create a directory");
		return false;
	}
	if (user == geteuid())
		return true;
	if ((!made || chown(path, user, group) == 0) && setegid(group) == 0 && seteuid(user) == 0)
		return true;
	say("%s: cannot change its owner to \"%s\": %s", path, role, strerror(errno));
	return false;
}

static int
make_environment(const struct init_options *options, const char *path)
{
	const struct idem_lmdb_options lmdb = {.path = path};
	char why[REASON_MAX];
	int rc;

	if (!make_directory(path, options->role))
		return EXIT_STORE;
	rc = idem_lmdb_check(&lmdb, why, sizeof why);
	if (rc == IDEM_OK) {
		(void)printf("created %s\n", path);
		if (options->role == NULL && geteuid() == 0)
			(void)puts("only root can use this store: pass --role USER to give it to the "
			           "gateways' user");
		return EXIT_DONE;
	}
	say("%s", why[0] != '\0' ? why : idem_strerror(rc));
	return EXIT_STORE;
}

/* Changes the directory's owner first, so that the former owner can no longer replace a file in it. */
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

/*
 * Refuses a directory that belongs to another user, who may be using it and would be locked out.  A directory
 * that root owns is accepted, because root has presumably created it for another user.
 */
static bool
may_be_given(const char *path, int directory, uid_t user)
{
	struct stat st;

	if (fstat(directory, &st) == -1 || st.st_uid == 0 || st.st_uid == user)
		return true;
	say("%s: the store belongs to user id %u and may be in use: stop its gateways, then change its owner "
	    "with chown -R",
	    path, (unsigned)st.st_uid);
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
			say("%s: cannot change its owner to \"%s\": %s", path, role, strerror(errno));
	}
	(void)close(directory);
	return given;
}

/*
 * Handles a store that exists already.  It is opened as its owner, and keeps that owner unless --role names
 * another.
 */
static int
keep_environment(const struct init_options *options, const char *path)
{
	struct client client;

	if (!client_open(&client, options->uri, options->timeout_ms))
		return EXIT_STORE;
	client_close(&client);
	if (options->role != NULL && (seteuid(getuid()) == -1 || !give_environment(path, options->role)))
		return EXIT_STORE;
	(void)printf("%s already exists\n", path);
	return EXIT_DONE;
}

int
init_lmdb(const struct init_options *options)
{
	const char *path = options->uri->address;
	char data[4200];

	if (options->print) {
		say("--print does not apply to an LMDB store, which is only a directory");
		return EXIT_USAGE;
	}
	(void)snprintf(data, sizeof data, "%s/data.mdb", path);
	return access(data, F_OK) == 0 ? keep_environment(options, path) : make_environment(options, path);
}
