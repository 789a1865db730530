/*
 * Making a connection, on threads of their own: libpq looks names up, reads files, talks to Kerberos, waits
 * for servers that never answer, and blocks meanwhile.
 *
 * All hosts that a URI names are asked at the same time.  So one that hangs keeps nobody from another one;
 * and of several that can be written to, the one that was promoted last is known: an old primary that comes
 * back knows nothing of what the newer one has recorded, and would have it executed again.
 */
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <openssl/crypto.h>

#include "../address.h"
#include "../server/password.h"
#include "../thread.h"
#include "internal.h"

/* Statements of connections that were given up, which wait for a server to hear that they are to end. */
#define LET_GO_MAX 32

struct race;

/* One of them, and what its thread has found. */
struct host {
	struct race *race;
	struct login login;
	bool answered;
	struct reached reached;
};

/* All of them.  Threads may outlive the attempt, and the store: the last one frees it. */
struct race {
	pthread_mutex_t lock;
	pthread_cond_t changed;
	unsigned users;
	bool over; /* nobody waits for a host any more */
	uint64_t timeout_ms;
	char *conninfo;
	size_t conninfo_len;
	PQconninfoOption *settings; /* whose lists are cut into the hosts' parts */
	char password[PASSWORD_MAX];
	size_t count;
	struct host hosts[];
};

struct attempt {
	struct idem_offload *offload;
	struct postgres_uri uri; /* a copy: the thread may outlive the store */
	uint64_t timeout_ms, patience_ms;
	PGconn *before;
	struct reached reached;
	void (*then)(void *data, struct reached *reached);
	void *data;
};

static bool
start_thread(void *(*run)(void *data), void *data)
{
	pthread_t thread;

	return idem_offload_watch_exit() == 0 &&
	       idem_thread_start(&thread, PTHREAD_CREATE_DETACHED, run, data) == 0;
}

/* ---- the connection before ---- */

static atomic_uint let_go_count;

/* A server that hangs does not answer to this either, and PQcancel() waits for ever. */
static void *
let_go(void *data)
{
	PGconn *before = data;
	PGcancel *cancel = PQgetCancel(before);
	char error[256];

	/* One that fails leaves a statement that the server ends when it notices that we are gone. */
	if (cancel != NULL)
		(void)PQcancel(cancel, error, sizeof error);
	PQfreeCancel(cancel);
	idem_offload_thread_busy(); /* only PQfinish() uses OpenSSL */
	PQfinish(before);
	idem_offload_thread_idle();
	(void)atomic_fetch_sub(&let_go_count, 1);
	return NULL;
}

static void
end_before(PGconn *before)
{
	if (PQtransactionStatus(before) == PQTRANS_ACTIVE) {
		if (atomic_fetch_add(&let_go_count, 1) < LET_GO_MAX && start_thread(let_go, before))
			return;
		(void)atomic_fetch_sub(&let_go_count, 1);
	}
	PQfinish(before);
}

/* ---- all of them ---- */

static void
leave(struct race *race)
{
	unsigned users;

	(void)pthread_mutex_lock(&race->lock);
	users = --race->users;
	(void)pthread_mutex_unlock(&race->lock);
	if (users > 0)
		return;
	(void)pthread_cond_destroy(&race->changed);
	(void)pthread_mutex_destroy(&race->lock);
	PQconninfoFree(race->settings);
	OPENSSL_cleanse(race->conninfo, race->conninfo_len);
	OPENSSL_cleanse(race->password, sizeof race->password);
	free(race->conninfo);
	free(race);
}

/* Until then, or until something has changed.  False: it is then. */
static bool
wait_for_change(struct race *race, uint64_t until_ms)
{
	const struct timespec until = {.tv_sec = (time_t)(until_ms / 1000),
	                               .tv_nsec = (long)(until_ms % 1000) * 1000000};

	return pthread_cond_timedwait(&race->changed, &race->lock, &until) != ETIMEDOUT;
}

static void
hand_over(struct host *host, const struct reached *reached)
{
	struct race *race = host->race;
	uint64_t again_ms = idem_postgres_read_clock_ms() + RETRY_MS;

	host->reached = *reached;
	host->answered = true;
	(void)pthread_cond_broadcast(&race->changed);
	while (reached->conn == NULL && !race->over && wait_for_change(race, again_ms))
		;
}

/* One that fails is asked again while another one keeps all waiting: it may be promoted meanwhile. */
static void *
ask_host(void *data)
{
	struct host *host = data;
	struct race *race = host->race;
	struct reached reached;

	(void)pthread_mutex_lock(&race->lock);
	while (!race->over && host->reached.conn == NULL && !host->reached.refused) {
		(void)pthread_mutex_unlock(&race->lock);
		idem_offload_thread_busy();
		idem_postgres_login(&host->login, &reached);
		(void)pthread_mutex_lock(&race->lock);
		if (race->over)
			PQfinish(reached.conn);
		idem_offload_thread_idle();
		if (!race->over)
			hand_over(host, &reached);
	}
	(void)pthread_mutex_unlock(&race->lock);
	leave(race);
	return NULL;
}

static void
start_hosts(struct race *race)
{
	for (size_t i = 0; i < race->count; i++) {
		struct host *host = &race->hosts[i];

		host->race = race;
		race->users++;
		if (start_thread(ask_host, host))
			continue;
		race->users--;
		host->answered = true;
		(void)snprintf(host->reached.why, sizeof host->reached.why,
		               "cannot start a thread to connect");
	}
}

static bool
all_have_answered(const struct race *race)
{
	for (size_t i = 0; i < race->count; i++)
		if (!race->hosts[i].answered)
			return false;
	return true;
}

/* The one that was promoted last; of those that cannot be compared, the first.  NULL: there is none. */
static struct host *
best_of(struct race *race)
{
	struct host *best = NULL;

	for (size_t i = 0; i < race->count; i++) {
		struct host *host = &race->hosts[i];

		if (host->reached.conn != NULL &&
		    (best == NULL || idem_postgres_is_older(&best->reached.lineage, &host->reached.lineage)))
			best = host;
	}
	return best;
}

/*
 * As soon as there is one to be used, the others have most of the time that a request has: one of them may be
 * newer, and what waits must still be done in time.
 */
static void
wait_for_hosts(struct race *race)
{
	uint64_t until_ms = 0;

	/* At exit the hosts' threads stop, and a later exit handler may join this one. */
	while (!all_have_answered(race) && !idem_offload_is_exiting()) {
		if (until_ms == 0 && best_of(race) != NULL)
			until_ms = idem_postgres_read_clock_ms() + race->timeout_ms * 3 / 4;
		if (!wait_for_change(race,
		                     until_ms != 0 ? until_ms : idem_postgres_read_clock_ms() + RETRY_MS) &&
		    until_ms != 0)
			return;
	}
}

/* What all of them have said. */
static void
explain(const struct race *race, char *why, size_t cap)
{
	size_t len = 0;

	for (size_t i = 0; i < race->count && len < cap; i++)
		len += (size_t)snprintf(why + len, cap - len, "%s%s", i > 0 ? "; " : "",
		                        race->hosts[i].reached.why);
}

static void
take_best(struct race *race, struct reached *ret)
{
	struct host *best = best_of(race);

	if (best == NULL) {
		explain(race, ret->why, sizeof ret->why);
	} else {
		*ret = best->reached;
		best->reached.conn = NULL;
	}
	for (size_t i = 0; i < race->count; i++) {
		const struct host *host = &race->hosts[i];

		ret->unheard |= !host->answered || host->reached.unheard;
		ret->refused |= host->reached.refused;
		ret->rival |= host->reached.conn != NULL &&
		              idem_postgres_is_older(&host->reached.lineage, &ret->lineage);
		PQfinish(host->reached.conn);
	}
}

/* ---- what the URI says ---- */

/*
 * libpq alone knows what a service file and the environment add to a URI.  A value that it refuses has it
 * look, and not connect.
 */
static PQconninfoOption *
read_settings(const char *conninfo, char *why, size_t cap)
{
	const char *const names[] = {"dbname", "target_session_attrs", NULL};
	const char *const values[] = {conninfo, "none", NULL};
	PGconn *conn = PQconnectStartParams(names, values, 1);
	PQconninfoOption *settings = NULL;

	(void)snprintf(why, cap, "out of memory");
	if (conn != NULL && strstr(PQerrorMessage(conn), names[1]) != NULL)
		settings = PQconninfo(conn);
	else if (conn != NULL)
		idem_postgres_explain_connection(conn, why, cap);
	PQfinish(conn);
	return settings;
}

/* An element that is empty. */
static bool
has_gap(const char *list)
{
	size_t len = strlen(list);

	return len > 0 && (list[0] == ',' || list[len - 1] == ',' || strstr(list, ",,") != NULL);
}

/* How many hosts can be asked one by one.  1: libpq goes through them, if there are more. */
static size_t
count_hosts(const PQconninfoOption *settings)
{
	size_t most = 1;

	for (size_t i = 0; i < PARTS; i++) {
		const char *list = idem_postgres_find_setting(settings, idem_postgres_parts[i])->val;
		size_t count = 1;

		/* What such a gap stands for, nobody can say in other words. */
		if (list != NULL && i != PART_PORT && has_gap(list))
			return 1;
		for (; list != NULL && (list = strchr(list, ',')) != NULL; list++)
			count++;
		most = count > most ? count : most;
	}
	return most;
}

/* One port may be everybody's, and is libpq's own where a host has none. */
static void
cut(struct race *race, size_t part)
{
	const PQconninfoOption *setting =
		idem_postgres_find_setting(race->settings, idem_postgres_parts[part]);
	char *at = setting->val;

	for (size_t i = 0; at != NULL && i < race->count; i++) {
		size_t len = strcspn(at, ",");

		race->hosts[i].login.parts[part] = len > 0 ? at : setting->compiled;
		if (at[len] == ',') {
			at[len] = '\0';
			at += len + 1;
		}
	}
}

static bool
has_setting(const PQconninfoOption *settings, const char *name, const char *value)
{
	const char *found = idem_postgres_find_setting(settings, name)->val;

	return strcmp(found != NULL ? found : "", value) == 0;
}

/*
 * Returns the file of the host's authorities if it applies, or NULL.  Anybody can get a certificate from a
 * public authority, so it never applies to verify-ca.  libpq 15 does not know "system", and leaves its
 * default mode.
 */
static const char *
choose_authorities(const struct host_trust *trust, const PQconninfoOption *settings)
{
	bool checks_name = has_setting(settings, "sslmode", "verify-full");

	if (has_setting(settings, "sslrootcert", "system"))
		return checks_name || has_setting(settings, "sslmode", "prefer") ? trust->file : NULL;
	return checks_name && has_setting(settings, "sslrootcert", "") && !trust->has_libpq_file ? trust->file
	                                                                                         : NULL;
}

/* Takes the settings over. */
static struct race *
new_race(const struct postgres_uri *uri, PQconninfoOption *settings, uint64_t timeout_ms,
         uint64_t patience_ms)
{
	size_t count = count_hosts(settings);
	struct race *race = calloc(1, sizeof *race + count * sizeof *race->hosts);
	const char *address = idem_postgres_find_setting(settings, "hostaddr")->val;
	pthread_condattr_t monotonic;

	if (race == NULL || (race->conninfo = strdup(uri->conninfo)) == NULL) {
		PQconninfoFree(settings);
		free(race);
		return NULL;
	}
	race->conninfo_len = strlen(uri->conninfo);
	race->settings = settings;
	race->timeout_ms = timeout_ms;
	race->count = count;
	race->users = 1;
	for (size_t i = 0; i < count; i++)
		race->hosts[i].login =
			(struct login){.conninfo = race->conninfo,
		                       .password = race->password,
		                       .authorities = choose_authorities(&uri->trust, settings),
		                       .may_trust_system = has_setting(settings, "sslrootcert", "system"),
		                       .has_address = address != NULL && address[0] != '\0',
		                       .only_host = count == 1,
		                       .timeout_ms = timeout_ms,
		                       .address_ms = idem_postgres_uri_get_address_ms(uri),
		                       .patient_until_ms = idem_postgres_read_clock_ms() + patience_ms};
	for (size_t i = 0; i < PARTS && count > 1; i++)
		cut(race, i);
	/* These cannot fail with glibc. */
	(void)pthread_mutex_init(&race->lock, NULL);
	(void)pthread_condattr_init(&monotonic);
	(void)pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
	(void)pthread_cond_init(&race->changed, &monotonic);
	(void)pthread_condattr_destroy(&monotonic);
	return race;
}

static void
reach_best(const struct postgres_uri *uri, uint64_t timeout_ms, uint64_t patience_ms, bool is_offloaded,
           struct reached *ret)
{
	PQconninfoOption *settings;
	struct race *race;

	*ret = (struct reached){0};
	if (uri->has_bad_connect_timeout) {
		(void)snprintf(ret->why, sizeof ret->why,
		               "connect_timeout must be a whole number of seconds");
		return;
	}
	settings = read_settings(uri->conninfo, ret->why, sizeof ret->why);
	race = settings != NULL ? new_race(uri, settings, timeout_ms, patience_ms) : NULL;
	if (race == NULL)
		return; /* it is said why */
	if (uri->password_file[0] != '\0' &&
	    idem_password_read("password_file", uri->password_file, race->password, ret->why,
	                       sizeof ret->why) != IDEM_OK) {
		leave(race);
		return;
	}
	if (is_offloaded)
		idem_offload_thread_pause();
	(void)pthread_mutex_lock(&race->lock);
	start_hosts(race);
	wait_for_hosts(race);
	(void)pthread_mutex_unlock(&race->lock);
	if (is_offloaded)
		idem_offload_thread_resume();
	(void)pthread_mutex_lock(&race->lock);
	take_best(race, ret);
	race->over = true;
	(void)pthread_cond_broadcast(&race->changed);
	(void)pthread_mutex_unlock(&race->lock);
	leave(race);
}

static void
reach(const struct postgres_uri *uri, uint64_t timeout_ms, uint64_t patience_ms, bool is_offloaded,
      struct reached *ret)
{
	reach_best(uri, timeout_ms, patience_ms, is_offloaded, ret);
	/* libpq and the server quote the host, the role and the database. */
	if (ret->conn == NULL && idem_address_is_ambiguous(uri->conninfo))
		(void)snprintf(ret->why, sizeof ret->why, "%s",
		               "the connection failed, and the reason may quote a part of a password; to see "
		               "it, " HOW_TO_WRITE_URI);
}

void
idem_postgres_reach(const struct postgres_uri *uri, uint64_t timeout_ms, uint64_t patience_ms,
                    struct reached *ret)
{
	reach(uri, timeout_ms, patience_ms, false, ret);
}

bool
idem_postgres_is_older(const struct lineage *one, const struct lineage *other)
{
	return one->system == other->system && one->timeline < other->timeline;
}

/* ---- the attempt ---- */

static void
work(void *data)
{
	struct attempt *attempt = data;

	/* A loop on another thread can still start attempts during exit(3). */
	idem_offload_stop_if_exiting();
	end_before(attempt->before);
	reach(&attempt->uri, attempt->timeout_ms, attempt->patience_ms, true, &attempt->reached);
}

static void
free_attempt(struct attempt *attempt)
{
	idem_postgres_uri_free(&attempt->uri);
	free(attempt);
}

static void
done(void *data)
{
	struct attempt *attempt = data;
	void (*then)(void *, struct reached *) = attempt->then;
	struct reached reached = attempt->reached;
	void *of = attempt->data;

	free_attempt(attempt);
	then(of, &reached);
}

static void
discard(void *data)
{
	struct attempt *attempt = data;

	PQfinish(attempt->reached.conn);
	free_attempt(attempt);
}

static const struct idem_offload_ops connect_ops = {work, done, discard};

int
idem_postgres_connect(struct attempt **ret, struct postgres_shared *shared, PGconn *before,
                      uint64_t patience_ms, void (*then)(void *data, struct reached *reached), void *data)
{
	struct attempt *attempt = calloc(1, sizeof *attempt);
	int rc = IDEM_E_NOMEM;

	if (attempt != NULL) {
		attempt->uri = shared->uri;
		attempt->uri.conninfo = strdup(shared->uri.conninfo);
	}
	if (attempt == NULL || attempt->uri.conninfo == NULL) {
		PQfinish(before);
		free(attempt);
		return rc;
	}
	attempt->uri.conninfo_len = strlen(attempt->uri.conninfo);
	attempt->timeout_ms = shared->core.options.timeout_ms;
	attempt->patience_ms = patience_ms;
	attempt->before = before;
	attempt->then = then;
	attempt->data = data;
	rc = idem_offload_start(&attempt->offload, shared->core.options.loop, &connect_ops, attempt);
	if (rc == IDEM_OK) {
		*ret = attempt;
		return IDEM_OK;
	}
	PQfinish(before);
	free_attempt(attempt);
	return rc;
}

void
idem_postgres_connect_cancel(struct attempt *attempt)
{
	idem_offload_cancel(attempt->offload);
}
