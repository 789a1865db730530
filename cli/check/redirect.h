/* Tells a redirect to a form's result from one to a login or an error page, without following it. */
#ifndef IDEM_CLI_CHECK_REDIRECT_H
#define IDEM_CLI_CHECK_REDIRECT_H

#include "check/compare.h"

/*
 * Guesses from the Location header, and from url, the request's URL.  The calling code may overrule the guess
 * with the result of --count.
 */
enum detour redirect_detour(const struct baseline *baseline, const char *url, const struct reply *reply);

#endif
