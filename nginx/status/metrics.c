
/*
 * The status for Prometheus: its text format 0.0.4, and OpenMetrics 1.0, which
 * calls a counter's family by the name without "_total", tells units, and ends
 * in "# EOF".
 */


#include "status.h"


/* Where the samples of one family and one row go. */

typedef struct {
    ngx_http_idempotency_text_t   *text;
    ngx_http_idempotency_row_t    *row;
    ngx_http_idempotency_store_t  *store;   /* if the row is a store's own */
    u_char                         name[64];
} ngx_http_idempotency_samples_t;


typedef struct {
    char          *name;         /* without "_total" */
    char          *type;
    char          *unit;
    char          *help;

    ngx_uint_t     by_server;    /* for each server block, not each store */
    ngx_uint_t     by_key_file;  /* for each file of token keys */
    ngx_uint_t     on_server;    /* only for stores on a server */

    /* a cell; or, from that one on, a cell for each value of a label */
    ngx_uint_t     cell;
    char          *label;
    char         **values;

    /* or samples of another kind */
    void         (*print)(ngx_http_idempotency_samples_t *out);
} ngx_http_idempotency_family_t;


static void ngx_http_idempotency_print_family(
    ngx_http_idempotency_text_t *text, ngx_http_idempotency_main_conf_t *mcf,
    ngx_http_idempotency_family_t *family, ngx_uint_t open);
static void ngx_http_idempotency_key_troubles(
    ngx_http_idempotency_samples_t *out, ngx_array_t *files);
static void ngx_http_idempotency_samples(ngx_http_idempotency_samples_t *out,
    ngx_http_idempotency_family_t *family);
static void ngx_http_idempotency_sample(ngx_http_idempotency_samples_t *out,
    const char *fmt, ...);
static void ngx_http_idempotency_operations(
    ngx_http_idempotency_samples_t *out);
static void ngx_http_idempotency_operation_times(
    ngx_http_idempotency_samples_t *out);
static void ngx_http_idempotency_up(ngx_http_idempotency_samples_t *out);
static void ngx_http_idempotency_full(ngx_http_idempotency_samples_t *out);
static void ngx_http_idempotency_usage(ngx_http_idempotency_samples_t *out);
static void ngx_http_idempotency_needed(ngx_http_idempotency_samples_t *out);
static void ngx_http_idempotency_eviction(ngx_http_idempotency_samples_t *out);
static void ngx_http_idempotency_refusing(ngx_http_idempotency_samples_t *out);
static void ngx_http_idempotency_losses(ngx_http_idempotency_samples_t *out);
static void ngx_http_idempotency_keys(ngx_http_idempotency_samples_t *out);
static void ngx_http_idempotency_oldest(ngx_http_idempotency_samples_t *out);
static void ngx_http_idempotency_causes(ngx_http_idempotency_samples_t *out);
static void ngx_http_idempotency_exact(ngx_http_idempotency_samples_t *out);
static void ngx_http_idempotency_expiry(ngx_http_idempotency_samples_t *out);


/* Those of ngx_http_idempotency_bounds, in seconds. */
static char  *ngx_http_idempotency_le[NGX_HTTP_IDEMPOTENCY_BUCKETS] = {
    "2.5e-05", "5e-05", "0.0001", "0.00025", "0.0005", "0.001", "0.0025",
    "0.005", "0.01", "0.025", "0.05", "0.1", "0.25", "0.5", "1.0", "+Inf"
};


static ngx_http_idempotency_family_t  ngx_http_idempotency_families[] = {

    { "idempotency_requests", "counter", NULL,
      "Finished requests in guarded locations, by result.",
      .by_server = 1, .cell = NGX_HTTP_IDEMPOTENCY_CELL_REQUESTS,
      .label = "result", .values = ngx_http_idempotency_results },

    { "idempotency_observed_requests", "counter", NULL,
      "Finished requests in observed locations, by the result that a guard "
      "would have given.",
      .by_server = 1, .cell = NGX_HTTP_IDEMPOTENCY_CELL_OBSERVED,
      .label = "result", .values = ngx_http_idempotency_results },

    { "idempotency_executions", "counter", NULL,
      "Started executions: first attempts, and repeats of keys in doubt.",
      .by_server = 1, .cell = NGX_HTTP_IDEMPOTENCY_CELL_FIRST,
      .label = "attempt", .values = ngx_http_idempotency_attempt_names },

    { "idempotency_late_executions", "counter", NULL,
      "Executions that went on after the backend's timeout.",
      .by_server = 1, .cell = NGX_HTTP_IDEMPOTENCY_CELL_LATE },

    { "idempotency_late_executions_in_flight", "gauge", NULL,
      "Late executions that are still running, also in old workers.",
      .by_server = 1, .cell = NGX_HTTP_IDEMPOTENCY_CELL_LATE_RUNNING },

    { "idempotency_asks", "counter", NULL,
      "Queries to the backend about keys in doubt, by answer.",
      .by_server = 1, .cell = NGX_HTTP_IDEMPOTENCY_CELL_ASKS,
      .label = "answer", .values = ngx_http_idempotency_ask_names },

    { "idempotency_requests_in_flight", "gauge", NULL,
      "Active guarded requests, including duplicates.",
      .by_server = 1, .cell = NGX_HTTP_IDEMPOTENCY_CELL_RUNNING },

    { "idempotency_waiters", "gauge", NULL,
      "Duplicates that are waiting for the first request.",
      .cell = NGX_HTTP_IDEMPOTENCY_CELL_WAITING },

    { "idempotency_store_operations", "counter", NULL,
      "Store operations, by outcome.",
      .print = ngx_http_idempotency_operations },

    { "idempotency_store_operation_seconds", "histogram", "seconds",
      "Latency of store operations, including failed ones.",
      .print = ngx_http_idempotency_operation_times },

    { "idempotency_leases_lost", "counter", NULL,
      "Executions whose key was taken over before they finished.",
      .cell = NGX_HTTP_IDEMPOTENCY_CELL_LOST },

    { "idempotency_store_up", "gauge", NULL,
      "1 if the last store operation succeeded, else 0.",
      .print = ngx_http_idempotency_up },

    { "idempotency_store_full", "gauge", NULL,
      "1 if a write failed for lack of space within the last minute, else 0.",
      .print = ngx_http_idempotency_full },

    { "idempotency_store_bytes", "gauge", "bytes",
      "Used space and size limit of the store.",
      .print = ngx_http_idempotency_usage },

    { "idempotency_store_needed_bytes", "gauge", "bytes",
      "Projected size of the records at the current rate and ttl; 0 until the "
      "rate is known.",
      .print = ngx_http_idempotency_needed },

    { "idempotency_store_eviction_risk", "gauge", NULL,
      "Whether Redis evicts keys when it is short of memory: 0 no, 1 unknown, "
      "2 yes.",
      .print = ngx_http_idempotency_eviction },

    { "idempotency_store_eviction_guard", "gauge", NULL,
      "1 if new keys are refused before Redis would evict any, else 0.",
      .print = ngx_http_idempotency_refusing },

    { "idempotency_store_loss_timestamp_seconds", "gauge", "seconds",
      "Unix time at which lost keys were last detected, by cause; 0 if never.",
      .on_server = 1,
      .print = ngx_http_idempotency_losses },

    { "idempotency_store_connections", "gauge", NULL,
      "Open connections to the servers of the store.",
      .on_server = 1,
      .cell = NGX_HTTP_IDEMPOTENCY_CELL_CONNECTIONS },

    { "idempotency_store_reconnects", "counter", NULL,
      "Connections that were reopened after a failure.",
      .on_server = 1,
      .cell = NGX_HTTP_IDEMPOTENCY_CELL_RECONNECTS },

    { "idempotency_keys", "gauge", NULL,
      "Keys in the store, by state.",
      .print = ngx_http_idempotency_keys },

    { "idempotency_oldest_key_seconds", "gauge", "seconds",
      "Longest time since a key was written or renewed, by state.",
      .print = ngx_http_idempotency_oldest },

    { "idempotency_doubts", "gauge", NULL,
      "Keys in doubt, by cause.",
      .print = ngx_http_idempotency_causes },

    { "idempotency_doubts_exact", "gauge", NULL,
      "1 if all keys in doubt are counted, 0 if some may be missing.",
      .print = ngx_http_idempotency_exact },

    { "idempotency_doubt_expiry_seconds", "gauge", "seconds",
      "Time until the first key in doubt expires; absent if there is none.",
      .print = ngx_http_idempotency_expiry },

    { "idempotency_token_keys_trouble", "gauge", NULL,
      "1 while tokens keep naming a signing key that the file lacks, or the "
      "file is unusable; else 0.",
      .by_key_file = 1 },

    { .name = NULL }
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
    char                             *name;
    ngx_uint_t                        i;
    ngx_http_idempotency_row_t      **row;
    ngx_http_idempotency_store_t    **store;
    ngx_http_idempotency_samples_t    out;

    out.text = text;
    out.store = NULL;

    ngx_snprintf(out.name, sizeof(out.name), "%s%s%Z", family->name,
                 ngx_strcmp(family->type, "counter") == 0 ? "_total" : "");

    name = open ? family->name : (char *) out.name;

    ngx_http_idempotency_print(text, "# HELP %s %s\n# TYPE %s %s\n", name,
                               family->help, name, family->type);

    if (open && family->unit) {
        ngx_http_idempotency_print(text, "# UNIT %s %s\n", name, family->unit);
    }

    if (family->by_key_file) {
        ngx_http_idempotency_key_troubles(&out, &mcf->key_files);
        return;
    }

    row = mcf->rows.elts;

    for (i = 0; family->by_server && i < mcf->rows.nelts; i++) {
        if (row[i]->zone.len) {
            out.row = row[i];
            ngx_http_idempotency_samples(&out, family);
        }
    }

    store = mcf->stores.elts;

    for (i = 0; !family->by_server && i < mcf->stores.nelts; i++) {
        if (!family->on_server || store[i]->kind->on_server) {
            out.store = store[i];
            out.row = store[i]->row;
            ngx_http_idempotency_samples(&out, family);
        }
    }
}


static void
ngx_http_idempotency_key_troubles(ngx_http_idempotency_samples_t *out,
    ngx_array_t *files)
{
    ngx_uint_t                         i, n;
    ngx_http_idempotency_key_file_t  **file;

    file = files->elts;

    for (i = 0; i < files->nelts; i++) {
        for (n = 0; n < NGX_HTTP_IDEMPOTENCY_KEY_TROUBLES; n++) {
            ngx_http_idempotency_print(out->text, "%s{file=", out->name);
            ngx_http_idempotency_print_json(out->text, &file[i]->path);
            ngx_http_idempotency_print(out->text, ",cause=\"%s\"} %ui\n",
                              ngx_http_idempotency_key_trouble_names[n],
                              ngx_http_idempotency_has_key_trouble(file[i], n));
        }
    }
}


static void
ngx_http_idempotency_samples(ngx_http_idempotency_samples_t *out,
    ngx_http_idempotency_family_t *family)
{
    ngx_uint_t  i, n;

    if (family->print) {
        family->print(out);

    } else if (family->label) {
        for (i = 0; family->values[i]; i++) {
            n = ngx_http_idempotency_sum(out->row, family->cell + i);
            ngx_http_idempotency_sample(out, ",%s=\"%s\"} %ui", family->label,
                                        family->values[i], n);
        }

    } else {
        n = ngx_http_idempotency_sum(out->row, family->cell);
        ngx_http_idempotency_sample(out, "} %ui", n);
    }
}


/* One line: the name, the labels of the row, and what fmt says. */

static void
ngx_http_idempotency_sample(ngx_http_idempotency_samples_t *out,
    const char *fmt, ...)
{
    u_char   *p, rest[256];
    va_list   args;

    va_start(args, fmt);
    p = ngx_vslprintf(rest, rest + sizeof(rest), fmt, args);
    va_end(args);

    ngx_http_idempotency_print(out->text, "%s{store=\"%V\"", out->name,
                               &out->row->store);

    if (out->row->zone.len) {
        ngx_http_idempotency_print(out->text, ",zone=");
        ngx_http_idempotency_print_json(out->text, &out->row->zone);
    }

    ngx_http_idempotency_print(out->text, "%*s\n", p - rest, rest);
}


static void
ngx_http_idempotency_operations(ngx_http_idempotency_samples_t *out)
{
    ngx_uint_t  i, n, op;

    for (op = 0; op < NGX_HTTP_IDEMPOTENCY_OPS; op++) {
        for (i = 0; i < NGX_HTTP_IDEMPOTENCY_OUTCOMES; i++) {
            n = ngx_http_idempotency_sum(out->row,
                                         NGX_HTTP_IDEMPOTENCY_CELL_OP(op, i));

            ngx_http_idempotency_sample(out,
                                   ",operation=\"%s\",outcome=\"%s\"} %ui",
                                   ngx_http_idempotency_op_names[op],
                                   ngx_http_idempotency_outcome_names[i], n);
        }
    }
}


static void
ngx_http_idempotency_operation_times(ngx_http_idempotency_samples_t *out)
{
    u_char      labels[256];
    ngx_uint_t  i, op, count, us;

    for (op = 0; op < NGX_HTTP_IDEMPOTENCY_OPS; op++) {
        ngx_sprintf(labels, "store=\"%V\",operation=\"%s\"%Z", &out->row->store,
                    ngx_http_idempotency_op_names[op]);
        count = 0;

        for (i = 0; i < NGX_HTTP_IDEMPOTENCY_BUCKETS; i++) {
            count += ngx_http_idempotency_sum(out->row,
                                       NGX_HTTP_IDEMPOTENCY_CELL_BUCKET(op, i));

            ngx_http_idempotency_print(out->text,
                                       "%s_bucket{%s,le=\"%s\"} %ui\n",
                                       out->name, labels,
                                       ngx_http_idempotency_le[i], count);
        }

        us = ngx_http_idempotency_sum(out->row,
                                      NGX_HTTP_IDEMPOTENCY_CELL_SUM(op));

        ngx_http_idempotency_print(out->text, "%s_sum{%s} %ui.%06ui\n",
                                   out->name, labels, us / 1000000,
                                   us % 1000000);
        ngx_http_idempotency_print(out->text, "%s_count{%s} %ui\n", out->name,
                                   labels, count);
    }
}


static void
ngx_http_idempotency_up(ngx_http_idempotency_samples_t *out)
{
    ngx_http_idempotency_sample(out, "} %ui",
                                ngx_http_idempotency_store_up(out->store));
}


static void
ngx_http_idempotency_full(ngx_http_idempotency_samples_t *out)
{
    ngx_http_idempotency_sample(out, "} %ui",
                                ngx_http_idempotency_store_full(out->store));
}


static void
ngx_http_idempotency_usage(ngx_http_idempotency_samples_t *out)
{
    uint64_t  used, limit;

    if (ngx_http_idempotency_store_usage(out->store, &used, &limit) != NGX_OK) {
        return;
    }

    ngx_http_idempotency_sample(out, ",kind=\"used\"} %uL", used);

    if (limit) {
        ngx_http_idempotency_sample(out, ",kind=\"limit\"} %uL", limit);
    }
}


static void
ngx_http_idempotency_needed(ngx_http_idempotency_samples_t *out)
{
    struct idem_capacity  cap;

    if (ngx_http_idempotency_capacity(out->store, &cap) == NGX_OK) {
        ngx_http_idempotency_sample(out, "} %uL", cap.needed_bytes);
    }
}


static void
ngx_http_idempotency_eviction(ngx_http_idempotency_samples_t *out)
{
    if (out->store->kind->may_evict) {
        ngx_http_idempotency_sample(out, "} %d",
                        (int) ngx_http_idempotency_store_eviction(out->store));
    }
}


static void
ngx_http_idempotency_refusing(ngx_http_idempotency_samples_t *out)
{
    if (out->store->kind->may_evict) {
        ngx_http_idempotency_sample(out, "} %d",
                                    idem_uri_has_option(&out->store->parsed,
                                                        "evicting", "refuse"));
    }
}


static void
ngx_http_idempotency_losses(ngx_http_idempotency_samples_t *out)
{
    ngx_uint_t  i;

    for (i = 0; i < NGX_HTTP_IDEMPOTENCY_LOSSES; i++) {
        ngx_http_idempotency_sample(out, ",cause=\"%s\"} %uA",
                                    ngx_http_idempotency_loss_names[i],
                                    out->row->shared->losses[i]);
    }
}


/*
 * A part of them would be taken for all.  But keys in doubt need attention, and
 * are shown as soon as there are any.
 */

static void
ngx_http_idempotency_keys(ngx_http_idempotency_samples_t *out)
{
    ngx_http_idempotency_round_t   *round;
    ngx_http_idempotency_doubts_t   doubts;

    ngx_http_idempotency_view_doubts(out->store, &doubts);

    if (doubts.round->whole || doubts.round->in_doubt) {
        ngx_http_idempotency_sample(out, ",state=\"in_doubt\"} %uL",
                                    doubts.round->in_doubt);
    }

    round = ngx_http_idempotency_view(out->store);

    if (round && round->whole) {
        ngx_http_idempotency_sample(out, ",state=\"running\"} %uL",
                                    round->running);
        ngx_http_idempotency_sample(out, ",state=\"done\"} %uL", round->done);
    }
}


static void
ngx_http_idempotency_oldest(ngx_http_idempotency_samples_t *out)
{
    int64_t                         age, now;
    ngx_http_idempotency_round_t   *round;
    ngx_http_idempotency_doubts_t   doubts;

    ngx_http_idempotency_view_doubts(out->store, &doubts);

    now = ngx_current_msec;
    round = ngx_http_idempotency_view(out->store);

    if (round && round->whole) {
        age = round->running ? now - round->oldest_running : 0;
        ngx_http_idempotency_sample(out, ",state=\"running\"} %L.%03L",
                                    age / 1000, age % 1000);
    }

    if (doubts.round->whole) {
        age = doubts.round->in_doubt ? now - doubts.round->oldest_in_doubt : 0;
        ngx_http_idempotency_sample(out, ",state=\"in_doubt\"} %L.%03L",
                                    age / 1000, age % 1000);
    }
}


static void
ngx_http_idempotency_causes(ngx_http_idempotency_samples_t *out)
{
    ngx_uint_t                      i;
    ngx_http_idempotency_cause_t   *cause;
    ngx_http_idempotency_doubts_t   doubts;

    ngx_http_idempotency_view_doubts(out->store, &doubts);

    cause = doubts.round->causes;

    for (i = 0; i < NGX_HTTP_IDEMPOTENCY_CAUSES; i++) {
        if (cause[i].count) {
            ngx_http_idempotency_sample(out, ",cause=\"%s\"} %uL",
                                        cause[i].name, cause[i].count);
        }
    }
}


static void
ngx_http_idempotency_exact(ngx_http_idempotency_samples_t *out)
{
    ngx_http_idempotency_doubts_t  doubts;

    ngx_http_idempotency_view_doubts(out->store, &doubts);
    ngx_http_idempotency_sample(out, "} %ui", doubts.exact);
}


static void
ngx_http_idempotency_expiry(ngx_http_idempotency_samples_t *out)
{
    ngx_http_idempotency_doubts_t  doubts;

    ngx_http_idempotency_view_doubts(out->store, &doubts);

    if (doubts.round->in_doubt) {
        ngx_http_idempotency_sample(out, "} %L",
                    ngx_http_idempotency_doubts_expire_in(doubts.round) / 1000);
    }
}
