/* A handle: a store, opened by its URI, on a loop of its own, in a thread of its own. */
#include "handle.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include <idem/memory.h>
#include <idem/postgres.h>

#include "../base/container.h"
#include "../stores/open.h"
#include "../stores/thread.h"

/* After which poll(2) is tried again when the system had no memory for it. */
#define PAUSE_NS 10000000

/* ---- jobs ---- */

bool
idem_handle_is_ours(const struct idem *idem)
{
	return idem->process == getpid();
}

static void
wake_thread(struct idem *idem)
{
	static const uint64_t once = 1;
	ssize_t n;

	/* It cannot be full: it is written once for each time that the list was empty. */
	do
		n = write(idem->wake.fd, &once, sizeof once);
	while (n < 0 && errno == EINTR);
}

void
idem_handle_post(struct idem *idem, struct job *job)
{
	bool was_empty;

	job->next = NULL;
	(void)pthread_mutex_lock(&idem->lock);
	was_empty = idem->first == NULL;
	*idem->last = job;
	idem->last = &job->next;
	(void)pthread_mutex_unlock(&idem->lock);
	if (was_empty)
		wake_thread(idem);
}

int
idem_handle_do(struct idem *idem, struct job *job)
{
	int cancelable;

	job->is_over = false;
	if (pthread_cond_init(&job->ended, NULL) != 0)
		return IDEM_E_NOMEM;
	/* A thread that is cancelled must not leave behind what the other one works on. */
	(void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancelable);
	idem_handle_post(idem, job);
	(void)pthread_mutex_lock(&idem->lock);
	while (!job->is_over)
		(void)pthread_cond_wait(&job->ended, &idem->lock);
	(void)pthread_mutex_unlock(&idem->lock);
	(void)pthread_cond_destroy(&job->ended);
	(void)pthread_setcancelstate(cancelable, NULL);
	return IDEM_OK;
}

void
idem_handle_end_job(struct idem *idem, struct job *job)
{
	(void)pthread_mutex_lock(&idem->lock);
	job->is_over = true;
	(void)pthread_cond_signal(&job->ended);
	(void)pthread_mutex_unlock(&idem->lock);
}

/* Runs the jobs that have been posted, in their order. */
static void
run_jobs(struct idem *idem)
{
	struct job *job, *next;

	(void)pthread_mutex_lock(&idem->lock);
	job = idem->first;
	idem->first = NULL;
	idem->last = &idem->first;
	(void)pthread_mutex_unlock(&idem->lock);
	for (; job != NULL; job = next) {
		next = job->next; /* its poster may free it at once */
		job->run(job);
	}
}

static void
take_wakeup(struct idem_fd *watch, unsigned readiness)
{
	struct idem *idem = CONTAINER_OF(watch, struct idem, wake);
	uint64_t times;

	(void)readiness;
	if (read(watch->fd, &times, sizeof times) == (ssize_t)sizeof times)
		run_jobs(idem);
}

/* ---- the thread ---- */

/* What is left behind by calls that were freed is looked at so often, when all shall end. */
#define END_POLL_MS 20

static uint64_t
now_ms(const struct idem *idem)
{
	return idem->env.loop->ops->now_ms(idem->env.loop);
}

/* What a freed call has left to do ends with its lease.  Only one that was never freed has more. */
static bool
has_work(const struct idem *idem)
{
	return !idem->stopping || (idem->env.busy > 0 && now_ms(idem) < idem->end_at_ms);
}

static void
run_loop(struct idem *idem)
{
	static const struct timespec interval = {.tv_nsec = PAUSE_NS};

	while (has_work(idem)) {
		int rc = idem_poll_loop_run(idem->env.loop, &idem->stop, idem->stopping ? END_POLL_MS : -1);

		idem->stop = false;
		if (rc == IDEM_E_SYSTEM)
			(void)nanosleep(&interval, NULL); /* no memory for the moment */
	}
}

static void
close_store(struct idem *idem)
{
	idem_store_close(idem->env.store);
	idem_uri_free(&idem->uri);
	if (idem->wake.fd >= 0) {
		(void)(idem->env.loop->ops->fd_watch(idem->env.loop, &idem->wake, 0) == IDEM_OK); /* it is */
		(void)close(idem->wake.fd);
	}
	idem_poll_loop_free(idem->env.loop);
	if (idem->region != NULL)
		(void)munmap(idem->region, idem->region_len);
}

static void *
work(void *data)
{
	struct idem *idem = data;

	run_loop(idem);
	close_store(idem);
	return NULL;
}

struct stop_job {
	struct job job;
	struct idem *idem;
};

static void
begin_stopping(struct job *job)
{
	struct idem *idem = ((struct stop_job *)(void *)job)->idem;

	idem->stopping = true;
	idem->stop = true;
	idem->end_at_ms = now_ms(idem) + idem->policy.lease_ms + 2 * idem->env.store_timeout_ms;
}

void
idem_close(struct idem *idem)
{
	struct stop_job stop_job = {.job = {.run = begin_stopping}, .idem = idem};
	int cancelable;

	if (idem == NULL || !idem_handle_is_ours(idem))
		return;
	(void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancelable);
	idem_handle_post(idem, &stop_job.job);
	(void)pthread_join(idem->thread, NULL);
	(void)pthread_setcancelstate(cancelable, NULL);
	(void)pthread_mutex_destroy(&idem->lock);
	free(idem);
}

/* ---- opening ---- */

static int
make_region(struct idem *idem, size_t len)
{
	void *region = mmap(NULL, len, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);

	if (region == MAP_FAILED)
		return IDEM_E_NOMEM;
	idem->region = region;
	idem->region_len = len;
	return idem_memory_format(region, len, (struct idem_bytes){"idem", 4});
}

static int
open_store(struct idem *idem, const char *text, const struct idem_options *options, char *why, size_t cap)
{
	struct store_host host = {.loop = idem->env.loop,
	                          .timeout_ms = idem->env.store_timeout_ms,
	                          .report = options->report,
	                          .report_data = options->report_data};
	struct idem_keyring *keyring = NULL;
	struct store_uri *uri = &idem->uri;
	int rc = idem_uri_read(text, uri, why, cap);

	if (rc != IDEM_OK)
		return rc;
	if (host.report == NULL) {
		host.report = idem_driver_hold_report;
		host.report_data = &idem->driver;
	}
	rc = idem_uri_read_keyring(uri, &keyring, why, cap);
	if (rc == IDEM_OK && uri->kind->in_region)
		rc = make_region(idem, idem_uri_size(uri));
	host.region = idem->region;
	host.region_len = idem->region_len;
	if (rc == IDEM_OK)
		rc = idem_uri_open(uri, &host, keyring, &idem->env.store, why, cap);
	idem_keyring_free(keyring);
	return rc;
}

static int
open_all(struct idem *idem, const char *uri, const struct idem_options *options, char *why, size_t cap)
{
	int rc = idem_poll_loop_new(&idem->env.loop);

	if (rc != IDEM_OK)
		return rc;
	idem->wake.fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	idem->wake.ready = take_wakeup;
	if (idem->wake.fd < 0)
		return IDEM_E_SYSTEM;
	rc = idem->env.loop->ops->fd_watch(idem->env.loop, &idem->wake, IDEM_READABLE);
	return rc == IDEM_OK ? open_store(idem, uri, options, why, cap) : rc;
}

static uint64_t
or_default(uint64_t given, uint64_t otherwise)
{
	return given > 0 ? given : otherwise;
}

static struct idem *
new_handle(const struct idem_options *options)
{
	struct idem *idem = calloc(1, sizeof *idem);

	if (idem == NULL)
		return NULL;
	if (pthread_mutex_init(&idem->lock, NULL) != 0) {
		free(idem);
		return NULL;
	}
	idem->process = getpid();
	idem_doubt_name_gateway(idem->name);
	idem->last = &idem->first;
	idem->wake.fd = -1;
	idem->env.store_timeout_ms = or_default(options->store_timeout_ms, IDEM_DEFAULT_STORE_TIMEOUT_MS);
	idem->policy = (struct idem_policy){
		.lease_ms = or_default(options->lease_ms, IDEM_DEFAULT_LEASE_MS),
		.ttl_ms = or_default(options->ttl_ms, IDEM_DEFAULT_TTL_MS),
		.retry_in_doubt = options->retry_in_doubt,
	};
	idem->driver.env = &idem->env;
	idem->driver.uri = &idem->uri;
	idem->driver.name = idem->name;
	idem->driver.schema_version = idem_postgres_schema_version;
	return idem;
}

int
idem_open(const char *uri, const struct idem_options *options, struct idem **ret_idem, char *why, size_t cap)
{
	static const struct idem_options defaults = {0};
	struct idem *idem = new_handle(options != NULL ? options : &defaults);
	int rc;

	if (cap > 0)
		why[0] = '\0';
	if (idem == NULL)
		return IDEM_E_NOMEM;
	/* What is opened here is used by the thread alone, which begins afterwards. */
	rc = open_all(idem, uri, options != NULL ? options : &defaults, why, cap);
	if (rc == IDEM_OK && idem_thread_start(&idem->thread, PTHREAD_CREATE_JOINABLE, work, idem) != 0)
		rc = IDEM_E_SYSTEM;
	if (rc == IDEM_OK) {
		*ret_idem = idem;
		return IDEM_OK;
	}
	if (idem->env.loop != NULL)
		close_store(idem);
	(void)pthread_mutex_destroy(&idem->lock);
	free(idem);
	return rc;
}
