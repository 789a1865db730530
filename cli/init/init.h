/* idem init: what each kind of store needs before its first request. */
#ifndef IDEM_CLI_INIT_H
#define IDEM_CLI_INIT_H

#include <stdbool.h>
#include <stdint.h>

#include "io/exit_code.h"
#include "stores/uri.h"

struct init_options {
	const struct store_uri *uri;
	uint64_t timeout_ms;
	const char *role, *service; /* NULL: not given */
	int schema_version;         /* 0: not given */
	bool upgrade, fast_path, doubt_index, print;
};

/* Each prints what it did, or why it failed, and returns an exit code. */
int init_lmdb(const struct init_options *options);
int init_postgres(const struct init_options *options);
int init_redis_print(const struct init_options *options);

#endif
