
/*
 * The status as JSON: what the page shows, and more for programs.  Times are
 * in milliseconds, but for "buckets", whose bounds are in microseconds.
 */


#include "status.h"
#include "../../src/admin/values.h"
#include "../../src/formats/path_secrets.h"
#include "../../src/admin/causes.h"
#include "../../src/stores/encryption/keyring.h"


/* The members "scope" and "key" have so many bytes of each half of an id. */
#define NGX_HTTP_IDEMPOTENCY_ID_SHOWN  4


static void ngx_http_idempotency_json_store(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store);
static void ngx_http_idempotency_json_bytes(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store);
static void ngx_http_idempotency_json_capacity(
    ngx_http_idempotency_text_t *text, ngx_http_idempotency_store_t *store);
static void ngx_http_idempotency_json_losses(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store);
static void ngx_http_idempotency_json_connections(
    ngx_http_idempotency_text_t *text, ngx_http_idempotency_store_t *store);
static void ngx_http_idempotency_json_encryption(
    ngx_http_idempotency_text_t *text, struct idem_keyring *keyring);
static void ngx_http_idempotency_json_ops(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_row_t *row);
static void ngx_http_idempotency_json_doubts(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_doubts_t *doubts, enum idem_host host);
static void ngx_http_idempotency_json_keys(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, ngx_http_idempotency_round_t *doubts);
static void ngx_http_idempotency_mask_label(ngx_str_t *label);
static void ngx_http_idempotency_json_key(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_seen_key_t *key, struct idem_keyring *keyring);
static ngx_uint_t ngx_http_idempotency_json_label(
    ngx_http_idempotency_text_t *text, ngx_http_idempotency_seen_key_t *key,
    struct idem_keyring *keyring);
static void ngx_http_idempotency_json_row(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_row_t *row);
static void ngx_http_idempotency_json_cells(ngx_http_idempotency_text_t *text,
    char *member, ngx_http_idempotency_row_t *row, ngx_uint_t cell,
    const char *const *names);
static void ngx_http_idempotency_json_routes(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_route_t *route);
static void ngx_http_idempotency_json_backlogs(
    ngx_http_idempotency_text_t *text, ngx_http_idempotency_prober_t *prober);
static void ngx_http_idempotency_json_holds(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_prober_t *prober);


void
ngx_http_idempotency_json(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_main_conf_t *mcf)
{
    ngx_str_t                          host;
    ngx_uint_t                         i, n;
    ngx_time_t                        *tp;
    ngx_http_idempotency_row_t       **row;
    ngx_http_idempotency_store_t     **store;
    ngx_http_idempotency_key_file_t  **file;

    tp = ngx_timeofday();

    host = ngx_cycle->hostname;

    ngx_http_idempotency_print(text, "{\"time\":%T%03M,\"instance\":", tp->sec,
                               tp->msec);
    ngx_http_idempotency_print_json(text, &host);
    ngx_http_idempotency_print_member(text, "version",
                                      ngx_http_idempotency_version);
    ngx_http_idempotency_print_member(text, "words",
                      mcf->registry->host == IDEM_HOST_SERVE ? "file" : "nginx");
    ngx_http_idempotency_print(text, ",\"stores\":[");

    store = mcf->stores.elts;

    for (i = 0; i < mcf->stores.nelts; i++) {
        ngx_http_idempotency_print(text, i ? "," : "");
        ngx_http_idempotency_json_store(text, store[i]);
    }

    ngx_http_idempotency_print(text, "],\"servers\":[");

    row = mcf->rows.elts;
    n = 0;

    for (i = 0; i < mcf->rows.nelts; i++) {

        if (row[i]->zone.len) {
            ngx_http_idempotency_print(text, n++ ? "," : "");
            ngx_http_idempotency_json_row(text, row[i]);
        }
    }

    ngx_http_idempotency_print(text, "],\"routes\":[");
    ngx_http_idempotency_json_routes(text, mcf->routes);

    ngx_http_idempotency_print(text, "],\"holds\":[");
    ngx_http_idempotency_json_holds(text, mcf->probers);

    ngx_http_idempotency_print(text, "],\"backlogs\":[");
    ngx_http_idempotency_json_backlogs(text, mcf->probers);

    ngx_http_idempotency_print(text, "],\"token_keys\":[");

    file = mcf->key_files.elts;

    for (i = 0; i < mcf->key_files.nelts; i++) {
        ngx_http_idempotency_print(text, i ? "," : "");
        ngx_http_idempotency_json_key_file(text, file[i]);
    }

    ngx_http_idempotency_print(text, "],\"scope_warnings\":[");
    ngx_http_idempotency_json_warnings(text, mcf, 1);

    ngx_http_idempotency_print(text, "],\"warnings\":[");
    ngx_http_idempotency_json_warnings(text, mcf, 0);

    ngx_http_idempotency_print(text, "]}\n");
}


static void
ngx_http_idempotency_json_store(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store)
{
    ngx_http_idempotency_row_t     *row;
    ngx_http_idempotency_doubts_t   doubts;

    row = store->row;

    ngx_http_idempotency_print(text, "{\"store\":");
    ngx_http_idempotency_print_json(text, &store->name);
    ngx_http_idempotency_print(text, ",\"kind\":\"%s\"", store->kind->name);

    ngx_http_idempotency_print(text, ",\"up\":%s,\"full\":%s,\"waiting\":%ui,"
               "\"leases_lost\":%ui",
               ngx_http_idempotency_store_up(store) ? "true" : "false",
               ngx_http_idempotency_store_full(store) ? "true" : "false",
               ngx_http_idempotency_sum(row,
                                          NGX_HTTP_IDEMPOTENCY_CELL_WAITING),
               ngx_http_idempotency_sum(row,
                                        NGX_HTTP_IDEMPOTENCY_CELL_LOST));

    ngx_http_idempotency_json_bytes(text, store);
    ngx_http_idempotency_json_capacity(text, store);
    ngx_http_idempotency_json_losses(text, store);
    ngx_http_idempotency_json_connections(text, store);
    ngx_http_idempotency_json_encryption(text, store->keyring);
    ngx_http_idempotency_json_ops(text, row);

    ngx_http_idempotency_view_doubts(store, &doubts);
    ngx_http_idempotency_json_doubts(text, &doubts,
                                     store->warnings->registry->host);
    ngx_http_idempotency_json_keys(text, store, doubts.round);

    ngx_http_idempotency_print(text, "}");
}


static void
ngx_http_idempotency_json_bytes(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store)
{
    uint64_t  used, limit;

    if (ngx_http_idempotency_store_usage(store, &used, &limit) != NGX_OK) {
        ngx_http_idempotency_print(text, ",\"bytes\":null");
        return;
    }

    ngx_http_idempotency_print(text, ",\"bytes\":{\"used\":%uL,\"limit\":",
                               used);

    if (limit) {
        ngx_http_idempotency_print(text, "%uL}", limit);

    } else {
        ngx_http_idempotency_print(text, "null}");
    }
}


static void
ngx_http_idempotency_json_capacity(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store)
{
    ngx_str_t             advice;
    struct idem_capacity  cap;

    if (ngx_http_idempotency_capacity(store, &cap) != NGX_OK) {
        ngx_http_idempotency_print(text, ",\"capacity\":null");
        return;
    }

    ngx_http_idempotency_print(text, ",\"capacity\":{\"filling\":%s",
                               cap.is_filling ? "true" : "false");
    ngx_http_idempotency_print(text,
                               cap.is_measured ? ",\"needed\":%uL"
                                               : ",\"needed\":null",
                               cap.needed_bytes);
    ngx_http_idempotency_print(text,
                               cap.is_too_small ? ",\"full_in\":%uL"
                                                : ",\"full_in\":null",
                               cap.full_in_seconds * 1000);

    advice.data = (u_char *) cap.advice;
    advice.len = ngx_strlen(cap.advice);

    if (advice.len == 0) {
        ngx_http_idempotency_print(text, ",\"advice\":null}");
        return;
    }

    ngx_http_idempotency_print(text, ",\"advice\":");
    ngx_http_idempotency_print_json(text, &advice);
    ngx_http_idempotency_print(text, "}");
}


static void
ngx_http_idempotency_json_losses(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store)
{
    ngx_uint_t         i, n;
    ngx_atomic_uint_t  when;

    static char  *evictions[] = {
        [IDEM_EVICTION_NEVER] = "never",
        [IDEM_EVICTION_UNKNOWN] = "unknown",
        [IDEM_EVICTION_POSSIBLE] = "possible"
    };

    ngx_http_idempotency_print(text, ",\"eviction\":\"%s\",\"losses\":{",
                   evictions[store->kind->may_evict
                             ? ngx_http_idempotency_store_eviction(store)
                             : IDEM_EVICTION_NEVER]);

    for (i = 0, n = 0; i < NGX_HTTP_IDEMPOTENCY_LOSSES; i++) {
        when = store->row->shared->losses[i];

        if (when) {
            ngx_http_idempotency_print(text, "%s\"%s\":%uA000", n++ ? "," : "",
                                       ngx_http_idempotency_loss_names[i],
                                       when);
        }
    }

    ngx_http_idempotency_print(text, "}");
}


static void
ngx_http_idempotency_json_connections(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store)
{
    if (!store->kind->on_server) {
        ngx_http_idempotency_print(text, ",\"connections\":null");
        return;
    }

    ngx_http_idempotency_print(text,
        ",\"connections\":{\"open\":%ui,\"again\":%ui}",
        ngx_http_idempotency_sum(store->row,
                                   NGX_HTTP_IDEMPOTENCY_CELL_CONNECTIONS),
        ngx_http_idempotency_sum(store->row,
                                 NGX_HTTP_IDEMPOTENCY_CELL_RECONNECTS));
}


/* A key's name is derived from it, and is no secret: each record has it. */

static void
ngx_http_idempotency_json_encryption(ngx_http_idempotency_text_t *text,
    struct idem_keyring *keyring)
{
    size_t  i;

    ngx_http_idempotency_print(text, ",\"encryption_keys\":[");

    for (i = 0; keyring && i < keyring->count; i++) {
        ngx_http_idempotency_print(text, "%s{\"name\":\"%s\",\"encrypts\":%s}",
                        i ? "," : "", keyring->keys[i].name,
                        (i == 0 && !keyring->decrypt_only) ? "true" : "false");
    }

    ngx_http_idempotency_print(text, "]");
}


static void
ngx_http_idempotency_json_ops(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_row_t *row)
{
    ngx_uint_t  i, op;

    ngx_http_idempotency_print(text, ",\"operations\":{");

    for (op = 0; op < NGX_HTTP_IDEMPOTENCY_OPS; op++) {

        ngx_http_idempotency_print(text, "%s\"%s\":{",
                                   op ? "," : "",
                                   ngx_http_idempotency_op_names[op]);

        ngx_http_idempotency_json_cells(text, "outcomes", row,
                                        NGX_HTTP_IDEMPOTENCY_CELL_OP(op, 0),
                                        ngx_http_idempotency_outcome_names);

        ngx_http_idempotency_print(text, "\"buckets\":[");

        for (i = 0; i < NGX_HTTP_IDEMPOTENCY_BUCKETS; i++) {
            ngx_http_idempotency_print(text, "%s%ui", i ? "," : "",
                ngx_http_idempotency_sum(row,
                                    NGX_HTTP_IDEMPOTENCY_CELL_BUCKET(op, i)));
        }

        ngx_http_idempotency_print(text, "],\"sum_us\":%ui}",
            ngx_http_idempotency_sum(row,
                                     NGX_HTTP_IDEMPOTENCY_CELL_SUM(op)));
    }

    ngx_http_idempotency_print(text, "},\"bounds_us\":[");

    for (i = 0; i < NGX_HTTP_IDEMPOTENCY_BOUNDS; i++) {
        ngx_http_idempotency_print(text, "%s%ui", i ? "," : "",
                                   ngx_http_idempotency_bounds[i]);
    }

    ngx_http_idempotency_print(text, "]");
}


static void
ngx_http_idempotency_json_doubts(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_doubts_t *doubts, enum idem_host host)
{
    ngx_uint_t                     i, n;
    struct idem_cause_advice       advice;
    ngx_http_idempotency_cause_t  *cause;
    ngx_http_idempotency_round_t  *round;

    round = doubts->round;

    ngx_http_idempotency_print(text,
               ",\"doubts\":{\"count\":%uL,\"exact\":%s,\"age\":%M",
               round->in_doubt, doubts->exact ? "true" : "false",
               round->began ? ngx_current_msec - round->began : 0);
    ngx_http_idempotency_print(text,
               round->first_expiry ? ",\"expires_in\":%L"
                                   : ",\"expires_in\":null",
               ngx_http_idempotency_doubts_expire_in(round));
    ngx_http_idempotency_print_member(text, "advice", doubts->advice);
    ngx_http_idempotency_print(text, ",\"causes\":[");

    for (i = 0, n = 0; i < NGX_HTTP_IDEMPOTENCY_CAUSES; i++) {
        cause = &round->causes[i];

        if (cause->count == 0) {
            continue;
        }

        advice = idem_cause_explain_for(host, (char *) cause->name);

        ngx_http_idempotency_print(text, "%s{\"cause\":\"%s\",\"count\":%uL",
                                   n++ ? "," : "", cause->name, cause->count);
        ngx_http_idempotency_print_member(text, "meaning", advice.meaning);
        ngx_http_idempotency_print_member(text, "risk", advice.risk);
        ngx_http_idempotency_print_member(text, "cure", advice.cure);
        ngx_http_idempotency_print(text, "}");
    }

    ngx_http_idempotency_print(text, "]}");
}


static void
ngx_http_idempotency_json_keys(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_store_t *store, ngx_http_idempotency_round_t *doubts)
{
    int64_t                           now;
    ngx_uint_t                        n;
    ngx_http_idempotency_round_t     *round;
    ngx_http_idempotency_seen_key_t  *key;

    round = ngx_http_idempotency_view(store);

    if (round == NULL) {
        ngx_http_idempotency_print(text, ",\"keys\":null");
        return;
    }

    now = ngx_current_msec;

    ngx_http_idempotency_print(text, ",\"keys\":{\"whole\":%s,\"age\":%M,"
               "\"running\":%uL,\"in_doubt\":%uL,\"done\":%uL,"
               "\"oldest_running\":%L,\"oldest_in_doubt\":%L,\"list\":[",
               round->whole ? "true" : "false",
               round->began ? ngx_current_msec - round->began : 0,
               round->running, doubts->in_doubt, round->done,
               round->running ? now - round->oldest_running : 0,
               doubts->in_doubt ? now - doubts->oldest_in_doubt : 0);

    for (n = 0; n < doubts->shown; n++) {
        ngx_http_idempotency_print(text, n ? "," : "");
        ngx_http_idempotency_json_key(text, &doubts->keys[n], store->keyring);
    }

    /* a census has no running keys */

    for (key = round->keys; key < round->keys + round->shown; key++) {

        if (n < NGX_HTTP_IDEMPOTENCY_KEYS_SHOWN && key->lease_left
            && ngx_http_idempotency_round_find(doubts, &key->id) == NULL)
        {
            ngx_http_idempotency_print(text, n++ ? "," : "");
            ngx_http_idempotency_json_key(text, key, store->keyring);
        }
    }

    ngx_http_idempotency_print(text, "]}");
}


/* The page has no login.  A label does not say which location has made it. */

static void
ngx_http_idempotency_mask_label(ngx_str_t *label)
{
    char                              *text;
    struct idem_bytes                  location, secret;
    ngx_http_idempotency_watch_t      *watch;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_cycle_get_module_main_conf(ngx_cycle,
                                              ngx_http_idempotency_module);
    text = (char *) label->data;

    for (watch = mcf ? mcf->watches : NULL; watch; watch = watch->next) {
        location = ngx_http_idempotency_bytes(&watch->location);
        ngx_memzero(&secret, sizeof(secret));

        while (idem_path_next_secret(location, IDEM_PATH_CONFIGURED, &secret)) {
            label->len = idem_path_mask_copies(text, label->len, secret);
        }
    }

    label->len = idem_path_mask(text, label->len, IDEM_PATH_REQUESTED);
}


static void
ngx_http_idempotency_json_key(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_seen_key_t *key, struct idem_keyring *keyring)
{
    char        id[IDEM_ID_TEXT_LEN], sent[IDEM_DATE_SIZE];
    u_char      scope[2 * NGX_HTTP_IDEMPOTENCY_ID_SHOWN];
    u_char      name[2 * NGX_HTTP_IDEMPOTENCY_ID_SHOWN];
    uint64_t    since;
    ngx_uint_t  shows_key;

    idem_id_text(&key->id, id);

    ngx_hex_dump(scope, key->id.b, NGX_HTTP_IDEMPOTENCY_ID_SHOWN);
    ngx_hex_dump(name, key->id.b + IDEM_ID_LEN / 2,
                 NGX_HTTP_IDEMPOTENCY_ID_SHOWN);

    since = ngx_current_msec - key->seen;

    ngx_http_idempotency_print(text, "{\"scope\":\"%*s\",\"key\":\"%*s\","
               "\"state\":\"%s\",\"attempt\":%uD,\"changed\":%uL,"
               "\"lease_left\":%uL",
               sizeof(scope), scope, sizeof(name), name,
               key->lease_left ? "running" : "in_doubt", key->attempt,
               key->age + since,
               key->lease_left > since ? key->lease_left - since
                                       : (uint64_t) 0);

    ngx_http_idempotency_print_member(text, "id", id);
    shows_key = ngx_http_idempotency_json_label(text, key, keyring);

    if (key->lease_left == 0) {
        ngx_http_idempotency_print_member(text, "cause", key->note.cause);
        ngx_http_idempotency_print_member(text, "backend", key->note.backend);
        ngx_http_idempotency_print_member(text, "gateway", key->note.gateway);

        if (key->note.sent_ms) {
            idem_date_text(key->note.sent_ms, sent);
            ngx_http_idempotency_print_member(text, "sent_at", sent);
        }

        /* a client may use its key as the request id, so hide both alike */

        if (key->request_id[0] && shows_key) {
            ngx_http_idempotency_print_member(text, "request_id",
                                              key->request_id);
        }
    }

    ngx_http_idempotency_print(text, "}");
}


/*
 * Prints the label, and the client's key if the masked label still has it.
 * Returns whether it has printed that key.
 */

static ngx_uint_t
ngx_http_idempotency_json_label(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_seen_key_t *key, struct idem_keyring *keyring)
{
    u_char     shown[IDEM_LABEL_MAX];
    ngx_str_t  label, client_key;

    /* the listing has decrypted the label, but the page has no login */

    if (key->label_len && keyring && keyring->hides_labels) {
        ngx_http_idempotency_print_member(text, "label", "encrypted");
        return 0;
    }

    ngx_memcpy(shown, key->label, key->label_len);

    label.data = shown;
    label.len = key->label_len;

    ngx_http_idempotency_mask_label(&label);

    ngx_http_idempotency_print(text, ",\"label\":");
    ngx_http_idempotency_print_json(text, &label);

    if (key->client_key_len == 0) {
        return 0;
    }

    client_key.data = key->label + key->client_key_at;
    client_key.len = key->client_key_len;

    if (!memmem(label.data, label.len, client_key.data, client_key.len)) {
        return 0;
    }

    ngx_http_idempotency_print(text, ",\"client_key\":");
    ngx_http_idempotency_print_json(text, &client_key);

    return 1;
}


static void
ngx_http_idempotency_json_row(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_row_t *row)
{
    ngx_http_idempotency_print(text, "{\"store\":");
    ngx_http_idempotency_print_json(text, &row->store);
    ngx_http_idempotency_print(text, ",\"server\":");
    ngx_http_idempotency_print_json(text, &row->zone);

    ngx_http_idempotency_print(text, ",");

    ngx_http_idempotency_json_cells(text, "requests", row,
                                    NGX_HTTP_IDEMPOTENCY_CELL_REQUESTS,
                                    idem_result_names);
    ngx_http_idempotency_json_cells(text, "observed", row,
                                    NGX_HTTP_IDEMPOTENCY_CELL_OBSERVED,
                                    idem_result_names);
    ngx_http_idempotency_json_cells(text, "executions", row,
                                    NGX_HTTP_IDEMPOTENCY_CELL_FIRST,
                                    ngx_http_idempotency_attempt_names);
    ngx_http_idempotency_json_cells(text, "asks", row,
                                    NGX_HTTP_IDEMPOTENCY_CELL_ASKS,
                                    ngx_http_idempotency_ask_names);

    ngx_http_idempotency_print(text, "\"in_flight\":%ui}",
               ngx_http_idempotency_sum(row,
                                        NGX_HTTP_IDEMPOTENCY_CELL_RUNNING));
}


/* A member and its comma: an object of the cells that follow each other. */

static void
ngx_http_idempotency_json_cells(ngx_http_idempotency_text_t *text, char *member,
    ngx_http_idempotency_row_t *row, ngx_uint_t cell, const char *const *names)
{
    ngx_uint_t  i;

    ngx_http_idempotency_print(text, "\"%s\":{", member);

    for (i = 0; names[i]; i++) {
        ngx_http_idempotency_print(text, "%s\"%s\":%ui", i ? "," : "", names[i],
                                   ngx_http_idempotency_sum(row, cell + i));
    }

    ngx_http_idempotency_print(text, "},");
}


static void
ngx_http_idempotency_json_routes(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_route_t *route)
{
    ngx_uint_t  i, n, counts[NGX_HTTP_IDEMPOTENCY_ROUTE_CELLS];

    for (n = 0; route; route = route->next) {

        if (!ngx_http_idempotency_sum_route(route, counts)) {
            continue;
        }

        ngx_http_idempotency_print(text, "%s{\"store\":", n++ ? "," : "");
        ngx_http_idempotency_print_json(text, &route->row->store);
        ngx_http_idempotency_print(text, ",\"server\":");
        ngx_http_idempotency_print_json(text, &route->row->zone);
        ngx_http_idempotency_print(text, ",\"route\":");
        ngx_http_idempotency_print_json(text, &route->name);
        ngx_http_idempotency_print_member(text, "mode", route->mode);
        ngx_http_idempotency_print_member(text, "store_error",
                                  route->passes_store_errors ? "pass" : "fail");
        ngx_http_idempotency_print(text, ",\"double_submit\":%s",
                                route->stops_double_submits ? "true" : "false");
        ngx_http_idempotency_print(text, ",\"whoami_failed\":%ui",
                                   counts[NGX_HTTP_IDEMPOTENCY_CELL_NO_WHOAMI]);
        ngx_http_idempotency_print(text, ",\"keyless\":%ui,\"requests\":{",
                                   counts[NGX_HTTP_IDEMPOTENCY_CELL_KEYLESS]);

        for (i = 0; i < IDEM_RESULT_COUNT; i++) {
            ngx_http_idempotency_print(text, "%s\"%s\":%ui", i ? "," : "",
                                    idem_result_names[i], counts[i]);
        }

        ngx_http_idempotency_print(text, "}}");
    }
}


/* The probes that are holding requests.  A query may have a secret. */

static void
ngx_http_idempotency_json_holds(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_prober_t *prober)
{
    uint64_t    held;
    ngx_uint_t  n;

    for (n = 0; prober; prober = prober->next) {
        held = idem_probe_held_ms(prober->state.shared, ngx_current_msec);

        if (held) {
            ngx_http_idempotency_print(text, "%s{\"probe\":", n++ ? "," : "");
            ngx_http_idempotency_print_json(text, &prober->probe->target.path);
            ngx_http_idempotency_print(text, ",\"age\":%uL}", held);
        }
    }
}


/* The probes that pass, but whose requests wait longer than a probe takes. */

static void
ngx_http_idempotency_json_backlogs(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_prober_t *prober)
{
    uint64_t    age;
    ngx_uint_t  n;

    for (n = 0; prober; prober = prober->next) {
        age = idem_probe_backlog_ms(prober->state.shared, ngx_current_msec);

        if (age > IDEM_PROBE_TIMEOUT_MS
            && idem_probe_held_ms(prober->state.shared, ngx_current_msec) == 0)
        {
            ngx_http_idempotency_print(text, "%s{\"probe\":", n++ ? "," : "");
            ngx_http_idempotency_print_json(text, &prober->probe->target.path);
            ngx_http_idempotency_print(text, ",\"age\":%uL}", age);
        }
    }
}
