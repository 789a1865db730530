/*
 * Guesses whether a redirect leads to a form's result, a login page or an error page, without following it.
 */
#ifndef IDEM_CLI_CHECK_REDIRECT_H
#define IDEM_CLI_CHECK_REDIRECT_H

#include "check/compare.h"

/*
 * Guesses where a redirect leads, from its Location header and the request's URL.  The calling code may
 * overrule the guess with the result of --count.
 */
enum detour redirect_detour(const struct baseline *baseline, const char *url, const struct reply *reply);

#endif
