/*
 * idem/web.h - Idem's routes and rules for HTTP, for any server whose threads may block.
 *
 * Open a store (idem/call.h), and call idem_web_new() and idem_web_route().  Then, for each request, after
 * your login and your checks of permissions, and before you read its body:
 *
 *   if (idem_web_call_new(web, method, target, fields, count, &call) != IDEM_OK)
 *           ...answer 500, and return...
 *   if (call == NULL)
 *           ...serve it as you would without Idem, and return...
 *   ...read the body, but stop once it is longer than idem_web_max_body(call)...
 *   answer = idem_web_begin(call, user, body);
 *   if (answer == NULL)
 *           answer = idem_web_finish(call, ...the response of your handler...);
 *   ...send the answer...
 *   idem_web_call_free(call);
 *
 * Ownership.  Every text, field and body that you pass may be freed as soon as the function has returned.
 * What a call returns is valid until idem_web_call_free().
 *
 * Threads.  Set a web up from one thread, before its first call.  Then any number of threads may use it.  A
 * call belongs to one thread at a time.  A duplicate holds its thread for up to the setting "wait", which is
 * one second.  With 0, it gets 409 at once.
 *
 * Processes.  Call idem_open() after fork().  With its parent's store, a child refuses guarded requests (503)
 * and reports that.  It cannot finish its parent's calls, and freeing them does nothing.
 *
 * Stopping.  Stop your server, and join its threads.  Then call idem_web_free() and idem_close().
 *
 * Limits.  A guarded response cannot be a stream, and has no trailers.  This header cannot ask your database
 * about a key in doubt, or record a response in your transaction: idem/call.h can.  For an event loop, use
 * idem/guard.h.
 */
#ifndef IDEM_WEB_H
#define IDEM_WEB_H

#include <idem/call.h>

#ifdef __cplusplus
extern "C" {
#endif

/* ---- at the start and the end ---- */

/* A web joins an open store and a server's routes. */
struct idem_web;

/*
 * Makes a web.  Pass NULL as defaults; "0.5" means the same.  idem must outlive the web, and its
 * options are the defaults of ttl, lease and in-doubt.
 *
 * This and the next two return IDEM_OK; or IDEM_E_INVALID or IDEM_E_NOMEM: nothing has changed, and why (cap
 * bytes, NUL included) says what is wrong.
 */
IDEM_API int idem_web_new(struct idem *idem, const char *defaults, struct idem_web **ret_web, char *why,
                          size_t cap) IDEM_MUST_CHECK;

/*
 * Changes a setting of all routes, such as "max-body" to "20m".  Call it before the first idem_web_route().
 * A name may have "_" instead of "-".  The manual's list of settings explains them:
 *
 *   keys              required, key-header, fingerprint-body
 *   callers           anonymous, new-credential, random-keys, other-host
 *   times             ttl, lease, wait, retry-after
 *   sizes             max-body, max-response
 *   failures          in-doubt, store-error
 *   responses         conflict-status, docs-url, hide-headers, session-cookies
 *   operators         labels, request-ids, doubt-caller, local-store, silence
 *
 * hide-headers and silence take a list, with spaces between its words.  Unless labels is "off", the store has
 * each request's key, method and path in clear, for "idem list".
 */
IDEM_API int idem_web_set(struct idem_web *web, const char *name, const char *value, char *why,
                          size_t cap) IDEM_MUST_CHECK;

/*
 * Adds a route, which is written as in idem.conf: its methods, its path, and then either "off" or settings.
 *
 *   POST,PUT /users/{id}/refunds ttl=7d
 *   POST /login off
 *   POST /hooks contract=stripe-webhooks
 *
 * In a path, {name} or :name matches one segment, and a star as the last segment matches all the rest.  The
 * most specific route wins.  A request that matches no route is not guarded.  If it is a POST, PUT, PATCH or
 * DELETE with a key, the note route-missing names its path, even if your server then answers with a 4xx.
 *
 * A route takes the settings above, except hide-headers and local-store.  It also takes repeatable,
 * caller=shared, contract, event-id, key, window and ignore.  A contract must be one for webhooks, "draft",
 * or "checkout", which needs the place of the cart's id: key=$cookie_cart, form=NAME, body=/POINTER or $uri.
 *
 * ignore='/sent_at /trace/id' lets a retry change those JSON members or form fields, in a body of up to 1 MB.
 * The route then compares bodies as JSON.
 *
 * On Kubernetes, Heroku and similar platforms it refuses a memory store, unless local-store is "allow".
 */
IDEM_API int idem_web_route(struct idem_web *web, const char *line, char *why, size_t cap) IDEM_MUST_CHECK;

/*
 * Sends warnings to report() instead of stderr.  It runs on your own threads, several at once, inside the
 * functions below.  It may block, but must not throw.  If the store's handle has no report() of its own, the
 * store's messages come here, too.
 */
IDEM_API void idem_web_set_report(struct idem_web *web, void (*report)(void *data, const char *sentence),
                                  void *data);

/* Frees a web, after all its calls.  NULL is allowed. */
IDEM_API void idem_web_free(struct idem_web *web);

/* ---- for each request ---- */

/* One request on a guarded route. */
struct idem_web_call;

/*
 * What to send: the handler's response, a replay, or an error.  Only Idem makes one, so later versions may
 * add members at its end.  Each name, each value and the body have a NUL after them.
 */
struct idem_web_answer {
	unsigned status;                 /* from 200 to 999 */
	const struct idem_field *fields; /* without Content-Length, which your server adds */
	size_t field_count;              /* a name can come several times */
	struct idem_bytes body;          /* it may be empty */
};

/*
 * Looks at a request's head, without asking the store.  target is as it was sent: not decoded, and with its
 * query.  Pass all fields, repeated ones too.
 *
 * IDEM_OK: *ret_call is NULL if the request is not guarded, so its body and its response may be streams.
 * IDEM_E_NOMEM, or IDEM_E_INVALID (no route guards anything, which is reported): do not run the handler.
 */
IDEM_API int idem_web_call_new(struct idem_web *web, const char *method, const char *target,
                               const struct idem_field *fields, size_t field_count,
                               struct idem_web_call **ret_call) IDEM_MUST_CHECK;

/* Returns the route's max-body.  idem_web_begin() answers 413 if the body or its Content-Length is longer. */
IDEM_API size_t idem_web_max_body(const struct idem_web_call *call);

/*
 * Claims the key, and blocks meanwhile.  Returns the answer, or NULL if the handler must run.  Call it once.
 * Without memory, the answer is an empty 500.
 *
 * user is an id that your login has checked, and never a value that the client can choose.  With NULL, the
 * caller is the field Authorization.  With "", there is none (400 scope-missing).  Webhooks and caller=shared
 * ignore it.
 *
 * body is the whole body.  If the client has not sent it all, only free the call.  A body that is shorter
 * than its Content-Length is refused (500) and reported, because different requests would look the same.  So
 * is a missing multipart body.  If your server keeps only the parts of an upload, pass each of their names
 * and contents with its length, and leave Content-Length out of the fields.
 */
IDEM_API const struct idem_web_answer *idem_web_begin(struct idem_web_call *call, const char *user,
                                                      struct idem_bytes body) IDEM_MUST_CHECK;

/*
 * Returns the id of the operation, once the handler must run: 64 hexadecimal digits, the same for all
 * requests with this key and this caller.  "idem get" takes it.  Otherwise it is "", also if the handler runs
 * unguarded after all, as with store-error=pass.
 */
IDEM_API const char *idem_web_id(const struct idem_web_call *call);

/*
 * Records the handler's whole response, and blocks meanwhile.  Returns the answer, which is never NULL.  Call
 * it once, after idem_web_begin() has returned NULL.
 *
 * If the handler has failed without a response, pass the status 0, which leaves the key in doubt.  So does
 * any status below 200 or above 999.  The field Idempotency-Outcome is not sent: it says what became of the
 * request, whatever the status (idem/judge.h).  A field that HTTP does not allow is left out and reported.
 */
IDEM_API const struct idem_web_answer *idem_web_finish(struct idem_web_call *call, unsigned status,
                                                       const struct idem_field *fields, size_t field_count,
                                                       struct idem_bytes body) IDEM_MUST_CHECK;

/*
 * Frees a call.  NULL is allowed.  If idem_web_finish() is due, as after an exception, this blocks and leaves
 * the key in doubt.
 */
IDEM_API void idem_web_call_free(struct idem_web_call *call);

#ifdef __cplusplus
}
#endif

#endif
