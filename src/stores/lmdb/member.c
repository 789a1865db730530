/*
 * Finds or creates the shared memory of a team: the processes that share their commits (team.h).
 *
 * The memory is a System V segment.  It is marked as removed at once, but Linux still lets other processes
 * attach it.  Unlike a file, it needs no disk and writes no responses to disk.  It disappears with its last
 * user, so it is never stale.
 *
 * The team's name selects a range of bytes in idem.run.  Each member locks one byte in that range.  The
 * byte's offset tells new members the segment's id.  A member locks a second byte to show that it is alive.
 * A process id could not show that, because ids repeat across PID namespaces.
 */
#include <errno.h>
#include <string.h>
#include <sys/shm.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../../base/sha256.h"
#include "../shared_lock.h"
#include "team.h"

/*
 * Each team of processes has 2 * IDS bytes in idem.run that it can lock.  The first half has one byte for
 * each shared memory id, and the second half has one for each member.
 */
#define IDS ((off_t)1 << 32)

/*
 * Computes the team's name: a hash of what all members must have in common to share memory and to handle
 * operations in the same way.
 */
static bool
make_name(const struct lmdb_env *env, uint8_t name[IDEM_SHA256_LEN])
{
	struct stat ipc;
	uint64_t common[] = {TEAM_VERSION, sizeof(struct team),
	                     env->sync,    env->size,
	                     geteuid(),    stat("/proc/self/ns/ipc", &ipc) == 0 ? ipc.st_ino : 0};
	struct idem_sha256 sha;

	return idem_sha256_init(&sha) == IDEM_OK && idem_sha256_add(&sha, common, sizeof common) == IDEM_OK &&
	       idem_sha256_add(&sha, env->run->board.uuid, sizeof env->run->board.uuid) == IDEM_OK &&
	       idem_sha256_end(&sha, name) == IDEM_OK;
}

/*
 * Returns the offset of the bytes that this team locks in idem.run.  They lie beyond those that run.c locks.
 */
static off_t
range_of(const uint8_t *name)
{
	return (1 + (name[0] << 16 | name[1] << 8 | name[2])) * (2 * IDS);
}

static struct team *
attach(int id)
{
	void *memory = shmat(id, NULL, 0);

	return (intptr_t)memory == -1 ? NULL : memory;
}

/*
 * Attaches the team's existing segment, or returns NULL.  Verifies the segment, because its id may have been
 * reused if the last member has just died.
 */
static struct team *
find(const struct lmdb_env *env, const uint8_t *name, int *ret_id)
{
	struct shmid_ds segment;
	struct team *team;
	off_t byte;

	if (idem_lmdb_run_find_lock(env, range_of(name), INT_MAX, &byte) != 0)
		return NULL;
	*ret_id = (int)(byte - range_of(name));
	team = attach(*ret_id);
	if (team == NULL)
		return NULL;
	if (shmctl(*ret_id, IPC_STAT, &segment) == 0 && segment.shm_perm.cuid == geteuid() &&
	    segment.shm_segsz == sizeof *team && memcmp(team->name, name, sizeof team->name) == 0)
		return team;
	(void)shmdt(team);
	return NULL;
}

/* Sets errno if it returns NULL. */
static struct team *
create(const uint8_t *name, int *ret_id)
{
	struct team *team;

	*ret_id = shmget(IPC_PRIVATE, sizeof *team, 0600);
	if (*ret_id == -1)
		return NULL;
	team = attach(*ret_id);
	if (shmctl(*ret_id, IPC_RMID, NULL) == 0 && team != NULL &&
	    idem_shared_lock_init(&team->lead) == IDEM_OK) {
		memcpy(team->name, name, sizeof team->name);
		return team;
	}
	if (team != NULL)
		(void)shmdt(team);
	return NULL;
}

int
idem_lmdb_team_join(struct lmdb_env *env)
{
	uint8_t name[IDEM_SHA256_LEN];
	int id, rc;

	if (!make_name(env, name))
		return ENOMEM;
	env->team = find(env, name, &id);
	if (env->team == NULL)
		env->team = create(name, &id);
	if (env->team == NULL)
		return errno;
	do
		env->member = atomic_fetch_add(&env->team->members, 1);
	while (env->member == 0);
	rc = idem_lmdb_run_lock(env, range_of(name) + IDS + env->member);
	if (rc == 0)
		rc = idem_lmdb_run_lock(env, range_of(name) + id);
	if (rc != 0)
		idem_lmdb_team_leave(env);
	return rc;
}

void
idem_lmdb_team_leave(struct lmdb_env *env)
{
	if (env->team != NULL)
		(void)shmdt(env->team);
	env->team = NULL;
}

bool
idem_lmdb_team_has_left(const struct lmdb_env *env, uint64_t member)
{
	off_t byte = range_of(env->team->name) + IDS + (off_t)member;

	return idem_lmdb_run_find_lock(env, byte, 1, &byte) == ENOENT;
}
