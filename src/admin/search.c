/* Collects the keys for one answer of the admin API from the pages of a listing. */
#include "search.h"

#include <string.h>

#include <openssl/hmac.h>

#include "../base/container.h"
#include "../base/hex.h"
#include "../stores/doubts.h"
#include "describe.h"

/*
 * Signs the cursor, so that resume() can refuse a truncated or forged one.  Stores trust the cursors that
 * they get.
 */
static bool
sign(struct idem_search_cursor *cursor, const uint8_t *secret)
{
	uint8_t digest[EVP_MAX_MD_SIZE];

	if (HMAC(EVP_sha256(), secret, IDEM_ADMIN_SECRET_LEN, (const uint8_t *)cursor,
	         offsetof(struct idem_search_cursor, signature), digest, NULL) == NULL)
		return false;
	memcpy(cursor->signature, digest, sizeof cursor->signature);
	return true;
}

static int
resume(struct idem_search *search, const char *text)
{
	struct idem_search_cursor given = {0};
	size_t len;

	if (!idem_read_hex(text, (uint8_t *)&given, sizeof given, &len) || len != sizeof given)
		return IDEM_E_INVALID;
	search->cursor = given;
	if (!sign(&search->cursor, search->secret))
		return IDEM_E_NOMEM;
	if (CRYPTO_memcmp(&given, &search->cursor, sizeof given) != 0 ||
	    (given.in_index && !search->wants_index))
		return IDEM_E_INVALID;
	memcpy(search->listing.scan.cursor, given.page, IDEM_CURSOR_LEN);
	return IDEM_OK;
}

static void
take_cell(struct idem_listing *listing, const struct idem_id *id, const struct idem_cell *cell)
{
	struct idem_search *search = CONTAINER_OF(listing, struct idem_search, listing);
	enum idem_match match = idem_filter_match(&search->request->filter, id, cell);

	if (match == IDEM_MATCH_YES)
		search->failed |=
			json_array_append_new(search->page,
		                              idem_cell_api_json(search->request->host, id, cell)) != 0;
	else if (match != IDEM_MATCH_NO)
		search->lacks_key = true;
}

static void
take_unreadable(struct idem_scan *scan, const struct idem_id *id, int status)
{
	struct idem_search *search = CONTAINER_OF(scan, struct idem_search, listing.scan);

	(void)id;
	(void)status;
	search->warning = "keys that cannot be read were skipped: run \"idem verify\"";
}

int
idem_search_begin(struct idem_search *search, const struct idem_admin_request *request,
                  struct idem_store *store, const uint8_t secret[IDEM_ADMIN_SECRET_LEN])
{
	const struct idem_filter *filter = &request->filter;

	search->request = request;
	search->secret = secret;
	search->wants_index =
		request->use_index &&
		(filter->by_note || (filter->state != NULL && strcmp(filter->state, "in_doubt") == 0));
	search->listing.found = take_cell;
	search->listing.scan.unreadable = take_unreadable;
	search->listing.show_labels = true;
	search->listing.skips_pins = true;
	search->listing.filter = filter;
	search->keys = json_array();
	search->page = json_array();
	if (search->keys == NULL || search->page == NULL)
		return IDEM_E_NOMEM;
	if (request->cursor != NULL)
		return resume(search, request->cursor);
	if (search->wants_index)
		idem_scan_select_doubts(store, &search->listing.scan);
	search->cursor.in_index = search->wants_index;
	memcpy(search->cursor.page, search->listing.scan.cursor, IDEM_CURSOR_LEN);
	return IDEM_OK;
}

static uint64_t
hash_ids(const json_t *keys, size_t count)
{
	uint64_t hash = 0;

	for (size_t i = 0; i < count && i < json_array_size(keys); i++)
		for (const char *p = json_string_value(json_object_get(json_array_get(keys, i), "id"));
		     *p != '\0'; p++)
			hash = (hash ^ (uint8_t)*p) * 0x100000001b3U;
	return hash;
}

/*
 * Moves the page's keys into the answer.  If the request's limit is reached within a page, the next request
 * reads that page again, and skips the keys already sent.
 *
 * If those keys have changed meanwhile, the whole page is sent, even beyond the limit.  Skipping might miss a
 * key, and obeying the limit might keep the search on this page forever.
 */
static void
take_keys(struct idem_search *search)
{
	struct idem_search_cursor *cursor = &search->cursor;
	size_t count = json_array_size(search->page), limit = search->request->limit, i = cursor->sent_count;

	if (hash_ids(search->page, i) != cursor->sent_hash)
		i = limit = 0;
	for (; i < count && (limit == 0 || json_array_size(search->keys) < limit); i++)
		search->failed |= json_array_append(search->keys, json_array_get(search->page, i)) != 0;
	cursor->sent_count = i < count ? (uint32_t)i : 0;
	cursor->sent_hash = hash_ids(search->page, cursor->sent_count);
	if (i < count)
		return;
	memcpy(cursor->page, search->listing.scan.cursor, IDEM_CURSOR_LEN);
	search->ended = search->listing.scan.end;
}

int
idem_search_take_page(struct idem_search *search)
{
	struct idem_scan *scan = &search->listing.scan;
	size_t enough = search->request->limit > 0 ? search->request->limit : IDEM_ADMIN_KEYS_MAX;

	if (search->lacks_key)
		return IDEM_E_ENCRYPTED;
	if (idem_listing_has_restarted(&search->listing))
		search->warning =
			"the store's server has changed, so the listing began again and repeats keys";
	if (scan->status == IDEM_OK) {
		take_keys(search);
	} else if (scan->status == IDEM_E_INVALID && search->cursor.in_index) {
		search->cursor = (struct idem_search_cursor){0};
		memset(scan->cursor, 0, sizeof scan->cursor);
	} else {
		return scan->status;
	}
	if (search->failed || json_array_clear(search->page) != 0)
		return IDEM_E_NOMEM;
	return search->ended || json_array_size(search->keys) >= enough ? IDEM_OK : IDEM_PENDING;
}

json_t *
idem_search_json(struct idem_search *search, const char *store_name)
{
	char next[2 * sizeof search->cursor + 1] = "";
	const char *warning = search->warning;

	if (!sign(&search->cursor, search->secret))
		return NULL;
	idem_hex_write((const uint8_t *)&search->cursor, sizeof search->cursor, next);
	/* Warn of an incomplete index, except at the end of a scan of all keys, which needs no index. */
	if (warning == NULL && search->wants_index && (search->cursor.in_index || !search->ended))
		warning = idem_doubt_index_advice(search->listing.store);
	return json_pack("{s:s, s:O, s:s?, s:s*}", "store", store_name, "keys", search->keys, "next",
	                 search->ended ? NULL : next, "warning", warning);
}

void
idem_search_deinit(struct idem_search *search)
{
	json_decref(search->keys);
	json_decref(search->page);
}
