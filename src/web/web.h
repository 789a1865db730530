/*
 * Declarations that the files implementing idem/web.h share.  Each file uses only the files listed before it.
 */
#ifndef IDEM_WEB_WEB_H
#define IDEM_WEB_WEB_H

#include <idem/web.h>

#include "../warnings/unrouted.h"
#include "bridge.h"

struct idem_web {
	struct idem_service service;
	struct setting_text *texts; /* the strings into which service.given points */

	/* When each trouble was last reported. */
	atomic_ulong no_routes_ms, partial_body_ms, invalid_field_ms, wrong_order_ms, no_memory_ms;
	struct idem_unrouted unrouted;
};

/* ---- copy.c ---- */

/* These return one block from malloc(3), in which each text has a NUL after it.  NULL: out of memory. */

/* Sets head->line and head->fields, which point into the returned memory. */
void *idem_web_copy_head(const char *method, const char *target, struct idem_fields fields,
                         struct idem_head *head);

/*
 * Builds the response to send from a reply.  "own" is the handler's response, which is used if reply->type is
 * IDEM_REPLY_RELEASE.
 */
struct idem_web_answer *idem_web_copy_answer(const struct idem_reply *reply,
                                             const struct idem_recording *own);

/* ---- unrouted.c ---- */

/*
 * Logs the warning "route-missing" if a request without a route has a key.  This function may overwrite
 * "path", which is the decoded path.
 */
void idem_web_note_unrouted(struct idem_web *web, const char *method, char *path, struct idem_fields fields);

/* ---- call.c ---- */

/* Receives the replies of the driver (../host/driver.h), as the reply() callback of every route. */
void idem_web_take_reply(struct idem_exchange *exchange, const struct idem_reply *reply);

#endif
