
/*
 * Shares among the workers how long the oldest held request has been waiting.
 * The probe's state does not show that, because requests can still be queued
 * after the probe passes again.
 */


#include "probe.h"


/* Called whenever this worker's queue has changed. */

void
ngx_http_idempotency_publish_backlog(ngx_http_idempotency_prober_t *prober)
{
    ngx_http_idempotency_ctx_t  *first;

    if (ngx_queue_empty(&prober->held)) {
        prober->oldest[ngx_worker] = 0;
        return;
    }

    first = ngx_queue_data(ngx_queue_head(&prober->held),
                           ngx_http_idempotency_ctx_t, held);

    prober->oldest[ngx_worker] = first->held_since;
}


/*
 * Resets this worker's shared waiting times.  A new worker may replace one that
 * died while it held requests.
 */

void
ngx_http_idempotency_clear_backlogs(ngx_http_idempotency_main_conf_t *mcf)
{
    ngx_http_idempotency_prober_t  *prober;

    if (ngx_process != NGX_PROCESS_WORKER) {
        return;
    }

    for (prober = mcf->probers; prober; prober = prober->next) {
        ngx_http_idempotency_publish_backlog(prober);
    }
}


uint64_t
ngx_http_idempotency_backlog_ms(ngx_http_idempotency_prober_t *prober)
{
    ngx_uint_t      i;
    ngx_msec_t      since;
    ngx_msec_int_t  age, longest;

    longest = 0;

    for (i = 0; i < NGX_MAX_PROCESSES; i++) {
        since = prober->oldest[i];

        /*
         * age is negative, and thus ignored, if another worker's clock is ahead
         */

        age = (ngx_msec_int_t) (ngx_current_msec - since);

        if (since != 0 && age > longest) {
            longest = age;
        }
    }

    return (uint64_t) longest;
}
