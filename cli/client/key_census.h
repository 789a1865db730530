/* Which encryption keys the records of a store need, for idem verify and idem doctor. */
#ifndef IDEM_CLI_KEY_CENSUS_H
#define IDEM_CLI_KEY_CENSUS_H

#include "client/client.h"

/* Counts responses by their encryption key. */
struct key_census {
	struct client raw;          /* the same store, without decryption; not to be closed */
	struct idem_cipher *cipher; /* NULL: there is no key file */
	struct key_use {
		char name[IDEM_KEY_NAME_LEN + 1];
		uint64_t responses;
	} uses[2 * IDEM_KEYRING_MAX];
	size_t count;
	uint64_t plain, other; /* not encrypted; encrypted with a key that has no room in uses */
};

/* False: out of memory, which was said. */
bool key_census_begin(struct key_census *census, const struct client *client);
void key_census_end(struct key_census *census);

/*
 * Counts and checks a response that was read from census->raw.  IDEM_OK; IDEM_E_ENCRYPTED: its key is
 * missing; IDEM_E_CORRUPT; IDEM_E_VERSION; IDEM_E_NOMEM.
 */
int key_census_add(struct key_census *census, const struct idem_id *id, const struct idem_cell *cell);

/* A line for each encryption key; nothing if the store has no key file and no encrypted response. */
void key_census_print(const struct key_census *census);

/* NULL: the key file lacks it. */
const struct keyring_key *key_census_key(const struct key_census *census, const struct key_use *use);

#endif
