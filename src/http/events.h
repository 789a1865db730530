/*
 * The rules for a route that receives events, such as webhooks.  A route is of this kind if its setting
 * "namespace" includes the request body.  A sender cannot correct an event, and repeats a refused event for
 * days.
 */
#ifndef IDEM_HTTP_EVENTS_H
#define IDEM_HTTP_EVENTS_H

#include "rules.h"

/*
 * A webhook's sender repeats its event after a response with this status or a higher one.  So a backend's
 * transaction must not record such a response.
 */
#define IDEM_HTTP_EVENT_FAILS_FROM 300

/* Switches off the settings that would refuse an event, or would record a failed delivery. */
void idem_http_adapt_to_events(struct idem_settings *settings);

/*
 * Tells whether the route accepts any text as an event's id.  If so, an event without a usable id counts as a
 * request without a key.
 */
bool idem_http_takes_any_id(const struct idem_http_rules *rules);

/*
 * Works like idem_key_from_parts().  But if idem_http_takes_any_id() is true, it also makes a key from a
 * single id that is not a valid key.  It can be called for any route.
 */
int idem_http_make_key(const struct idem_http_rules *rules, const struct idem_bytes *parts, size_t count,
                       bool last_is_field, struct idem_key *ret_key, char *why, size_t cap) IDEM_MUST_CHECK;

/*
 * Tells whether deliveries with different JWTs of one sender share a cell (pin.c).  That is so only where
 * every 4xx is retryable, as in the contracts for webhooks.  Elsewhere a namespace can have the body of an
 * ordinary request, which a stranger could guess and send with a forged JWT.
 */
bool idem_http_joins_senders(const struct idem_http_rules *rules);

/*
 * Tells whether an event's sender will probably use a different Authorization value when it repeats the
 * event, and Idem may not recognize that sender.  The event would then run again.
 */
bool idem_http_sender_may_change(const struct idem_http_rules *rules, struct idem_bytes authorization,
                                 unsigned status);

#endif
