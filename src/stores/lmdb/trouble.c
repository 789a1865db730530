/*
 * Keeps the latest trouble report of an LMDB environment.  Each store that uses the environment passes this
 * report to its report() callback.
 */
#include <stdio.h>

#include "layout.h"

#define REPORT_EVERY_MS 60000

/* Replaces the latest report. The caller holds env->lock. */
static void
set_report(struct lmdb_env *env, const char *sentence)
{
	(void)snprintf(env->report, sizeof env->report, "%s", sentence);
	atomic_fetch_add(&env->report_count, 1);
}

void
idem_lmdb_report(struct lmdb_env *env, enum trouble kind, const char *sentence)
{
	uint64_t now_ms = idem_lmdb_uptime_ms();

	(void)pthread_mutex_lock(&env->lock);
	if (env->reported_ms[kind] == 0 || now_ms - env->reported_ms[kind] >= REPORT_EVERY_MS) {
		env->reported_ms[kind] = now_ms;
		env->trouble = kind;
		set_report(env, sentence);
	}
	(void)pthread_mutex_unlock(&env->lock);
}

void
idem_lmdb_report_recovery(struct lmdb_env *env, enum trouble kind)
{
	char sentence[WHY_MAX];

	(void)pthread_mutex_lock(&env->lock);
	if (env->trouble == kind) {
		env->trouble = TROUBLE_NONE;
		(void)snprintf(sentence, sizeof sentence, "%s: the store works again", env->path);
		set_report(env, sentence);
	}
	(void)pthread_mutex_unlock(&env->lock);
}
