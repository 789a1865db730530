/*
 * The rules for a route that receives events, which is one whose namespace includes the body.  A sender
 * cannot correct an event, and repeats a refused one for days.
 */
#ifndef IDEM_HTTP_EVENTS_H
#define IDEM_HTTP_EVENTS_H

#include "rules.h"

/* A sender delivers its event again after this status or a higher one, so no transaction may record those. */
#define IDEM_HTTP_EVENT_FAILS_FROM 300

/* Switches off what would refuse an event, or would record its failure. */
void idem_http_adapt_to_events(struct idem_settings *settings);

/* Tells whether any text is a key.  A request whose id is still unusable then counts as one without a key. */
bool idem_http_takes_any_id(const struct idem_http_rules *rules);

/* Works as idem_key_from_parts(), but follows idem_http_takes_any_id().  Any route may use it. */
int idem_http_make_key(const struct idem_http_rules *rules, const struct idem_bytes *parts, size_t count,
                       bool last_is_field, struct idem_key *ret_key, char *why, size_t cap) IDEM_MUST_CHECK;

/* Tells whether a sender whose scope is this Authorization will probably have another in a redelivery. */
bool idem_http_sender_may_change(const struct idem_http_rules *rules, struct idem_bytes authorization,
                                 unsigned status);

#endif
