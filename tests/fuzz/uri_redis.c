/* What an accepted URI of Redis promises. */
#include "fuzz.h"
#include "stores/redis/internal.h"
#include "uris.h"

bool
parses_as_redis(const char *text, char *why, size_t cap)
{
	struct redis_uri uri;
	int rc = idem_redis_uri_parse(&uri, text, why, cap);

	require(rc == IDEM_OK || rc == IDEM_E_INVALID);
	if (rc != IDEM_OK)
		return false;
	require(uri.count >= 1 && uri.count <= ADDRESSES_MAX && strlen(uri.prefix) <= PREFIX_MAX);
	require(uri.connections >= 1 && uri.connections <= CONNECTIONS_MAX);
	require(uri.plan != PLAN_SENTINEL || uri.master != NULL);
	for (size_t i = 0; i < uri.count; i++)
		require(uri.addresses[i].host[0] != '\0' && uri.addresses[i].port <= 65535);
	idem_redis_uri_free(&uri);
	return true;
}
