
/*
 * Which keys are running or in doubt: a look at a store's cells, one page after
 * another.
 *
 * A worker looks only because somebody asks for the status, and then for a
 * bounded time, in slices between which it serves others.  What is larger than
 * that is seen in the course of several requests; what is shown is the last
 * round that came to its end.
 *
 * All workers continue the same round, see progress.c.  On a large server a
 * round takes days, so unfinished keys are also probed one by one, see round.c.
 * A worker with nothing to ask a server probes any cell, to see if it is up.
 *
 * In a large LMDB store, a round reads only the unfinished keys.  All other
 * records count as done, including expired ones that are not removed yet.
 */


#include "status.h"


/*
 * How many slices one look has, and how long one takes: microseconds.  A slice
 * that waits for a server has one page, and there are fewer of them.
 */
#define NGX_HTTP_IDEMPOTENCY_LOOK_SLICES  16
#define NGX_HTTP_IDEMPOTENCY_LOOK_PAGES   4
#define NGX_HTTP_IDEMPOTENCY_LOOK_SLICE   1000

/* An LMDB store with more records is large. */
#define NGX_HTTP_IDEMPOTENCY_LOOK_RECORDS  1024

/* How many unfinished keys one look probes at most. */
#define NGX_HTTP_IDEMPOTENCY_LOOK_PROBES  16

/* Who asks waits at most three times this for a slow store: milliseconds. */
#define NGX_HTTP_IDEMPOTENCY_LOOK_PATIENCE  1000

/* The pause between a worker's probes, unless it has lost a connection. */
#define NGX_HTTP_IDEMPOTENCY_PROBE_PAUSE  500


struct ngx_http_idempotency_keys_s {
    struct idem_listing              listing;
    struct idem_io                   probe;
    ngx_http_idempotency_store_t    *store;

    /* the next slice, or the end of our patience with the store */
    ngx_event_t                      event;

    ngx_http_idempotency_progress_t  progress;
    ngx_msec_t                       lease;   /* 0: this worker does not scan */

    ngx_msec_t                       asked;
    ngx_uint_t                       slices;  /* left; 0: nobody looks */
    ngx_uint_t                       probes;  /* left */
    ngx_uint_t                       pending; /* the store has been asked */
    ngx_uint_t                       probing; /* for one cell, not a page */
};


static void ngx_http_idempotency_look_at(ngx_http_idempotency_store_t *store,
    ngx_log_t *log);
static ngx_http_idempotency_keys_t *ngx_http_idempotency_create_keys(
    ngx_http_idempotency_store_t *store);
static void ngx_http_idempotency_look_select(ngx_http_idempotency_keys_t *keys);
static int ngx_http_idempotency_look_count_done(
    ngx_http_idempotency_keys_t *keys);
static ngx_int_t ngx_http_idempotency_look_probe(
    ngx_http_idempotency_keys_t *keys, const struct idem_id *id,
    const struct idem_fingerprint *fingerprint);
static void ngx_http_idempotency_look_probed(struct idem_io *io);
static void ngx_http_idempotency_look_wait(ngx_http_idempotency_keys_t *keys);
static void ngx_http_idempotency_look_slice(
    ngx_http_idempotency_keys_t *keys);
static void ngx_http_idempotency_look_timer(ngx_event_t *ev);
static void ngx_http_idempotency_look_done(struct idem_listing *listing);
static void ngx_http_idempotency_look_page(ngx_http_idempotency_keys_t *keys,
    int status);
static void ngx_http_idempotency_look_next(ngx_http_idempotency_keys_t *keys);
static void ngx_http_idempotency_look_found(struct idem_listing *listing,
    const struct idem_id *id, const struct idem_cell *cell);
static ngx_uint_t ngx_http_idempotency_is_looking(
    ngx_http_idempotency_main_conf_t *mcf);


/* For the callbacks, which know a store alone. */
static ngx_http_idempotency_main_conf_t  *ngx_http_idempotency_look_mcf;
static void                             (*ngx_http_idempotency_look_end)(void);


/* NGX_OK: there is nothing to wait for; NGX_AGAIN: done() will be called. */

ngx_int_t
ngx_http_idempotency_look(ngx_http_idempotency_main_conf_t *mcf,
    ngx_log_t *log, void (*done)(void))
{
    ngx_uint_t                      i;
    ngx_http_idempotency_store_t  **store;

    if (ngx_http_idempotency_is_looking(mcf)) {

        /* whoever asked before gets this answer, and so does this one */

        return NGX_AGAIN;
    }

    ngx_http_idempotency_look_mcf = mcf;
    ngx_http_idempotency_look_end = done;

    store = mcf->stores.elts;

    for (i = 0; i < mcf->stores.nelts; i++) {
        ngx_http_idempotency_look_at(store[i], log);
    }

    return ngx_http_idempotency_is_looking(mcf) ? NGX_AGAIN : NGX_OK;
}


static ngx_uint_t
ngx_http_idempotency_is_looking(ngx_http_idempotency_main_conf_t *mcf)
{
    ngx_uint_t                       i;
    ngx_http_idempotency_store_t   **store;

    store = mcf->stores.elts;

    for (i = 0; i < mcf->stores.nelts; i++) {

        if (store[i]->keys && store[i]->keys->slices) {
            return 1;
        }
    }

    return 0;
}


/* A store that cannot be opened has been noted as one that is down. */

static void
ngx_http_idempotency_look_at(ngx_http_idempotency_store_t *store,
    ngx_log_t *log)
{
    ngx_uint_t                    i, server;
    struct idem_id                id;
    ngx_http_idempotency_keys_t  *keys;

    if (ngx_http_idempotency_store_open(store, log) != IDEM_OK
        || store->env.store->ops->scan == NULL)
    {
        return;
    }

    if (store->keys == NULL) {
        store->keys = ngx_http_idempotency_create_keys(store);
    }

    keys = store->keys;

    if (keys == NULL) {
        return;
    }

    keys->lease = ngx_http_idempotency_progress_take(store, &keys->progress);

    server = store->kind->on_server;
    keys->probes = server ? NGX_HTTP_IDEMPOTENCY_LOOK_PROBES : 0;

    if (keys->lease) {
        ngx_memcpy(keys->listing.scan.cursor, keys->progress.cursor,
                   IDEM_CURSOR_LEN);

        if (ngx_http_idempotency_progress_resume(store, &keys->progress)) {
            keys->asked = ngx_current_msec;
            keys->slices = NGX_HTTP_IDEMPOTENCY_LOOK_SLICES;

            ngx_http_idempotency_look_select(keys);
            ngx_http_idempotency_look_slice(keys);
            return;
        }

        if (server
            && ngx_http_idempotency_round_next(&keys->progress.last,
                                               store->row->shared, &id)
            && ngx_http_idempotency_look_probe(keys, &id, NULL) == NGX_AGAIN)
        {
            keys->asked = ngx_current_msec;
            return;
        }

        ngx_http_idempotency_progress_save(store, NULL, keys->lease);
        keys->lease = 0;
    }

    if (server
        && (store->disconnected
            || ngx_current_msec - keys->asked
               >= NGX_HTTP_IDEMPOTENCY_PROBE_PAUSE))
    {
        store->disconnected = 0;
        keys->asked = ngx_current_msec;

        /* so that each master of a cluster is asked now and then */

        for (i = 0; i < IDEM_ID_LEN; i++) {
            id.b[i] = (uint8_t) ngx_random();
        }

        (void) ngx_http_idempotency_look_probe(keys, &id, NULL);
    }
}


static ngx_http_idempotency_keys_t *
ngx_http_idempotency_create_keys(ngx_http_idempotency_store_t *store)
{
    ngx_http_idempotency_keys_t  *keys;

    keys = ngx_pcalloc(ngx_cycle->pool, sizeof(ngx_http_idempotency_keys_t));
    if (keys == NULL) {
        return NULL;
    }

    keys->store = store;
    keys->listing.found = ngx_http_idempotency_look_found;
    keys->listing.done = ngx_http_idempotency_look_done;
    keys->listing.skips_payloads = true;

    keys->event.handler = ngx_http_idempotency_look_timer;
    keys->event.data = keys;
    keys->event.log = ngx_cycle->log;

    return keys;
}


/* Chooses what a new round reads. */

static void
ngx_http_idempotency_look_select(ngx_http_idempotency_keys_t *keys)
{
    struct idem_store       *store;
    struct idem_lmdb_usage   usage;

    static const uint8_t  start[IDEM_CURSOR_LEN];

    if (!keys->store->kind->in_directory
        || ngx_memcmp(keys->listing.scan.cursor, start, IDEM_CURSOR_LEN) != 0)
    {
        return;
    }

    store = keys->store->env.store;

    /* the scan repairs an error, or meets it too */

    if (idem_lmdb_usage(idem_store_unwrap(store), &usage) != IDEM_OK
        || usage.cells > NGX_HTTP_IDEMPOTENCY_LOOK_RECORDS)
    {
        idem_scan_select_doubts(store, &keys->listing.scan);
    }
}


/* Ends a round that has read only the unfinished keys.  A library status. */

static int
ngx_http_idempotency_look_count_done(ngx_http_idempotency_keys_t *keys)
{
    int                            status;
    struct idem_lmdb_usage         usage;
    ngx_http_idempotency_round_t  *round;

    status = idem_lmdb_usage(idem_store_unwrap(keys->store->env.store), &usage);

    if (status == IDEM_OK) {
        round = &keys->progress.current;
        round->done = usage.cells
                      - ngx_min(usage.cells, round->running + round->in_doubt);
    }

    return status;
}


/*
 * A swap that never happens: no cell has this tag.  NGX_AGAIN, or NGX_ERROR: a
 * server's store answers at once only with an error.
 */

static ngx_int_t
ngx_http_idempotency_look_probe(ngx_http_idempotency_keys_t *keys,
    const struct idem_id *id, const struct idem_fingerprint *fingerprint)
{
    struct idem_io     *io;
    struct idem_store  *store;

    io = &keys->probe;
    store = keys->store->env.store;

    ngx_memzero(io, sizeof(struct idem_io));
    ngx_memset(&io->expect, 0xff, sizeof(struct idem_tag));

    io->id = *id;
    io->write.state = IDEM_DOUBT;
    io->done = ngx_http_idempotency_look_probed;

    if (fingerprint) {
        io->write.fingerprint = *fingerprint;
        io->want_payload = true;
    }

    if (store->ops->cas(store, io) == IDEM_PENDING) {
        keys->slices = 1;
        keys->probing = 1;
        ngx_http_idempotency_look_wait(keys);
        return NGX_AGAIN;
    }

    ngx_http_idempotency_note_status(keys->store->row, io->status);
    store->ops->release(store, io);

    return NGX_ERROR;
}


static void
ngx_http_idempotency_look_probed(struct idem_io *io)
{
    struct idem_io                first;
    struct idem_store            *store;
    ngx_http_idempotency_keys_t  *keys;

    keys = (ngx_http_idempotency_keys_t *)
           ((u_char *) io - offsetof(ngx_http_idempotency_keys_t, probe));
    store = keys->store->env.store;

    keys->pending = 0;
    keys->probing = 0;
    ngx_del_timer(&keys->event);

    if (io->status == IDEM_OK && !io->want_payload
        && (io->seen.state == IDEM_LOCKED || io->seen.state == IDEM_DOUBT))
    {
        /* the label is shown only to those who bring the fingerprint */

        first = *io;
        store->ops->release(store, io);

        if (ngx_http_idempotency_look_probe(keys, &first.id,
                                            &first.seen.fingerprint)
            != NGX_AGAIN)
        {
            keys->probes = 0;
            ngx_http_idempotency_look_next(keys);
        }

        return;
    }

    if (io->status == IDEM_E_CORRUPT || io->status == IDEM_E_VERSION) {

        /* as in a scan, a cell that cannot be read is left out */

        io->status = IDEM_OK;
        io->seen.state = IDEM_ABSENT;
    }

    if (io->status == IDEM_OK) {
        ngx_http_idempotency_round_update(&keys->progress.last,
                                          keys->store->row->shared, &io->id,
                                          &io->seen);

    } else {
        keys->probes = 0;
    }

    ngx_http_idempotency_note_status(keys->store->row, io->status);
    store->ops->release(store, io);

    ngx_http_idempotency_look_next(keys);
}


static void
ngx_http_idempotency_look_wait(ngx_http_idempotency_keys_t *keys)
{
    keys->pending = 1;

    ngx_add_timer(&keys->event, ngx_min(keys->store->timeout,
                                        NGX_HTTP_IDEMPOTENCY_LOOK_PATIENCE));
}


static void
ngx_http_idempotency_look_slice(ngx_http_idempotency_keys_t *keys)
{
    uint64_t                   until;
    struct idem_store         *store;
    struct idem_guard_meter   *meter;

    store = keys->store->env.store;
    meter = &keys->store->meter;

    until = meter->now_us(meter) + NGX_HTTP_IDEMPOTENCY_LOOK_SLICE;

    do {
        if (idem_listing_next(&keys->listing, store) == IDEM_PENDING) {

            if (keys->store->kind->on_server) {
                keys->slices = ngx_min(keys->slices,
                                       NGX_HTTP_IDEMPOTENCY_LOOK_PAGES);
            }

            ngx_http_idempotency_look_wait(keys);
            return;
        }

        ngx_http_idempotency_look_page(keys, keys->listing.scan.status);

    } while (keys->slices && meter->now_us(meter) < until);

    ngx_http_idempotency_look_next(keys);
}


/* It came with its time over, or when the store has answered. */

static void
ngx_http_idempotency_look_timer(ngx_event_t *ev)
{
    struct idem_store            *store;
    ngx_http_idempotency_keys_t  *keys;

    keys = ev->data;

    if (!keys->pending) {
        ngx_http_idempotency_look_slice(keys);
        return;
    }

    store = keys->store->env.store;

    keys->pending = 0;

    if (keys->probing) {
        keys->probing = 0;
        store->ops->cancel(store, &keys->probe);

    } else {
        idem_listing_cancel(&keys->listing);
    }

    if (keys->store->kind->on_server) {
        ngx_http_idempotency_look_page(keys, IDEM_E_INDOUBT);

    } else {

        /* a page is hundreds of reads, so a disk that works can be this slow */

        keys->slices = 0;
    }

    ngx_http_idempotency_look_next(keys);
}


static void
ngx_http_idempotency_look_done(struct idem_listing *listing)
{
    ngx_http_idempotency_keys_t  *keys;

    keys = (ngx_http_idempotency_keys_t *) listing;

    keys->pending = 0;
    ngx_del_timer(&keys->event);

    ngx_http_idempotency_look_page(keys, listing->scan.status);
    ngx_http_idempotency_look_next(keys);
}


/* A page is here, or will not be. */

static void
ngx_http_idempotency_look_page(ngx_http_idempotency_keys_t *keys, int status)
{
    if (status == IDEM_OK && keys->listing.scan.end
        && keys->listing.scan.cursor[SCAN_MODE_AT] == SCAN_DOUBTS)
    {
        status = ngx_http_idempotency_look_count_done(keys);
    }

    ngx_http_idempotency_note_status(keys->store->row, status);

    if (status != IDEM_OK) {
        keys->slices = 0;
        keys->probes = 0;
        return;
    }

    ngx_http_idempotency_progress_spend(keys->store, &keys->progress,
                                        NGX_HTTP_IDEMPOTENCY_PAGE_COST);

    /* after a failover the scan begins again, and would count keys twice */

    if (idem_listing_has_restarted(&keys->listing)) {
        ngx_memzero(&keys->progress.current,
                    sizeof(ngx_http_idempotency_round_t));

        if (!keys->progress.last.whole) {
            keys->progress.last = keys->progress.current;
            keys->progress.last.began = ngx_current_msec;
        }

        keys->slices = 0;
        return;
    }

    if (!keys->listing.scan.end) {
        return;
    }

    keys->progress.last = keys->progress.current;
    keys->progress.last.whole = 1;
    keys->progress.ended = ngx_current_msec;
    keys->slices = 0;

    ngx_memzero(&keys->progress.current, sizeof(ngx_http_idempotency_round_t));
    ngx_memzero(keys->listing.scan.cursor, IDEM_CURSOR_LEN);
}


static void
ngx_http_idempotency_look_next(ngx_http_idempotency_keys_t *keys)
{
    struct idem_id  id;

    if (keys->slices) {
        keys->slices--;
    }

    if (ngx_current_msec - keys->asked > NGX_HTTP_IDEMPOTENCY_LOOK_PATIENCE) {
        keys->slices = 0;
        keys->probes = 0;
    }

    if (ngx_http_idempotency_progress_is_spent(&keys->progress)) {
        keys->slices = 0;
    }

    if (keys->slices) {
        ngx_add_timer(&keys->event, 1);
        return;
    }

    if (keys->lease && keys->probes
        && ngx_http_idempotency_round_next(&keys->progress.last,
                                           keys->store->row->shared, &id)
        && ngx_http_idempotency_look_probe(keys, &id, NULL) == NGX_AGAIN)
    {
        keys->probes--;
        return;
    }

    if (keys->lease) {
        ngx_memcpy(keys->progress.cursor, keys->listing.scan.cursor,
                   IDEM_CURSOR_LEN);

        ngx_http_idempotency_progress_save(keys->store, &keys->progress,
                                           keys->lease);
        keys->lease = 0;
    }

    if (!ngx_http_idempotency_is_looking(ngx_http_idempotency_look_mcf)) {
        ngx_http_idempotency_look_end();
    }
}


static void
ngx_http_idempotency_look_found(struct idem_listing *listing,
    const struct idem_id *id, const struct idem_cell *cell)
{
    ngx_http_idempotency_keys_t  *keys;

    keys = (ngx_http_idempotency_keys_t *) listing;

    ngx_http_idempotency_progress_spend(keys->store, &keys->progress,
                                        NGX_HTTP_IDEMPOTENCY_KEY_COST);

    ngx_http_idempotency_round_add(&keys->progress.current, id, cell);

    if (!keys->progress.last.whole) {
        ngx_http_idempotency_round_add(&keys->progress.last, id, cell);
    }
}


/* The last whole round, or what there is; NULL: the store cannot be listed. */

ngx_http_idempotency_round_t *
ngx_http_idempotency_view(ngx_http_idempotency_store_t *store)
{
    return store->keys ? &store->keys->progress.last : NULL;
}
