/*
 * Chooses whether to flush a commit to disk at once.
 *
 * The next commit would make this one durable without an extra flush, which is better on a slow disk.  On a
 * fast disk, waiting for the next commit delays the answers more than a flush does.
 *
 * The average time of recent flushes decides, because one quick flush says little about the next.  Busy
 * processors slow down flushes and commits alike, so a flush also counts as quick if commits take much
 * longer.
 */
#include <sys/param.h>

#include "layout.h"

#define QUICK_US 400
#define QUICK_PART_OF_COMMIT 0.6
#define SLOW_US 1200
#define AVERAGED_FLUSHES 16
/* Caps each measured time, so that one stall does not make a fast disk count as slow. */
#define SAMPLE_MAX_US 3000
/*
 * While the average flush time is high, a busy writer does not flush after each commit.  So each commit
 * multiplies the average by this factor, and flushing is tried again after a few hundred commits.
 */
#define DECAY_PER_COMMIT 0.9997

void
idem_lmdb_flush_note(struct lmdb_env *env, uint64_t flush_us)
{
	env->flush_us += ((double)MIN(flush_us, SAMPLE_MAX_US) - env->flush_us) / AVERAGED_FLUSHES;
}

bool
idem_lmdb_flush_choose(struct lmdb_env *env, uint64_t commit_us)
{
	env->commit_us += ((double)MIN(commit_us, SAMPLE_MAX_US) - env->commit_us) / AVERAGED_FLUSHES;
	env->flush_us *= DECAY_PER_COMMIT;
	return env->flush_us < MAX(QUICK_US, MIN(env->commit_us * QUICK_PART_OF_COMMIT, SLOW_US));
}
