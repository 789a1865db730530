/* An answer of the admin API. */
#ifndef IDEM_ADMIN_ANSWER_H
#define IDEM_ADMIN_ANSWER_H

#include <stdbool.h>

#include <jansson.h>

/* The owner of this struct frees the body.  The body is NULL only for status 204, or if memory ran out. */
struct idem_admin_answer {
	unsigned status;
	json_t *body;
	const char *allow; /* the Allow header of a 405 */
};

/* Makes the answer a problem of RFC 9457, and returns false. */
bool idem_admin_refuse(struct idem_admin_answer *answer, unsigned status, const char *code,
                       const char *format, ...) __attribute__((format(printf, 4, 5)));

/* Calls idem_admin_refuse() for a library error.  The answer says that nothing was changed. */
bool idem_admin_fail(struct idem_admin_answer *answer, int error);

#define IDEM_ADMIN_INVALID(answer, ...) idem_admin_refuse(answer, 400, "invalid", __VA_ARGS__)

#endif
