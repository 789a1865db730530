/*
 * Points to the manual's recipes for a proxy between Idem and the API.  Following a recipe leaves fewer keys
 * in doubt than a health probe alone does.
 */
#define _GNU_SOURCE /* strcasestr() */
#include <string.h>

#include "setup/setup.h"

#define OF_GO "traefik-caddy-and-other-proxies-in-go"

static const struct recipe {
	const char *proxy, *anchor;
} recipes[] = {
	{"nginx", "nginx"},
	{"HAProxy", "haproxy"},
	{"Caddy", OF_GO},
	{"Traefik", OF_GO},
};

/*
 * Shows all recipes, because the response headers may not reveal the proxy.  HAProxy and Traefik pass on the
 * headers of the server behind them.
 */
void
setup_show_recipes(const struct setup *setup)
{
	(void)puts("\nIf a proxy stands between Idem and the API, follow its recipe. Otherwise a\n"
	           "restart can block customers, and Caddy or Traefik can send a request twice.");
	for (size_t i = 0; i < sizeof recipes / sizeof *recipes; i++) {
		bool is_seen = setup->proxy != NULL && strcasestr(setup->proxy, recipes[i].proxy) != NULL;

		(void)printf("  %-8s docs/gateway/backends.md#%s%s\n", recipes[i].proxy, recipes[i].anchor,
		             is_seen ? "  <- yours" : "");
	}
}
