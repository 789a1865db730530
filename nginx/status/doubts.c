
/*
 * Chooses which count of the keys in doubt is shown.  Usually it is the
 * periodic count of census.c.  The count from the full scan of keys.c is used
 * instead if it is more recent, as in a small store.  It is also used if
 * census.c has no count, as when Redis or PostgreSQL lacks the index of keys in
 * doubt.
 */


#include "status.h"


/*
 * The number of keys in doubt from a complete scan is treated as exact for this
 * many milliseconds.
 */
#define NGX_HTTP_IDEMPOTENCY_ROUND_FRESH  15000


void
ngx_http_idempotency_view_doubts(ngx_http_idempotency_store_t *store,
    ngx_http_idempotency_doubts_t *doubts)
{
    ngx_http_idempotency_round_t   *scan;
    ngx_http_idempotency_census_t  *census;

    static ngx_http_idempotency_census_t  none = {
        .advice = "the keys in doubt are not counted yet: if this lasts for "
                  "minutes, read the error log"
    };

    census = ngx_http_idempotency_last_census(store);

    if (census == NULL) {
        census = &none;
    }

    /*
     * refresh the cached time; otherwise another worker's timestamps could seem
     * to be in the future
     */

    ngx_time_update();

    doubts->round = &census->round;
    doubts->advice = census->advice[0] ? (char *) census->advice : NULL;

    if (doubts->advice == NULL
        && (ngx_msec_int_t) (ngx_current_msec - census->overdue) > 0)
    {
        doubts->advice = "the count of keys in doubt is out of date: check "
                         "whether a worker is overloaded or stopped";
    }

    doubts->exact = (doubts->advice == NULL);

    scan = ngx_http_idempotency_view(store);

    if (scan == NULL) {
        return;
    }

    if (scan->whole && !census->round.unreadable
        && ngx_current_msec - scan->began < NGX_HTTP_IDEMPOTENCY_ROUND_FRESH
        && (!census->round.whole
            || (ngx_msec_int_t) (scan->began - census->round.began) >= 0))
    {
        doubts->round = scan;
        doubts->exact = 1;
        doubts->advice = census->denied ? doubts->advice : NULL;

    } else if (!census->round.whole) {
        doubts->round = scan;
    }
}


/*
 * Returns the milliseconds until the earliest expiry among the keys in doubt
 * that a scan has found.
 */

int64_t
ngx_http_idempotency_doubts_expire_in(ngx_http_idempotency_round_t *round)
{
    return ngx_max(round->first_expiry - (int64_t) ngx_current_msec, 0);
}
