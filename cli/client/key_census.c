/* Which encryption keys the records of a store need, for idem verify and idem doctor. */
#include "client/key_census.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "io/message.h"
#include "stores/encryption/cipher.h"

/* The counter of an encryption key. */
static uint64_t *
counter_of(struct key_census *census, const char *name)
{
	for (size_t i = 0; i < census->count; i++)
		if (memcmp(census->uses[i].name, name, IDEM_KEY_NAME_LEN) == 0)
			return &census->uses[i].responses;
	if (census->count == sizeof census->uses / sizeof *census->uses)
		return &census->other;
	memcpy(census->uses[census->count].name, name, IDEM_KEY_NAME_LEN);
	return &census->uses[census->count++].responses;
}

const struct keyring_key *
key_census_key(const struct key_census *census, const struct key_use *use)
{
	return census->raw.keyring != NULL ? idem_keyring_find(census->raw.keyring, use->name) : NULL;
}

bool
key_census_begin(struct key_census *census, const struct client *client)
{
	*census = (struct key_census){.raw = *client};
	census->raw.store = idem_store_unwrap(client->store);
	if (client->keyring == NULL)
		return true;
	/* Keys that no response uses are listed too. */
	for (size_t i = 0; i < client->keyring->count; i++)
		(void)counter_of(census, client->keyring->keys[i].name);
	if (idem_cipher_new(client->keyring, &census->cipher) == IDEM_OK)
		return true;
	return out_of_memory();
}

void
key_census_end(struct key_census *census)
{
	idem_cipher_free(census->cipher);
}

int
key_census_add(struct key_census *census, const struct idem_id *id, const struct idem_cell *cell)
{
	const char *name = idem_payload_key_name(cell->payload);
	struct idem_response response;
	void *record;
	size_t len;
	int rc;

	if (name == NULL) {
		census->plain++;
		return idem_response_decode(cell->payload, &response);
	}
	++*counter_of(census, name);
	if (census->cipher == NULL)
		return IDEM_E_ENCRYPTED;
	rc = idem_cipher_decrypt(census->cipher, id, cell, &record, &len);
	if (rc != IDEM_OK)
		return rc;
	rc = idem_response_decode((struct idem_bytes){record, len}, &response);
	free(record);
	return rc;
}

void
key_census_print(const struct key_census *census)
{
	for (const struct key_use *use = census->uses; use < census->uses + census->count; use++) {
		const struct keyring_key *key = key_census_key(census, use);

		(void)printf("%" PRIu64 " responses are encrypted with key %s", use->responses, use->name);
		if (key != NULL)
			(void)printf(", line %u of key_file\n", key->line);
		else
			(void)puts(", which is missing: give a key_file that has it");
	}
	if (census->other > 0)
		(void)printf("%" PRIu64 " responses are encrypted with other keys that are missing\n",
		             census->other);
	if (census->count > 0)
		(void)printf("%" PRIu64 " responses are not encrypted\n", census->plain);
}
