
/*
 * Warnings about scopes and keys, each given once for a location and a
 * configuration.
 *
 * A warning goes to the error log and to the status page.  It is also appended,
 * as JSON, to a memfd that "idem doctor" finds among the master's descriptors:
 * an nginx need not have a status page, and logs are rotated.  A warning that is
 * withdrawn is appended once more, with that mark.
 */


#include "counters.h"
#include "../../src/base/bytes.h"
#include "../../src/formats/path_secrets.h"


/* Of the name of a location, and of its key's expression, so much is shown. */
#define NGX_HTTP_IDEMPOTENCY_LOCATION_SHOWN  255


/* What the workers share about one location. */

typedef struct {
    struct idem_route_signs      signs;
    ngx_http_idempotency_said_t  said[IDEM_WARN_ROUTE_COUNT];
} ngx_http_idempotency_findings_t;


static void ngx_http_idempotency_describe_settings(
    ngx_http_idempotency_loc_conf_t *conf, struct idem_detector *detector);
static void ngx_http_idempotency_warnings_cleanup(void *data);
static void ngx_http_idempotency_word(ngx_http_idempotency_watch_t *watch,
    ngx_uint_t kind, struct idem_wording *wording);
static void ngx_http_idempotency_tell_doctor(ngx_http_request_t *r,
    ngx_http_idempotency_watch_t *watch, ngx_uint_t kind);
static void ngx_http_idempotency_json_warning(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_watch_t *watch, ngx_uint_t kind);


ngx_int_t
ngx_http_idempotency_add_watch(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_uint_t                         i;
    ngx_http_core_loc_conf_t          *clcf;
    ngx_http_idempotency_watch_t      *watch;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);
    clcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);

    /* "if" and "limit_except" share the very name of their location */

    for (watch = clcf->noname ? mcf->watches : NULL; watch; watch = watch->next)
    {
        if (watch->location.data == clcf->name.data) {
            conf->watch = watch;
            return NGX_OK;
        }
    }

    watch = ngx_pcalloc(cf->pool, sizeof(ngx_http_idempotency_watch_t));
    if (watch == NULL) {
        return NGX_ERROR;
    }

    for (i = 0; i < IDEM_WARN_COUNT; i++) {
        conf->store->silenced.has[i] |= conf->silenced->has[i];
    }

    watch->silenced = conf->silenced;
    watch->server = conf->row->zone;
    watch->key.data = conf->key->text.data;
    watch->key.len = ngx_min(conf->key->text.len,
                             NGX_HTTP_IDEMPOTENCY_LOCATION_SHOWN);
    watch->location.data = clcf->name.len ? clcf->name.data : (u_char *) "";
    watch->location.len = ngx_min(clcf->name.len,
                                  NGX_HTTP_IDEMPOTENCY_LOCATION_SHOWN);

    watch->shown.data = ngx_pstrdup(cf->pool, &watch->location);
    if (watch->shown.data == NULL) {
        return NGX_ERROR;
    }

    watch->shown.len = idem_path_mask((char *) watch->shown.data,
                                      watch->location.len,
                                      IDEM_PATH_CONFIGURED);

    watch->conf = conf;
    watch->next = mcf->watches;
    mcf->watches = watch;
    conf->watch = watch;

    return NGX_OK;
}


static void
ngx_http_idempotency_describe_settings(ngx_http_idempotency_loc_conf_t *conf,
    struct idem_detector *detector)
{
    ngx_uint_t  i;

    static ngx_str_t  nocase = ngx_string("nocase");
    static ngx_str_t  body = ngx_string("body");

    struct {
        enum idem_identity   part;
        ngx_str_t           *text;
    } texts[] = {
        { IDEM_IDENTITY_SCOPE, &conf->scope->value->value },
        { IDEM_IDENTITY_SCOPE, conf->whoami ? &conf->whoami->name : NULL },
        { IDEM_IDENTITY_KEY, &conf->key->text },
        { IDEM_IDENTITY_KEY,
          conf->key_format == IDEM_KEY_UUID_NOCASE ? &nocase : NULL },
        { IDEM_IDENTITY_FINGERPRINT, &conf->fingerprint->value },
        { IDEM_IDENTITY_NAMESPACE,
          conf->key_space ? &conf->key_space->value : NULL },
        { IDEM_IDENTITY_NAMESPACE, conf->key_space_body ? &body : NULL }
    };

    detector->host = IDEM_HOST_MODULE;
    detector->has_former[IDEM_IDENTITY_SCOPE] = (conf->former_scope != NULL);
    detector->has_former[IDEM_IDENTITY_KEY] = (conf->former_key != NULL);

    idem_detector_add_body_mode(detector, conf->body.mode);

    for (i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        if (texts[i].text) {
            idem_detector_add_setting(detector, texts[i].part,
                                     ngx_http_idempotency_bytes(texts[i].text));
        }
    }
}


/* No zone of nginx: a reload begins anew, for it may have mended the scope. */

ngx_int_t
ngx_http_idempotency_prepare_warnings(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf)
{
    ngx_pool_cleanup_t               *cln;
    struct idem_recent               *recent;
    ngx_http_idempotency_watch_t     *watch;
    ngx_http_idempotency_findings_t  *findings;

    static ngx_str_t  host = ngx_string("host");
    static ngx_str_t  server_name = ngx_string("server_name");

    if (mcf->watches == NULL) {
        return NGX_OK;
    }

    mcf->host = ngx_http_get_variable_index(cf, &host);
    mcf->server_name = ngx_http_get_variable_index(cf, &server_name);

    mcf->said.size = sizeof(*recent);

    for (watch = mcf->watches; watch; watch = watch->next) {
        mcf->said.size += sizeof(*findings);
    }

    mcf->said.log = cf->log;
    cln = ngx_pool_cleanup_add(cf->pool, 0);

    if (mcf->host == NGX_ERROR || mcf->server_name == NGX_ERROR || cln == NULL
        || ngx_shm_alloc(&mcf->said) != NGX_OK)
    {
        return NGX_ERROR;
    }

    recent = (struct idem_recent *) mcf->said.addr;
    findings = (ngx_http_idempotency_findings_t *) (recent + 1);

    for (watch = mcf->watches; watch; watch = watch->next, findings++) {
        watch->said = findings->said;
        watch->detector.signs = &findings->signs;
        watch->detector.recent = recent;

        ngx_http_idempotency_describe_settings(watch->conf, &watch->detector);
    }

    cln->handler = ngx_http_idempotency_warnings_cleanup;
    cln->data = mcf;

    /* cli/doctor/scopes.c knows this name */

    mcf->doctor = memfd_create("idempotency-scopes", MFD_CLOEXEC);

    if (mcf->doctor == -1 || fcntl(mcf->doctor, F_SETFL, O_APPEND) == -1) {
        ngx_log_error(NGX_LOG_WARN, cf->log, ngx_errno,
                      "idempotency: \"idem doctor\" will miss warnings");
    }

    return NGX_OK;
}


static void
ngx_http_idempotency_warnings_cleanup(void *data)
{
    ngx_http_idempotency_main_conf_t  *mcf = data;

    mcf->said.log = ngx_cycle->log;
    ngx_shm_free(&mcf->said);

    if (mcf->doctor != -1) {
        (void) ngx_close_file(mcf->doctor);
    }
}


void
ngx_http_idempotency_warn(ngx_http_request_t *r,
    ngx_http_idempotency_watch_t *watch, enum idem_warning kind)
{
    static ngx_str_t  nothing = ngx_null_string;

    ngx_http_idempotency_warn_about(r, watch, kind, &nothing);
}


void
ngx_http_idempotency_warn_about(ngx_http_request_t *r,
    ngx_http_idempotency_watch_t *watch, enum idem_warning kind,
    ngx_str_t *subject)
{
    ngx_log_t                     log;
    struct idem_wording           wording;
    ngx_http_idempotency_said_t  *said;

    said = &watch->said[kind];

    if (said->taken || watch->silenced->has[kind]
        || !ngx_atomic_cmp_set(&said->taken, 0, 1))
    {
        return;
    }

    idem_warning_copy_subject(ngx_http_idempotency_bytes(subject),
                              said->subject);

    (void) ngx_atomic_fetch_add(&said->given, 1);

    ngx_http_idempotency_word(watch, kind, &wording);

    /*
     * An error, because a stock "error_log" shows nothing less.  Without the
     * handler that adds the request line, which may hold the token.
     */

    log = *r->connection->log;
    log.handler = NULL;

    if (kind >= IDEM_WARN_LISTED_COUNT) {
        ngx_log_error(NGX_LOG_ERR, &log, 0,
                      "idempotency: %s; %s, in location \"%V\" of server "
                      "\"%V\" [%s]", wording.cause, wording.cure,
                      &watch->shown, &watch->server, wording.code);
        return;
    }

    ngx_log_error(NGX_LOG_ERR, &log, 0,
                  wording.is_about_scope
                  ? "idempotency: the scope of location \"%V\" of server "
                    "\"%V\" will not hold: %s; %s [%s]"
                  : "idempotency: location \"%V\" of server \"%V\" can "
                    "execute a request twice: %s; %s [%s]",
                  &watch->shown, &watch->server,
                  wording.cause, wording.cure, wording.code);

    ngx_http_idempotency_tell_doctor(r, watch, kind);
}


/* The warning no longer holds.  It can be given again. */

void
ngx_http_idempotency_withdraw(ngx_http_request_t *r,
    ngx_http_idempotency_watch_t *watch, enum idem_warning kind)
{
    ngx_http_idempotency_said_t  *said;

    said = &watch->said[kind];

    if (said->given && ngx_atomic_cmp_set(&said->given, 1, 0)) {
        ngx_http_idempotency_tell_doctor(r, watch, kind);
        said->taken = 0;
    }
}


static void
ngx_http_idempotency_word(ngx_http_idempotency_watch_t *watch, ngx_uint_t kind,
    struct idem_wording *wording)
{
    idem_warning_word(kind, IDEM_HOST_MODULE,
                      idem_bytes_of(watch->said[kind].subject),
                      ngx_http_idempotency_bytes(&watch->key), wording);
}


static void
ngx_http_idempotency_tell_doctor(ngx_http_request_t *r,
    ngx_http_idempotency_watch_t *watch, ngx_uint_t kind)
{
    ngx_buf_t                         *b;
    ngx_http_idempotency_text_t        text;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);

    /* one warning fits into one chunk, so one write() appends it whole */

    text = (ngx_http_idempotency_text_t) { .pool = r->pool };
    ngx_http_idempotency_json_warning(&text, watch, kind);

    b = text.buf;

    if (text.failed
        || ngx_write_fd(mcf->doctor, b->pos, b->last - b->pos) != text.len)
    {
        ngx_log_error(NGX_LOG_WARN, ngx_cycle->log, ngx_errno,
                      "idempotency: \"idem doctor\" will miss warnings");
    }
}


/* The elements of an array. */

void
ngx_http_idempotency_json_warnings(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_main_conf_t *mcf)
{
    ngx_uint_t                     kind, n;
    ngx_http_idempotency_watch_t  *watch;

    n = 0;

    for (watch = mcf->watches; watch; watch = watch->next) {

        for (kind = 0; kind < IDEM_WARN_LISTED_COUNT; kind++) {

            if (watch->said[kind].given) {

                /* the subject was written before "given", so read it after */

                ngx_memory_barrier();

                ngx_http_idempotency_print(text, n++ ? "," : "");
                ngx_http_idempotency_json_warning(text, watch, kind);
            }
        }
    }
}


static void
ngx_http_idempotency_json_warning(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_watch_t *watch, ngx_uint_t kind)
{
    ngx_str_t            cause, cure;
    struct idem_wording  wording;

    ngx_http_idempotency_word(watch, kind, &wording);

    cause = (ngx_str_t) { ngx_strlen(wording.cause), (u_char *) wording.cause };
    cure = (ngx_str_t) { ngx_strlen(wording.cure), (u_char *) wording.cure };

    ngx_http_idempotency_print(text, "{\"code\":\"%s\",\"server\":",
                               wording.code);
    ngx_http_idempotency_print_json(text, &watch->server);
    ngx_http_idempotency_print(text, ",\"location\":");
    ngx_http_idempotency_print_json(text, &watch->shown);
    ngx_http_idempotency_print(text, ",\"problem\":");
    ngx_http_idempotency_print_json(text, &cause);
    ngx_http_idempotency_print(text, ",\"cure\":");
    ngx_http_idempotency_print_json(text, &cure);
    ngx_http_idempotency_print(text, watch->said[kind].given
                                     ? "}" : ",\"withdrawn\":true}");
}
