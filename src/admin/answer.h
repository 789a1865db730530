/* An answer of the admin API. */
#ifndef IDEM_ADMIN_ANSWER_H
#define IDEM_ADMIN_ANSWER_H

#include <stdbool.h>

#include <jansson.h>

/* The holder frees the body.  Only 204 has none, unless memory was short. */
struct idem_admin_answer {
	unsigned status;
	json_t *body;
	const char *allow; /* the methods, with 405 */
};

/* Makes the answer a problem of RFC 9457, and returns false. */
bool idem_admin_refuse(struct idem_admin_answer *answer, unsigned status, const char *code,
                       const char *format, ...) __attribute__((format(printf, 4, 5)));

/* The same for an error of the library, after which nothing is changed. */
bool idem_admin_fail(struct idem_admin_answer *answer, int error);

#define IDEM_ADMIN_INVALID(answer, ...) idem_admin_refuse(answer, 400, "invalid", __VA_ARGS__)

#endif
