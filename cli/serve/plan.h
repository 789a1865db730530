/*
 * The directives of a gateway's configuration, and in which blocks they stand.
 *
 * The gateway's defaults, its options and each --set are all directives of one list.  The most specific one
 * wins: a longer path, then a shorter one, every guarded route, server, http, and last a default.  Unlike in
 * nginx, a block that sets one header or one rule keeps the others that it inherits.
 */
#ifndef IDEM_CLI_SERVE_PLAN_H
#define IDEM_CLI_SERVE_PLAN_H

#include "serve/serve.h"

struct plan {
	const struct serve *serve;
	struct serve_upstream upstream;
	const char *module; /* "proxy" or "grpc" */
	struct words defaults, options;
	struct directive *all; /* the most specific first */
	size_t count;
};

struct block {
	enum level level;
	const char *path; /* of a route */
	bool exact;       /* the route has only this path, and none that begins with it */
	bool guarded;
	bool below_guard; /* a --guard covers it, even if "idempotency=off" exempts it */
};

/* plan.c */

/* False, said why.  Call plan_free() in either case. */
bool plan_make(struct plan *plan, const struct serve *serve);
void plan_free(struct plan *plan);
/* Whether its path must be followed by "/" or by nothing: a contract for /hooks is none for /hooks-admin. */
bool plan_needs_boundary(const struct directive *directive);
/* Whether the directive stands in the block, or in one around it. */
bool plan_applies(const struct directive *directive, const struct block *block);
/* The directive of this name that counts in the block, or NULL. */
const struct directive *plan_find(const struct plan *plan, const struct block *block, const char *name);
/* Whether that one is set at the block's own level. */
bool plan_has_own(const struct plan *plan, const struct block *block, const char *name);
void plan_put(FILE *out, const struct plan *plan, const struct block *block);

/* builtin.c */

/* Fills defaults and options.  False, said why. */
bool plan_add_builtin(struct plan *plan);
/* The variables that the built-in directives use. */
void plan_put_maps(FILE *out, const struct plan *plan);
/* The buffer sizes that the operator has left out, chosen to fit those that are set. */
void plan_put_buffers(FILE *out, const struct plan *plan, const struct block *block, int indent);

/* routes.c */

/* The locations of the API's server.  False, said why. */
bool plan_put_routes(FILE *out, const struct plan *plan);

#endif
