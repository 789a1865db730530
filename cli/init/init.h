/* idem init: what each kind of store needs before its first request. */
#ifndef IDEM_CLI_INIT_H
#define IDEM_CLI_INIT_H

#include "io/exit_code.h"
#include "schema/init.h"

/* Each prints what it did, or why it failed, and returns an exit code. */
int init_lmdb(const struct init_options *options);
int init_redis_print(const struct init_options *options);

#endif
