
/*
 * The results of one round (a full pass) of a store's scan: counts, and the
 * oldest unfinished keys.
 *
 * The round that the status page shows is kept up to date.  Its unfinished keys
 * are looked up again.  So are keys that a request has left or found in doubt,
 * while the round's list has room.
 */


#include "status.h"
#include "../../src/admin/describe.h"
#include "../../src/base/utf8.h"


/* Milliseconds after which a listed key is looked up again. */
#define NGX_HTTP_IDEMPOTENCY_RECHECK  10000


static void ngx_http_idempotency_round_expiry(
    ngx_http_idempotency_round_t *round, struct idem_doubt *note,
    int64_t expiry);
static uint64_t *ngx_http_idempotency_round_cause(
    ngx_http_idempotency_round_t *round, char *name);
static ngx_http_idempotency_seen_key_t *ngx_http_idempotency_round_place(
    ngx_http_idempotency_round_t *round, uint64_t age);
static void ngx_http_idempotency_round_remove(
    ngx_http_idempotency_round_t *round, ngx_http_idempotency_seen_key_t *key);


void
ngx_http_idempotency_round_add(ngx_http_idempotency_round_t *round,
    const struct idem_id *id, const struct idem_cell *cell)
{
    int64_t                          *oldest, written, expiry;
    uint64_t                          lease_left, *count;
    struct idem_bytes                 label;
    struct idem_clues                 clues;
    struct idem_doubt                 note;
    ngx_http_idempotency_seen_key_t  *key;

    if (cell->state == IDEM_STORED) {
        round->done++;
        return;
    }

    /* a Redis scan may return a key twice while Redis resizes its table */

    if (ngx_http_idempotency_round_find(round, id)) {
        return;
    }

    /*
     * a key whose lease has expired is in doubt: its process has died, and the
     * outcome is unknown
     */

    lease_left = (cell->state == IDEM_LOCKED && cell->lease_ms > cell->age_ms)
                 ? cell->lease_ms - cell->age_ms : 0;

    written = (int64_t) ngx_current_msec - (int64_t) cell->age_ms;
    expiry = written + (int64_t) ngx_min(cell->retain_ms, INT64_MAX / 2);

    (void) idem_doubt_read(cell, idem_unix_ms(), &note);

    if (lease_left) {
        count = &round->running;
        oldest = &round->oldest_running;

    } else {
        count = &round->in_doubt;
        oldest = &round->oldest_in_doubt;

        (*ngx_http_idempotency_round_cause(round, note.cause))++;

        ngx_http_idempotency_round_expiry(round, &note, expiry);
    }

    if (*count == 0 || written < *oldest) {
        *oldest = written;
    }

    (*count)++;

    key = ngx_http_idempotency_round_place(round, cell->age_ms);
    if (key == NULL) {
        return;
    }

    key->id = *id;
    key->attempt = cell->attempt;
    key->age = cell->age_ms;
    key->lease_left = lease_left;
    key->expiry = expiry;
    key->note = note;
    key->seen = ngx_current_msec;
    key->label_len = 0;
    key->client_key_len = 0;

    (void) idem_utf8_show(idem_cell_clues(cell).request_id, key->request_id,
                          sizeof(key->request_id));

    if (idem_label_decode(cell->payload, &label) == IDEM_OK
        && idem_label_without_value(label).len)
    {
        label = idem_label_without_value(label);

        key->label_len = ngx_min(label.len, sizeof(key->label));
        ngx_memcpy(key->label, label.data, key->label_len);

        label.data = key->label;
        label.len = key->label_len;

        clues = idem_clues_decode(label, idem_doubt_find_clues(cell->payload));

        if (clues.key.len) {
            key->client_key_at = (const u_char *) clues.key.data - key->label;
            key->client_key_len = clues.key.len;
        }
    }
}


/*
 * Keeps the earliest expiry of a key in doubt in round->first_expiry, where 0
 * means none.  Ignores a key whose transaction was rolled back, because
 * executing that key again after its expiry does no harm.
 */

static void
ngx_http_idempotency_round_expiry(ngx_http_idempotency_round_t *round,
    struct idem_doubt *note, int64_t expiry)
{
    if (!idem_doubt_is_rolled_back(note)
        && (round->first_expiry == 0 || expiry < round->first_expiry))
    {
        round->first_expiry = expiry;
    }
}


/*
 * Returns the counter of the keys that are in doubt for the named cause.  A new
 * cause gets its own counter if there is room, and otherwise counts as "other".
 */

static uint64_t *
ngx_http_idempotency_round_cause(ngx_http_idempotency_round_t *round,
    char *name)
{
    ngx_http_idempotency_cause_t  *cause, *other;

    other = &round->causes[NGX_HTTP_IDEMPOTENCY_CAUSES - 1];
    cause = (ngx_strcmp(name, "other") == 0) ? other : round->causes;

    while (cause < other && cause->name[0]
           && ngx_strcmp(cause->name, name) != 0)
    {
        cause++;
    }

    ngx_cpystrn(cause->name, (u_char *) (cause == other ? "other" : name),
                IDEM_CAUSE_SIZE);

    return &cause->count;
}


ngx_http_idempotency_seen_key_t *
ngx_http_idempotency_round_find(ngx_http_idempotency_round_t *round,
    const struct idem_id *id)
{
    ngx_uint_t  i;

    for (i = 0; i < round->shown; i++) {
        if (ngx_memcmp(round->keys[i].id.b, id->b, IDEM_ID_LEN) == 0) {
            return &round->keys[i];
        }
    }

    return NULL;
}


/*
 * Returns a slot for a key of this age in the list of the oldest keys.  Returns
 * NULL if the list is full of older keys.
 */

static ngx_http_idempotency_seen_key_t *
ngx_http_idempotency_round_place(ngx_http_idempotency_round_t *round,
    uint64_t age)
{
    ngx_uint_t                        i;
    ngx_http_idempotency_seen_key_t  *key, *youngest;

    key = round->keys;

    if (round->shown < NGX_HTTP_IDEMPOTENCY_KEYS_SHOWN) {
        return &key[round->shown++];
    }

    youngest = key;

    for (i = 1; i < round->shown; i++) {
        if (key[i].age < youngest->age) {
            youngest = &key[i];
        }
    }

    return (youngest->age < age) ? youngest : NULL;
}


/*
 * Sets *id to the next key whose state should be read again from the store, or
 * returns 0 if there is none.  The key remains pending until
 * ngx_http_idempotency_round_update() gets the result.
 */

ngx_uint_t
ngx_http_idempotency_round_next(ngx_http_idempotency_round_t *round,
    ngx_http_idempotency_shared_t *shared, struct idem_id *id)
{
    ngx_uint_t                        doubts;
    ngx_http_idempotency_seen_key_t  *key, *due;

    doubts = shared->doubts;

    if (doubts - round->doubts > NGX_HTTP_IDEMPOTENCY_KEYS_SHOWN) {
        round->doubts = doubts - NGX_HTTP_IDEMPOTENCY_KEYS_SHOWN;
    }

    /*
     * Take a newly reported key from shared->doubted only if round->keys lists
     * every key that is running or in doubt.  Otherwise we cannot tell whether
     * the key has already been counted.
     */

    if (round->doubts != doubts
        && round->running + round->in_doubt < NGX_HTTP_IDEMPOTENCY_KEYS_SHOWN)
    {
        *id = shared->doubted[round->doubts % NGX_HTTP_IDEMPOTENCY_KEYS_SHOWN];
        return 1;
    }

    due = NULL;

    for (key = round->keys; key < round->keys + round->shown; key++) {
        if (due == NULL || (ngx_msec_int_t) (key->seen - due->seen) < 0) {
            due = key;
        }
    }

    if (due == NULL
        || ngx_current_msec - due->seen < NGX_HTTP_IDEMPOTENCY_RECHECK)
    {
        return 0;
    }

    *id = due->id;

    return 1;
}


/*
 * Updates the scan's counts and list of keys with the state that was just read
 * for one key.
 */

void
ngx_http_idempotency_round_update(ngx_http_idempotency_round_t *round,
    ngx_http_idempotency_shared_t *shared, const struct idem_id *id,
    const struct idem_cell *cell)
{
    struct idem_id                   *next;
    ngx_http_idempotency_seen_key_t  *key;

    next = &shared->doubted[round->doubts % NGX_HTTP_IDEMPOTENCY_KEYS_SHOWN];

    if (round->doubts != shared->doubts
        && ngx_memcmp(next->b, id->b, IDEM_ID_LEN) == 0)
    {
        round->doubts++;
    }

    key = ngx_http_idempotency_round_find(round, id);

    if (key) {
        ngx_http_idempotency_round_remove(round, key);
    }

    if (cell->state != IDEM_ABSENT && (key || cell->state != IDEM_STORED)) {
        ngx_http_idempotency_round_add(round, id, cell);
    }
}


static void
ngx_http_idempotency_round_remove(ngx_http_idempotency_round_t *round,
    ngx_http_idempotency_seen_key_t *key)
{
    int64_t     *oldest, written;
    ngx_uint_t   running, found;

    running = (key->lease_left != 0);

    if (running) {
        round->running--;
        oldest = &round->oldest_running;

    } else {
        round->in_doubt--;
        (*ngx_http_idempotency_round_cause(round, key->note.cause))--;
        round->first_expiry = 0;
        oldest = &round->oldest_in_doubt;
    }

    *key = round->keys[--round->shown];

    found = 0;

    for (key = round->keys; key < round->keys + round->shown; key++) {
        written = (int64_t) key->seen - (int64_t) key->age;

        if (!running && key->lease_left == 0) {
            ngx_http_idempotency_round_expiry(round, &key->note, key->expiry);
        }

        if ((key->lease_left != 0) == running && (!found || written < *oldest))
        {
            *oldest = written;
            found = 1;
        }
    }
}
