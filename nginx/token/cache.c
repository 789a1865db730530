
/*
 * A worker's cache of verified tokens.  It knows a token by its SHA-256, so it
 * holds no credential, and the time of a lookup reveals none.
 */


#include "token.h"


/* Room for some 40,000 tokens. */
#define NGX_HTTP_IDEMPOTENCY_CACHE_SIZE  (8 * 1024 * 1024)


typedef struct {
    ngx_str_node_t                   sn;
    ngx_queue_t                      queue;
    ngx_http_idempotency_verified_t  verified;
    u_char                           digest[IDEM_SHA256_LEN];
    u_char                           values[];
} ngx_http_idempotency_cached_t;


static void ngx_http_idempotency_cache_remove(
    ngx_http_idempotency_cache_t *cache, ngx_http_idempotency_cached_t *entry);
static uint32_t ngx_http_idempotency_cache_hash(u_char *digest);


void
ngx_http_idempotency_cache_init(ngx_http_idempotency_cache_t *cache)
{
    ngx_rbtree_init(&cache->tree, &cache->sentinel,
                    ngx_str_rbtree_insert_value);
    ngx_queue_init(&cache->queue);

    cache->size = 0;
}


/* NULL: unknown or expired.  The result is valid until the next call. */

ngx_http_idempotency_verified_t *
ngx_http_idempotency_cache_find(ngx_http_idempotency_cache_t *cache,
    u_char *digest)
{
    ngx_str_t                       name;
    ngx_http_idempotency_cached_t  *entry;

    name.data = digest;
    name.len = IDEM_SHA256_LEN;

    entry = (ngx_http_idempotency_cached_t *)
                ngx_str_rbtree_lookup(&cache->tree, &name,
                                      ngx_http_idempotency_cache_hash(digest));
    if (entry == NULL) {
        return NULL;
    }

    if (entry->verified.expires <= ngx_time()) {
        ngx_http_idempotency_cache_remove(cache, entry);
        return NULL;
    }

    ngx_queue_remove(&entry->queue);
    ngx_queue_insert_head(&cache->queue, &entry->queue);

    return &entry->verified;
}


/* If there is no memory, the token is verified again the next time. */

void
ngx_http_idempotency_cache_add(ngx_http_idempotency_cache_t *cache,
    u_char *digest, ngx_http_idempotency_verified_t *verified, ngx_log_t *log)
{
    size_t                          size;
    ngx_http_idempotency_cached_t  *entry;

    size = sizeof(ngx_http_idempotency_cached_t) + verified->values.len;

    entry = ngx_alloc(size, log);
    if (entry == NULL) {
        return;
    }

    ngx_memcpy(entry->digest, digest, IDEM_SHA256_LEN);
    ngx_memcpy(entry->values, verified->values.data, verified->values.len);

    entry->verified = *verified;
    entry->verified.values.data = entry->values;

    entry->sn.node.key = ngx_http_idempotency_cache_hash(digest);
    entry->sn.str.data = entry->digest;
    entry->sn.str.len = IDEM_SHA256_LEN;

    ngx_rbtree_insert(&cache->tree, &entry->sn.node);
    ngx_queue_insert_head(&cache->queue, &entry->queue);

    cache->size += size;

    ngx_http_idempotency_cache_trim(cache, NGX_HTTP_IDEMPOTENCY_CACHE_SIZE);
}


void
ngx_http_idempotency_cache_trim(ngx_http_idempotency_cache_t *cache,
    size_t size)
{
    ngx_queue_t  *q, *prev;

    for (q = ngx_queue_last(&cache->queue); cache->size > size; q = prev) {
        prev = ngx_queue_prev(q);

        ngx_http_idempotency_cache_remove(cache,
                      ngx_queue_data(q, ngx_http_idempotency_cached_t, queue));
    }
}


static void
ngx_http_idempotency_cache_remove(ngx_http_idempotency_cache_t *cache,
    ngx_http_idempotency_cached_t *entry)
{
    cache->size -= sizeof(ngx_http_idempotency_cached_t)
                   + entry->verified.values.len;

    ngx_rbtree_delete(&cache->tree, &entry->sn.node);
    ngx_queue_remove(&entry->queue);
    ngx_free(entry);
}


static uint32_t
ngx_http_idempotency_cache_hash(u_char *digest)
{
    uint32_t  hash;

    ngx_memcpy(&hash, digest, sizeof(uint32_t));

    return hash;
}
