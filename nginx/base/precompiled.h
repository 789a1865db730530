
/*
 * Meson compiles nginx's headers once, instead of once for each source.
 * nginx's own build does not, so no source may rely on this file.
 */


#include <ngx_config.h>
#include <ngx_core.h>
#include <ngx_http.h>
