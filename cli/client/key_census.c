/* Which encryption keys the records of a store need, for idem verify and idem doctor. */
#include "client/key_census.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "io/message.h"
#include "stores/encryption/cipher.h"

/* idem doctor reads at most so many responses, from so many pages of a scan. */
#define SAMPLE_MAX 64
#define SAMPLE_PAGES 16

/* ---- counting ---- */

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

/* NULL: the key file lacks it. */
static const struct keyring_key *
key_of(const struct key_census *census, const struct key_use *use)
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
	say("out of memory");
	return false;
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
		const struct keyring_key *key = key_of(census, use);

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

/* ---- idem doctor ---- */

struct sample {
	struct idem_id ids[SAMPLE_MAX];
	size_t count;
};

static bool
pick(void *data, const struct idem_id *id, const struct idem_cell *cell)
{
	struct sample *sample = data;

	if (cell->state == IDEM_STORED)
		sample->ids[sample->count++] = *id;
	return sample->count < SAMPLE_MAX;
}

/* IDEM_OK, or the first error other than a missing key. */
static int
count_sample(struct key_census *census)
{
	struct sample sample = {0};
	struct client_walk walk = {.found = pick, .data = &sample};
	int rc = IDEM_OK;

	for (unsigned page = 0; rc == IDEM_OK && page < SAMPLE_PAGES && !client_walk_is_over(&walk); page++)
		rc = client_walk_on(&census->raw, &walk);
	for (size_t i = 0; rc == IDEM_OK && i < sample.count; i++) {
		struct idem_io io;

		rc = client_look(&census->raw, &sample.ids[i], true, &io);
		if (rc == IDEM_OK && idem_payload_key_name(io.seen.payload) != NULL &&
		    io.seen.state == IDEM_STORED)
			rc = key_census_add(census, &io.id, &io.seen);
		if (rc == IDEM_E_ENCRYPTED)
			rc = IDEM_OK;
		client_forget(&census->raw, &io);
	}
	return rc;
}

void
doctor_keyring(struct findings *findings, const struct idem_keyring *keyring)
{
	if (keyring == NULL)
		return;
	if (keyring->decrypt_only)
		found_warning(findings, "remove that line when every gateway has the file",
		              "new records are not encrypted: key_file says decrypt-only");
	else
		found_ok(findings, "new records are encrypted with key %s, the first of %zu; labels are %s",
		         keyring->keys[0].name, keyring->count,
		         keyring->encrypt_labels ? "encrypted" : "readable");
	if (keyring->world_readable)
		found_warning(findings, "chmod 600 it", "the mode of key_file lets every user read it");
}

void
doctor_encryption(struct findings *findings, struct client *client)
{
	struct key_census census;
	int rc = key_census_begin(&census, client) ? count_sample(&census) : IDEM_E_NOMEM;

	doctor_keyring(findings, client->keyring);
	if (rc != IDEM_OK && client->keyring != NULL)
		found_problem(findings, "idem verify reads them all",
		              "a sample of the responses cannot be decrypted: %s", idem_strerror(rc));
	for (const struct key_use *use = census.uses; use < census.uses + census.count; use++)
		if (key_of(&census, use) == NULL)
			found_problem(findings,
			              "give a key_file that has it, or their retries get response-not-kept",
			              "responses are encrypted with key %s, which is missing", use->name);
	key_census_end(&census);
}
