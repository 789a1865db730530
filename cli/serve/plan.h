/*
 * The plan of a gateway's configuration: its directives, and the blocks in which they stand.
 *
 * The gateway's defaults, its options and each --set all become directives in one list.  The most specific
 * directive wins.  A "route" line ranks highest.  Next come the settings for paths, the longest path first,
 * and then the settings for all guarded routes.  The blocks "server" and "http" follow, and defaults rank
 * lowest.  "contract PATH" ranks just above PATH.  Unlike in nginx, a block that sets one header or one rule
 * keeps the others that it inherits.
 */
#ifndef IDEM_CLI_SERVE_PLAN_H
#define IDEM_CLI_SERVE_PLAN_H

#include "formats/route.h"
#include "http/defaults.h"
#include "serve/serve.h"

struct plan {
	const struct serve *serve;
	struct serve_upstream upstream;
	const char *module; /* "proxy" or "grpc" */
	struct words defaults, options;
	struct directive *all; /* the most specific first */
	size_t count;
	struct lookup first;           /* maps each path, and "", to its most specific directive */
	struct lookup guards;          /* the paths of --guard */
	struct words paths;            /* the paths of the prefix locations */
	struct lookup listed;          /* the same paths */
	struct route_location *routes; /* in the order in which requests are matched */
	size_t route_count, route_capacity;
	bool has_unguarded_route; /* one of "routes" is not guarded */
	bool includes_sizes;      /* an included file sets the size of a buffer */
	bool includes_body_limit; /* an included file may set client_max_body_size */
};

struct block {
	enum level level;
	const char *path; /* the route's path, or "" for other blocks */
	bool exact;       /* the route matches only this path, and no longer path */
	bool guarded;
	bool below_guard; /* a --guard covers the block, even if "idempotency=off" exempts it */
	/*
	 * The head of the list, linked by "next", of all directives that may apply here.  The most specific
	 * comes first.
	 */
	const struct directive *first;
	/* the contract for the block's path, even if that path is not guarded; or NULL */
	const struct directive *contract;
	const struct route *line; /* the "route" line that made this block, or NULL */
	/*
	 * What decides how the block identifies callers: the inherited settings, a contract for webhooks, or
	 * the route's own caller=.
	 */
	enum { CALLER_INHERITED, CALLER_OF_CONTRACT, CALLER_OF_ROUTE } caller;
	const char *silenced; /* a warning that plan_put() adds to the user's "silence", or NULL */
};

/*
 * A location for a "route" line.  Each line has one.  If a --set for a path applies to only some of the
 * line's requests, those requests get an extra, "partial" location.
 */
struct route_location {
	struct block block;
	struct directive *own;
	struct idem_route_digest digest; /* the digest of the route's pattern */
	bool is_partial;
	/* the location matches PUT, PATCH and DELETE, instead of the methods of its "route" line */
	bool is_for_edits;
};

/* block.c */

/* Describes a block other than a route. */
struct block plan_get_block(const struct plan *plan, enum level level);
/* Describes the location of this path.  The path must outlive the block. */
struct block plan_get_route(const struct plan *plan, const char *path, bool exact);
/*
 * Returns the block for the location of a "route" line.  "own" is a linked list: first the line's own
 * directives, then the other directives for its path.
 */
struct block plan_get_line(const struct plan *plan, const struct route *line, const struct directive *own);
/*
 * Tells whether the directive's path matches only whole segments.  For example, a contract for /hooks does
 * not cover /hooks-admin.
 */
bool plan_needs_boundary(const struct directive *directive);
/* Tells whether the directive is set in the block, or in an enclosing one. */
bool plan_applies(const struct directive *directive, const struct block *block);
/* Returns the most specific directive of this name that applies in the block, or NULL. */
const struct directive *plan_find(const struct block *block, const char *name);
/* Tells whether the most specific directive of this name is set at the block's own level. */
bool plan_has_own(const struct block *block, const char *name);

/* plan.c */

#define EDITS "PUT,PATCH,DELETE"

/* Builds the plan.  Logs the cause and returns false on failure.  Call plan_free() in either case. */
bool plan_make(struct plan *plan, const struct serve *serve);
void plan_free(struct plan *plan);
/* Tells whether the block's contract is more specific than the directive, and sets the same thing. */
bool plan_contract_overrides(const struct block *block, const struct directive *directive);
/* Tells whether a more specific directive sets the same thing in the block. */
bool plan_is_overridden(const struct block *block, const struct directive *directive);
/*
 * Returns the directive that decides the setting "wanted" in the block.  That is a directive of the same
 * name, the block's contract, or NULL.
 */
const struct directive *plan_find_winner(const struct block *block, const struct directive *wanted);
/* Tells whether the block recognizes duplicates that have no key. */
bool plan_stops_double_submits(const struct block *block);
/* Tells whether the block's key names a cart. */
bool plan_is_checkout(const struct block *block);
/* Writes the block's directives to out. */
void plan_put(FILE *out, const struct plan *plan, const struct block *block);

/* effect.c */

/* Returns the block that takes a request.  The path must outlive it. */
struct block plan_match(const struct plan *plan, const char *method, const char *path);
/*
 * Sets *value to the named directive's value from a --set or from the contract, or else to "usual".  Returns
 * false after logging the reason.
 */
bool plan_get_value(const struct block *route, const char *name, const char *usual, char **value);
bool plan_is_observed(const struct plan *plan, const struct block *route);

/* includes.c */

/*
 * Tells whether a file that a --set includes has a wanted word.  Words end at blanks, and comments are
 * searched too.
 */
bool plan_includes_word(const struct plan *plan, bool (*is_wanted)(const char *word));

/* builtin.c */

/* Fills plan->defaults and plan->options.  Returns false after logging the reason. */
bool plan_add_builtin(struct plan *plan);
/* Writes the "map" blocks that define the variables of the built-in directives. */
void plan_put_maps(FILE *out, const struct plan *plan);
/*
 * Tells whether an included file sets buffer sizes.  If so, plan_put_buffers() writes nothing, because the
 * file's sizes rely on nginx's defaults.
 */
bool plan_includes_sizes(const struct plan *plan);
/*
 * Writes the buffer settings that the operator has left out, with sizes that fit those already set.  Writes
 * nothing for a gRPC upstream.
 */
void plan_put_buffers(FILE *out, const struct plan *plan, const struct block *block, int indent);

/* locations.c */

/* How a route identifies its callers: the arguments of three directives, each NULL if it does not apply. */
struct callers {
	const char *scope, *token, *whoami;
	bool by_default; /* nothing else was chosen, so the Authorization header identifies callers */
};

struct callers plan_get_callers(const struct plan *plan, const struct block *route);
/* Tells whether the route stops double submits, and has "caller shared". */
bool plan_shares_submits(const struct plan *plan, const struct block *route);

#define SHARED_SUBMITS                                                                                       \
	"a shared caller has no effect on double submits, so only browsers are guarded without a key"

/* Tells whether a --set sends the route elsewhere than to the upstream. */
bool plan_has_own_backend(const struct block *route);
/*
 * Tells whether the path of the setting "probe", which is requested to check the backend, matches a guarded
 * route with a fixed path.
 */
bool plan_names_a_route(const struct serve *serve, const char *probe);
/* Tells whether "location = PATH" gets other directives than "location PATH". */
bool plan_differs_from_prefix(const struct plan *plan, const struct block *exact);
/* Writes the locations of the API's server.  Returns false after logging the reason. */
bool plan_put_routes(FILE *out, const struct plan *plan);

#endif
