/*
 * Keeps processes with different C libraries or architectures out of one directory.
 *
 * idem.run and lock.mdb hold mutexes, and each platform lays those out in its own way.  Processes of two
 * platforms could hold the same mutex at once.  So the first process records its platform, and later ones
 * compare it with theirs.
 *
 * An older idem.run has zeros in place of the platform.  A process that opens such a directory alone rebuilds
 * the index.
 */
#include <elf.h>
#include <string.h>

#include "layout.h"

/*
 * This must be below RUN_VERSION.  A process does not trust an idem.run with a higher version, and ignores
 * its run->unsynced and run->floor (run.c).
 */
#define RUN_VERSION_WITHOUT_GLIBC 0

/* idem.run is stored, so its fields must keep their offsets. */
_Static_assert(offsetof(struct run, board) == offsetof(struct run, suspect) + 8, "the board has moved");
_Static_assert(offsetof(struct run, index_next) == offsetof(struct run, index_session) + 16,
               "the index's fields have moved");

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
	return run->version == own_version() && memcmp(&run->platform, &own, sizeof own) == 0;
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

	if (memcmp(run->magic, RUN_MAGIC, sizeof run->magic) != 0 || !is_recorded(run) ||
	    (run->version != RUN_VERSION && run->version != RUN_VERSION_WITHOUT_GLIBC))
		return idem_say(why, cap, IDEM_E_VERSION,
		                "%s/idem.run: another version of Idem is using the store: stop its "
		                "processes first",
		                env->path);
	if (idem_lmdb_platform_is_own(run))
		return IDEM_OK;
	return idem_say(why, cap, IDEM_E_VERSION,
	                "%s: a process with %s on %s is using the store, and cannot share its locks with "
	                "this one (%s on %s): stop it first, or use the same C library and architecture",
	                env->path, library_name(&run->platform), machine_name(&run->platform),
	                library_name(&own), machine_name(&own));
}
