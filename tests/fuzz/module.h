/* For fuzzers of the module's parsers. */
#ifndef IDEM_FUZZ_MODULE_H
#define IDEM_FUZZ_MODULE_H

#include "../../nginx/request/request.h"
#include "fuzz.h"

/* Frees all that was allocated from any pool. */
void free_pools(void);

/* A request with one header field, whose value ends where its allocation ends. */
ngx_http_request_t *request_with(const char *name, const void *value, size_t len);

#endif
