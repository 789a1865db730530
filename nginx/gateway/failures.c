
/*
 * Tells all workers of a dying server of "idem_serve_follow".  Otherwise each
 * worker would find it for itself, at the price of a key in doubt.
 *
 * After one failure, only the worker that saw it avoids the address, as nginx
 * has it.  One broken request must not take a healthy server from all workers.
 * The failure is confirmed if a later request is sent there and fails too,
 * before a client's request gets an answer.  A refused connection confirms
 * nothing: it costs no key, and the server may be about to return.  A connect
 * that times out does, because all workers would wait for each one's probe.
 *
 * The next probe goes to the suspect address, so that it is usually not a
 * client's request that confirms the failure.
 */


#include "gateway.h"


/* In a longer list, addresses share slots and may be tried again too early. */
#define NGX_HTTP_IDEM_SERVE_SLOTS  4096

#define NGX_HTTP_IDEM_SERVE_CHECKSUM_MASK  0xfffff
#define NGX_HTTP_IDEM_SERVE_TIME_MASK      0x3ffffffffff


/* The last failure of an address.  It is all zero if there is none. */

typedef struct {
    /* of the address, because workers take up a new list at different times */
    uint64_t  checksum:20;
    uint64_t  time:42;       /* ngx_current_msec */
    uint64_t  is_confirmed:1;
    uint64_t  wants_probe:1;
} ngx_http_idem_serve_failure_t;

typedef _Atomic ngx_http_idem_serve_failure_t  ngx_http_idem_serve_slot_t;


struct ngx_http_idem_serve_failures_s {
    /* how often a worker has made all workers forget their failures */
    _Atomic ngx_uint_t          pardons;
    /* each address has the slot of its place in the list */
    ngx_http_idem_serve_slot_t  slots[NGX_HTTP_IDEM_SERVE_SLOTS];
};


static void ngx_http_idem_serve_forgive(ngx_http_idem_serve_conf_t *conf,
    ngx_http_upstream_rr_peers_t *peers);
static void ngx_http_idem_serve_read_failures(ngx_http_idem_serve_conf_t *conf,
    ngx_http_upstream_rr_peers_t *peers);
static ngx_int_t ngx_http_idem_serve_get_probe_peer(ngx_peer_connection_t *pc,
    void *data);
static ngx_http_upstream_rr_peer_t *ngx_http_idem_serve_take_suspect(
    ngx_http_upstream_rr_peers_t *peers);
static void ngx_http_idem_serve_free_probe_peer(ngx_peer_connection_t *pc,
    void *data, ngx_uint_t state);
static void ngx_http_idem_serve_free_peer(ngx_peer_connection_t *pc, void *data,
    ngx_uint_t state);
static ngx_http_idem_serve_slot_t *ngx_http_idem_serve_find_slot(
    ngx_http_upstream_rr_peer_data_t *rrp);
static uint32_t ngx_http_idem_serve_checksum(ngx_http_upstream_rr_peer_t *peer);


static const ngx_http_idem_serve_failure_t  ngx_http_idem_serve_no_failure;


ngx_int_t
ngx_http_idem_serve_init_failures(ngx_conf_t *cf,
    ngx_http_idem_serve_conf_t *conf)
{
    conf->failures = ngx_http_idempotency_alloc_shared(cf,
                                        sizeof(ngx_http_idem_serve_failures_t));

    return conf->failures ? NGX_OK : NGX_ERROR;
}


/* Like ngx_http_upstream_init_round_robin_peer(), but with shared failures. */

ngx_int_t
ngx_http_idem_serve_init_round_robin(ngx_http_request_t *r,
    ngx_http_upstream_srv_conf_t *us)
{
    ngx_http_upstream_rr_peers_t  *peers = us->peer.data;

    ngx_http_idem_serve_conf_t  *conf;

    if (ngx_http_upstream_init_round_robin_peer(r, us) != NGX_OK) {
        return NGX_ERROR;
    }

    /* nginx does not count the failures of a single address */

    if (peers->single) {
        return NGX_OK;
    }

    conf = ngx_http_get_module_main_conf(r, ngx_http_idem_serve_module);

    ngx_http_idem_serve_read_failures(conf, peers);
    ngx_http_idem_serve_forgive(conf, peers);

    r->upstream->peer.free = ngx_http_idem_serve_free_peer;

    if (ngx_http_idempotency_is_probe(r)) {
        r->upstream->peer.get = ngx_http_idem_serve_get_probe_peer;
        r->upstream->peer.free = ngx_http_idem_serve_free_probe_peer;
    }

    return NGX_OK;
}


/* Brings this worker's round-robin balancer up to date. */

static void
ngx_http_idem_serve_read_failures(ngx_http_idem_serve_conf_t *conf,
    ngx_http_upstream_rr_peers_t *peers)
{
    time_t                          failed;
    ngx_uint_t                      place, pardons;
    ngx_http_upstream_rr_peer_t    *peer;
    ngx_http_idem_serve_failure_t   failure;

    pardons = conf->failures->pardons;

    for (place = 0, peer = peers->peer; peer; place++, peer = peer->next) {
        failure = conf->failures->slots[place % NGX_HTTP_IDEM_SERVE_SLOTS];

        /* nginx would keep an old failure until this worker gets an answer */

        if (pardons != conf->pardons
            || (failure.time == 0
                && ngx_time() - peer->accessed > peer->fail_timeout))
        {
            peer->fails = 0;
        }

        if (!failure.is_confirmed
            || failure.checksum != ngx_http_idem_serve_checksum(peer))
        {
            continue;
        }

        failed = ngx_time()
                 - (ngx_msec_int_t) (ngx_current_msec - failure.time) / 1000;

        if (peer->fails == 0 || peer->accessed < failed) {
            peer->fails = 1;
            peer->accessed = failed;
            peer->checked = failed;
        }
    }

    conf->pardons = pardons;
}


/*
 * Forgets the failures if all addresses have failed, as when a backend on
 * "localhost" restarts.  Otherwise nginx would answer 502 for "fail_timeout"
 * without trying any address.
 */

static void
ngx_http_idem_serve_forgive(ngx_http_idem_serve_conf_t *conf,
    ngx_http_upstream_rr_peers_t *peers)
{
    ngx_uint_t                    place;
    ngx_http_upstream_rr_peer_t  *peer;

    for (peer = peers->peer; peer; peer = peer->next) {
        if (peer->fails == 0) {
            return;
        }
    }

    for (place = 0, peer = peers->peer; peer; place++, peer = peer->next) {
        peer->fails = 0;
        conf->failures->slots[place % NGX_HTTP_IDEM_SERVE_SLOTS] =
                                                 ngx_http_idem_serve_no_failure;
    }

    conf->pardons = ++conf->failures->pardons;
}


/* Makes the balancer choose a suspect address, if there is one. */

static ngx_int_t
ngx_http_idem_serve_get_probe_peer(ngx_peer_connection_t *pc, void *data)
{
    ngx_http_upstream_rr_peer_data_t  *rrp = data;

    ngx_int_t                     rc;
    ngx_uint_t                    fails;
    ngx_http_upstream_rr_peer_t  *peer, *suspect;

    /* on a later try, this probe may have tried the suspect already */

    suspect = rrp->current ? NULL
                           : ngx_http_idem_serve_take_suspect(rrp->peers);

    if (suspect == NULL) {
        return ngx_http_upstream_get_round_robin_peer(pc, data);
    }

    for (peer = rrp->peers->peer; peer; peer = peer->next) {
        peer->down = (peer != suspect);
    }

    fails = suspect->fails;
    suspect->fails = 0;

    rc = ngx_http_upstream_get_round_robin_peer(pc, data);

    suspect->fails = fails;

    for (peer = rrp->peers->peer; peer; peer = peer->next) {
        peer->down = 0;
    }

    return rc;
}


/* Each failure gets only one probe, because a server may hang instead. */

static ngx_http_upstream_rr_peer_t *
ngx_http_idem_serve_take_suspect(ngx_http_upstream_rr_peers_t *peers)
{
    ngx_uint_t                      place;
    ngx_http_idem_serve_conf_t     *conf;
    ngx_http_idem_serve_slot_t     *slot;
    ngx_http_upstream_rr_peer_t    *peer;
    ngx_http_idem_serve_failure_t   last, next;

    conf = ngx_http_cycle_get_module_main_conf(ngx_cycle,
                                               ngx_http_idem_serve_module);

    for (place = 0, peer = peers->peer; peer; place++, peer = peer->next) {
        slot = &conf->failures->slots[place % NGX_HTTP_IDEM_SERVE_SLOTS];
        last = *slot;

        next = last;
        next.wants_probe = 0;

        if (last.wants_probe
            && last.checksum == ngx_http_idem_serve_checksum(peer)
            && atomic_compare_exchange_strong(slot, &last, next))
        {
            return peer;
        }
    }

    return NULL;
}


/*
 * A good probe clears no failure, because a server may break only on work.  A
 * probe that is given up confirms one, although nginx counts no failure then.
 */

static void
ngx_http_idem_serve_free_probe_peer(ngx_peer_connection_t *pc, void *data,
    ngx_uint_t state)
{
    ngx_http_upstream_rr_peer_data_t  *rrp = data;

    ngx_http_upstream_t            *u;
    ngx_http_idem_serve_failure_t   last;

    u = (ngx_http_upstream_t *)
            ((u_char *) pc - offsetof(ngx_http_upstream_t, peer));

    last = *ngx_http_idem_serve_find_slot(rrp);

    if (last.time != 0
        && last.checksum == ngx_http_idem_serve_checksum(rrp->current)
        && u->headers_in.status_n == 0)
    {
        state |= NGX_PEER_FAILED;
    }

    if (state & NGX_PEER_FAILED) {
        ngx_http_idem_serve_free_peer(pc, data, state);

    } else {
        ngx_http_upstream_free_round_robin_peer(pc, data, state);
    }
}


/* Publishes that an address has failed, or has answered after a failure. */

static void
ngx_http_idem_serve_free_peer(ngx_peer_connection_t *pc, void *data,
    ngx_uint_t state)
{
    ngx_http_upstream_rr_peer_data_t  *rrp = data;

    ngx_uint_t                      is_known, was_sent, has_timed_out;
    ngx_http_upstream_t            *u;
    ngx_http_idem_serve_slot_t     *slot;
    ngx_http_idem_serve_failure_t   last, next;

    u = (ngx_http_upstream_t *)
            ((u_char *) pc - offsetof(ngx_http_upstream_t, peer));

    ngx_http_upstream_free_round_robin_peer(pc, data, state);

    slot = ngx_http_idem_serve_find_slot(rrp);
    last = *slot;

    is_known = last.time != 0
               && last.checksum == ngx_http_idem_serve_checksum(rrp->current);

    /*
     * a request that began before the last failure says nothing new: one crash
     * breaks many requests, and a dying server still answers older ones
     */

    if (is_known && (ngx_msec_int_t) (pc->start_time - last.time) < 0) {
        return;
    }

    next = ngx_http_idem_serve_no_failure;
    was_sent = pc->connection && pc->connection->sent > 0;
    has_timed_out = pc->connection && pc->connection->write->timedout;

    if (state & NGX_PEER_FAILED) {
        next.checksum = ngx_http_idem_serve_checksum(rrp->current);
        next.time = (uint64_t) ngx_current_msec & NGX_HTTP_IDEM_SERVE_TIME_MASK;
        next.is_confirmed = (was_sent || has_timed_out) && is_known;
        next.wants_probe = was_sent && !is_known;

    } else if (last.time == 0 || u->headers_in.status_n == 0) {
        return;
    }

    /* if another worker has written meanwhile, its news is as good */

    (void) atomic_compare_exchange_strong(slot, &last, next);
}


/* Returns the slot of the address that the request has just tried. */

static ngx_http_idem_serve_slot_t *
ngx_http_idem_serve_find_slot(ngx_http_upstream_rr_peer_data_t *rrp)
{
    ngx_uint_t                    place;
    ngx_http_idem_serve_conf_t   *conf;
    ngx_http_upstream_rr_peer_t  *peer;

    conf = ngx_http_cycle_get_module_main_conf(ngx_cycle,
                                               ngx_http_idem_serve_module);
    place = 0;

    for (peer = rrp->peers->peer; peer != rrp->current; peer = peer->next) {
        place++;
    }

    return &conf->failures->slots[place % NGX_HTTP_IDEM_SERVE_SLOTS];
}


static uint32_t
ngx_http_idem_serve_checksum(ngx_http_upstream_rr_peer_t *peer)
{
    return ngx_crc32_short(peer->name.data, peer->name.len)
           & NGX_HTTP_IDEM_SERVE_CHECKSUM_MASK;
}
