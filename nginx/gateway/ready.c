
/*
 * "idem_serve_ready": whether a balancer should send requests here.
 *
 * The gateway becomes ready when it has reached its stores and resolved its
 * upstream.  A later outage of either hits all replicas alike, and each can
 * still serve something, so only draining ends readiness.
 *
 * It does not wait for a store whose routes all have "store_error pass".  That
 * setting is rolled out during an outage.
 */


#include "gateway.h"


#define NGX_HTTP_IDEM_SERVE_PROBE_PAUSE  1000


/*
 * A test read from a store.  It is repeated until every store has answered
 * once.
 */
typedef struct {
    struct idem_io                 io;
    ngx_event_t                    event;
    /* the store that has not answered "io" yet, or NULL */
    ngx_http_idempotency_store_t  *pending;
} ngx_http_idem_serve_probe_t;


static ngx_int_t ngx_http_idem_serve_ready_handler(ngx_http_request_t *r);
static ngx_uint_t ngx_http_idem_serve_awaits_store(ngx_http_request_t *r);
static ngx_http_idempotency_store_t *ngx_http_idem_serve_unreached(void);
static ngx_uint_t ngx_http_idem_serve_is_unreached(
    ngx_http_idempotency_store_t *store);
static void ngx_http_idem_serve_probe(ngx_event_t *ev);
static void ngx_http_idem_serve_probe_done(struct idem_io *io);


static ngx_http_idem_serve_probe_t  ngx_http_idem_serve_prober;


char *
ngx_http_idem_serve_set_ready(ngx_conf_t *cf, ngx_command_t *cmd, void *data)
{
    ngx_http_idem_serve_conf_t *conf = data;

    ngx_http_core_loc_conf_t  *clcf;

    clcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);

    if (clcf->handler) {
        return "must have a location of its own";
    }

    clcf->handler = ngx_http_idem_serve_ready_handler;
    conf->readyz = 1;

    return NGX_CONF_OK;
}


static ngx_int_t
ngx_http_idem_serve_ready_handler(ngx_http_request_t *r)
{
    char                        *text;
    ngx_int_t                    rc;
    ngx_uint_t                   status;
    ngx_chain_t                 *out;
    ngx_http_idem_serve_conf_t  *conf;

    /* accept any method, because HAProxy checks with OPTIONS by default */

    rc = ngx_http_discard_request_body(r);
    if (rc != NGX_OK) {
        return rc;
    }

    conf = ngx_http_get_module_main_conf(r, ngx_http_idem_serve_module);

    ngx_http_idem_serve_read_state(conf);

    status = NGX_HTTP_SERVICE_UNAVAILABLE;

    if (conf->draining) {
        text = "not ready: draining\n";

    } else if (ngx_http_idem_serve_awaits_store(r)) {
        text = "not ready: the store has not been reached yet\n";

    } else if (conf->upstream && !conf->resolved) {
        text = "not ready: the upstream's name has not been resolved yet\n";

    } else {
        text = "ready\n";
        status = NGX_HTTP_OK;
    }

    out = ngx_http_idempotency_chain(r, (u_char *) text, ngx_strlen(text));

    if (out == NULL
        || ngx_http_idempotency_add_field(r, "Cache-Control", "no-store")
           != NGX_OK)
    {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    ngx_http_idempotency_set_content(r, status, "text/plain", ngx_strlen(text));

    return ngx_http_idempotency_send_all(r, out);
}


static ngx_uint_t
ngx_http_idem_serve_awaits_store(ngx_http_request_t *r)
{
    ngx_http_idempotency_watch_t      *watch;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);

    for (watch = mcf->watches; watch; watch = watch->next) {

        if (!watch->conf->settings.passes_store_errors
            && ngx_http_idem_serve_is_unreached(watch->conf->store))
        {
            return 1;
        }
    }

    return 0;
}


static ngx_http_idempotency_store_t *
ngx_http_idem_serve_unreached(void)
{
    ngx_uint_t                          i;
    ngx_http_idempotency_store_t      **store;
    ngx_http_idempotency_main_conf_t   *mcf;

    mcf = ngx_http_cycle_get_module_main_conf(ngx_cycle,
                                              ngx_http_idempotency_module);
    store = mcf->stores.elts;

    for (i = 0; i < mcf->stores.nelts; i++) {
        if (ngx_http_idem_serve_is_unreached(store[i])) {
            return store[i];
        }
    }

    return NULL;
}


/*
 * Has the store never answered?  This uses the counters, which all workers
 * share and which survive a reload.
 */

static ngx_uint_t
ngx_http_idem_serve_is_unreached(ngx_http_idempotency_store_t *store)
{
    return store->row->table
           && ngx_http_idempotency_latest(store->row,
                                          NGX_HTTP_IDEMPOTENCY_CELL_WORKED)
              == 0;
}


void
ngx_http_idem_serve_start_probe(ngx_cycle_t *cycle)
{
    ngx_event_t  *ev;

    ev = &ngx_http_idem_serve_prober.event;

    ev->handler = ngx_http_idem_serve_probe;
    ev->data = &ngx_http_idem_serve_prober;
    ev->log = cycle->log;
    ev->cancelable = 1;

    ngx_add_timer(ev, 0);
}


static void
ngx_http_idem_serve_probe(ngx_event_t *ev)
{
    ngx_http_idem_serve_probe_t  *probe = ev->data;

    struct idem_store             *handle;
    ngx_http_idempotency_store_t  *store;

    if (probe->pending) {
        handle = probe->pending->env.store;
        handle->ops->cancel(handle, &probe->io);

        probe->pending = NULL;
    }

    store = ngx_http_idem_serve_unreached();

    if (store == NULL || ngx_exiting) {
        return;
    }

    if (ngx_http_idempotency_store_open(store, ev->log) != IDEM_OK) {
        ngx_add_timer(ev, NGX_HTTP_IDEM_SERVE_PROBE_PAUSE);
        return;
    }

    /*
     * test the store with a compare-and-swap that writes nothing, because no
     * entry has the expected tag (version) of all 0xff
     */

    probe->io = (struct idem_io) { .write.state = IDEM_DOUBT,
                                   .done = ngx_http_idem_serve_probe_done };
    ngx_memset(&probe->io.expect, 0xff, sizeof(struct idem_tag));

    probe->pending = store;

    ngx_add_timer(ev, store->timeout + NGX_HTTP_IDEM_SERVE_PROBE_PAUSE);

    handle = store->env.store;

    if (handle->ops->cas(handle, &probe->io) != IDEM_PENDING) {
        ngx_http_idem_serve_probe_done(&probe->io);
    }
}


static void
ngx_http_idem_serve_probe_done(struct idem_io *io)
{
    ngx_msec_t                     pause;
    ngx_http_idem_serve_probe_t   *probe;
    ngx_http_idempotency_store_t  *store;

    probe = (ngx_http_idem_serve_probe_t *) io;

    store = probe->pending;
    probe->pending = NULL;

    pause = (io->status == IDEM_OK) ? 1 : NGX_HTTP_IDEM_SERVE_PROBE_PAUSE;

    ngx_http_idempotency_note_status(store->row, io->status);
    store->env.store->ops->release(store->env.store, io);

    ngx_del_timer(&probe->event);
    ngx_add_timer(&probe->event, pause);
}
