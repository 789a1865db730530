
/*
 * Tells "idem serve" how a reload has ended, and when the old workers have
 * stopped accepting.  cli/serve/generation.c describes the files.
 */


#include "gateway.h"

#include <sys/file.h>


static void ngx_http_idem_serve_end_generation(void *data);
static void ngx_http_idem_serve_stop_accepting(ngx_event_t *ev);


/*
 * Call this function after adding the cleanup that closes conf->directory.
 * Cleanups run in reverse order, and the one added here needs the directory.
 */

ngx_int_t
ngx_http_idem_serve_begin_generation(ngx_conf_t *cf,
    ngx_http_idem_serve_conf_t *conf)
{
    ngx_pool_cleanup_t  *cln;

    cln = ngx_pool_cleanup_add(cf->pool, 0);
    if (cln == NULL) {
        return NGX_ERROR;
    }

    cln->handler = ngx_http_idem_serve_end_generation;
    cln->data = conf;

    conf->cycle = cf->cycle;

    /*
     * Lock the file; the workers inherit the lock.  The file is absent if the
     * configuration is only being tested.
     */

    conf->generation = openat(conf->directory, "generation",
                              O_RDONLY|O_CLOEXEC);

    if (conf->generation != NGX_INVALID_FILE
        && flock(conf->generation, LOCK_SH|LOCK_NB) == -1)
    {
        ngx_conf_log_error(NGX_LOG_NOTICE, cf, ngx_errno,
                           "flock() failed, so \"idem reload\" does not wait "
                           "for old workers");
    }

    return NGX_OK;
}


/*
 * Tells "idem serve" the result of a reload that it has started, by deleting or
 * renaming the file "reloading".  This runs when nginx frees a cycle.  After a
 * successful reload, nginx frees the old cycle, which is still ngx_cycle.
 * After a failed reload, it frees the new one.
 */

static void
ngx_http_idem_serve_end_generation(void *data)
{
    ngx_http_idem_serve_conf_t *conf = data;

    if (ngx_process == NGX_PROCESS_MASTER && conf->cycle == ngx_cycle) {
        (void) unlinkat(conf->directory, "reloading", 0);

    } else if (ngx_process == NGX_PROCESS_MASTER) {
        (void) renameat(conf->directory, "reloading", conf->directory,
                        "refused");
    }

    if (conf->generation != NGX_INVALID_FILE) {
        (void) ngx_close_file(conf->generation);
    }
}


/*
 * Makes an exiting worker release its lock on "generation" when it stops
 * accepting.  The file is registered as an idle connection, because nginx
 * closes those right after its listening sockets.
 */

void
ngx_http_idem_serve_watch_generation(ngx_cycle_t *cycle,
    ngx_http_idem_serve_conf_t *conf)
{
    ngx_connection_t  *c;

    if (conf->file == NULL || conf->generation == NGX_INVALID_FILE) {
        return;
    }

    c = ngx_get_connection(conf->generation, cycle->log);

    if (c) {
        c->idle = 1;
        c->read->handler = ngx_http_idem_serve_stop_accepting;

    } else {
        (void) ngx_close_file(conf->generation);
    }

    conf->generation = NGX_INVALID_FILE;
}


static void
ngx_http_idem_serve_stop_accepting(ngx_event_t *ev)
{
    ngx_connection_t *c = ev->data;

    (void) ngx_close_file(c->fd);

    ngx_free_connection(c);
    c->fd = (ngx_socket_t) -1;
}
