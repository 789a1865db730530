
/*
 * Reads the state file, in which "idem serve" tells the workers of changes that
 * need no reload.  "idem serve" replaces the file atomically.  The first line
 * is "serving" or "draining".  During "drain-delay", the second line is
 * "listening".  Each further line is "SERVER ADDRESS" (see upstream.c).
 */


#include "gateway.h"


#define NGX_HTTP_IDEM_SERVE_POLL   250

/*
 * When the gateway stops, an open connection gets this many more polling
 * intervals to send its request.
 */
#define NGX_HTTP_IDEM_SERVE_GRACE  4

/*
 * When the gateway stops, requests that wait for the backend to come back are
 * held for at most this many ms.  Docker kills a container after 10 s.
 */
#define NGX_HTTP_IDEM_SERVE_HOLD   8000


static void ngx_http_idem_serve_poll(ngx_event_t *ev);
static void ngx_http_idem_serve_limit_holds(ngx_log_t *log);
static void ngx_http_idem_serve_end_holds(ngx_event_t *ev);
static ngx_int_t ngx_http_idem_serve_load(ngx_http_idem_serve_conf_t *conf,
    ngx_str_t *text);
static void ngx_http_idem_serve_close_waiting(void);
static void ngx_http_idem_serve_close_all(void);


static ngx_event_t  ngx_http_idem_serve_poll_event;


/* The master opens the directory: workers may lack the right to reach it. */

char *
ngx_http_idem_serve_set_state(ngx_conf_t *cf, ngx_command_t *cmd, void *data)
{
    ngx_http_idem_serve_conf_t *conf = data;

    ngx_str_t                *value;
    ngx_pool_cleanup_t       *cln;
    ngx_pool_cleanup_file_t  *file;

    if (conf->file) {
        return "is duplicate";
    }

    value = cf->args->elts;

    cln = ngx_pool_cleanup_add(cf->pool, sizeof(ngx_pool_cleanup_file_t));
    if (cln == NULL) {
        return NGX_CONF_ERROR;
    }

    conf->directory = open((char *) value[1].data,
                           O_RDONLY|O_DIRECTORY|O_CLOEXEC);

    if (conf->directory == NGX_INVALID_FILE) {
        return "names a directory that cannot be opened";
    }

    file = cln->data;
    file->fd = conf->directory;
    file->name = value[1].data;

    /* cf->log belongs to the previous cycle, which is freed before this one */

    file->log = &cf->cycle->new_log;

    cln->handler = ngx_pool_cleanup_file;

    conf->file = value[2].data;

    return (ngx_http_idem_serve_begin_generation(cf, conf) == NGX_OK)
           ? NGX_CONF_OK : NGX_CONF_ERROR;
}


void
ngx_http_idem_serve_watch_state(ngx_cycle_t *cycle,
    ngx_http_idem_serve_conf_t *conf)
{
    ngx_event_t  *ev;

    ngx_http_idem_serve_watch_generation(cycle, conf);

    ev = &ngx_http_idem_serve_poll_event;

    ev->handler = ngx_http_idem_serve_poll;
    ev->data = conf;
    ev->log = cycle->log;
    ev->cancelable = 1;

    ngx_http_idem_serve_poll(ev);
}


static void
ngx_http_idem_serve_poll(ngx_event_t *ev)
{
    ngx_http_idem_serve_conf_t  *conf = ev->data;

    static ngx_uint_t  polls;

    ngx_http_idem_serve_read_state(conf);

    /*
     * test conf->stopping too, because ngx_exiting is also set after a reload,
     * when the gateway keeps listening
     */

    if (ngx_exiting && conf->stopping) {

        if (polls == 0) {
            ngx_http_idem_serve_limit_holds(ev->log);
        }

        polls++;
    }

    if (polls > NGX_HTTP_IDEM_SERVE_GRACE) {
        ngx_http_idem_serve_close_waiting();
    }

    /*
     * close unguarded requests only once no guarded request is left, because
     * the worker must keep running until then anyway
     */

    if (conf->unguarded_timeout != NGX_CONF_UNSET_MSEC
        && polls * NGX_HTTP_IDEM_SERVE_POLL > conf->unguarded_timeout
        && ngx_http_idempotency_guarded == 0)
    {
        ngx_http_idem_serve_close_all();
    }

    ngx_add_timer(ev, NGX_HTTP_IDEM_SERVE_POLL);
}


/*
 * Starts the timer after which held requests stop waiting for the backend.  A
 * timer is more exact than counting the calls of ngx_http_idem_serve_poll(),
 * which come late in a busy worker.
 */

static void
ngx_http_idem_serve_limit_holds(ngx_log_t *log)
{
    static ngx_event_t       limit;
    static ngx_connection_t  none;  /* nginx's debug log reads a timer's "fd" */

    limit.handler = ngx_http_idem_serve_end_holds;
    limit.data = &none;
    limit.log = log;
    limit.cancelable = 1;

    ngx_add_timer(&limit, NGX_HTTP_IDEM_SERVE_HOLD);
}


static void
ngx_http_idem_serve_end_holds(ngx_event_t *ev)
{
    ngx_http_idempotency_end_holds();
}


/* After an error the last state stays, and the next call tries again. */

void
ngx_http_idem_serve_read_state(ngx_http_idem_serve_conf_t *conf)
{
    ngx_str_t  text;

    static time_t  logged;

    if (conf->file == NULL) {
        return;
    }

    if (ngx_http_idem_serve_load(conf, &text) != NGX_OK) {

        if (ngx_http_idempotency_log_due(&logged)) {
            ngx_log_error(NGX_LOG_ERR, ngx_cycle->log, ngx_errno,
                          "idempotency: cannot read the state file of "
                          "\"idem serve\"");
        }

        return;
    }

    conf->draining = (ngx_strncmp(text.data, "draining\n", 9) == 0);
    conf->stopping = conf->draining
                     && ngx_strncmp(text.data + 9, "listening\n", 10) != 0;

    if (ngx_http_idempotency_equal(&text, &conf->state)
        || ngx_http_idem_serve_update_peers(conf, &text) != NGX_OK)
    {
        ngx_free(text.data);
        return;
    }

    ngx_free(conf->state.data);
    conf->state = text;
}


/* The text ends with a null byte, and the caller frees it. */

static ngx_int_t
ngx_http_idem_serve_load(ngx_http_idem_serve_conf_t *conf, ngx_str_t *text)
{
    u_char           *data;
    ssize_t           n;
    ngx_fd_t          fd;
    ngx_err_t         err;
    ngx_file_info_t   fi;

    fd = openat(conf->directory, (char *) conf->file, O_RDONLY|O_CLOEXEC);
    if (fd == NGX_INVALID_FILE) {
        return NGX_ERROR;
    }

    data = (ngx_fd_info(fd, &fi) == NGX_FILE_ERROR)
           ? NULL : ngx_alloc(ngx_file_size(&fi) + 1, ngx_cycle->log);

    n = data ? ngx_read_fd(fd, data, ngx_file_size(&fi)) : -1;
    err = ngx_errno;

    (void) ngx_close_file(fd);

    if (n == -1 || n != ngx_file_size(&fi)) {
        ngx_free(data);
        ngx_set_errno(err);
        return NGX_ERROR;
    }

    data[n] = '\0';

    text->data = data;
    text->len = n;

    return NGX_OK;
}


/*
 * An exiting worker closes idle keepalive connections, but waits for
 * "client_header_timeout" on those that have not sent a whole header yet.
 * This ends that timeout early.
 */

static void
ngx_http_idem_serve_close_waiting(void)
{
    char              **action;
    ngx_uint_t          i;
    ngx_connection_t   *c;

    static char  *waiting[] = {
        "reading PROXY protocol",
        "SSL handshaking",
        "waiting for request",
        "reading client request line",
        "reading client pipelined request line",
        "reading client request headers",
        NULL
    };

    for (i = 0; i < ngx_cycle->connection_n; i++) {
        c = &ngx_cycle->connections[i];

        if (c->fd == (ngx_socket_t) -1 || c->listening == NULL
            || !c->read->timer_set || c->log->action == NULL)
        {
            continue;
        }

        for (action = waiting; *action; action++) {

            if (ngx_strcmp(c->log->action, *action) == 0) {
                ngx_del_timer(c->read);
                ngx_add_timer(c->read, 1);
            }
        }
    }
}


/* Ends the clients' connections, as "worker_shutdown_timeout" does. */

static void
ngx_http_idem_serve_close_all(void)
{
    ngx_uint_t         i;
    ngx_connection_t  *c;

    for (i = 0; i < ngx_cycle->connection_n; i++) {
        c = &ngx_cycle->connections[i];

        if (c->fd == (ngx_socket_t) -1 || c->listening == NULL
            || c->read->accept || c->close)
        {
            continue;
        }

        ngx_log_error(NGX_LOG_NOTICE, c->log, 0,
                      "idempotency: the gateway is stopping, and closes an "
                      "unguarded request after \"unguarded-shutdown-timeout\"");

        c->close = 1;
        c->error = 1;

        c->read->handler(c->read);
    }
}
