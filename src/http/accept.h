/* Chooses between a page and JSON, by the request's header Accept.  This header is not installed. */
#ifndef IDEM_HTTP_ACCEPT_H
#define IDEM_HTTP_ACCEPT_H

#include "rules.h"

/* Returns the quality, from 0 to 1000, of the most specific range in Accept that matches the media type. */
unsigned idem_http_find_quality(struct idem_fields request, struct idem_bytes media_type);

/* Tells whether the client would rather show a page than read JSON, as a browser that submits a form. */
bool idem_http_wants_page(struct idem_fields request);

#endif
