/*
 * Keeps processes with different C libraries or architectures out of one directory.
 *
 * idem.run and lock.mdb hold mutexes, and each platform lays those out in its own way.  Processes of two
 * platforms could hold the same mutex at once.  So the first process records its platform, and later ones
 * compare it with theirs.
 *
 * Idem 0.4.0 and older need glibc, and neither record nor check the platform.  Other fields of idem.run make
 * such a process refuse a directory that another platform is using:
 *
 *   in use by      arriving 0.4.0   why the arriving process refuses the directory
 *   musl           any              the version is RUN_VERSION_WITHOUT_GLIBC
 *   glibc, arm64   x86-64           it reads the unused end of arm64's longer mutex as index_session: 0
 *   glibc, x86-64  arm64            it reads former_index_commit as index_session: 0
 *
 * The last row does not hold while the newest commit was made by 0.4.0, which writes former_index_commit.
 */
#include <elf.h>
#include <string.h>

#include "layout.h"

/*
 * This must be below RUN_VERSION.  If idem.run had a higher version, old releases would not trust the file,
 * and would ignore run->unsynced and run->floor when they open the store.
 */
#define RUN_VERSION_WITHOUT_GLIBC 0

/*
 * index_commit occupies former padding, so the fields after it have the same offsets as in earlier releases.
 */
_Static_assert(offsetof(struct run, board) == offsetof(struct run, suspect) + 8, "the board has moved");
_Static_assert(offsetof(struct run, former_index_commit) == offsetof(struct run, index_session) + 8,
               "the table above needs this distance");

static const struct platform own = {
#if defined __x86_64__
	.machine = EM_X86_64,
#elif defined __aarch64__
	.machine = EM_AARCH64,
#endif
#ifdef __GLIBC__
	.glibc = true,
#endif
	.mutex_bytes = sizeof(pthread_mutex_t),
};

static uint32_t
own_version(void)
{
	return own.glibc ? RUN_VERSION : RUN_VERSION_WITHOUT_GLIBC;
}

static bool
is_recorded(const struct run *run)
{
	return run->platform.mutex_bytes != 0;
}

void
idem_lmdb_platform_record(struct run *run)
{
	run->platform = own;
	run->version = own_version();
}

bool
idem_lmdb_platform_is_own(const struct run *run)
{
	if (run->version != own_version())
		return false;
	if (is_recorded(run))
		return memcmp(&run->platform, &own, sizeof own) == 0;
	/*
	 * idem.run does not name its platform.  A platform with another mutex size would have put the index's
	 * fields at other offsets.  So check that those fields hold plausible values.
	 */
	return idem_lmdb_index_has_valid_size(run);
}

static const char *
machine_name(const struct platform *platform)
{
	if (platform->machine == EM_X86_64)
		return "x86-64";
	return platform->machine == EM_AARCH64 ? "arm64" : "another architecture";
}

static const char *
library_name(const struct platform *platform)
{
	return platform->glibc ? "glibc" : "musl";
}

int
idem_lmdb_platform_check(const struct lmdb_env *env, char *why, size_t cap)
{
	const struct run *run = env->run;
	const char *library = "glibc", *machine = own.glibc ? "another architecture" : "Idem 0.4.0 or older";

	if (memcmp(run->magic, RUN_MAGIC, sizeof run->magic) != 0 ||
	    (run->version != RUN_VERSION && run->version != RUN_VERSION_WITHOUT_GLIBC))
		return idem_say(why, cap, IDEM_E_VERSION,
		                "%s/idem.run: another version of Idem is using the store: stop its "
		                "processes first",
		                env->path);
	if (idem_lmdb_platform_is_own(run))
		return IDEM_OK;
	if (is_recorded(run)) {
		library = library_name(&run->platform);
		machine = machine_name(&run->platform);
	}
	return idem_say(why, cap, IDEM_E_VERSION,
	                "%s: a process with %s on %s is using the store, and cannot share its locks with "
	                "this one (%s on %s): stop it first, or use the same C library and architecture",
	                env->path, library, machine, library_name(&own), machine_name(&own));
}
