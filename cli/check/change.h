/* Derives a second body from the first. */
#ifndef IDEM_CLI_CHECK_CHANGE_H
#define IDEM_CLI_CHECK_CHANGE_H

#include "check/request.h"

/*
 * Changes one value of the body, other than the key, and returns a description of the change.  Returns NULL
 * if no value is safe to change.
 */
const char *change_body(struct request *request, struct place key_place);

#endif
