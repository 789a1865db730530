/* The Redis store, as the shared library finds it. */
#include "../plugin.h"

IDEM_API extern const struct idem_plugin idem_plugin;

const struct idem_plugin idem_plugin = {
	.version = IDEM_VERSION,
	.redis_open = idem_redis_open,
	.redis_check = idem_redis_check,
	.redis_usage = idem_redis_usage,
	.is_volatile = idem_redis_is_volatile,
	.observe = idem_store_observe,
};
