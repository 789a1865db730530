/* Finds the configuration file that a command takes if none is given. */
#include <grp.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "io/message.h"
#include "serve/serve.h"

static bool
has_trusted_owner(const struct stat *file)
{
	const char *sudoer = getenv("SUDO_UID");

	return file->st_uid == 0 || file->st_uid == geteuid() ||
	       (geteuid() == 0 && sudoer != NULL && strtoul(sudoer, NULL, 10) == file->st_uid);
}

/*
 * Tells whether the file's group is the personal group of its owner, with no other members.  Many systems
 * give each user such a group, and make new files writable by it.
 */
static bool
has_private_group(const struct stat *file)
{
	const struct passwd *owner = getpwuid(file->st_uid);
	const struct group *group = getgrgid(file->st_gid);

	/* The group "root" never counts, because containers give that group to arbitrary users. */
	return owner != NULL && group != NULL && file->st_gid != 0 && owner->pw_gid == file->st_gid &&
	       strcmp(owner->pw_name, group->gr_name) == 0 && group->gr_mem[0] == NULL;
}

/*
 * A group that contains only the file's owner may have write permission, unless the file has an access
 * control list.  The group's write bit then also covers the users and groups on that list.
 */
static bool
others_can_write(const char *path, const struct stat *file)
{
	if ((file->st_mode & S_IWOTH) != 0)
		return true;
	return (file->st_mode & S_IWGRP) != 0 &&
	       (!has_private_group(file) || getxattr(path, "system.posix_acl_access", NULL, 0) > 0);
}

/*
 * Returns why ./idem.conf is unsafe to read, or NULL.  The file can name a program to run, so other users
 * must not be able to change or replace it.
 */
static const char *
find_danger(const struct stat *file)
{
	struct stat directory;

	if (!S_ISREG(file->st_mode))
		return "it is a link, or not a regular file";
	if (!has_trusted_owner(file))
		return "it belongs to another user";
	if (others_can_write(CONFIG_FILE, file))
		return "other users can write to it (chmod go-w " CONFIG_FILE ")";
	if (stat(".", &directory) == -1 || !has_trusted_owner(&directory))
		return "its directory belongs to another user";
	if ((directory.st_mode & S_ISVTX) == 0 && others_can_write(".", &directory))
		return "other users can write to its directory (chmod go-w .)";
	return NULL;
}

bool
serve_has_safe_config(void)
{
	struct stat file;

	return lstat(CONFIG_FILE, &file) == 0 && find_danger(&file) == NULL;
}

const char *
serve_find_config(void)
{
	static bool has_said; /* a gateway looks again for each reload */
	const char *named = getenv("IDEM_SERVE_CONFIG"), *danger;
	struct stat file;

	if (named != NULL && named[0] != '\0')
		return named;
	if (lstat(CONFIG_FILE, &file) == -1)
		return NULL;
	danger = find_danger(&file);
	if (danger != NULL) {
		say("./" CONFIG_FILE " is not read, because %s; if you trust it, pass --config " CONFIG_FILE,
		    danger);
		return NULL;
	}
	if (!has_said)
		say("using ./" CONFIG_FILE);
	has_said = true;
	return CONFIG_FILE;
}

bool
serve_load(struct serve *serve, const char *file)
{
	return serve_read_environment(serve) && serve_read_file(file, serve);
}
