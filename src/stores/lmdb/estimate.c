/* Estimates how much an LMDB store can hold. */
#include "estimate.h"

#include <limits.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

uint64_t
idem_lmdb_estimate_limit(const char *path, size_t size, const struct idem_lmdb_usage *usage)
{
	uint64_t available, reserve = (size != 0 ? size : usage->bytes_total) / 16;
	char name[PATH_MAX];
	struct statvfs fs;
	struct stat st;

	(void)snprintf(name, sizeof name, "%s/data.mdb", path);
	if (stat(name, &st) != 0 || statvfs(name, &fs) != 0)
		return usage->bytes_total;
	available = (uint64_t)st.st_size + (uint64_t)fs.f_bavail * fs.f_frsize;
	reserve = MIN(reserve, LMDB_RESERVE_PAGES_MAX * (uint64_t)sysconf(_SC_PAGESIZE));
	/*
	 * A store refuses new keys when only its reserved space is free, normally at 15/16 of its size limit.
	 * The reserved space is just as large on a small disk.  So lower the limit such that refusals still
	 * begin at 15/16 of it.
	 */
	available = MIN(available, (available - MIN(available, reserve)) / 15 * 16);
	return MIN(usage->bytes_total, MAX(available, usage->bytes_used));
}

/*
 * A record takes 200 bytes for its cell, plus space for its payload.  A payload either shares a page with
 * other payloads, or takes whole pages.
 */
size_t
idem_lmdb_estimate_footprint(size_t payload_bytes)
{
	size_t page = (size_t)sysconf(_SC_PAGESIZE), usable = page - 16;
	size_t sharing = usable / (payload_bytes + 18);

	return 200 + (sharing >= 2 ? usable / sharing : roundup(payload_bytes + 16, page));
}
