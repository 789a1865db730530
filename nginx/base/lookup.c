
/*
 * Finds the location that a URI leads to.  nginx's own search cannot be used,
 * because it works only on the URI of a request.
 */


#include "base.h"


static ngx_uint_t ngx_http_idempotency_find_nested(
    ngx_http_core_loc_conf_t *parent, ngx_str_t *uri, ngx_uint_t regex,
    ngx_http_core_loc_conf_t **found);
static ngx_http_idempotency_location_t *ngx_http_idempotency_find_static(
    ngx_http_core_loc_conf_t *parent, ngx_str_t *uri, ngx_uint_t *exact);
#if (NGX_PCRE)
static ngx_http_idempotency_location_t *ngx_http_idempotency_find_regex(
    ngx_http_core_loc_conf_t *parent, ngx_str_t *uri);
#endif


/*
 * Returns the loc_conf array of the location that matches the URI, or the
 * server's if none matches.  Locations with regular expressions are tried only
 * if "regex" is set.
 */

void **
ngx_http_idempotency_lookup(ngx_http_core_srv_conf_t *server, ngx_str_t *uri,
    ngx_uint_t regex)
{
    ngx_http_core_loc_conf_t  *root, *found;

    root = ngx_http_get_module_loc_conf(server->ctx, ngx_http_core_module);
    found = NULL;

    (void) ngx_http_idempotency_find_nested(root, uri, regex, &found);

    return found ? found->loc_conf : server->ctx->loc_conf;
}


/*
 * Searches the locations inside "parent", which is a server or a location.
 * Returns true if the match is final, so that no outer location overrides it.
 */

static ngx_uint_t
ngx_http_idempotency_find_nested(ngx_http_core_loc_conf_t *parent,
    ngx_str_t *uri, ngx_uint_t regex, ngx_http_core_loc_conf_t **found)
{
    ngx_uint_t                        exact;
    ngx_http_idempotency_location_t  *loc;

    loc = ngx_http_idempotency_find_static(parent, uri, &exact);

    if (loc) {
        *found = ngx_http_idempotency_location_conf(loc);

        if (exact
            || ngx_http_idempotency_find_nested(*found, uri, regex, found))
        {
            return 1;
        }
    }

#if (NGX_PCRE)

    if (!regex || (loc && loc->noregex)) {
        return 0;
    }

    loc = ngx_http_idempotency_find_regex(parent, uri);

    if (loc) {
        *found = ngx_http_idempotency_location_conf(loc);
        (void) ngx_http_idempotency_find_nested(*found, uri, regex, found);
        return 1;
    }

#endif

    return 0;
}


/*
 * Finds the exact match, or else the longest matching prefix.  Each node of the
 * tree holds only the part of the name that follows its parent's prefix.
 */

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

            /*
             * a node with only an exact match has no subtree, so names that
             * extend its name are to its right
             */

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
ngx_http_idempotency_find_regex(ngx_http_core_loc_conf_t *parent,
    ngx_str_t *uri)
{
    ngx_http_idempotency_location_t  **locp;

    if (parent->regex_locations == NULL) {
        return NULL;
    }

    for (locp = parent->regex_locations; *locp; locp++) {
        if (ngx_regex_exec((*locp)->regex->regex, uri, NULL, 0) >= 0) {
            return *locp;
        }
    }

    return NULL;
}

#endif
