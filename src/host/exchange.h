/* Declarations that the driver's source files share.  Each file uses only the files listed before it. */
#ifndef IDEM_HOST_EXCHANGE_H
#define IDEM_HOST_EXCHANGE_H

#include "../engine/clues.h"
#include "../http/fields.h"
#include "contract_state.h"

/* ---- warn.c ---- */

/* Sends a warning, even if it was sent before, unless the route silences it. */
void idem_exchange_send_warning(struct idem_exchange *exchange, enum idem_warning warning,
                                struct idem_bytes subject, struct idem_bytes detail, bool is_repeat);

/* These give the detectors the facts of each step. */
void idem_exchange_watch_key(struct idem_exchange *exchange);
void idem_exchange_watch_missing_key(struct idem_exchange *exchange); /* before the refusal is sent */
void idem_exchange_watch_changes(struct idem_exchange *exchange);
void idem_exchange_watch_duplicate(struct idem_exchange *exchange);
void idem_exchange_watch_response(struct idem_exchange *exchange, const struct idem_recording *recording);
void idem_exchange_watch_commit(struct idem_exchange *exchange);
void idem_exchange_watch_answer(struct idem_exchange *exchange, enum idem_judgement outcome,
                                struct idem_bytes body);
void idem_exchange_watch_replay(struct idem_exchange *exchange, unsigned status);
void idem_exchange_watch_store(struct idem_exchange *exchange);
void idem_exchange_count_record(const struct idem_exchange *exchange, struct idem_bytes record);

/* ---- reply.c ---- */

/* text may be NULL. */
void idem_reply_step(struct idem_exchange *exchange, enum idem_reply_type type, const char *text);
void idem_reply_problem(struct idem_exchange *exchange, enum idem_reply_type type,
                        struct idem_problem problem);

/* Lets a request pass unguarded, because the route's contract has found nothing in it to guard. */
void idem_reply_keyless(struct idem_exchange *exchange);

/*
 * Sends the host the exchange's last reply.  "step" is IDEM_HTTP_ANSWER, _SEND_RECORD, _SEND_RESPONSE, _PASS
 * or _FAIL.  "problem" is used only for IDEM_HTTP_ANSWER.
 */
void idem_reply_last(struct idem_exchange *exchange, enum idem_http_step step,
                     const struct idem_problem *problem);

/* ---- record.c ---- */

/*
 * Fills in exchange->evidence from a response, and encodes its record with and without the body.  The records
 * are missing if there is no response, or if allocation fails.
 */
void idem_exchange_read_response(struct idem_exchange *exchange, const struct idem_recording *recording);

/*
 * Takes exchange->with_body if it is still set, or else exchange->without_body.  The caller then owns the
 * record.
 */
struct idem_encoded idem_exchange_take_record(struct idem_exchange *exchange);

/* Drops the evidence and the records. */
void idem_exchange_forget_response(struct idem_exchange *exchange);

/* ---- job.c ---- */

void idem_job_complete_head(struct idem_head *head);
bool idem_job_has_transaction(const struct idem_route *route);

/* Tells whether a job that uses a transaction may run again, although its key is in doubt. */
bool idem_job_may_take_over(const struct idem_exchange *exchange);

/* ---- ask.c ---- */

/* Tells whether the route's ask() answers like a gateway's lookup, which can have IDEM_STATUS_FIELD. */
static inline bool
idem_route_asks_like_gateway(const struct idem_route *route)
{
	return route->settings.host == IDEM_HOST_NODE;
}

/*
 * Judges the answer of ask(), and encodes it as a record.  If the answer names the original status in
 * IDEM_STATUS_FIELD, answer->status may be changed to that status.
 */
enum idem_http_found idem_exchange_judge_answer(struct idem_exchange *exchange,
                                                struct idem_recording *answer);

/* ---- clues.c ---- */

/* The result points into the exchange. */
struct idem_clues idem_exchange_find_clues(const struct idem_exchange *exchange);

/* ---- scope.c ---- */

/*
 * Decides how far a scope is trusted.  If the scope is the request's credential, scope->bytes is set to the
 * bytes that a gateway would see.
 */
struct idem_caller idem_scope_judge(const struct idem_route *route, const struct idem_head *head,
                                    struct idem_scope *scope);

/* Tells how well the scope identifies the sender of a form.  Call idem_scope_judge() first. */
enum idem_http_named idem_scope_find_named(const struct idem_route *route, const struct idem_head *head);

/* ---- request.c ---- */

/* Describes the key that the program has computed, or else the header that the setting key_header names. */
void idem_exchange_read_own_key(const struct idem_exchange *exchange, struct idem_key_reading *reading);

/*
 * Tells whether the request is guarded, with the key that was found or as a double submit without one.
 * Otherwise it sends the exchange's last reply.
 */
bool idem_exchange_admit(struct idem_exchange *exchange, const struct idem_key_search *search,
                         enum idem_key_finding finding);

/*
 * These two functions send no reply.  They return false if memory is short, or if "summary" has the wrong
 * size.
 */
bool idem_exchange_open_body(const struct idem_exchange *exchange, struct idem_body **body);
bool idem_exchange_take_summary(struct idem_exchange *exchange, struct idem_bytes summary);

/*
 * Call these once the key is known and the body is complete.  If one returns false, it has sent the
 * exchange's last reply.  "whole" is the body, or any shorter text if the body was summarized.
 */
bool idem_exchange_make_ids(struct idem_exchange *exchange);
bool idem_exchange_make_fingerprints(struct idem_exchange *exchange, struct idem_bytes whole);

#endif
