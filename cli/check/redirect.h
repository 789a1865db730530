/* Tells a redirect to a form's result from one to a login or an error page, without following it. */
#ifndef IDEM_CLI_CHECK_REDIRECT_H
#define IDEM_CLI_CHECK_REDIRECT_H

#include "check/compare.h"

/* A guess from the Location, which a count may overrule.  url: that of the request. */
enum detour redirect_detour(const struct baseline *baseline, const char *url, const struct reply *reply);

#endif
