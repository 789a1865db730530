/* Guesses which member of a JSON body holds an idempotency key. */
#ifndef IDEM_FORMATS_KEY_MEMBER_H
#define IDEM_FORMATS_KEY_MEMBER_H

#include <idem/types.h>

#define IDEM_KEY_MEMBER_SIZE 80

/*
 * Writes the JSON Pointer of a string with a name such as "idempotencyKey".  The pointer consists of letters,
 * digits and "/_-", so it is safe to print.  Returns false if there is none, or if memory runs out.
 */
bool idem_find_key_member(struct idem_bytes body, char ret_pointer[IDEM_KEY_MEMBER_SIZE]);

#endif
