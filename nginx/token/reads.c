
/*
 * Records reads of a variable that comes from a token, such as
 * $idempotency_caller.  Until the request reaches the guarding location, such a
 * variable is empty or comes from another "idempotency_token". scope/stale.c
 * uses the recorded reads to detect a scope that was computed too early.
 */


#include "token.h"


static void ngx_http_idempotency_reads_mark(void *data);


/* Notes a read of the n-th variable of mcf->token_vars. */

ngx_int_t
ngx_http_idempotency_note_read(ngx_http_request_t *r,
    ngx_http_idempotency_verifier_t *verifier, ngx_uint_t n, ngx_str_t *value)
{
    size_t                             size;
    ngx_pool_cleanup_t                *cln;
    ngx_http_idempotency_read_t       *read;
    ngx_http_idempotency_reads_t      *reads;
    ngx_http_idempotency_loc_conf_t   *conf;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);
    reads = ngx_http_idempotency_find_reads(r);

    if (reads == NULL) {

        /*
         * do not start recording if no later read can give a better value: this
         * location uses the configuration's only token verifier, or the
         * response has begun
         */

        if ((verifier && mcf->verifiers.nelts == 1) || r->header_sent) {
            return NGX_OK;
        }

        size = sizeof(*reads) + mcf->token_vars.nelts * sizeof(*read);

        cln = ngx_pool_cleanup_add(r->pool, size);
        if (cln == NULL) {
            return NGX_ERROR;
        }

        cln->handler = ngx_http_idempotency_reads_mark;

        reads = cln->data;
        ngx_memzero(reads, size);

        reads->checksum = ngx_http_idempotency_request_checksum(r);
    }

    read = &reads->each[n];

    if (value->len == 0) {
        conf = ngx_http_get_module_loc_conf(r, ngx_http_idempotency_module);

        read->empty = 1;
        read->early |= !conf->token_off;

        return NGX_OK;
    }

    read->varied |= read->verified.len
                    && !ngx_http_idempotency_equal(&read->verified, value);
    read->verified = *value;

    return NGX_OK;
}


/*
 * Returns the recorded reads of the token's variables, or NULL.  They are kept
 * in a pool cleanup, which survives internal redirects.
 */

ngx_http_idempotency_reads_t *
ngx_http_idempotency_find_reads(ngx_http_request_t *r)
{
    return ngx_http_idempotency_find_cleanup(r->pool,
                                          ngx_http_idempotency_reads_mark);
}


/* Changes when a module rewrites the request's arguments or headers. */

uint32_t
ngx_http_idempotency_request_checksum(ngx_http_request_t *r)
{
    uint32_t          crc;
    ngx_table_elt_t  *h;

    ngx_crc32_init(crc);
    ngx_crc32_update(&crc, r->args.data, r->args.len);

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {
        ngx_crc32_update(&crc, h->key.data, h->key.len);
        ngx_crc32_update(&crc, h->value.data, h->value.len);
    }

    return crc;
}


/*
 * The address of this handler identifies the cleanup.  The function must not be
 * empty, or a linker could merge it with another empty handler.
 */

static void
ngx_http_idempotency_reads_mark(void *data)
{
    ngx_http_idempotency_reads_t  *reads = data;

    reads->checksum = 0;
}
