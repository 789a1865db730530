
/*
 * What guards do to a store, counted.
 */


#include "counters.h"


/* How long a store counts as full after it was. */
#define NGX_HTTP_IDEMPOTENCY_FULL_FOR  60000


static uint64_t ngx_http_idempotency_meter_now(struct idem_guard_meter *meter);
static void ngx_http_idempotency_meter_op(struct idem_guard_meter *meter,
    const struct idem_op *op, uint64_t took);
static ngx_uint_t ngx_http_idempotency_meter_outcome(int status);
static void ngx_http_idempotency_meter_record(
    ngx_http_idempotency_store_t *store, const struct idem_op *op);
static void ngx_http_idempotency_meter_doubt(
    ngx_http_idempotency_shared_t *shared, const struct idem_op *op);
static void ngx_http_idempotency_meter_wait_began(
    struct idem_guard_meter *meter);
static void ngx_http_idempotency_meter_wait_ended(
    struct idem_guard_meter *meter);


const ngx_uint_t
    ngx_http_idempotency_bounds[NGX_HTTP_IDEMPOTENCY_BOUNDS] = {
    25, 50, 100, 250, 500, 1000, 2500, 5000, 10000, 25000, 50000, 100000,
    250000, 500000, 1000000
};


void
ngx_http_idempotency_meter_init(ngx_http_idempotency_store_t *store)
{
    store->meter.now_us = ngx_http_idempotency_meter_now;
    store->meter.op_ended = ngx_http_idempotency_meter_op;
    store->meter.wait_began = ngx_http_idempotency_meter_wait_began;
    store->meter.wait_ended = ngx_http_idempotency_meter_wait_ended;

    store->env.meter = &store->meter;
}


static ngx_inline ngx_http_idempotency_store_t *
ngx_http_idempotency_meter_store(struct idem_guard_meter *meter)
{
    return (ngx_http_idempotency_store_t *)
           ((u_char *) meter - offsetof(ngx_http_idempotency_store_t, meter));
}


/* nginx's own time does not move while an operation is under way. */

static uint64_t
ngx_http_idempotency_meter_now(struct idem_guard_meter *meter)
{
    struct timespec  ts;

    (void) clock_gettime(CLOCK_MONOTONIC, &ts);

    return (uint64_t) ts.tv_sec * 1000000 + ts.tv_nsec / 1000;
}


static void
ngx_http_idempotency_meter_op(struct idem_guard_meter *meter,
    const struct idem_op *op, uint64_t took)
{
    ngx_uint_t                   kind, outcome;
    ngx_http_idempotency_row_t  *row;

    row = ngx_http_idempotency_meter_store(meter)->row;

    switch (op->verb) {

    case IDEM_CLAIM:
    case IDEM_RESOLVE_RETRY:
        kind = NGX_HTTP_IDEMPOTENCY_OP_CLAIM;
        break;

    case IDEM_RENEW:
        kind = NGX_HTTP_IDEMPOTENCY_OP_RENEW;
        break;

    default: /* IDEM_COMPLETE and its like */
        kind = NGX_HTTP_IDEMPOTENCY_OP_SETTLE;
    }

    outcome = ngx_http_idempotency_meter_outcome(op->status);

    ngx_http_idempotency_add(row, NGX_HTTP_IDEMPOTENCY_CELL_OP(kind, outcome),
                             1);
    ngx_http_idempotency_add_time(row,
                                  NGX_HTTP_IDEMPOTENCY_CELL_BUCKET(kind, 0),
                                  ngx_http_idempotency_bounds, took);

    if (op->status == IDEM_OK && op->verdict == IDEM_LOST) {
        ngx_http_idempotency_add(row, NGX_HTTP_IDEMPOTENCY_CELL_LOST, 1);
    }

    if (op->status == IDEM_OK && op->verdict == IDEM_RECORDED
        && op->verb != IDEM_RENEW && op->verb != IDEM_RELEASE)
    {
        ngx_http_idempotency_meter_record(
                                  ngx_http_idempotency_meter_store(meter), op);
    }

    if (op->verb == IDEM_GIVE_UP || op->verdict == IDEM_IN_DOUBT) {
        ngx_http_idempotency_meter_doubt(row->shared, op);
    }

    ngx_http_idempotency_note_status(row, op->status);
}


/* Adds microseconds to the histogram whose buckets begin at that cell. */

void
ngx_http_idempotency_add_time(ngx_http_idempotency_row_t *row, ngx_uint_t cell,
    const ngx_uint_t *bounds, uint64_t took)
{
    ngx_uint_t  i;

    for (i = 0; i < NGX_HTTP_IDEMPOTENCY_BOUNDS; i++) {
        if (took <= bounds[i]) {
            break;
        }
    }

    ngx_http_idempotency_add(row, cell + i, 1);

    if (took) {
        ngx_http_idempotency_add(row, cell + NGX_HTTP_IDEMPOTENCY_BUCKETS,
                                 took);
    }
}


/*
 * A hint for the status, which looks the key up before it shows it.  So an id
 * that is read while it is written does no harm.
 */

static void
ngx_http_idempotency_meter_doubt(ngx_http_idempotency_shared_t *shared,
    const struct idem_op *op)
{
    ngx_uint_t  i;

    if (op->verb != IDEM_GIVE_UP) {

        /* the retries of one key must not push the others out */

        for (i = 0; i < NGX_HTTP_IDEMPOTENCY_KEYS_SHOWN; i++) {
            if (ngx_memcmp(shared->doubted[i].b, op->id.b, IDEM_ID_LEN) == 0) {
                return;
            }
        }
    }

    i = ngx_atomic_fetch_add(&shared->doubts, 1);

    shared->doubted[i % NGX_HTTP_IDEMPOTENCY_KEYS_SHOWN] = op->id;
}


/* A response or a doubt was written.  Doubts are rare, so both count one ttl. */

static void
ngx_http_idempotency_meter_record(ngx_http_idempotency_store_t *store,
    const struct idem_op *op)
{
    struct idem_bytes   payload;
    struct idem_writes  writes;

    payload = (op->verb == IDEM_GIVE_UP) ? op->label : op->payload;
    writes = idem_capacity_weigh(store->kind, store->env.store, payload,
                                 idem_metered_op_pin(op), op->policy.ttl_ms);

    ngx_http_idempotency_add(store->row, NGX_HTTP_IDEMPOTENCY_CELL_WRITTEN,
                             writes.bytes);
    ngx_http_idempotency_add(store->row, NGX_HTTP_IDEMPOTENCY_CELL_RETAINED,
                             writes.byte_seconds);

    /* a burst may fill the store before the timer of the next check ends */

    store->unchecked -= writes.bytes;

    if (store->unchecked < 0 && store->capacity.handler) {
        ngx_post_event(&store->capacity, &ngx_posted_events);
    }
}


static ngx_uint_t
ngx_http_idempotency_meter_outcome(int status)
{
    switch (status) {

    case IDEM_OK:
        return NGX_HTTP_IDEMPOTENCY_OP_OK;

    case IDEM_E_FULL:
        return NGX_HTTP_IDEMPOTENCY_OP_FULL;

    case IDEM_E_UNAVAILABLE:
        return NGX_HTTP_IDEMPOTENCY_OP_UNAVAILABLE;

    case IDEM_E_INDOUBT:
        return NGX_HTTP_IDEMPOTENCY_OP_INDOUBT;

    case IDEM_E_CORRUPT:
        return NGX_HTTP_IDEMPOTENCY_OP_CORRUPT;

    default:
        return NGX_HTTP_IDEMPOTENCY_OP_FAILED;
    }
}


/*
 * Whether a store is up, as it was last seen.  A full one is; and a damaged
 * cell, a lack of memory or of randomness says nothing of it.
 */

void
ngx_http_idempotency_note_status(ngx_http_idempotency_row_t *row, int status)
{
    switch (status) {

    case IDEM_OK:
        ngx_http_idempotency_note_time(row,
                                       NGX_HTTP_IDEMPOTENCY_CELL_WORKED);
        break;

    case IDEM_E_FULL:
        ngx_http_idempotency_note_time(row,
                                       NGX_HTTP_IDEMPOTENCY_CELL_WORKED);
        ngx_http_idempotency_note_time(row, NGX_HTTP_IDEMPOTENCY_CELL_FULL);
        break;

    case IDEM_E_NOMEM:
    case IDEM_E_RANDOM:
    case IDEM_E_CORRUPT:
        break;

    default:
        ngx_http_idempotency_note_time(row, NGX_HTTP_IDEMPOTENCY_CELL_BROKE);

        if (ngx_http_idempotency_own(row, NGX_HTTP_IDEMPOTENCY_CELL_CONNECTIONS)
            == 0)
        {
            ngx_http_idempotency_set_cut_off(row, 1);
        }
    }
}


/*
 * A worker that is shutting down is never cut off: it gets no new requests,
 * and may not connect again.
 */

void
ngx_http_idempotency_set_cut_off(ngx_http_idempotency_row_t *row,
    ngx_uint_t cut_off)
{
    ngx_uint_t  was;

    was = ngx_http_idempotency_own(row, NGX_HTTP_IDEMPOTENCY_CELL_CUT_OFF);

    if (ngx_exiting) {
        cut_off = 0;
    }

    ngx_http_idempotency_add(row, NGX_HTTP_IDEMPOTENCY_CELL_CUT_OFF,
                             (ngx_atomic_int_t) (cut_off - was));
}


ngx_uint_t
ngx_http_idempotency_store_up(ngx_http_idempotency_store_t *store)
{
    ngx_msec_t  broke;

    /* another worker's success must not hide a worker that is refused */

    if (store->kind->on_server
        && ngx_http_idempotency_sum(store->row,
                                    NGX_HTTP_IDEMPOTENCY_CELL_CUT_OFF))
    {
        return 0;
    }

    broke = ngx_http_idempotency_latest(store->row,
                                        NGX_HTTP_IDEMPOTENCY_CELL_BROKE);

    return broke == 0
           || ngx_http_idempotency_latest(store->row,
                                          NGX_HTTP_IDEMPOTENCY_CELL_WORKED)
              > broke;
}


ngx_uint_t
ngx_http_idempotency_store_full(ngx_http_idempotency_store_t *store)
{
    ngx_msec_t  full;

    full = ngx_http_idempotency_latest(store->row,
                                       NGX_HTTP_IDEMPOTENCY_CELL_FULL);

    return full != 0 && ngx_current_msec - full < NGX_HTTP_IDEMPOTENCY_FULL_FOR;
}


void
ngx_http_idempotency_store_connected(void *data, int change, bool again)
{
    ngx_http_idempotency_store_t  *store = data;

    ngx_http_idempotency_add(store->row, NGX_HTTP_IDEMPOTENCY_CELL_CONNECTIONS,
                             change);

    if (change < 0) {
        store->disconnected = 1;

    } else {
        ngx_http_idempotency_set_cut_off(store->row, 0);
    }

    if (again) {
        ngx_http_idempotency_add(store->row,
                                 NGX_HTTP_IDEMPOTENCY_CELL_RECONNECTS, 1);
    }
}


/* Every worker reports the same event, so its time is kept and no count. */

void
ngx_http_idempotency_store_condition(void *data, enum idem_condition condition,
    uint64_t value)
{
    ngx_http_idempotency_store_t  *store = data;

    ngx_http_idempotency_shared_t  *shared;

    shared = store->row->shared;

    switch (condition) {

    case IDEM_CONDITION_EVICTION:
        shared->eviction = 1 + value;
        break;

    case IDEM_CONDITION_KEYS_EVICTED:
        shared->losses[NGX_HTTP_IDEMPOTENCY_EVICTED] = ngx_time();
        break;

    case IDEM_CONDITION_DATA_LOST:
        shared->losses[NGX_HTTP_IDEMPOTENCY_DATA_LOST] = ngx_time();
        break;

    case IDEM_CONDITION_SERVER_CHANGED:
        shared->losses[NGX_HTTP_IDEMPOTENCY_SERVER_CHANGED] = ngx_time();
        break;
    }
}


enum idem_eviction
ngx_http_idempotency_store_eviction(ngx_http_idempotency_store_t *store)
{
    ngx_atomic_uint_t  eviction;

    eviction = store->row->shared->eviction;

    return eviction ? eviction - 1 : IDEM_EVICTION_UNKNOWN;
}


static void
ngx_http_idempotency_meter_wait_began(struct idem_guard_meter *meter)
{
    ngx_http_idempotency_add(ngx_http_idempotency_meter_store(meter)->row,
                             NGX_HTTP_IDEMPOTENCY_CELL_WAITING, 1);
}


static void
ngx_http_idempotency_meter_wait_ended(struct idem_guard_meter *meter)
{
    ngx_http_idempotency_add(ngx_http_idempotency_meter_store(meter)->row,
                             NGX_HTTP_IDEMPOTENCY_CELL_WAITING, -1);
}
