/* What LMDB's and the system's errors mean to those who use a store, and what helps. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../address.h"
#include "layout.h"

bool
idem_lmdb_no_space(int rc)
{
	return rc == ENOSPC || rc == EDQUOT || rc == EFBIG;
}

int
idem_lmdb_status(int rc)
{
	switch (rc) {
	case 0:
		return IDEM_OK;
	case ENOMEM:
		return IDEM_E_NOMEM;
	case MDB_MAP_FULL:
	case MDB_TXN_FULL:
	case ENOSPC:
	case EDQUOT:
	case EFBIG:
		return IDEM_E_FULL;
	case MDB_INVALID:
	case MDB_CORRUPTED:
	case MDB_PAGE_NOTFOUND:
	case MDB_INCOMPATIBLE:
		return IDEM_E_CORRUPT;
	case MDB_VERSION_MISMATCH:
		return IDEM_E_VERSION;
	default:
		return IDEM_E_UNAVAILABLE;
	}
}

static const char *
cure(int rc)
{
	switch (rc) {
	case EROFS:
		return "mount the file system writable, or choose another directory";
	case ENOENT:
		return "make the directory above it, or choose another path";
	case ENOTDIR:
		return "a part of the path is a file, not a directory: choose another path";
	case ENOSPC:
	case EDQUOT:
	case EFBIG:
		return "free some space on its file system";
	case ENOMEM:
		return "mapping the store needs address space of 1.5 times its size: raise ulimit -v";
	case EMFILE:
	case ENFILE:
		return "raise the limit of open files";
	case ENOTRECOVERABLE:
		return "it was overwritten: stop all processes that use the directory, then start them again";
	case MDB_INVALID:
		return "it is not an LMDB file, or its beginning was overwritten: restore a backup, or move "
		       "the file away, which loses all keys";
	case MDB_CORRUPTED:
	case MDB_PAGE_NOTFOUND:
	case MDB_INCOMPATIBLE:
		return "it is damaged: restore a backup, or move it away and lose its keys";
	case MDB_VERSION_MISMATCH:
		return "another version of LMDB wrote it: use that version, or move it away and lose its "
		       "keys";
	case MDB_READERS_FULL:
		return "all reader slots are in use: run fewer processes";
	default:
		return "see the system log";
	}
}

/* Who has it may be using it, and would be shut out if it were given to us.  Not so root. */
static bool
has_other_owner(const char *path, uid_t *ret_owner)
{
	struct stat st;

	if (stat(path, &st) == -1 || st.st_uid == 0 || st.st_uid == geteuid())
		return false;
	*ret_owner = st.st_uid;
	return true;
}

int
idem_lmdb_why(char *why, size_t cap, const char *path, const char *file, int rc)
{
	const char *slash = file[0] == '\0' ? "" : "/";
	uid_t owner;

	if ((rc == EACCES || rc == EPERM) && faccessat(AT_FDCWD, path, F_OK, AT_EACCESS) == -1)
		return idem_say(why, cap, IDEM_E_UNAVAILABLE,
		                "%s: permission denied: give user id %u execute (x) permission on the parent "
		                "directories",
		                path, (unsigned)geteuid());
	if ((rc == EACCES || rc == EPERM) && has_other_owner(path, &owner))
		return idem_say(
			why, cap, IDEM_E_UNAVAILABLE,
			"%s%s%s: permission denied: user id %u owns the directory: run as that user, or "
			"choose another directory",
			path, slash, file, (unsigned)owner);
	if (rc == EACCES || rc == EPERM)
		return idem_say(
			why, cap, IDEM_E_UNAVAILABLE,
			"%s%s%s: permission denied: give the directory and all files in it to user id %u "
			"(chown -R), and make them writable (chmod -R u+rwX)",
			path, slash, file, (unsigned)geteuid());
	return idem_say(why, cap, idem_lmdb_status(rc), "%s%s%s: %s: %s", PUBLIC_ADDRESS(path), slash, file,
	                mdb_strerror(rc), cure(rc));
}
