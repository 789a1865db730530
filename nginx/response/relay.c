
/*
 * Idem's own fields in a response: what an Idem in front of this one is told.
 */

#include "response.h"


/* To an Idem in front of this one, we are the backend. */

ngx_int_t
ngx_http_idempotency_tell_outcome(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, enum idem_judgement judgement)
{
    if (!ctx->relayed) {
        return NGX_OK;
    }

    /* our last chunk would make it look whole */

    if (ctx->unproven && !ctx->discard
        && ngx_http_idempotency_add_field(r, NGX_HTTP_IDEMPOTENCY_BODY_FIELD,
                                          "unproven")
           != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (judgement == IDEM_JUDGED_NONE) {
        return NGX_OK;
    }

    return ngx_http_idempotency_add_field(r, IDEM_OUTCOME_FIELD,
                                          idem_judgement_name(judgement));
}


/*
 * Only a replay says that it is one.  The backend's word goes no further than
 * to the Idem that guards the request.
 */

void
ngx_http_idempotency_discard_own(ngx_list_t *fields,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_uint_t        pass_word;
    ngx_table_elt_t  *h;

    pass_word = ctx->relayed && (ctx->attempt == 0 || ctx->conf->observe);

    ngx_http_idempotency_each_field(h, fields) {

        if (ngx_http_idempotency_key_is(h->key, "Idempotent-Replayed")
            || (!pass_word
                && (ngx_http_idempotency_key_is(h->key,
                                                IDEM_OUTCOME_FIELD)
                    || ngx_http_idempotency_key_is(h->key,
                                        NGX_HTTP_IDEMPOTENCY_BODY_FIELD))))
        {
            h->hash = 0;
        }
    }
}
