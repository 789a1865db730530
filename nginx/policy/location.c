
/*
 * Which location a URI leads to, and what guards it there.  nginx's own search
 * is for the request's own URI alone.
 */


#include "policy.h"


static ngx_uint_t ngx_http_idempotency_find_location(ngx_http_request_t *r,
    ngx_http_core_loc_conf_t *parent, ngx_str_t *uri,
    ngx_http_core_loc_conf_t **found);
static ngx_http_idempotency_location_t *ngx_http_idempotency_find_static(
    ngx_http_core_loc_conf_t *parent, ngx_str_t *uri, ngx_uint_t *exact);
#if (NGX_PCRE)
static ngx_http_idempotency_location_t *ngx_http_idempotency_find_regex(
    ngx_http_request_t *r, ngx_http_core_loc_conf_t *parent, ngx_str_t *uri);
#endif


/* NULL: nothing guards it.  r may be NULL: regular expressions are left out. */

ngx_http_idempotency_loc_conf_t *
ngx_http_idempotency_policy_location(ngx_http_request_t *r,
    ngx_http_core_srv_conf_t *server, ngx_str_t *uri)
{
    void                            **loc_conf;
    ngx_http_core_loc_conf_t         *found;
    ngx_http_idempotency_loc_conf_t  *conf;

    found = NULL;
    loc_conf = server->ctx->loc_conf;

    (void) ngx_http_idempotency_find_location(r,
                                    loc_conf[ngx_http_core_module.ctx_index],
                                    uri, &found);

    if (found) {
        loc_conf = found->loc_conf;
    }

    conf = loc_conf[ngx_http_idempotency_module.ctx_index];

    return conf->store ? conf : NULL;
}


/* Within a location as within a server; true: nothing outside overrides it. */

static ngx_uint_t
ngx_http_idempotency_find_location(ngx_http_request_t *r,
    ngx_http_core_loc_conf_t *parent, ngx_str_t *uri,
    ngx_http_core_loc_conf_t **found)
{
    ngx_uint_t                        exact;
    ngx_http_idempotency_location_t  *loc;

    loc = ngx_http_idempotency_find_static(parent, uri, &exact);

    if (loc) {
        *found = ngx_http_idempotency_location_conf(loc);

        if (exact || ngx_http_idempotency_find_location(r, *found, uri, found))
        {
            return 1;
        }
    }

#if (NGX_PCRE)

    if (r == NULL || (loc && loc->noregex)) {
        return 0;
    }

    loc = ngx_http_idempotency_find_regex(r, parent, uri);

    if (loc) {
        *found = ngx_http_idempotency_location_conf(loc);
        (void) ngx_http_idempotency_find_location(r, *found, uri, found);
        return 1;
    }

#endif

    return 0;
}


/* The longest prefix.  A node's name is what its parents' names lack. */

static ngx_http_idempotency_location_t *
ngx_http_idempotency_find_static(ngx_http_core_loc_conf_t *parent,
    ngx_str_t *uri, ngx_uint_t *exact)
{
    size_t                          len, n;
    u_char                         *p;
    ngx_int_t                       rc;
    ngx_http_idempotency_location_t *longest;
    ngx_http_location_tree_node_t  *node;

    *exact = 0;
    longest = NULL;

    p = uri->data;
    len = uri->len;
    node = parent->static_locations;

    while (node) {

        n = ngx_min(len, (size_t) node->len);
        rc = ngx_filename_cmp(p, node->name, n);

        if (rc != 0) {
            node = (rc < 0) ? node->left : node->right;
            continue;
        }

        if (len < (size_t) node->len) {
            node = node->left;
            continue;
        }

        if (len == (size_t) node->len && node->exact) {
            *exact = 1;
            return node->exact;
        }

        if (node->inclusive) {
            longest = node->inclusive;

        } else if (len > (size_t) node->len) {

            /* what is longer may stand beside a name that is exact alone */

            node = node->right;
            continue;
        }

        p += n;
        len -= n;
        node = node->tree;
    }

    return longest;
}


#if (NGX_PCRE)

static ngx_http_idempotency_location_t *
ngx_http_idempotency_find_regex(ngx_http_request_t *r,
    ngx_http_core_loc_conf_t *parent, ngx_str_t *uri)
{
    ngx_http_idempotency_location_t  **locp;

    if (parent->regex_locations == NULL) {
        return NULL;
    }

    for (locp = parent->regex_locations; *locp; locp++) {
        if (ngx_http_regex_exec(r, (*locp)->regex, uri) == NGX_OK) {
            return *locp;
        }
    }

    return NULL;
}

#endif
