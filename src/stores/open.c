/* Opens a store by its URI. */
#include "open.h"

#include <idem/open.h>

#include "doubts.h"
#include "on_server.h"
#include "report.h"

int
idem_uri_read(const char *text, struct store_uri *ret_uri, char *why, size_t cap)
{
	struct uri_fault fault;
	int rc = idem_uri_parse(text, ret_uri, &fault);

	if (rc != IDEM_OK)
		idem_uri_explain(&fault, why, cap);
	return rc;
}

int
idem_uri_read_keyring(const struct store_uri *uri, struct idem_keyring **ret_keyring, char *why, size_t cap)
{
	return uri->key_file != NULL ? idem_keyring_read(uri->key_file, ret_keyring, why, cap) : IDEM_OK;
}

int
idem_uri_check(const struct store_uri *uri, const struct store_host *host, char *why, size_t cap)
{
	return uri->kind->check != NULL ? uri->kind->check(uri, host, why, cap) : IDEM_OK;
}

int
idem_uri_open(const struct store_uri *uri, const struct store_host *host, const struct idem_keyring *keyring,
              struct idem_store **ret_store, char *why, size_t cap)
{
	const struct idem_encryption_options encryption = {.keyring = keyring,
	                                                   .loop = host->loop,
	                                                   .report = host->report,
	                                                   .report_data = host->report_data};
	struct idem_store *store;
	int rc = uri->kind->open(uri, host, &store, why, cap);

	if (rc == IDEM_OK)
		idem_doubt_index_set_role(store, INDEX_WRITER);
	if (rc == IDEM_OK && uri->is_hurried)
		idem_store_hurry(store);
	if (rc == IDEM_OK && keyring != NULL)
		rc = idem_store_encrypt(&store, &encryption);
	if (rc == IDEM_OK)
		*ret_store = store;
	return rc;
}

/* Opens the store, or only checks its URI if ret_store is NULL. */
static int
check_or_open(const struct idem_store_options *options, struct idem_store **ret_store, char *why, size_t cap)
{
	const struct store_host host = {.loop = options->loop,
	                                .timeout_ms = options->timeout_ms,
	                                .report = options->report,
	                                .report_data = options->report_data};
	struct idem_keyring *keyring = NULL;
	struct store_uri uri;
	int rc = idem_uri_read(options->uri, &uri, why, cap);

	if (rc != IDEM_OK)
		return rc;
	if (uri.kind->in_region)
		rc = idem_say(why, cap, IDEM_E_INVALID,
		              "a %s store needs a region: open it with idem_open(), or use another store",
		              uri.kind->name);
	else
		rc = idem_uri_read_keyring(&uri, &keyring, why, cap);
	if (rc == IDEM_OK)
		rc = ret_store == NULL ? idem_uri_check(&uri, &host, why, cap)
		                       : idem_uri_open(&uri, &host, keyring, ret_store, why, cap);
	idem_keyring_free(keyring);
	idem_uri_free(&uri);
	return rc;
}

int
idem_store_check(const struct idem_store_options *options, char *why, size_t cap)
{
	if (cap > 0)
		why[0] = '\0';
	if (options->uri == NULL)
		return idem_say(why, cap, IDEM_E_INVALID, "a store needs a URI");
	return check_or_open(options, NULL, why, cap);
}

int
idem_store_open(const struct idem_store_options *options, struct idem_store **ret_store, char *why,
                size_t cap)
{
	if (cap > 0)
		why[0] = '\0';
	if (options->uri == NULL || options->loop == NULL)
		return idem_say(why, cap, IDEM_E_INVALID, "a store needs a URI and an event loop");
	return check_or_open(options, ret_store, why, cap);
}
