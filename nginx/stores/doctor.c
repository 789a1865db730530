
/*
 * Under "nginx -t", tells "idem doctor" what the configuration says.
 *
 * The doctor passes a file descriptor in the environment variable
 * IDEM_DOCTOR_FD.  This module writes a report there, which cli/doctor/report.c
 * reads.  Each field ends with a null byte:
 *
 *     pid file, number of workers, prefix, number of stores
 *     for each store: name, number of words, the URI and the words after it
 *
 * The command and the module may differ in version, so if this format changes,
 * rename the variable.
 */


#include "stores.h"


static ngx_fd_t  ngx_http_idempotency_doctor_fd = NGX_INVALID_FILE;


/*
 * Reads the file descriptor in IDEM_DOCTOR_FD.  Call it early, because the perl
 * module replaces "environ".
 */

void
ngx_http_idempotency_find_doctor(void)
{
    char             *value;
    ngx_int_t         fd;
    ngx_file_info_t   fi;

    value = ngx_test_config ? getenv("IDEM_DOCTOR_FD") : NULL;
    if (value == NULL) {
        return;
    }

    fd = ngx_atoi((u_char *) value, ngx_strlen(value));

    /*
     * the report contains passwords, so write it only to a regular file that
     * has no name, never to a terminal or pipe
     */

    if (fd > STDERR_FILENO && fd <= NGX_MAX_INT32_VALUE
        && ngx_fd_info(fd, &fi) != NGX_FILE_ERROR
        && ngx_is_file(&fi) && fi.st_nlink == 0)
    {
        ngx_http_idempotency_doctor_fd = fd;
    }
}


/*
 * Writes the report.  This runs after the whole configuration was read, because
 * "pid" and "worker_processes" may follow the "http" block.
 */

ngx_int_t
ngx_http_idempotency_report_to_doctor(ngx_cycle_t *cycle)
{
    ngx_uint_t                          i, n;
    ngx_file_t                          file;
    ngx_core_conf_t                    *ccf;
    ngx_http_idempotency_text_t         text;
    ngx_http_idempotency_store_t      **store;
    ngx_http_idempotency_main_conf_t   *mcf;

    if (ngx_http_idempotency_doctor_fd == NGX_INVALID_FILE) {
        return NGX_OK;
    }

    ccf = (ngx_core_conf_t *) ngx_get_conf(cycle->conf_ctx, ngx_core_module);
    mcf = ngx_http_cycle_get_module_main_conf(cycle,
                                              ngx_http_idempotency_module);
    store = mcf->stores.elts;

    text = (ngx_http_idempotency_text_t) { .pool = cycle->pool };

    ngx_http_idempotency_print(&text, "%s%Z%i%Z%V%Z%ui%Z", ccf->pid.data,
                               ccf->worker_processes, &cycle->prefix,
                               mcf->stores.nelts);

    for (i = 0; i < mcf->stores.nelts; i++) {
        ngx_http_idempotency_print(&text, "%V%Z%ui%Z", &store[i]->name,
                                   store[i]->nwords);

        for (n = 0; n < store[i]->nwords; n++) {
            ngx_http_idempotency_print(&text, "%s%Z", store[i]->words[n].data);
        }
    }

    file = (ngx_file_t) { .fd = ngx_http_idempotency_doctor_fd,
                          .name = ngx_string("IDEM_DOCTOR_FD"),
                          .log = cycle->log };

    if (text.failed
        || ngx_write_chain_to_file(&file, text.first, 0, cycle->pool)
           != (ssize_t) text.len)
    {
        ngx_log_error(NGX_LOG_EMERG, cycle->log, 0,
                      "idempotency: cannot pass the stores to \"idem doctor\"");
        return NGX_ERROR;
    }

    return NGX_OK;
}
