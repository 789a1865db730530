/* Builds a key from the text or the parts that an operator has given. */
#ifndef IDEM_ADMIN_NAME_H
#define IDEM_ADMIN_NAME_H

#include <idem/key.h>

struct idem_key_name {
	const char *text; /* as a client sends it or a log shows it; ignored if there are parts */
	struct idem_bytes parts[IDEM_KEY_PARTS_MAX];
	size_t part_count;
	bool nocase; /* the gateway has "idempotency_key_format uuid nocase" */
};

/* Returns IDEM_OK, or IDEM_E_INVALID or IDEM_E_NOMEM with a sentence in why. */
int idem_key_from_name(const struct idem_key_name *name, struct idem_key *ret_key, char *why,
                       size_t cap) IDEM_MUST_CHECK;

#endif
