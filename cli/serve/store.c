/* Where the ready gateway keeps its keys, and whose they are. */
#define _GNU_SOURCE /* asprintf() */
#include <errno.h>
#include <limits.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "io/message.h"
#include "serve/serve.h"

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

static bool
set_store(struct serve *serve, const char *directory, const char *name)
{
	if (asprintf(&serve->store, "%s%s%s", scheme, directory, name) == -1) {
		serve->store = NULL;
		say("out of memory");
		return false;
	}
	return true;
}

bool
serve_choose_store(struct serve *serve)
{
	const char *state = getenv("XDG_STATE_HOME"), *home = getenv("HOME");

	if (serve->store != NULL)
		return true;
	if (geteuid() == 0)
		return set_store(serve, "/var/lib", "/idem");
	serve->below_home = true;
	if (state != NULL && state[0] == '/')
		return set_store(serve, state, "/idem");
	if (home != NULL && home[0] == '/')
		return set_store(serve, home, "/.local/state/idem");
	say("where are keys to be kept? Say --store lmdb:DIRECTORY");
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
			say("%s: %s; --store lmdb:DIRECTORY says where else keys are to be kept", path,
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

/* ---- whose keys ---- */

static const char required[] = " required";

static size_t
without_blanks(const char *text, size_t len)
{
	while (len > 0 && text[len - 1] == ' ')
		len--;
	return len;
}

static bool
ends_in_required(const char *text, size_t len)
{
	size_t tail = sizeof required - 1;

	return len > tail && memcmp(text + len - tail, required, tail) == 0;
}

/* In the words of nginx, and with the way to say what it would take in quotes. */
static bool
refuse_scope(const char *word)
{
	say("--scope: invalid value \"%s\" in \"idempotency_scope\" directive, "
	    "it must be \"required\" after an expression, or nothing; "
	    "an expression with other words in it: --set 'scope=\"EXPRESSION\"'",
	    word);
	return false;
}

/* A text is never empty: nobody would be refused. */
static bool
can_be_required(const char *expression, size_t len)
{
	if (memchr(expression, '$', len) != NULL)
		return true;
	say("--scope: constant value \"%.*s\" in \"idempotency_scope\" directive: "
	    "\"required\" needs a variable, which begins with $",
	    (int)len, expression);
	return false;
}

static bool
read_quoted_scope(const char *text, struct serve_scope *ret)
{
	const char *end = serve_end_of_word(text), *rest = end != NULL ? end + strspn(end, " ") : text;

	if (end == NULL || (*rest != '\0' && strcmp(rest, required + 1) != 0))
		return refuse_scope(rest);
	/* Quotes around both make a text that is never empty. */
	if (ends_in_required(text, (size_t)(end - text) - 1))
		return refuse_scope(text);
	if (*rest != '\0' && !can_be_required(text, (size_t)(end - text)))
		return false;
	*ret = (struct serve_scope){text, (size_t)(end - text), true, *rest != '\0'};
	return true;
}

static bool
are_variables(const char *text, size_t len)
{
	for (size_t i = 0, word; i < len; i += word + strspn(text + i + word, " ")) {
		word = strcspn(text + i, " ");
		if (memchr(text + i, '$', word) == NULL)
			return false;
	}
	return true;
}

bool
serve_read_scope(const char *text, struct serve_scope *ret)
{
	size_t len, first;
	bool is_required;

	text += strspn(text, " ");
	if (*text == '"' || *text == '\'')
		return read_quoted_scope(text, ret);
	len = without_blanks(text, strlen(text));
	is_required = ends_in_required(text, len);
	if (is_required)
		len = without_blanks(text, len - (sizeof required - 1));
	first = strcspn(text, " ");
	/* A blank between two is never empty: nobody would be refused. */
	if (first < len && (is_required || !are_variables(text, len)))
		return refuse_scope(text + first + strspn(text + first, " "));
	if (len == sizeof required - 2 && memcmp(text, required + 1, len) == 0)
		return refuse_scope(text);
	if (is_required && !can_be_required(text, len))
		return false;
	*ret = (struct serve_scope){text, len, false, is_required};
	return true;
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
		user = getpwnam("www-data");
	if (user == NULL)
		return true;
	serve->user = strdup(user->pw_name);
	if (serve->user == NULL)
		say("out of memory");
	return serve->user != NULL;
}

bool
serve_leaves_store(const struct serve *serve)
{
	const struct passwd *user = serve->user != NULL && geteuid() == 0 ? getpwnam(serve->user) : NULL;
	uid_t uid = user != NULL ? user->pw_uid : 0;
	const struct passwd *owner = owner_of_store(serve);

	if (uid == 0 || owner == NULL || owner->pw_uid == uid)
		return true;
	say("%s belongs to %s, and another gateway may be using it: say --user %s to share it, or another "
	    "--store",
	    serve->store, owner->pw_name, owner->pw_name);
	return false;
}
