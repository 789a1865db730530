/* idem doctor: an LMDB store, which is a directory. */
#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <linux/magic.h>

#include <idem/lmdb.h>

#include "doctor/doctor.h"
#include "io/progress.h"

/* Whose readers hold old pages is known inside alone. */
#include "stores/lmdb/layout.h"
#include "stores/path.h"

/* ---- the directory ---- */

static int
stat_in(const char *path, const char *file, struct stat *ret_stat)
{
	char name[4200];

	(void)snprintf(name, sizeof name, "%s/%s", path, file);
	return stat(name, ret_stat);
}

static void
check_mode(struct findings *findings, const char *path)
{
	struct stat st, data;
	char cure[128] = "it holds responses, so restrict it to its owner: chmod 700";
	bool has_data = stat_in(path, "data.mdb", &data) == 0;

	if (stat(path, &st) != 0)
		return;
	/* chmod alone would lock out gateways that use another user's volume. */
	if (has_data && data.st_uid != st.st_uid)
		(void)snprintf(cure, sizeof cure,
		               "it holds responses, so restrict it to the owner of data.mdb: chown %u, then "
		               "chmod 700",
		               (unsigned)data.st_uid);
	if ((st.st_mode & (S_IRWXG | S_IRWXO)) == 0)
		found_ok(findings, "%s is accessible only to its owner", path);
	else if ((st.st_mode & S_ISVTX) != 0 && has_data && (data.st_mode & (S_IRWXG | S_IRWXO)) == 0)
		found_ok(findings, "%s is shared, but only its owner can read or remove data.mdb", path);
	else
		found_warning(findings, cure, "%s has mode %03o", path, st.st_mode & 0777u);
}

/* A container's volume often belongs to another user, and lets its group or everybody write. */
static void
check_owner(struct findings *findings, const char *path)
{
	static const char *const names[] = {"data.mdb", "lock.mdb", "idem.run"};
	struct stat model, st;
	bool shared;

	if (stat(path, &model) != 0)
		return;
	shared = (model.st_mode & (S_IWGRP | S_IWOTH)) != 0 && stat_in(path, names[0], &model) == 0;
	for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
		if (stat_in(path, names[i], &st) == 0 && st.st_uid != model.st_uid) {
			found_problem(findings,
			              shared ? "gateways may be locked out: give that file the same owner as "
			                       "data.mdb"
			                     : "gateways may be locked out: give that file the same owner as "
			                       "its directory",
			              "%s/%s belongs to uid %u, and %s to uid %u", path, names[i],
			              (unsigned)st.st_uid, shared ? names[0] : "its directory",
			              (unsigned)model.st_uid);
			return;
		}
	}
	found_ok(findings, "its files %s",
	         shared ? "have one owner" : "belong to the owner of the directory");
}

static void
check_kind(struct findings *findings, const char *path)
{
	struct statfs fs;
	unsigned kind;

	if (statfs(path, &fs) != 0) {
		found_problem(findings, NULL, "%s: %s", path, strerror(errno));
		return;
	}
	kind = (unsigned)fs.f_type;
	if (idem_path_is_remote(path))
		found_warning(findings,
		              "locks do not work across machines: use a local disk or another store",
		              "%s is on a network file system", path);
	else if (kind == TMPFS_MAGIC || kind == RAMFS_MAGIC)
		found_warning(findings, "a reboot loses all keys: use a disk", "%s is in memory", path);
	else
		found_ok(findings, "%s is on a local file system", path);
}

/* ---- room ---- */

static void
check_disk(struct findings *findings, const char *path, const struct idem_lmdb_usage *usage)
{
	char grows[SIZE_TEXT_LEN], has[SIZE_TEXT_LEN], kept[SIZE_TEXT_LEN];
	struct statvfs fs;
	uint64_t more = usage->bytes_total > usage->bytes_file ? usage->bytes_total - usage->bytes_file : 0,
		 left;

	if (statvfs(path, &fs) != 0) {
		found_problem(findings, NULL, "%s: %s", path, strerror(errno));
		return;
	}
	left = (uint64_t)fs.f_bavail * fs.f_frsize;
	size_text(more, grows);
	size_text(left, has);
	size_text(idem_lmdb_room_kept(usage->bytes_total, (unsigned)sysconf(_SC_PAGESIZE)), kept);
	if (left < more)
		found_warning(findings, "free up disk space, or give the store a smaller size",
		              "data.mdb may grow by %s, and its disk has %s: new keys are refused when "
		              "less than %s are free",
		              grows, has, kept);
	else
		found_ok(findings, "data.mdb may grow by %s, and its disk has %s", grows, has);
}

static void
check_room(struct findings *findings, const struct idem_lmdb_usage *usage)
{
	uint64_t percent = usage->bytes_total > 0 ? usage->bytes_used * 100 / usage->bytes_total : 100;

	if (percent >= 93)
		found_problem(findings, "set a larger size and reload",
		              "the store is full: new keys are refused (%" PRIu64 "%% used)", percent);
	else if (percent >= 75)
		found_warning(findings, "set a larger size soon", "%" PRIu64 "%% of the store is used",
		              percent);
	else
		found_ok(findings, "%" PRIu64 "%% of the store is used", percent);
}

/* ---- inside ---- */

static int
look_at_readers(struct lmdb_store *store, MDB_txn *txn, void *data)
{
	(void)store;
	return mdb_env_info(mdb_txn_env(txn), data) == 0 ? IDEM_OK : IDEM_E_UNAVAILABLE;
}

/* Slots are taken once for each thread that reads, and given back when its process ends in order. */
static void
check_readers(struct findings *findings, struct client *client)
{
	MDB_envinfo info;
	int rc =
		idem_lmdb_read((struct lmdb_store *)idem_store_unwrap(client->store), look_at_readers, &info);

	if (rc != IDEM_OK)
		found_problem(findings, NULL, "cannot count the readers: %s", idem_strerror(rc));
	else if (info.me_numreaders / 4 * 5 >= info.me_maxreaders)
		found_warning(findings, "further processes cannot read the store: use fewer workers",
		              "%u of %u reader slots are in use", info.me_numreaders, info.me_maxreaders);
	else
		found_ok(findings, "%u of %u reader slots are in use", info.me_numreaders,
		         info.me_maxreaders);
}

/* Another store in the same directory as this one.  False: there is none. */
static bool
find_neighbour(const char *path, char name[4200])
{
	char above[4100];
	struct stat ours, other, file;
	struct dirent *entry;
	DIR *directory;
	bool found = false;

	(void)snprintf(above, sizeof above, "%s/..", path);
	directory = stat(path, &ours) == 0 ? opendir(above) : NULL;
	if (directory == NULL)
		return false;
	while (!found && (entry = readdir(directory)) != NULL) {
		(void)snprintf(name, 4200, "%s/idem.run", entry->d_name);
		if (entry->d_name[0] == '.' || fstatat(dirfd(directory), name, &file, 0) != 0)
			continue;
		(void)snprintf(name, 4200, "%s", entry->d_name);
		found = fstatat(dirfd(directory), name, &other, 0) == 0 && other.st_ino != ours.st_ino;
	}
	(void)closedir(directory);
	return found;
}

/* A wrong path looks just like a new store.  But an idem.conf has its gateway's own, beside those of other
 * APIs. */
static void
check_emptiness(struct findings *findings, const char *path)
{
	char name[4200];

	if (!findings->is_of_gateway && find_neighbour(path, name))
		found_warning(findings, "if you expected keys in this store, correct the path",
		              "the store is empty, and there is another store next to it: \"%s\"", name);
	else
		found_ok(findings,
		         "the store is empty; if you expected keys in this store, correct the path");
}

static void
check_inside(struct findings *findings, struct client *client, const char *path)
{
	struct idem_lmdb_usage usage;
	struct progress progress;
	char why[REASON_MAX] = "";
	int rc = idem_lmdb_usage(idem_store_unwrap(client->store), &usage);

	if (rc != IDEM_OK) {
		found_problem(findings, NULL, "cannot read the store's size: %s", idem_strerror(rc));
		return;
	}
	check_room(findings, &usage);
	check_disk(findings, path, &usage);
	check_readers(findings, client);
	if (usage.cells == 0)
		check_emptiness(findings, path);
	progress_begin(&progress, "checked", 0);
	rc = idem_lmdb_verify(idem_store_unwrap(client->store), progress_told, &progress, why, sizeof why);
	progress_end(&progress);
	if (rc == IDEM_OK)
		found_ok(findings, "%" PRIu64 " keys are stored, and all checksums are correct", usage.cells);
	else
		found_problem(findings, "restore a backup, or start with an empty directory", "%s",
		              why[0] != '\0' ? why : idem_strerror(rc));
}

void
doctor_lmdb(struct findings *findings, const struct store_uri *uri, uint64_t timeout_ms)
{
	const char *path = uri->address;
	struct client client;

	if (access(path, F_OK) != 0) {
		findings->unusable++;
		found_problem(findings, "create it with idem init STORE", "%s: %s", path, strerror(errno));
		return;
	}
	/* First: with the files of another one it cannot even be opened. */
	check_mode(findings, path);
	check_owner(findings, path);
	check_kind(findings, path);
	if (!doctor_open(findings, &client, uri, timeout_ms))
		return;
	check_inside(findings, &client, path);
	client_close(&client);
}
