
/*
 * Counters that outlive workers and reloads: a zone in which each worker adds
 * to cells of its own, and readers sum them up.
 *
 * The zone has a fixed size, so that it fits every configuration.  A row
 * belongs to a store, or to a store and a server block by its first name; it
 * is taken when a configuration first names them, and found again by the next
 * ones.
 *
 * A slot belongs to the process that has its number in nginx's table, and takes
 * memory only once it is used.  What a slot has counted stays; its gauges are
 * true while its process lives.
 */


#include "counters.h"


#define NGX_HTTP_IDEMPOTENCY_ROWS      128
#define NGX_HTTP_IDEMPOTENCY_STORES    32

/* A name of the DNS has no more. */
#define NGX_HTTP_IDEMPOTENCY_ZONE_MAX  255


/* "STORE ZONE" and a null byte; empty: the row is free. */

typedef u_char  ngx_http_idempotency_name_t[NGX_HTTP_IDEMPOTENCY_STORE_NAME_MAX
                                           + NGX_HTTP_IDEMPOTENCY_ZONE_MAX + 2];


typedef struct {
    ngx_atomic_t                     pid;
    ngx_atomic_t                     rows[NGX_HTTP_IDEMPOTENCY_ROWS]
                                         [NGX_HTTP_IDEMPOTENCY_ROW_CELLS];
    ngx_atomic_t                     stores[NGX_HTTP_IDEMPOTENCY_STORES]
                                           [NGX_HTTP_IDEMPOTENCY_STORE_CELLS];

    /* no two processes write to one cache line */
    u_char                           apart[128];
} ngx_http_idempotency_slot_t;


struct ngx_http_idempotency_table_s {
    ngx_http_idempotency_name_t      rows[NGX_HTTP_IDEMPOTENCY_ROWS];
    ngx_http_idempotency_name_t      stores[NGX_HTTP_IDEMPOTENCY_STORES];
    ngx_http_idempotency_shared_t    shared[NGX_HTTP_IDEMPOTENCY_STORES];
    ngx_atomic_t                     used;  /* slots */
    ngx_http_idempotency_slot_t      slots[NGX_MAX_PROCESSES];
};


static void ngx_http_idempotency_free_shared(void *data);
static ngx_int_t ngx_http_idempotency_init_zone(ngx_shm_zone_t *zone,
    void *data);
static void ngx_http_idempotency_take_row(ngx_http_idempotency_table_t *table,
    ngx_http_idempotency_row_t *row, ngx_log_t *log);
static void ngx_http_idempotency_reset_gauges(
    ngx_http_idempotency_slot_t *slot);
static ngx_uint_t ngx_http_idempotency_slot_lives(
    ngx_http_idempotency_slot_t *slot);
static ngx_atomic_t *ngx_http_idempotency_cells(
    ngx_http_idempotency_row_t *row, ngx_uint_t slot);


const char  *ngx_http_idempotency_attempt_names[] = {
    "first", "again", NULL
};

const char  *ngx_http_idempotency_ask_names[] = {
    "executed", "not_executed", "unknown", NULL
};

const char  *ngx_http_idempotency_op_names[] = {
    "claim", "settle", "renew", NULL
};

const char  *ngx_http_idempotency_outcome_names[] = {
    "ok", "full", "unavailable", "indoubt", "corrupt", "failed", NULL
};

const char  *ngx_http_idempotency_loss_names[] = {
    "evicted", "data_lost", "server_changed", NULL
};


/* While the configuration is read. */

ngx_int_t
ngx_http_idempotency_add_zone(ngx_conf_t *cf)
{
    size_t                             size;
    ngx_str_t                          name;
    ngx_shm_zone_t                    *zone;
    ngx_http_idempotency_main_conf_t  *mcf;

    ngx_str_set(&name, "idempotency_status");

    /* and what the slab allocator needs to give the rest away as a whole */

    size = sizeof(ngx_http_idempotency_table_t);
    size = ngx_align(size + size / 64 + 8 * ngx_pagesize, ngx_pagesize);

    zone = ngx_shared_memory_add(cf, &name, size,
                                 &ngx_http_idempotency_module);
    if (zone == NULL) {
        return NGX_ERROR;
    }

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);

    zone->init = ngx_http_idempotency_init_zone;
    zone->data = mcf;

    return NGX_OK;
}


/* zone is the first name of a server block; NULL: the row is the store's own */

ngx_http_idempotency_row_t *
ngx_http_idempotency_add_row(ngx_conf_t *cf, ngx_str_t *store, ngx_str_t *zone)
{
    ngx_uint_t                         i;
    ngx_http_idempotency_row_t        *row, **rows;
    ngx_http_idempotency_main_conf_t  *mcf;

    row = ngx_pcalloc(cf->pool, sizeof(ngx_http_idempotency_row_t));
    if (row == NULL) {
        return NULL;
    }

    row->store = *store;
    ngx_str_set(&row->zone, "");

    if (zone && ngx_http_idempotency_name_zone(cf, zone, &row->zone) != NGX_OK)
    {
        return NULL;
    }

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);

    rows = mcf->rows.elts;

    for (i = 0; i < mcf->rows.nelts; i++) {

        if (ngx_http_idempotency_equal(&rows[i]->store, &row->store)
            && ngx_http_idempotency_equal(&rows[i]->zone, &row->zone))
        {
            return rows[i];
        }
    }

    rows = ngx_array_push(&mcf->rows);
    if (rows == NULL) {
        return NULL;
    }

    *rows = row;

    if (zone == NULL) {

        /* each worker's own, unless the row finds room in the table */

        row->shared = ngx_pcalloc(cf->pool,
                                  sizeof(ngx_http_idempotency_shared_t));
        if (row->shared == NULL) {
            return NULL;
        }
    }

    return row;
}


/*
 * A server block may have any bytes for a name; a row has UTF-8 without control
 * characters, and is never without a name.
 */

ngx_int_t
ngx_http_idempotency_name_zone(ngx_conf_t *cf, ngx_str_t *server,
    ngx_str_t *zone)
{
    u_char    *p, *last, *start;
    uint32_t   ch;

    if (server->len == 0) {
        ngx_str_set(zone, "_");
        return NGX_OK;
    }

    zone->len = ngx_min(server->len, NGX_HTTP_IDEMPOTENCY_ZONE_MAX);
    zone->data = ngx_pstrdup(cf->pool, server);
    if (zone->data == NULL) {
        return NGX_ERROR;
    }

    p = zone->data;
    last = p + zone->len;

    while (p < last) {
        start = p;
        ch = (*p < 0x80) ? *p++ : ngx_utf8_decode(&p, last - p);

        if (ch < 0x20 || ch == 0x7f || ch > 0x10ffff
            || (ch >= 0xd800 && ch <= 0xdfff))
        {
            *start = '?';
            p = start + 1;
        }
    }

    return NGX_OK;
}


/* The master's: old workers read and add meanwhile. */

static ngx_int_t
ngx_http_idempotency_init_zone(ngx_shm_zone_t *zone, void *data)
{
    ngx_uint_t                          i;
    ngx_slab_pool_t                    *pool;
    ngx_http_idempotency_row_t        **row;
    ngx_http_idempotency_table_t       *table;
    ngx_http_idempotency_main_conf_t   *mcf;

    mcf = zone->data;
    pool = (ngx_slab_pool_t *) zone->shm.addr;

    if (data || zone->shm.exists) {
        table = pool->data;

    } else {
#if (NGX_DEBUG_MALLOC)
        table = ngx_slab_calloc(pool, sizeof(ngx_http_idempotency_table_t));
#else
        /* a new mapping is zeroed, and clearing it would touch each page */
        table = ngx_slab_alloc(pool, sizeof(ngx_http_idempotency_table_t));
#endif
        if (table == NULL) {
            return NGX_ERROR;
        }

        pool->data = table;
    }

    mcf->table = table;
    row = mcf->rows.elts;

    for (i = 0; i < mcf->rows.nelts; i++) {
        ngx_http_idempotency_take_row(table, row[i], zone->shm.log);
    }

    return NGX_OK;
}


static void
ngx_http_idempotency_take_row(ngx_http_idempotency_table_t *table,
    ngx_http_idempotency_row_t *row, ngx_log_t *log)
{
    ngx_uint_t                   i, n;
    ngx_http_idempotency_name_t  wanted, *name;

    ngx_sprintf(wanted, "%V %V%Z", &row->store, &row->zone);

    if (row->zone.len) {
        name = table->rows;
        n = NGX_HTTP_IDEMPOTENCY_ROWS;

    } else {
        name = table->stores;
        n = NGX_HTTP_IDEMPOTENCY_STORES;
    }

    for (i = 0; i < n && name[i][0]; i++) {

        if (ngx_strcmp(name[i], wanted) == 0) {
            break;
        }
    }

    if (i == n) {
        ngx_log_error(NGX_LOG_ERR, log, 0,
                      "idempotency: nothing is counted for store \"%V\" in "
                      "server \"%V\", because all %ui rows of counters are "
                      "taken; restart nginx to free the rows of former "
                      "configurations, or give server blocks the same first "
                      "\"server_name\"", &row->store, &row->zone, n);
        return;
    }

    ngx_cpystrn(name[i], wanted, sizeof(wanted));

    row->index = i;
    row->table = table;

    if (row->shared) {
        row->shared = &table->shared[i];
    }
}


/* A process begins to count, and ends. */

void
ngx_http_idempotency_counters_begin(ngx_http_idempotency_table_t *table)
{
    ngx_atomic_uint_t             used;
    ngx_http_idempotency_slot_t  *slot;

    slot = &table->slots[ngx_process_slot];

    ngx_http_idempotency_reset_gauges(slot);
    slot->pid = ngx_pid;

    do {
        used = table->used;
    } while (used <= (ngx_atomic_uint_t) ngx_process_slot
             && !ngx_atomic_cmp_set(&table->used, used, ngx_process_slot + 1));
}


void
ngx_http_idempotency_counters_end(ngx_http_idempotency_table_t *table)
{
    ngx_http_idempotency_slot_t  *slot;

    slot = &table->slots[ngx_process_slot];

    (void) ngx_atomic_cmp_set(&slot->pid, ngx_pid, 0);
}


static void
ngx_http_idempotency_reset_gauges(ngx_http_idempotency_slot_t *slot)
{
    ngx_uint_t  i, cell;

    for (i = 0; i < NGX_HTTP_IDEMPOTENCY_ROWS; i++) {
        cell = NGX_HTTP_IDEMPOTENCY_ROW_GAUGES;

        while (cell < NGX_HTTP_IDEMPOTENCY_ROW_CELLS) {
            slot->rows[i][cell++] = 0;
        }
    }

    for (i = 0; i < NGX_HTTP_IDEMPOTENCY_STORES; i++) {
        cell = NGX_HTTP_IDEMPOTENCY_STORE_GAUGES;

        while (cell < NGX_HTTP_IDEMPOTENCY_STORE_CELLS) {
            slot->stores[i][cell++] = 0;
        }
    }
}


static ngx_uint_t
ngx_http_idempotency_slot_lives(ngx_http_idempotency_slot_t *slot)
{
    ngx_pid_t  pid;

    pid = (ngx_pid_t) slot->pid;

    if (pid == 0) {
        return 0;
    }

    return kill(pid, 0) == 0 || ngx_errno != NGX_ESRCH;
}


static ngx_atomic_t *
ngx_http_idempotency_cells(ngx_http_idempotency_row_t *row, ngx_uint_t slot)
{
    return row->zone.len ? row->table->slots[slot].rows[row->index]
                         : row->table->slots[slot].stores[row->index];
}


void
ngx_http_idempotency_add(ngx_http_idempotency_row_t *row, ngx_uint_t cell,
    ngx_atomic_int_t n)
{
    ngx_atomic_t  *cells;

    if (row->table == NULL) {
        return;
    }

    cells = ngx_http_idempotency_cells(row, ngx_process_slot);

    /* nobody else writes here: a locked instruction would wait for the store */

    cells[cell] += n;
}


/* ngx_current_msec is of a clock that all processes share. */

void
ngx_http_idempotency_note_time(ngx_http_idempotency_row_t *row,
    ngx_uint_t cell)
{
    if (row->table) {
        ngx_http_idempotency_cells(row, ngx_process_slot)[cell] =
                                                             ngx_current_msec;
    }
}


/* Returns the cell of this process. */

ngx_uint_t
ngx_http_idempotency_own(ngx_http_idempotency_row_t *row, ngx_uint_t cell)
{
    return row->table ? ngx_http_idempotency_cells(row, ngx_process_slot)[cell]
                      : 0;
}


/* Over all processes; of a gauge, over those that live. */

ngx_uint_t
ngx_http_idempotency_sum(ngx_http_idempotency_row_t *row, ngx_uint_t cell)
{
    ngx_uint_t  i, n, sum, gauge;

    gauge = row->zone.len ? cell >= NGX_HTTP_IDEMPOTENCY_ROW_GAUGES
                          : cell >= NGX_HTTP_IDEMPOTENCY_STORE_GAUGES;
    sum = 0;

    for (i = 0; row->table && i < row->table->used; i++) {
        n = ngx_http_idempotency_cells(row, i)[cell];

        if (!gauge
            || (n && ngx_http_idempotency_slot_lives(&row->table->slots[i])))
        {
            sum += n;
        }
    }

    return (gauge && (ngx_int_t) sum < 0) ? 0 : sum;
}


ngx_msec_t
ngx_http_idempotency_latest(ngx_http_idempotency_row_t *row, ngx_uint_t cell)
{
    ngx_uint_t  i;
    ngx_msec_t  latest;

    latest = 0;

    for (i = 0; row->table && i < row->table->used; i++) {
        latest = ngx_max(latest, ngx_http_idempotency_cells(row, i)[cell]);
    }

    return latest;
}


/* Returns zeroed memory for all workers.  Unlike a zone, a reload renews it. */

void *
ngx_http_idempotency_alloc_shared(ngx_conf_t *cf, size_t size)
{
    ngx_shm_t           *shm;
    ngx_pool_cleanup_t  *cln;

    cln = ngx_pool_cleanup_add(cf->pool, sizeof(ngx_shm_t));
    if (cln == NULL) {
        return NULL;
    }

    shm = cln->data;
    *shm = (ngx_shm_t) { .size = size, .log = cf->log };

    if (ngx_shm_alloc(shm) != NGX_OK) {
        return NULL;
    }

    cln->handler = ngx_http_idempotency_free_shared;

    return shm->addr;
}


static void
ngx_http_idempotency_free_shared(void *data)
{
    ngx_shm_t  *shm = data;

    shm->log = ngx_cycle->log;
    ngx_shm_free(shm);
}
