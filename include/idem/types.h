/*
 * idem/types.h - the types and conventions that all headers share.
 *
 * Results.  A function that can fail returns an int: IDEM_OK, a negative enum idem_status, or IDEM_PENDING if
 * its description says so.  A verdict about a request, such as a replay or a mismatch, is not an error, and
 * is returned separately.
 *
 * Units.  Durations are in milliseconds, and their names end in _ms.  Sizes and lengths are in bytes.
 */
#ifndef IDEM_TYPES_H
#define IDEM_TYPES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define IDEM_API __attribute__((visibility("default")))
#define IDEM_MUST_CHECK __attribute__((warn_unused_result))

/* A view of bytes that does not own them.  They may contain NUL, and need not end in one. */
struct idem_bytes {
	const void *data; /* not read if len is 0 */
	size_t len;       /* in bytes */
};

/* The result of a function that can fail.  idem_strerror() describes each. */
enum idem_status {
	IDEM_OK = 0,             /* success */
	IDEM_PENDING = 1,        /* not an error: the operation has not finished yet */
	IDEM_E_NOMEM = -1,       /* the process is out of memory; nothing was done */
	IDEM_E_INVALID = -2,     /* an argument is invalid, or the call is not allowed now */
	IDEM_E_FULL = -3,        /* the store is full, or the payload too long; nothing was written */
	IDEM_E_UNAVAILABLE = -4, /* the store cannot be reached or used; nothing was written */
	IDEM_E_INDOUBT = -5,     /* the write may or may not have been applied */
	IDEM_E_CORRUPT = -6,     /* the data is damaged, or was not written by Idem */
	IDEM_E_VERSION = -7,     /* the data or a plugin belongs to another version of Idem */
	IDEM_E_RANDOM = -8,      /* the system gave no random bytes */
	IDEM_E_SYSTEM = -9,      /* a system call failed; errno says why */
	IDEM_E_LOST = -10,       /* the claim was lost or is finished; nothing was written */
	IDEM_E_FORKED = -11,     /* the handle was opened before fork(); nothing was done */
	IDEM_E_ENCRYPTED = -12,  /* not possible with encrypted records; nothing was done */
	IDEM_E_ROUTED = -13,     /* only a gateway may replay this record: see idem_response_has_route() */
};

/*
 * Returns a static English phrase for a status, in lower case and without a full stop.  Never returns NULL,
 * even for an unknown number.  Any thread.
 */
IDEM_API const char *idem_strerror(int status);

#ifdef __cplusplus
}
#endif

#endif
