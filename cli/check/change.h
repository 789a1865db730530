/* Derives a second body from the first. */
#ifndef IDEM_CLI_CHECK_CHANGE_H
#define IDEM_CLI_CHECK_CHANGE_H

#include "check/request.h"

/* Changes one value of the body, other than the key, and says which.  NULL: none is safe to change. */
const char *change_body(struct request *request, struct place key_place);

#endif
