
/*
 * Keeps the failed addresses of "idem_serve_follow" in shared memory.
 * Otherwise each worker would find a dying server for itself, at the price of a
 * key in doubt.
 *
 * An address has the slot of its place in the list.  The slot is 0, or holds
 * the checksum of the address and the second of its last failure.  The checksum
 * is needed because the workers take up a new list at different times.  A
 * worker copies the slots into its round-robin balancer before each request.
 */


#include "gateway.h"


/* In a longer list, addresses share slots and may be tried again too early. */
#define NGX_HTTP_IDEM_SERVE_SLOTS  4096


static void ngx_http_idem_serve_read_failures(
    ngx_http_upstream_rr_peers_t *peers);
static void ngx_http_idem_serve_forgive(ngx_http_upstream_rr_peers_t *peers);
static void ngx_http_idem_serve_free_peer(ngx_peer_connection_t *pc, void *data,
    ngx_uint_t state);
static _Atomic uint64_t *ngx_http_idem_serve_get_slot(ngx_uint_t place);
static uint64_t ngx_http_idem_serve_pack_failure(
    ngx_http_upstream_rr_peer_t *peer, time_t failed);


ngx_int_t
ngx_http_idem_serve_init_failures(ngx_conf_t *cf,
    ngx_http_idem_serve_conf_t *conf)
{
    conf->failures = ngx_http_idempotency_alloc_shared(cf,
                           NGX_HTTP_IDEM_SERVE_SLOTS * sizeof(*conf->failures));

    return conf->failures ? NGX_OK : NGX_ERROR;
}


/* Like ngx_http_upstream_init_round_robin_peer(), but with shared failures. */

ngx_int_t
ngx_http_idem_serve_init_round_robin(ngx_http_request_t *r,
    ngx_http_upstream_srv_conf_t *us)
{
    ngx_http_upstream_rr_peers_t  *peers = us->peer.data;

    if (ngx_http_upstream_init_round_robin_peer(r, us) != NGX_OK) {
        return NGX_ERROR;
    }

    /* nginx does not count the failures of a single address */

    if (!peers->single) {
        ngx_http_idem_serve_read_failures(peers);
        ngx_http_idem_serve_forgive(peers);

        r->upstream->peer.free = ngx_http_idem_serve_free_peer;
    }

    return NGX_OK;
}


static void
ngx_http_idem_serve_read_failures(ngx_http_upstream_rr_peers_t *peers)
{
    time_t                        failed;
    uint64_t                      failure;
    ngx_uint_t                    place;
    ngx_http_upstream_rr_peer_t  *peer;

    for (place = 0, peer = peers->peer; peer; place++, peer = peer->next) {
        failure = *ngx_http_idem_serve_get_slot(place);
        failed = (uint32_t) failure;

        if (failure == 0) {
            peer->fails = 0;

        } else if ((peer->fails == 0 || peer->accessed != failed)
                   && failure == ngx_http_idem_serve_pack_failure(peer, failed))
        {
            peer->fails = 1;
            peer->accessed = failed;
            peer->checked = failed;
        }
    }
}


/*
 * Forgets the failures if all addresses have failed, as when a backend on
 * "localhost" restarts.  Otherwise nginx would answer 502 for "fail_timeout"
 * without trying any address.
 */

static void
ngx_http_idem_serve_forgive(ngx_http_upstream_rr_peers_t *peers)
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
        *ngx_http_idem_serve_get_slot(place) = 0;
    }
}


/* Publishes that an address has failed, or that nginx trusts it again. */

static void
ngx_http_idem_serve_free_peer(ngx_peer_connection_t *pc, void *data,
    ngx_uint_t state)
{
    ngx_http_upstream_rr_peer_data_t  *rrp = data;

    uint64_t                      failure;
    ngx_uint_t                    place, had_failed;
    ngx_http_upstream_rr_peer_t  *peer, *other;

    peer = rrp->current;
    had_failed = (peer->fails > 0);

    ngx_http_upstream_free_round_robin_peer(pc, data, state);

    if (!(state & NGX_PEER_FAILED) && !(had_failed && peer->fails == 0)) {
        return;
    }

    place = 0;

    for (other = rrp->peers->peer; other != peer; other = other->next) {
        place++;
    }

    failure = ngx_http_idem_serve_pack_failure(peer, peer->accessed);

    if (state & NGX_PEER_FAILED) {
        *ngx_http_idem_serve_get_slot(place) = failure;
        return;
    }

    /* keep a later failure that another worker has seen meanwhile */

    (void) atomic_compare_exchange_strong(ngx_http_idem_serve_get_slot(place),
                                          &failure, 0);
}


static _Atomic uint64_t *
ngx_http_idem_serve_get_slot(ngx_uint_t place)
{
    ngx_http_idem_serve_conf_t  *conf;

    conf = ngx_http_cycle_get_module_main_conf(ngx_cycle,
                                               ngx_http_idem_serve_module);

    return &conf->failures[place % NGX_HTTP_IDEM_SERVE_SLOTS];
}


static uint64_t
ngx_http_idem_serve_pack_failure(ngx_http_upstream_rr_peer_t *peer,
    time_t failed)
{
    return (uint64_t) ngx_crc32_short(peer->name.data, peer->name.len) << 32
           | (uint32_t) failed;
}
