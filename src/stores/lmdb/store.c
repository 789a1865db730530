/* Implements idem/store.h for a handle, which passes writes to the environment's writer thread. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../../base/container.h"
#include "../rules.h"
#include "gateway.h"
#include "team.h"

static const struct idem_store_ops lmdb_ops;

struct lmdb_store *
idem_lmdb_downcast(struct idem_store *base)
{
	return base->ops == &lmdb_ops ? (struct lmdb_store *)base : NULL;
}

void
idem_lmdb_serve_gateway(struct idem_store *base)
{
	struct lmdb_store *store = idem_lmdb_downcast(base);

	if (store != NULL && !store->is_gateway) /* once it is set, other threads read it */
		store->is_gateway = true;
}

/* ---- reports ---- */

/* Passes the latest report to report(), unless its number is *heard, and updates *heard. */
static void
forward_report(struct lmdb_env *env, uint64_t *heard, void (*report)(void *report_data, const char *sentence),
               void *report_data)
{
	char sentence[WHY_MAX];

	if (report == NULL || atomic_load(&env->report_count) == *heard)
		return;
	(void)pthread_mutex_lock(&env->lock);
	*heard = atomic_load(&env->report_count);
	memcpy(sentence, env->report, sizeof sentence);
	(void)pthread_mutex_unlock(&env->lock);
	report(report_data, sentence);
}

/* ---- writing ---- */

static void
copy_rider(struct op *op, const struct idem_rider *rider)
{
	if (rider == NULL)
		return;
	op->rider.id = rider->id;
	op->rider.cell = rider->cell;
	op->rider.cell.payload.data = NULL;
	memcpy(op->rider.payload, rider->cell.payload.data, rider->cell.payload.len);
}

static struct op *
create_op(struct lmdb_store *store, struct idem_io *io)
{
	struct op *op = calloc(1, sizeof *op + io->write.payload.len);

	if (op == NULL)
		return NULL;
	op->io = io;
	op->store = store;
	op->id = io->id;
	op->expect = io->expect;
	op->write = io->write;
	op->want_payload = io->want_payload;
	copy_rider(op, idem_io_rider(io));
	op->write.payload = (struct idem_bytes){op->payload, io->write.payload.len};
	if (io->write.payload.len > 0)
		memcpy(op->payload, io->write.payload.data, io->write.payload.len);
	return op;
}

/* The queue has just got its first operation, and the lock is held. */
static void
post_or_wake_writer(struct lmdb_env *env)
{
	if (env->handles_post && idem_lmdb_team_post_queue(env) && atomic_load(&env->team->has_leader))
		return;
	(void)pthread_cond_signal(&env->wanted);
	if (env->handles_post || env->posted_count > 0)
		idem_lmdb_team_wake(env);
}

static int
enqueue(struct lmdb_store *store, struct idem_io *io)
{
	struct lmdb_env *env = store->env;
	struct op *op = create_op(store, io);
	bool was_empty;

	if (op == NULL)
		return IDEM_E_NOMEM;
	io->store_data = op;
	(void)pthread_mutex_lock(&env->lock);
	was_empty = env->queue.first == NULL;
	idem_lmdb_list_add(&env->queue, op);
	store->pending++;
	if (was_empty)
		post_or_wake_writer(env);
	(void)pthread_mutex_unlock(&env->lock);
	return IDEM_OK;
}

static int
start(struct lmdb_store *store, struct idem_io *io)
{
	int rc = IDEM_LMDB_ASK_WRITER;

	if (io->write.payload.len > IDEM_PAYLOAD_MAX)
		return IDEM_E_FULL;
	if (idem_tag_is_zero(&io->expect))
		rc = idem_lmdb_try_read(store, io);
	if (rc != IDEM_LMDB_ASK_WRITER)
		return rc;
	rc = enqueue(store, io);
	return rc == IDEM_OK ? IDEM_PENDING : rc;
}

static int
lmdb_cas(struct idem_store *base, struct idem_io *io)
{
	struct lmdb_store *store = (struct lmdb_store *)base;
	int rc;

	forward_report(store->env, &store->reports_heard, store->report, store->report_data);
	memset(&io->seen, 0, sizeof io->seen);
	io->applied = false;
	io->store_data = NULL;
	rc = start(store, io);
	if (rc == IDEM_PENDING)
		return IDEM_PENDING;
	io->status = rc;
	return IDEM_OK;
}

static void
lmdb_cancel(struct idem_store *base, struct idem_io *io)
{
	struct lmdb_store *store = (struct lmdb_store *)base;
	struct op *op = io->store_data;
	bool was_queued;

	io->store_data = NULL;
	/* Remove it from the queue, which would otherwise grow with each retry while the disk hangs. */
	(void)pthread_mutex_lock(&store->env->lock);
	op->io = NULL;
	was_queued = idem_lmdb_team_withdraw(store->env, op) || idem_lmdb_list_remove(&store->env->queue, op);
	store->pending -= was_queued;
	(void)pthread_mutex_unlock(&store->env->lock);
	if (was_queued)
		idem_lmdb_op_free(op);
}

/* ---- answers ---- */

static void
answer(struct op *op)
{
	struct idem_io *io = op->io;

	if (io == NULL) {
		idem_lmdb_op_free(op);
		return;
	}
	io->status = op->status;
	io->applied = op->status == IDEM_OK && op->applied;
	if (io->applied && op->rider.is_written)
		idem_io_confirm_rider(io);
	io->seen = op->seen;
	io->store_data = op->seen_payload;
	op->seen_payload = NULL;
	idem_lmdb_op_free(op);
	io->done(io);
}

/* Delivers the results that the writer has finished. */
static void
deliver_results(struct idem_fd *bell, unsigned readiness)
{
	struct lmdb_store *store = CONTAINER_OF(bell, struct lmdb_store, bell);
	uint64_t count;
	struct op *op;

	(void)readiness;
	/* Reset the eventfd before taking the list, so that no wake-up is lost.  A spurious one is harmless.
	 */
	if (read(bell->fd, &count, sizeof count) != (ssize_t)sizeof count)
		count = 0;
	(void)pthread_mutex_lock(&store->env->lock);
	while ((op = idem_lmdb_list_take(&store->done)) != NULL)
		idem_lmdb_list_add(&store->delivered, op);
	(void)pthread_mutex_unlock(&store->env->lock);
	forward_report(store->env, &store->reports_heard, store->report, store->report_data);
	while ((op = idem_lmdb_list_take(&store->delivered)) != NULL)
		answer(op);
}

/* ---- hints ---- */

/*
 * Moves to the current wake-up board.  Reopened files may have a new one, and the old one gets no more hints.
 */
static void
choose_board(struct lmdb_store *store)
{
	struct wake_board *board = &store->env->run->board;

	if (store->wake.watches != NULL || memcmp(store->board_uuid, board->uuid, sizeof board->uuid) == 0)
		return;
	idem_wake_close(&store->wake);
	idem_wake_init(&store->wake, board, store->loop);
	memcpy(store->board_uuid, board->uuid, sizeof board->uuid);
}

static int
lmdb_watch(struct idem_store *base, struct idem_watch *watch)
{
	struct lmdb_store *store = (struct lmdb_store *)base;

	choose_board(store);
	return idem_wake_watch(&store->wake, watch);
}

static void
lmdb_unwatch(struct idem_store *base, struct idem_watch *watch)
{
	struct lmdb_store *store = (struct lmdb_store *)base;

	idem_wake_unwatch(&store->wake, watch);
}

/* ---- opening and closing ---- */

static void
drop_reader(struct lmdb_store *store)
{
	(void)pthread_rwlock_rdlock(&store->env->gate);
	if (store->reader != NULL)
		mdb_txn_abort(store->reader);
	store->reader = NULL;
	(void)pthread_rwlock_unlock(&store->env->gate);
}

static void
link_store(struct lmdb_store *store)
{
	struct lmdb_env *env = store->env;

	(void)pthread_mutex_lock(&env->lock);
	/* Skip a report that other handles have received, if its trouble is over. */
	if (env->stores != NULL && env->trouble == TROUBLE_NONE)
		store->reports_heard = atomic_load(&env->report_count);
	store->next = env->stores;
	store->link = &env->stores;
	if (store->next != NULL)
		store->next->link = &store->next;
	env->stores = store;
	(void)pthread_mutex_unlock(&env->lock);
}

/* Removes the handle from its environment.  Returns true if the writer has none of its operations left. */
static bool
unlink_store(struct lmdb_store *store)
{
	struct lmdb_env *env = store->env;
	struct op *op;
	bool idle;

	(void)pthread_mutex_lock(&env->lock);
	*store->link = store->next;
	if (store->next != NULL)
		store->next->link = store->link;
	while ((op = idem_lmdb_list_take(&store->done)) != NULL)
		idem_lmdb_op_free(op);
	store->closed = true;
	idle = store->pending == 0;
	(void)pthread_mutex_unlock(&env->lock);
	return idle;
}

static void
lmdb_close(struct idem_store *base)
{
	struct lmdb_store *store = (struct lmdb_store *)base;
	struct lmdb_env *env = store->env;
	int fd = store->bell.fd;
	struct op *op;

	while ((op = idem_lmdb_list_take(&store->delivered)) != NULL)
		idem_lmdb_op_free(op);
	idem_wake_close(&store->wake);
	idem_lmdb_background_stop(store);
	drop_reader(store);
	if (store->loop->ops->fd_watch(store->loop, &store->bell, 0) != IDEM_OK)
		fd = -1; /* stopping cannot fail */
	/* Queued operations are still written, and the writer frees the handle after the last one. */
	if (unlink_store(store))
		free(store);
	if (fd >= 0)
		(void)close(fd);
	idem_lmdb_env_put(env);
}

static const struct idem_store_ops lmdb_ops = {
	.name = "lmdb",
	.cas = lmdb_cas,
	.cancel = lmdb_cancel,
	.release = idem_release_payload,
	.watch = lmdb_watch,
	.unwatch = lmdb_unwatch,
	.close = lmdb_close,
	.scan = idem_lmdb_scan,
	.scan_cancel = idem_lmdb_scan_cancel,
};

static int
check_options(const struct idem_lmdb_options *options, char *why, size_t cap)
{
	if (options->path == NULL || options->path[0] == '\0')
		return idem_say(why, cap, IDEM_E_INVALID, "no path was given");
	if (options->sync != IDEM_LMDB_SYNC_FULL && options->sync != IDEM_LMDB_SYNC_COMPLETION &&
	    options->sync != IDEM_LMDB_SYNC_PROCESS)
		return idem_say(why, cap, IDEM_E_INVALID,
		                "%s: the sync mode must be full, completion or "
		                "process",
		                options->path);
	if (options->size != 0 &&
	    (options->size < IDEM_LMDB_MIN_BYTES || options->size > IDEM_LMDB_MAX_BYTES))
		return idem_say(why, cap, IDEM_E_INVALID, "%s: the size must be from 1m to 16t",
		                options->path);
	return IDEM_OK;
}

static int
start_bell(struct lmdb_store *store, char *why, size_t cap)
{
	int rc = IDEM_E_SYSTEM;

	store->bell.fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	store->bell.ready = deliver_results;
	if (store->bell.fd >= 0)
		rc = store->loop->ops->fd_watch(store->loop, &store->bell, IDEM_READABLE);
	if (rc == IDEM_OK)
		return IDEM_OK;
	if (store->bell.fd >= 0)
		(void)close(store->bell.fd);
	return idem_say(why, cap, rc, "%s: cannot create a file descriptor: raise the limit of open files",
	                store->env->path);
}

static struct lmdb_store *
create_store(const struct idem_lmdb_options *options, struct lmdb_env *env)
{
	struct lmdb_store *store = calloc(1, sizeof *store);

	if (store == NULL)
		return NULL;
	store->base.ops = &lmdb_ops;
	store->env = env;
	store->loop = options->loop;
	store->report = options->report;
	store->report_data = options->report_data;
	idem_lmdb_list_init(&store->done);
	idem_lmdb_list_init(&store->delivered);
	idem_wake_init(&store->wake, &env->run->board, options->loop);
	memcpy(store->board_uuid, env->run->board.uuid, sizeof store->board_uuid);
	return store;
}

static int
open_handle(const struct idem_lmdb_options *options, struct lmdb_env *env, struct idem_store **ret_store,
            char *why, size_t cap)
{
	struct lmdb_store *store = create_store(options, env);
	int rc;

	if (store == NULL)
		return idem_say(why, cap, IDEM_E_NOMEM, "%s: %s", options->path, idem_strerror(IDEM_E_NOMEM));
	rc = start_bell(store, why, cap);
	if (rc != IDEM_OK) {
		free(store);
		return rc;
	}
	link_store(store);
	*ret_store = &store->base;
	return IDEM_OK;
}

int
idem_lmdb_open(const struct idem_lmdb_options *options, struct idem_store **ret_store, char *why, size_t cap)
{
	struct lmdb_env *env;
	int rc = check_options(options, why, cap);

	if (rc == IDEM_OK && options->loop == NULL)
		rc = idem_say(why, cap, IDEM_E_INVALID, "%s: no event loop was given", options->path);
	if (rc == IDEM_OK)
		rc = idem_lmdb_env_get(options, &env, why, cap);
	if (rc != IDEM_OK)
		return rc;
	rc = open_handle(options, env, ret_store, why, cap);
	if (rc != IDEM_OK)
		idem_lmdb_env_put(env);
	else if (cap > 0)
		why[0] = '\0';
	return rc;
}

/* Checks the options against those with which this process has already opened the directory. */
static int
check_open_env(const struct idem_lmdb_options *options, char *why, size_t cap)
{
	struct lmdb_env *env;
	uint64_t heard = 0;
	int rc = idem_lmdb_env_get(options, &env, why, cap);

	if (rc != IDEM_OK)
		return rc;
	forward_report(env, &heard, options->report, options->report_data);
	idem_lmdb_env_put(env);
	return IDEM_OK;
}

int
idem_lmdb_check(const struct idem_lmdb_options *options, char *why, size_t cap)
{
	int rc = check_options(options, why, cap);

	if (rc == IDEM_OK)
		rc = idem_lmdb_env_is_known(options->path) ? check_open_env(options, why, cap)
		                                           : idem_lmdb_check_apart(options, why, cap);
	if (rc == IDEM_OK && cap > 0)
		why[0] = '\0';
	return rc;
}

/* ---- usage ---- */

static int
read_usage(struct lmdb_store *store, MDB_txn *txn, struct idem_lmdb_usage *usage)
{
	MDB_env *mdb = store->env->mdb;
	uint64_t page = store->env->page_bytes, used_pages;
	struct stat st;
	struct meta meta;
	MDB_stat cells;
	int fd, rc = mdb_stat(txn, store->env->cells, &cells);

	if (rc == 0)
		rc = idem_lmdb_meta_get(store->env, txn, &meta);
	if (rc == 0)
		rc = mdb_env_get_fd(mdb, &fd);
	if (rc == 0 && fstat(fd, &st) == -1)
		rc = errno;
	if (rc == 0)
		rc = idem_lmdb_used_pages(store->env, txn, &used_pages);
	if (rc == 0)
		rc = idem_lmdb_room_limit(store->env, &usage->bytes_total);
	if (rc != 0)
		return rc;
	usage->cells = cells.ms_entries > meta.pins ? cells.ms_entries - meta.pins : 0;
	usage->bytes_used = used_pages * page;
	usage->bytes_file = (uint64_t)st.st_size;
	return 0;
}

int
idem_lmdb_usage(struct idem_store *base, struct idem_lmdb_usage *ret_usage)
{
	struct lmdb_store *store = idem_lmdb_downcast(base);
	struct idem_lmdb_usage usage = {0};
	MDB_txn *txn;
	int rc;

	if (store == NULL)
		return IDEM_E_INVALID;
	(void)pthread_rwlock_rdlock(&store->env->gate);
	rc = idem_lmdb_env_health(store->env);
	if (rc == IDEM_OK) {
		rc = idem_lmdb_status(idem_lmdb_read_begin(store, &txn));
		if (rc == IDEM_OK) {
			rc = idem_lmdb_status(read_usage(store, txn, &usage));
			idem_lmdb_read_end(store);
		}
	}
	(void)pthread_rwlock_unlock(&store->env->gate);
	if (rc == IDEM_OK)
		*ret_usage = usage;
	return rc;
}
