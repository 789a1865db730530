/* The directory in which the ready gateway keeps its keys. */
#define _GNU_SOURCE /* asprintf() */
#include <errno.h>
#include <limits.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "io/message.h"
#include "io/text.h"
#include "serve/serve.h"
#include "stores/address.h"

static const char scheme[] = "lmdb:";

/* The directory of an LMDB store; false: it is another one. */
static bool
directory_of(const struct serve *serve, char ret[PATH_MAX])
{
	const char *path = serve->store + sizeof scheme - 1;
	size_t len;

	if (strncmp(serve->store, scheme, sizeof scheme - 1) != 0)
		return false;
	len = strcspn(path, "?");
	if (len == 0 || len >= PATH_MAX)
		return false;
	memcpy(ret, path, len);
	ret[len] = '\0';
	return true;
}

/* ---- where ---- */

bool
serve_choose_store(struct serve *serve)
{
	const char *state = getenv("XDG_STATE_HOME"), *home = getenv("HOME");

	if (serve->store != NULL)
		return true;
	if (geteuid() == 0)
		return set_text(&serve->store, "lmdb:/var/lib/idem");
	serve->below_home = true;
	if (state != NULL && state[0] == '/')
		return set_text(&serve->store, "lmdb:%s/idem", state);
	if (home != NULL && home[0] == '/')
		return set_text(&serve->store, "lmdb:%s/.local/state/idem", home);
	say("no default directory for the store: pass --store lmdb:DIRECTORY");
	return false;
}

bool
serve_make_way(const struct serve *serve)
{
	char path[PATH_MAX];

	if (!serve->below_home || !directory_of(serve, path))
		return true;
	for (char *p = path + 1; (p = strchr(p, '/')) != NULL; p++) {
		int rc;

		*p = '\0';
		rc = mkdir(path, 0700);
		if (rc == -1 && errno != EEXIST) {
			say("%s: %s; choose another directory with --store lmdb:DIRECTORY", path,
			    strerror(errno));
			return false;
		}
		*p = '/';
	}
	return true;
}

/* Whether nginx could make it where it is to be. */
static bool
can_be_made(const struct serve *serve, char *path)
{
	char *name = strrchr(path, '/');

	if (serve->below_home)
		return true;
	if (name == NULL || name == path)
		return false;
	*name = '\0';
	return access(path, W_OK | X_OK) == 0;
}

char *
serve_store_to_try(const struct serve *serve, const char *dir)
{
	char path[PATH_MAX], *store;
	const char *options = strchr(serve->store, '?');

	if (!directory_of(serve, path) || access(path, F_OK) == 0 || !can_be_made(serve, path))
		return strdup(serve->store);
	return asprintf(&store, "%s%s/keys%s", scheme, dir, options != NULL ? options : "") != -1 ? store
	                                                                                          : NULL;
}

/* ---- whose directory ---- */

/* Who has the directory already; NULL: nobody, root, or somebody without a name. */
static const struct passwd *
owner_of_store(const struct serve *serve)
{
	char path[PATH_MAX];
	struct stat st;

	if (!directory_of(serve, path) || stat(path, &st) == -1 || st.st_uid == 0)
		return NULL;
	return getpwuid(st.st_uid);
}

/* Debian's nginx is built for nobody, and configured for www-data. */
bool
serve_choose_user(struct serve *serve)
{
	const struct passwd *user;

	if (serve->user != NULL || geteuid() != 0)
		return true;
	user = owner_of_store(serve);
	if (user == NULL && !serve_nginx_has_user(serve))
		user = getpwnam(getpwnam("www-data") != NULL ? "www-data" : "nobody");
	return user == NULL || set_text(&serve->user, "%s", user->pw_name);
}

bool
serve_leaves_store(const struct serve *serve)
{
	const struct passwd *user = serve->user != NULL && geteuid() == 0 ? getpwnam(serve->user) : NULL;
	uid_t uid = user != NULL ? user->pw_uid : 0;
	const struct passwd *owner = owner_of_store(serve);

	if (uid == 0 || owner == NULL || owner->pw_uid == uid)
		return true;
	say("%s belongs to %s, and another gateway may be using it: pass --user %s to share it, or another "
	    "--store",
	    PUBLIC_ADDRESS(serve->store), owner->pw_name, owner->pw_name);
	return false;
}
