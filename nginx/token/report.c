
/*
 * What the status page and "idem doctor" say about a key file.  It names the
 * keys, and never shows their material.
 */


#include "token.h"


static void ngx_http_idempotency_json_signing_key(
    ngx_http_idempotency_text_t *text, struct idem_keyset_key *key);
static void ngx_http_idempotency_json_key_troubles(
    ngx_http_idempotency_text_t *text, ngx_http_idempotency_key_file_t *file);


char  *ngx_http_idempotency_key_trouble_names[] = {
    [NGX_HTTP_IDEMPOTENCY_KEYS_MISSING] = "key_missing",
    [NGX_HTTP_IDEMPOTENCY_KEYS_BROKEN] = "file_unusable"
};


ngx_uint_t
ngx_http_idempotency_has_key_trouble(ngx_http_idempotency_key_file_t *file,
    ngx_http_idempotency_key_trouble_e trouble)
{
    return (trouble == NGX_HTTP_IDEMPOTENCY_KEYS_MISSING)
           ? ngx_http_idempotency_keys_missing(file) : file->broken[0] != '\0';
}


void
ngx_http_idempotency_json_key_file(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_key_file_t *file)
{
    size_t  i;

    ngx_http_idempotency_json_key_troubles(text, file);

    ngx_http_idempotency_print(text, ",\"written\":%L,\"keys\":[",
                               (int64_t) file->reading.written * 1000);

    for (i = 0; i < file->keys->count; i++) {
        ngx_http_idempotency_print(text, i ? "," : "");
        ngx_http_idempotency_json_signing_key(text, &file->keys->keys[i]);
    }

    ngx_http_idempotency_print(text, "]}");
}


static void
ngx_http_idempotency_json_signing_key(ngx_http_idempotency_text_t *text,
    struct idem_keyset_key *key)
{
    char  id[IDEM_JOSE_SHOWN_LEN];

    idem_jose_show(key->id, id);

    ngx_http_idempotency_print(text, "{\"kid\":");
    ngx_http_idempotency_print_string(text, key->id.data ? id : NULL);
    ngx_http_idempotency_print_member(text, "type",
                                      key->skipped ? NULL : key->type);
    ngx_http_idempotency_print_member(text, "skipped", key->skipped);
    ngx_http_idempotency_print(text, "}");
}


/*
 * Opens the key file's JSON object, and prints its members "file" and
 * "troubles".
 */

static void
ngx_http_idempotency_json_key_troubles(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_key_file_t *file)
{
    char        *comma;
    u_char       problem[IDEM_KEYSET_MESSAGE_LEN + 64];
    ngx_uint_t   i;

    static char  *cures[] = {
        [NGX_HTTP_IDEMPOTENCY_KEYS_MISSING] =
            "fetch the issuer's keys again, and see the error log",
        [NGX_HTTP_IDEMPOTENCY_KEYS_BROKEN] =
            "repair the file, or nginx will miss new keys and fail to start"
    };

    ngx_http_idempotency_print(text, "{\"file\":");
    ngx_http_idempotency_print_json(text, &file->path);
    ngx_http_idempotency_print(text, ",\"troubles\":[");

    comma = "";

    for (i = 0; i < NGX_HTTP_IDEMPOTENCY_KEY_TROUBLES; i++) {

        if (!ngx_http_idempotency_has_key_trouble(file, i)) {
            continue;
        }

        if (i == NGX_HTTP_IDEMPOTENCY_KEYS_MISSING) {
            ngx_sprintf(problem, "requests keep failing, because the key file "
                        "lacks the signing key of their tokens "
                        "(token-key-unknown or token-invalid)%Z");

        } else {
            ngx_sprintf(problem, "the old keys stay in force, because %s%Z",
                        file->broken);
        }

        ngx_http_idempotency_print(text, "%s{\"cause\":\"%s\"", comma,
                                   ngx_http_idempotency_key_trouble_names[i]);
        ngx_http_idempotency_print_member(text, "problem", (char *) problem);
        ngx_http_idempotency_print_member(text, "cure", cures[i]);
        ngx_http_idempotency_print(text, "}");

        comma = ",";
    }

    ngx_http_idempotency_print(text, "]");
}


/*
 * Creates the memfd that reports the key file's problems to "idem doctor",
 * which cannot rely on a status page. cli/doctor/tokens.c finds the memfd by
 * its name among the master's descriptors.
 */

void
ngx_http_idempotency_open_key_report(ngx_http_idempotency_key_file_t *file,
    ngx_log_t *log)
{
    file->doctor = memfd_create("idempotency-token-keys", MFD_CLOEXEC);

    if (file->doctor == NGX_INVALID_FILE) {
        ngx_log_error(NGX_LOG_WARN, log, ngx_errno,
                      "idempotency: memfd_create() failed, so \"idem doctor\" "
                      "will miss problems with token keys");
    }
}


/*
 * Writes the key file's problems as a JSON object to the start of the memfd.
 * "idem doctor" ignores any older bytes after the object.
 */

void
ngx_http_idempotency_report_keys(ngx_http_idempotency_key_file_t *file,
    ngx_log_t *log)
{
    ngx_file_t                   out;
    ngx_http_idempotency_text_t  text;

    if (file->doctor == NGX_INVALID_FILE) {
        return;
    }

    text = (ngx_http_idempotency_text_t) {
        .pool = ngx_create_pool(NGX_DEFAULT_POOL_SIZE, log)
    };

    if (text.pool == NULL) {
        return;
    }

    ngx_http_idempotency_json_key_troubles(&text, file);
    ngx_http_idempotency_print(&text, "}");

    out = (ngx_file_t) { .fd = file->doctor, .log = log,
                         .name = ngx_string("memfd:idempotency-token-keys") };

    /*
     * ignore a failed write: nginx logs it, and the next report follows within
     * a second
     */

    if (!text.failed) {
        (void) ngx_write_chain_to_file(&out, text.first, 0, text.pool);
    }

    ngx_destroy_pool(text.pool);
}
