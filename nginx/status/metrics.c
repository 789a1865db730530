
/*
 * The status for Prometheus: its text format 0.0.4, and OpenMetrics 1.0, which
 * calls a counter's family by the name without "_total", tells units, and ends
 * in "# EOF".
 */


#include "status.h"


typedef void (*ngx_http_idempotency_of_row_pt)(
    ngx_http_idempotency_text_t *text, ngx_http_idempotency_row_t *row,
    char *name);
typedef void (*ngx_http_idempotency_of_store_pt)(
    ngx_http_idempotency_text_t *text, ngx_http_idempotency_store_t *store,
    char *name);


/* One of of_row and of_store is there, and prints the samples of each. */
typedef struct {
    char                              *name;   /* without "_total" */
    char                              *type;
    char                              *unit;
    char                              *help;
    ngx_http_idempotency_of_row_pt     of_row;
    ngx_http_idempotency_of_store_pt   of_store;
} ngx_http_idempotency_family_t;


static void ngx_http_idempotency_print_family(
    ngx_http_idempotency_text_t *text, ngx_http_idempotency_main_conf_t *mcf,
    ngx_http_idempotency_family_t *family, ngx_uint_t open);
static void ngx_http_idempotency_sample(ngx_http_idempotency_text_t *text,
    char *name, ngx_http_idempotency_row_t *row);
static void ngx_http_idempotency_by_kind(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_row_t *row, char *name, ngx_uint_t cell);
static void ngx_http_idempotency_requests(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_row_t *row, char *name);
static void ngx_http_idempotency_observed(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_row_t *row, char *name);
static void ngx_http_idempotency_asks(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_row_t *row, char *name);
static void ngx_http_idempotency_executions(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_row_t *row, char *name);
static void ngx_http_idempotency_in_flight(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_row_t *row, char *name);
static void ngx_http_idempotency_waiters(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, char *name);
static void ngx_http_idempotency_operations(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, char *name);
static void ngx_http_idempotency_operation_times(
    ngx_http_idempotency_text_t *text, ngx_http_idempotency_store_t *store,
    char *name);
static void ngx_http_idempotency_leases_lost(
    ngx_http_idempotency_text_t *text, ngx_http_idempotency_store_t *store,
    char *name);
static void ngx_http_idempotency_up(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, char *name);
static void ngx_http_idempotency_full(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, char *name);
static void ngx_http_idempotency_usage(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, char *name);
static void ngx_http_idempotency_connections(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, char *name);
static void ngx_http_idempotency_reconnects(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, char *name);
static void ngx_http_idempotency_keys(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, char *name);
static void ngx_http_idempotency_oldest(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, char *name);


/* Those of ngx_http_idempotency_bounds, in seconds. */
static char  *ngx_http_idempotency_le[NGX_HTTP_IDEMPOTENCY_BUCKETS] = {
    "2.5e-05", "5e-05", "0.0001", "0.00025", "0.0005", "0.001", "0.0025",
    "0.005", "0.01", "0.025", "0.05", "0.1", "0.25", "0.5", "1.0", "+Inf"
};


static ngx_http_idempotency_family_t  ngx_http_idempotency_families[] = {

    { "idempotency_requests", "counter", NULL,
      "Requests in guarded locations that have ended, by result.",
      ngx_http_idempotency_requests, NULL },

    { "idempotency_observed_requests", "counter", NULL,
      "Requests in observed locations that have ended, by what would have "
      "been their result.",
      ngx_http_idempotency_observed, NULL },

    { "idempotency_executions", "counter", NULL,
      "Executions begun, the first ones of a key and those after a doubt.",
      ngx_http_idempotency_executions, NULL },

    { "idempotency_asks", "counter", NULL,
      "Questions to the backend about keys in doubt, by answer.",
      ngx_http_idempotency_asks, NULL },

    { "idempotency_requests_in_flight", "gauge", NULL,
      "Guarded requests that are being served.",
      ngx_http_idempotency_in_flight, NULL },

    { "idempotency_waiters", "gauge", NULL,
      "Duplicates that wait for a request that is being executed.",
      NULL, ngx_http_idempotency_waiters },

    { "idempotency_store_operations", "counter", NULL,
      "Operations on the store, by outcome.",
      NULL, ngx_http_idempotency_operations },

    { "idempotency_store_operation_seconds", "histogram", "seconds",
      "How long operations on the store took, failed ones included.",
      NULL, ngx_http_idempotency_operation_times },

    { "idempotency_leases_lost", "counter", NULL,
      "Executions whose key was taken over before they ended.",
      NULL, ngx_http_idempotency_leases_lost },

    { "idempotency_store_up", "gauge", NULL,
      "Whether the store worked when it was last used.",
      NULL, ngx_http_idempotency_up },

    { "idempotency_store_full", "gauge", NULL,
      "Whether the store has refused a write for want of room within the "
      "last minute.",
      NULL, ngx_http_idempotency_full },

    { "idempotency_store_bytes", "gauge", "bytes",
      "How much of its size the store uses.",
      NULL, ngx_http_idempotency_usage },

    { "idempotency_store_connections", "gauge", NULL,
      "Connections to the servers of the store.",
      NULL, ngx_http_idempotency_connections },

    { "idempotency_store_reconnects", "counter", NULL,
      "Connections that were made again after they had broken.",
      NULL, ngx_http_idempotency_reconnects },

    { "idempotency_keys", "gauge", NULL,
      "Keys in the store, by state.",
      NULL, ngx_http_idempotency_keys },

    { "idempotency_oldest_key_seconds", "gauge", "seconds",
      "Time since the longest silent key of that state was written or "
      "renewed.",
      NULL, ngx_http_idempotency_oldest },

    { NULL, NULL, NULL, NULL, NULL, NULL }
};


void
ngx_http_idempotency_metrics(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_main_conf_t *mcf, ngx_uint_t open)
{
    ngx_http_idempotency_family_t  *family;

    for (family = ngx_http_idempotency_families; family->name; family++) {
        ngx_http_idempotency_print_family(text, mcf, family, open);
    }

    if (open) {
        ngx_http_idempotency_print(text, "# EOF\n");
    }
}


static void
ngx_http_idempotency_print_family(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_main_conf_t *mcf,
    ngx_http_idempotency_family_t *family, ngx_uint_t open)
{
    u_char                           name[64];
    ngx_uint_t                       i, total;
    ngx_http_idempotency_row_t     **row;
    ngx_http_idempotency_store_t   **store;

    total = (ngx_strcmp(family->type, "counter") == 0);

    ngx_snprintf(name, sizeof(name), "%s%s%Z", family->name,
                 total ? "_total" : "");

    ngx_http_idempotency_print(text, "# HELP %s %s\n# TYPE %s %s\n",
                               open ? family->name : (char *) name,
                               family->help,
                               open ? family->name : (char *) name,
                               family->type);

    if (open && family->unit) {
        ngx_http_idempotency_print(text, "# UNIT %s %s\n", family->name,
                                   family->unit);
    }

    row = mcf->rows.elts;

    for (i = 0; family->of_row && i < mcf->rows.nelts; i++) {

        if (row[i]->zone.len) {
            family->of_row(text, row[i], (char *) name);
        }
    }

    store = mcf->stores.elts;

    for (i = 0; family->of_store && i < mcf->stores.nelts; i++) {
        family->of_store(text, store[i], (char *) name);
    }
}


/* The name and the labels that all samples of a row have; more may follow. */

static void
ngx_http_idempotency_sample(ngx_http_idempotency_text_t *text, char *name,
    ngx_http_idempotency_row_t *row)
{
    ngx_http_idempotency_print(text, "%s{store=", name);
    ngx_http_idempotency_print_quoted(text, &row->store);

    if (row->zone.len) {
        ngx_http_idempotency_print(text, ",zone=");
        ngx_http_idempotency_print_quoted(text, &row->zone);
    }
}


static void
ngx_http_idempotency_by_kind(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_row_t *row, char *name, ngx_uint_t cell)
{
    ngx_uint_t  i;

    for (i = 0; i < NGX_HTTP_IDEMPOTENCY_RESULTS; i++) {
        ngx_http_idempotency_sample(text, name, row);
        ngx_http_idempotency_print(text, ",result=\"%s\"} %ui\n",
                                   ngx_http_idempotency_results[i],
                                   ngx_http_idempotency_sum(row, cell + i));
    }
}


static void
ngx_http_idempotency_requests(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_row_t *row, char *name)
{
    ngx_http_idempotency_by_kind(text, row, name,
                                 NGX_HTTP_IDEMPOTENCY_CELL_REQUESTS);
}


static void
ngx_http_idempotency_observed(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_row_t *row, char *name)
{
    ngx_http_idempotency_by_kind(text, row, name,
                                 NGX_HTTP_IDEMPOTENCY_CELL_OBSERVED);
}


static void
ngx_http_idempotency_executions(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_row_t *row, char *name)
{
    ngx_http_idempotency_sample(text, name, row);
    ngx_http_idempotency_print(text, ",attempt=\"first\"} %ui\n",
        ngx_http_idempotency_sum(row, NGX_HTTP_IDEMPOTENCY_CELL_FIRST));

    ngx_http_idempotency_sample(text, name, row);
    ngx_http_idempotency_print(text, ",attempt=\"again\"} %ui\n",
        ngx_http_idempotency_sum(row, NGX_HTTP_IDEMPOTENCY_CELL_AGAIN));
}


static void
ngx_http_idempotency_asks(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_row_t *row, char *name)
{
    ngx_uint_t  i;

    for (i = 0; i < NGX_HTTP_IDEMPOTENCY_ASK_ANSWERS; i++) {
        ngx_http_idempotency_sample(text, name, row);
        ngx_http_idempotency_print(text, ",answer=\"%s\"} %ui\n",
            ngx_http_idempotency_ask_names[i],
            ngx_http_idempotency_sum(row, NGX_HTTP_IDEMPOTENCY_CELL_ASKS + i));
    }
}


static void
ngx_http_idempotency_in_flight(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_row_t *row, char *name)
{
    ngx_http_idempotency_sample(text, name, row);
    ngx_http_idempotency_print(text, "} %ui\n",
        ngx_http_idempotency_gauge(row, NGX_HTTP_IDEMPOTENCY_CELL_RUNNING));
}


static void
ngx_http_idempotency_waiters(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, char *name)
{
    ngx_http_idempotency_sample(text, name, store->row);
    ngx_http_idempotency_print(text, "} %ui\n",
        ngx_http_idempotency_gauge(store->row,
                                   NGX_HTTP_IDEMPOTENCY_CELL_WAITING));
}


static void
ngx_http_idempotency_operations(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, char *name)
{
    ngx_uint_t  i, op;

    for (op = 0; op < NGX_HTTP_IDEMPOTENCY_OPS; op++) {

        for (i = 0; i < NGX_HTTP_IDEMPOTENCY_OUTCOMES; i++) {
            ngx_http_idempotency_sample(text, name, store->row);
            ngx_http_idempotency_print(text,
                ",operation=\"%s\",outcome=\"%s\"} %ui\n",
                ngx_http_idempotency_op_names[op],
                ngx_http_idempotency_outcome_names[i],
                ngx_http_idempotency_sum(store->row,
                                     NGX_HTTP_IDEMPOTENCY_CELL_OP(op, i)));
        }
    }
}


static void
ngx_http_idempotency_operation_times(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, char *name)
{
    char        *op_name;
    ngx_uint_t   i, op, count, us;

    for (op = 0; op < NGX_HTTP_IDEMPOTENCY_OPS; op++) {

        op_name = ngx_http_idempotency_op_names[op];
        count = 0;

        for (i = 0; i < NGX_HTTP_IDEMPOTENCY_BUCKETS; i++) {

            count += ngx_http_idempotency_sum(store->row,
                                     NGX_HTTP_IDEMPOTENCY_CELL_BUCKET(op, i));

            ngx_http_idempotency_print(text, "%s_bucket{store=", name);
            ngx_http_idempotency_print_quoted(text, &store->name);
            ngx_http_idempotency_print(text,
                                       ",operation=\"%s\",le=\"%s\"} %ui\n",
                                       op_name, ngx_http_idempotency_le[i],
                                       count);
        }

        us = ngx_http_idempotency_sum(store->row,
                                      NGX_HTTP_IDEMPOTENCY_CELL_SUM(op));

        ngx_http_idempotency_print(text,
            "%s_sum{store=\"%V\",operation=\"%s\"} %ui.%06ui\n"
            "%s_count{store=\"%V\",operation=\"%s\"} %ui\n",
            name, &store->name, op_name, us / 1000000, us % 1000000,
            name, &store->name, op_name, count);
    }
}


static void
ngx_http_idempotency_leases_lost(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, char *name)
{
    ngx_http_idempotency_sample(text, name, store->row);
    ngx_http_idempotency_print(text, "} %ui\n",
        ngx_http_idempotency_sum(store->row, NGX_HTTP_IDEMPOTENCY_CELL_LOST));
}


static void
ngx_http_idempotency_up(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, char *name)
{
    ngx_http_idempotency_sample(text, name, store->row);
    ngx_http_idempotency_print(text, "} %ui\n",
                               ngx_http_idempotency_store_up(store));
}


static void
ngx_http_idempotency_full(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, char *name)
{
    ngx_http_idempotency_sample(text, name, store->row);
    ngx_http_idempotency_print(text, "} %ui\n",
                               ngx_http_idempotency_store_full(store));
}


static void
ngx_http_idempotency_usage(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, char *name)
{
    uint64_t  used, limit;

    if (ngx_http_idempotency_store_usage(store, &used, &limit) != NGX_OK) {
        return;
    }

    ngx_http_idempotency_sample(text, name, store->row);
    ngx_http_idempotency_print(text, ",kind=\"used\"} %uL\n", used);

    if (limit == 0) {
        return;
    }

    ngx_http_idempotency_sample(text, name, store->row);
    ngx_http_idempotency_print(text, ",kind=\"limit\"} %uL\n", limit);
}


/* Of stores on servers: the others have a size. */

static void
ngx_http_idempotency_connections(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, char *name)
{
    if (store->kind->sizes) {
        return;
    }

    ngx_http_idempotency_sample(text, name, store->row);
    ngx_http_idempotency_print(text, "} %ui\n",
        ngx_http_idempotency_gauge(store->row,
                                   NGX_HTTP_IDEMPOTENCY_CELL_CONNECTIONS));
}


static void
ngx_http_idempotency_reconnects(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, char *name)
{
    if (store->kind->sizes) {
        return;
    }

    ngx_http_idempotency_sample(text, name, store->row);
    ngx_http_idempotency_print(text, "} %ui\n",
        ngx_http_idempotency_sum(store->row,
                                 NGX_HTTP_IDEMPOTENCY_CELL_RECONNECTS));
}


/* A part of them would be taken for all. */

static void
ngx_http_idempotency_keys(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, char *name)
{
    ngx_http_idempotency_view_t  view;

    ngx_http_idempotency_view(store, &view);

    if (!view.whole) {
        return;
    }

    ngx_http_idempotency_sample(text, name, store->row);
    ngx_http_idempotency_print(text, ",state=\"running\"} %uL\n",
                               view.round->running);

    ngx_http_idempotency_sample(text, name, store->row);
    ngx_http_idempotency_print(text, ",state=\"in_doubt\"} %uL\n",
                               view.round->in_doubt);

    ngx_http_idempotency_sample(text, name, store->row);
    ngx_http_idempotency_print(text, ",state=\"done\"} %uL\n",
                               view.round->done);
}


static void
ngx_http_idempotency_oldest(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, char *name)
{
    int64_t                       age;
    ngx_http_idempotency_view_t   view;

    ngx_http_idempotency_view(store, &view);

    if (!view.whole) {
        return;
    }

    age = view.round->running
          ? (int64_t) ngx_current_msec - view.round->oldest_running : 0;

    ngx_http_idempotency_sample(text, name, store->row);
    ngx_http_idempotency_print(text, ",state=\"running\"} %L.%03L\n",
                               age / 1000, age % 1000);

    age = view.round->in_doubt
          ? (int64_t) ngx_current_msec - view.round->oldest_in_doubt : 0;

    ngx_http_idempotency_sample(text, name, store->row);
    ngx_http_idempotency_print(text, ",state=\"in_doubt\"} %L.%03L\n",
                               age / 1000, age % 1000);
}
