/*
 * The placeholder {{unique}}: ten digits that are new for each operation.  Outside the exchange itself,
 * requests and responses hold one fixed number in its place.  So JSON is valid even if the placeholder has no
 * quotes, and a response that only echoes the value is not mistaken for a replay.
 */
#ifndef IDEM_CLI_CHECK_UNIQUE_H
#define IDEM_CLI_CHECK_UNIQUE_H

#include "check/http.h"

#define UNIQUE "{{unique}}"

/* Puts the fixed number in place of each placeholder.  False: there is none. */
bool unique_prepare(struct request *request, struct text *other_body);
/* Puts the placeholder back, for printing. */
const char *unique_shown(const char *text);

/* Gives a prepared request the value that belongs to this name of an operation. */
void unique_fill(struct request *request, const char *operation);
/* Puts the fixed number wherever the reply echoes that value. */
void unique_remove(struct reply *reply, const char *operation);

#endif
