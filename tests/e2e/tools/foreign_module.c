/* A module of nginx that answers 204 in each location without a content handler, as the one for files would.
 */
#include <ngx_config.h>
#include <ngx_core.h>
#include <ngx_http.h>

static ngx_int_t
answer(ngx_http_request_t *r)
{
	(void)r;
	return NGX_HTTP_NO_CONTENT;
}

static ngx_int_t
add_handler(ngx_conf_t *cf)
{
	ngx_http_core_main_conf_t *core = ngx_http_conf_get_module_main_conf(cf, ngx_http_core_module);
	ngx_http_handler_pt *handler = ngx_array_push(&core->phases[NGX_HTTP_CONTENT_PHASE].handlers);

	if (handler == NULL)
		return NGX_ERROR;
	*handler = answer;
	return NGX_OK;
}

static ngx_http_module_t hooks = {.postconfiguration = add_handler};
static ngx_module_t module = {NGX_MODULE_V1, .ctx = &hooks, .type = NGX_HTTP_MODULE};
static char name[] = "ngx_http_foreign_module";

ngx_module_t *ngx_modules[] = {&module, NULL};
char *ngx_module_names[] = {name, NULL};
