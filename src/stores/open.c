/* A store by its URI. */
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <idem/lmdb.h>
#include <idem/open.h>
#include <idem/postgres.h>
#include <idem/redis.h>

#include "address.h"
#include "options.h"

/* ---- LMDB ---- */

#define PATH_MAX_LEN 4095

bool
idem_size_parse(const char *text, size_t len, size_t *ret_size)
{
	static const char units[] = "kmgtKMGT";
	static const unsigned shifts[] = {10, 20, 30, 40, 10, 20, 30, 40};
	unsigned shift = 0;
	size_t size = 0;
	const char *unit = len > 0 && text[len - 1] != '\0' ? strchr(units, text[len - 1]) : NULL;

	if (unit != NULL) {
		shift = shifts[unit - units];
		len--;
	}
	if (len == 0)
		return false;
	for (size_t i = 0; i < len; i++) {
		size_t digit = (size_t)(unsigned char)text[i] - '0';

		if (digit > 9 || size > (SIZE_MAX - digit) / 10)
			return false;
		size = size * 10 + digit;
	}
	if (size > (uint64_t)SIZE_MAX >> shift)
		return false;
	*ret_size = (size_t)((uint64_t)size << shift);
	return true;
}

static bool
sync_parse(const char *text, size_t len, enum idem_lmdb_sync *ret_sync)
{
	static const struct {
		const char *name;
		enum idem_lmdb_sync sync;
	} known[] = {{"full", IDEM_LMDB_SYNC_FULL},
	             {"completion", IDEM_LMDB_SYNC_COMPLETION},
	             {"process", IDEM_LMDB_SYNC_PROCESS}};

	for (size_t i = 0; i < sizeof known / sizeof *known; i++)
		if (strlen(known[i].name) == len && memcmp(known[i].name, text, len) == 0) {
			*ret_sync = known[i].sync;
			return true;
		}
	return false;
}

static bool
option_parse(const char *option, size_t len, struct idem_lmdb_options *lmdb)
{
	if (len > 5 && memcmp(option, "size=", 5) == 0)
		return idem_size_parse(option + 5, len - 5, &lmdb->size);
	if (len > 5 && memcmp(option, "sync=", 5) == 0)
		return sync_parse(option + 5, len - 5, &lmdb->sync);
	return false;
}

/* path: of PATH_MAX_LEN + 1 bytes. */
static int
read_lmdb(const char *rest, struct idem_lmdb_options *lmdb, char *path, char *why, size_t cap)
{
	size_t path_len = strcspn(rest, "?");
	const char *option = rest + path_len + (rest[path_len] == '?');
	char shown[ADDRESS_MAX];

	while (*option != '\0') {
		size_t len = strcspn(option, "&");

		if (!option_parse(option, len, lmdb)) {
			(void)snprintf(why, cap,
			               "\"%s\": invalid option; an LMDB store takes \"size=SIZE\", "
			               "\"key_file=FILE\" and \"sync=full|completion|process\"",
			               idem_address_public(option, len, shown));
			return IDEM_E_INVALID;
		}
		option += len + (option[len] == '&');
	}
	if (path_len == 0 || path_len > PATH_MAX_LEN) {
		(void)snprintf(why, cap, "lmdb: the directory is missing: write lmdb:/DIRECTORY");
		return IDEM_E_INVALID;
	}
	memcpy(path, rest, path_len);
	path[path_len] = '\0';
	lmdb->path = path;
	return IDEM_OK;
}

static int
check_lmdb(const struct idem_store_options *options, const char *rest, char *why, size_t cap)
{
	struct idem_lmdb_options lmdb = {0};
	char path[PATH_MAX_LEN + 1];

	(void)options;
	return read_lmdb(rest, &lmdb, path, why, cap);
}

static int
open_lmdb(const struct idem_store_options *options, const char *rest, struct idem_store **ret_store,
          char *why, size_t cap)
{
	struct idem_lmdb_options lmdb = {
		.loop = options->loop, .report = options->report, .report_data = options->report_data};
	char path[PATH_MAX_LEN + 1];
	int rc = read_lmdb(rest, &lmdb, path, why, cap);

	return rc == IDEM_OK ? idem_lmdb_open(&lmdb, ret_store, why, cap) : rc;
}

/* ---- servers ---- */

static int
check_redis(const struct idem_store_options *options, const char *rest, char *why, size_t cap)
{
	const struct idem_redis_options redis = {.uri = options->uri, .timeout_ms = options->timeout_ms};

	(void)rest;
	return idem_redis_check(&redis, why, cap);
}

static int
open_redis(const struct idem_store_options *options, const char *rest, struct idem_store **ret_store,
           char *why, size_t cap)
{
	const struct idem_redis_options redis = {.uri = options->uri,
	                                         .loop = options->loop,
	                                         .timeout_ms = options->timeout_ms,
	                                         .report = options->report,
	                                         .report_data = options->report_data};

	(void)rest;
	return idem_redis_open(&redis, ret_store, why, cap);
}

static int
check_postgres(const struct idem_store_options *options, const char *rest, char *why, size_t cap)
{
	const struct idem_postgres_options postgres = {.uri = options->uri,
	                                               .timeout_ms = options->timeout_ms};

	(void)rest;
	return idem_postgres_check(&postgres, why, cap);
}

static int
open_postgres(const struct idem_store_options *options, const char *rest, struct idem_store **ret_store,
              char *why, size_t cap)
{
	const struct idem_postgres_options postgres = {.uri = options->uri,
	                                               .loop = options->loop,
	                                               .timeout_ms = options->timeout_ms,
	                                               .report = options->report,
	                                               .report_data = options->report_data};

	(void)rest;
	return idem_postgres_open(&postgres, ret_store, why, cap);
}

struct kind {
	const char *begins;
	int (*check)(const struct idem_store_options *options, const char *rest, char *why, size_t cap);
	int (*open)(const struct idem_store_options *options, const char *rest, struct idem_store **ret_store,
	            char *why, size_t cap);
};

static const struct kind kinds[] = {
	{"lmdb:", check_lmdb, open_lmdb},
	{"redis", check_redis, open_redis}, /* with or without TLS, Sentinels or a cluster: it tells itself */
	{"valkey", check_redis, open_redis},
	{"unix:", check_redis, open_redis},
	{"postgres://", check_postgres, open_postgres},
	{"postgresql://", check_postgres, open_postgres},
};

/* NULL: there is none (why). */
static const struct kind *
kind_of(const char *uri, const char **ret_rest, char *why, size_t cap)
{
	const char *shown;

	for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
		size_t len = strlen(kinds[i].begins);

		if (strncmp(uri, kinds[i].begins, len) == 0) {
			*ret_rest = uri + len;
			return &kinds[i];
		}
	}
	shown = PUBLIC_ADDRESS(uri);
	(void)snprintf(why, cap,
	               "\"%.*s\": unknown URI scheme; use lmdb:/var/lib/idem, redis://HOST or "
	               "postgres://HOST/DATABASE",
	               (int)strcspn(shown, ":"), shown);
	return NULL;
}

/* ---- any of them ---- */

/* keyring: NULL if the store is not to be encrypted. */
static int
open_kind(const struct kind *kind, const struct idem_store_options *options, const char *rest,
          const struct idem_keyring *keyring, struct idem_store **ret_store, char *why, size_t cap)
{
	const struct idem_encryption_options encryption = {.keyring = keyring,
	                                                   .loop = options->loop,
	                                                   .report = options->report,
	                                                   .report_data = options->report_data};
	struct idem_store *store;
	int rc = kind->open(options, rest, &store, why, cap);

	if (rc == IDEM_OK && keyring != NULL)
		rc = idem_store_encrypt(&store, &encryption);
	if (rc == IDEM_OK)
		*ret_store = store;
	return rc;
}

/* ret_store: NULL to check alone. */
static int
check_or_open(const struct idem_store_options *options, struct idem_store **ret_store, char *why, size_t cap)
{
	struct idem_store_options own = *options;
	struct idem_keyring *keyring = NULL;
	const struct kind *kind;
	const char *rest;
	char *uri = strdup(options->uri);
	int rc;

	if (uri == NULL) {
		(void)snprintf(why, cap, "%s", idem_strerror(IDEM_E_NOMEM));
		return IDEM_E_NOMEM;
	}
	own.uri = uri;
	rc = idem_take_timeout(uri, &own.timeout_ms, why, cap);
	kind = rc == IDEM_OK ? kind_of(uri, &rest, why, cap) : NULL;
	rc = kind != NULL ? idem_take_keyring(uri, &keyring, why, cap) : IDEM_E_INVALID;
	if (rc == IDEM_OK)
		rc = ret_store == NULL ? kind->check(&own, rest, why, cap)
		                       : open_kind(kind, &own, rest, keyring, ret_store, why, cap);
	idem_keyring_free(keyring);
	free(uri);
	return rc;
}

int
idem_store_check(const struct idem_store_options *options, char *why, size_t cap)
{
	if (cap > 0)
		why[0] = '\0';
	if (options->uri == NULL) {
		(void)snprintf(why, cap, "a store needs a URI");
		return IDEM_E_INVALID;
	}
	return check_or_open(options, NULL, why, cap);
}

int
idem_store_open(const struct idem_store_options *options, struct idem_store **ret_store, char *why,
                size_t cap)
{
	if (cap > 0)
		why[0] = '\0';
	if (options->uri == NULL || options->loop == NULL) {
		(void)snprintf(why, cap, "a store needs a URI and an event loop");
		return IDEM_E_INVALID;
	}
	return check_or_open(options, ret_store, why, cap);
}
