/*
 * The placeholder {{unique}}: ten digits that are new for each operation.  The real value appears only on the
 * wire; in memory, requests and responses hold one fixed number instead.  So JSON is valid even if the
 * placeholder has no quotes, and a response that only echoes the value is not mistaken for a replay.
 */
#ifndef IDEM_CLI_CHECK_UNIQUE_H
#define IDEM_CLI_CHECK_UNIQUE_H

#include "check/http.h"

#define UNIQUE "{{unique}}"

/* Replaces each {{unique}} with one fixed number.  Returns false if there is no {{unique}}. */
bool unique_prepare(struct request *request, struct text *other_body);
/* Puts the placeholder back, for printing. */
const char *unique_shown(const char *text);

/* Replaces the fixed number from unique_prepare() with the named operation's value. */
void unique_fill(struct request *request, const char *operation);
/* Puts the fixed number back wherever the reply echoes the operation's value. */
void unique_remove(struct reply *reply, const char *operation);

#endif
