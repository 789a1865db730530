/*
 * Reads each page of a gateway's scan on a separate thread, so that neither the event loop nor the writer
 * thread waits for the disk.
 */
#include <stdlib.h>

#include "../offload.h"
#include "layout.h"

/*
 * Limits the scan threads, because a cancelled scan keeps its thread and its reader slot for as long as the
 * disk hangs.
 */
#define THREADS_MAX 64

struct scan_job {
	LIST_ENTRY(scan_job) link;
	struct lmdb_store *store;
	struct idem_scan *scan;
	struct scan_page *page;
	struct idem_offload *offload;
};

static void
read_page(void *data)
{
	const struct scan_job *job = data;
	struct lmdb_env *env = job->store->env;

	idem_lmdb_page_read(job->store, job->page);
	(void)pthread_mutex_lock(&env->lock);
	job->store->scan_threads--;
	(void)pthread_cond_broadcast(&env->page_read);
	(void)pthread_mutex_unlock(&env->lock);
}

static void
free_job(void *data)
{
	struct scan_job *job = data;

	free(job->page);
	free(job);
}

static void
show_page(void *data)
{
	struct scan_job *job = data;
	struct idem_scan *scan = job->scan;

	LIST_REMOVE(job, link);
	idem_lmdb_page_show(job->page, scan);
	free_job(job);
	scan->done(scan);
}

static int
start_job(struct lmdb_store *store, struct idem_scan *scan, struct scan_page *page)
{
	static const struct idem_offload_ops ops = {
		.work = read_page, .done = show_page, .discard = free_job};
	struct scan_job *job;
	int rc;

	if (store->scan_threads >= THREADS_MAX)
		return IDEM_E_UNAVAILABLE;
	job = malloc(sizeof *job);
	if (job == NULL)
		return IDEM_E_NOMEM;
	*job = (struct scan_job){.store = store, .scan = scan, .page = page};
	store->scan_threads++;
	rc = idem_offload_start(&job->offload, store->loop, &ops, job);
	if (rc != IDEM_OK) {
		store->scan_threads--;
		free(job);
		return rc;
	}
	LIST_INSERT_HEAD(&store->scan_jobs, job, link);
	scan->store_data = job;
	return IDEM_OK;
}

int
idem_lmdb_scan(struct idem_store *base, struct idem_scan *scan)
{
	struct lmdb_store *store = (struct lmdb_store *)base;
	struct scan_page *page = idem_lmdb_page_new(scan);

	if (page == NULL) {
		scan->status = IDEM_E_NOMEM;
	} else if (store->is_gateway) {
		scan->status = start_job(store, scan, page);
		if (scan->status == IDEM_OK)
			return IDEM_PENDING;
	} else {
		idem_lmdb_page_read(store, page);
		idem_lmdb_page_show(page, scan);
	}
	free(page);
	return IDEM_OK;
}

static void
cancel_job(struct scan_job *job)
{
	LIST_REMOVE(job, link);
	idem_offload_cancel(job->offload);
}

void
idem_lmdb_scan_cancel(struct idem_store *base, struct idem_scan *scan)
{
	if (((struct lmdb_store *)base)->is_gateway) /* without is_gateway, a scan is never pending */
		cancel_job(scan->store_data);
}

void
idem_lmdb_background_stop(struct lmdb_store *store)
{
	struct lmdb_env *env = store->env;

	while (!LIST_EMPTY(&store->scan_jobs))
		cancel_job(LIST_FIRST(&store->scan_jobs));
	(void)pthread_mutex_lock(&env->lock);
	while (store->scan_threads > 0)
		(void)pthread_cond_wait(&env->page_read, &env->lock);
	(void)pthread_mutex_unlock(&env->lock);
}
