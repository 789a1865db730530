/* For fuzzers of the module's parsers. */
#ifndef IDEM_FUZZ_MODULE_H
#define IDEM_FUZZ_MODULE_H

#include "../../nginx/request/request.h"
#include "fuzz.h"

/* The last message about the configuration; level 0: there is none. */
extern struct logged {
	ngx_uint_t level;
	char text[NGX_MAX_CONF_ERRSTR];
} logged;

/* The arguments of a directive, from a line with tabs between them. */
ngx_array_t *words_of(char *line);

/* Frees all that was allocated from any pool. */
void free_pools(void);

/* A request with one header field, whose value ends where its allocation ends. */
ngx_http_request_t *request_with(const char *name, const void *value, size_t len);

#endif
