
/*
 * The state of a key file that all processes share, in a zone that survives
 * workers and reloads.  It holds the file's last valid text, the ids of the
 * keys that the file has had, and whether tokens need a key that the file
 * lacks.
 */


#include "token.h"


/*
 * How many ids of signing keys are remembered.  The oldest is forgotten first.
 */
#define NGX_HTTP_IDEMPOTENCY_KNOWN        4096

/*
 * A token whose key is missing adds MISS to a score, and a valid one subtracts
 * 1.  So the score rises while more than 1 token in 21 misses its key, and a
 * few forged tokens in normal traffic raise no alarm.
 */
#define NGX_HTTP_IDEMPOTENCY_MISS         20
#define NGX_HTTP_IDEMPOTENCY_SCORE_ALARM  (3 * NGX_HTTP_IDEMPOTENCY_MISS)
#define NGX_HTTP_IDEMPOTENCY_SCORE_MAX    (25 * NGX_HTTP_IDEMPOTENCY_MISS)

/*
 * The alarm about missing signing keys ends at the latest this many seconds
 * after a token last needed such a key.
 */
#define NGX_HTTP_IDEMPOTENCY_MISS_TIME    900


typedef struct {
    ngx_http_idempotency_reading_t   reading;
    size_t                           len;
    u_char                           text[IDEM_KEYSET_MAX_BYTES];
} ngx_http_idempotency_key_text_t;


struct ngx_http_idempotency_key_state_s {
    /*
     * "score" and "missed" are updated without the lock, because a lost update
     * does no harm
     */
    ngx_atomic_t                     score;
    /* when a token's signing key was last found missing */
    ngx_atomic_t                     missed;
    /* when the file's text last changed */
    ngx_atomic_t                     changed;

    /* how many ids were ever added to "known" */
    ngx_uint_t                       known_count;
    uint64_t                         known[NGX_HTTP_IDEMPOTENCY_KNOWN];

    /*
     * there are two copies of the text, because a worker can be killed while it
     * writes one; "current" is the index of the complete copy
     */
    ngx_atomic_t                     current;
    ngx_http_idempotency_key_text_t  texts[2];
};


static ngx_int_t ngx_http_idempotency_init_key_zone(ngx_shm_zone_t *zone,
    void *data);
static void ngx_http_idempotency_remember_keys(
    ngx_http_idempotency_key_file_t *file);
static ngx_uint_t ngx_http_idempotency_is_known(
    ngx_http_idempotency_key_state_t *state, uint64_t hash);
static uint64_t ngx_http_idempotency_hash_id(struct idem_bytes id);


ngx_int_t
ngx_http_idempotency_add_key_zone(ngx_conf_t *cf,
    ngx_http_idempotency_key_file_t *file)
{
    size_t           size;
    ngx_str_t        name;
    ngx_shm_zone_t  *zone;

    if (ngx_http_idempotency_format(cf->pool, &name, file->path.len + 32,
                                    "idempotency_token:%V", &file->path)
        != NGX_OK)
    {
        return NGX_ERROR;
    }

    /* the slab allocator needs a few pages of its own */

    size = ngx_align(sizeof(ngx_http_idempotency_key_state_t), ngx_pagesize)
           + 8 * ngx_pagesize;

    zone = ngx_shared_memory_add(cf, &name, size, &ngx_http_idempotency_module);
    if (zone == NULL) {
        return NGX_ERROR;
    }

    zone->init = ngx_http_idempotency_init_key_zone;
    zone->data = file;

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_init_key_zone(ngx_shm_zone_t *zone, void *data)
{
    ngx_http_idempotency_key_file_t  *file;

    file = zone->data;
    file->shpool = (ngx_slab_pool_t *) zone->shm.addr;

    /*
     * Zero the new state only up to its large texts.  A new mapping is already
     * full of zeros, and untouched pages use no memory.
     */

    if (file->shpool->data == NULL) {
        file->shpool->data = ngx_slab_alloc(file->shpool,
                                     sizeof(ngx_http_idempotency_key_state_t));
        if (file->shpool->data == NULL) {
            return NGX_ERROR;
        }

        ngx_memzero(file->shpool->data,
                    offsetof(ngx_http_idempotency_key_state_t, texts[0].text));
    }

    file->state = file->shpool->data;

    (void) ngx_http_idempotency_share_keys(file, &file->first);

    ngx_free(file->first.data);
    ngx_str_null(&file->first);

    return NGX_OK;
}


/*
 * Publishes the text of file->keys to the other processes.  Returns true if it
 * has replaced a different text.  Gives up if the lock is taken: the master
 * must not wait for a worker, and each worker calls this again every second.
 */

ngx_uint_t
ngx_http_idempotency_share_keys(ngx_http_idempotency_key_file_t *file,
    ngx_str_t *text)
{
    ngx_uint_t                         news;
    ngx_http_idempotency_key_text_t   *now, *next;
    ngx_http_idempotency_key_state_t  *state;

    if (!ngx_shmtx_trylock(&file->shpool->mutex)) {
        return 0;
    }

    state = file->state;
    now = &state->texts[state->current];
    next = &state->texts[!state->current];

    news = 0;

    if (file->reading.order <= now->reading.order) {
        /* another process has read the file more recently than this one */

    } else if (ngx_memcmp(file->reading.digest, now->reading.digest,
                          IDEM_SHA256_LEN)
               == 0)
    {
        now->reading = file->reading;

    } else {
        ngx_http_idempotency_remember_keys(file);

        next->reading = file->reading;
        next->len = text->len;
        ngx_memcpy(next->text, text->data, text->len);

        ngx_memory_barrier();

        state->current = !state->current;
        state->changed = ngx_time();
        state->score = 0;

        news = 1;
    }

    ngx_shmtx_unlock(&file->shpool->mutex);

    return news;
}


/*
 * Copies the shared text if another process has read the key file more recently
 * than this one.  Then it returns NGX_OK, and the caller must free text->data.
 * Otherwise it returns NGX_DECLINED, or NGX_ERROR.
 */

ngx_int_t
ngx_http_idempotency_newer_keys(ngx_http_idempotency_key_file_t *file,
    ngx_http_idempotency_reading_t *reading, ngx_str_t *text, ngx_log_t *log)
{
    ngx_int_t                         rc;
    ngx_http_idempotency_key_text_t  *now;

    rc = NGX_DECLINED;

    ngx_shmtx_lock(&file->shpool->mutex);

    now = &file->state->texts[file->state->current];

    if (now->reading.order > file->reading.order) {
        *reading = now->reading;

        text->len = now->len;
        text->data = ngx_alloc(now->len, log);

        if (text->data) {
            ngx_memcpy(text->data, now->text, now->len);
        }

        rc = text->data ? NGX_OK : NGX_ERROR;
    }

    ngx_shmtx_unlock(&file->shpool->mutex);

    return rc;
}


static void
ngx_http_idempotency_remember_keys(ngx_http_idempotency_key_file_t *file)
{
    size_t                             i;
    uint64_t                           hash;
    ngx_http_idempotency_key_state_t  *state;

    state = file->state;

    for (i = 0; i < file->keys->count; i++) {

        if (file->keys->keys[i].id.data == NULL) {
            continue;
        }

        hash = ngx_http_idempotency_hash_id(file->keys->keys[i].id);

        if (!ngx_http_idempotency_is_known(state, hash)) {
            state->known[state->known_count % NGX_HTTP_IDEMPOTENCY_KNOWN] =
                                                                          hash;
            state->known_count++;
        }
    }
}


/* Has the file had a key of this id since nginx started? */

ngx_uint_t
ngx_http_idempotency_was_known(ngx_http_idempotency_key_file_t *file,
    struct idem_bytes id)
{
    uint64_t    hash;
    ngx_uint_t  known;

    hash = ngx_http_idempotency_hash_id(id);

    ngx_shmtx_lock(&file->shpool->mutex);
    known = ngx_http_idempotency_is_known(file->state, hash);
    ngx_shmtx_unlock(&file->shpool->mutex);

    return known;
}


static ngx_uint_t
ngx_http_idempotency_is_known(ngx_http_idempotency_key_state_t *state,
    uint64_t hash)
{
    ngx_uint_t  i, n;

    n = ngx_min(state->known_count, NGX_HTTP_IDEMPOTENCY_KNOWN);

    for (i = 0; i < n; i++) {
        if (state->known[i] == hash) {
            return 1;
        }
    }

    return 0;
}


/*
 * Hashes the id of a signing key.  A collision does little harm: a new key is
 * mistaken for one that the issuer has withdrawn, so the client gets 401
 * instead of 503.
 */

static uint64_t
ngx_http_idempotency_hash_id(struct idem_bytes id)
{
    return (uint64_t) ngx_murmur_hash2((u_char *) id.data, id.len) << 32
           | ngx_crc32_long((u_char *) id.data, id.len);
}


time_t
ngx_http_idempotency_keys_changed(ngx_http_idempotency_key_file_t *file)
{
    return file->state->changed;
}


/*
 * Updates the score that triggers the alarm about missing signing keys.  It
 * rises if a token's key is missing, and falls otherwise.  In normal traffic it
 * stays 0, so nothing is written to shared memory.
 */

void
ngx_http_idempotency_count_key(ngx_http_idempotency_key_file_t *file,
    ngx_uint_t missing)
{
    ngx_atomic_uint_t  score;

    score = file->state->score;

    if (missing) {
        file->state->missed = ngx_time();
        file->state->score = ngx_min(score + NGX_HTTP_IDEMPOTENCY_MISS,
                                     NGX_HTTP_IDEMPOTENCY_SCORE_MAX);

    } else if (score) {
        file->state->score = score - 1;
    }
}


ngx_uint_t
ngx_http_idempotency_keys_missing(ngx_http_idempotency_key_file_t *file)
{
    return file->state->score >= NGX_HTTP_IDEMPOTENCY_SCORE_ALARM
           && ngx_time() - (time_t) file->state->missed
              < NGX_HTTP_IDEMPOTENCY_MISS_TIME;
}
