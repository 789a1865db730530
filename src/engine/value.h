/*
 * The digest of a request's JSON value, by which a guard recognizes a retry whose JSON is reordered or
 * respaced.  Not part of the library's interface.
 *
 * A cell keeps the fingerprint of the first request's bytes, because pins and stored cells depend on that.
 * The digest is stored as the last word of the cell's label: " json:" and 24 hexadecimal digits.  Only the
 * label passes from a lock into every doubt and record, also when the SQL function finish() or an older
 * version writes them.  Whatever shows a label calls idem_label_without_value() first.
 */
#ifndef IDEM_ENGINE_VALUE_H
#define IDEM_ENGINE_VALUE_H

#include <idem/response.h>

/* Stored cells depend on these two. */
#define IDEM_VALUE_PREFIX " json:"
#define IDEM_VALUE_DIGEST_LEN 12

#define IDEM_VALUE_WORD_LEN (sizeof IDEM_VALUE_PREFIX - 1 + 2 * (size_t)IDEM_VALUE_DIGEST_LEN)

/* A longer body has no digest. */
#define IDEM_VALUE_BODY_MAX ((size_t)1 << 20)

struct idem_value {
	bool is_set;
	uint8_t digest[IDEM_VALUE_DIGEST_LEN];
};

/* Tells whether a Content-Type is application/json, or ends in "+json". */
bool idem_is_json_type(struct idem_bytes content_type);

/*
 * Hashes the canonical form of a whole body (idem/fingerprint.h) with the text that names the request.  If
 * the body is not JSON or is too long, ret_value->is_set is false.  Returns IDEM_OK or IDEM_E_NOMEM.
 */
int idem_value_make(struct idem_bytes request, struct idem_bytes body,
                    struct idem_value *ret_value) IDEM_MUST_CHECK;

/*
 * Turns the len bytes in "label" into the label to store, and returns its length.  The digest is left out if
 * it is not set, or if the label has no room for it.
 */
size_t idem_label_add_value(char label[IDEM_LABEL_MAX], size_t len, const struct idem_value *value);

/* These split a stored label.  Either part may be empty. */
struct idem_bytes idem_label_without_value(struct idem_bytes label);
struct idem_bytes idem_label_find_value(struct idem_bytes label);

struct idem_guard;

/* Tells whether the guard's request spells its JSON differently from the key's first request. */
bool idem_guard_is_respelled(const struct idem_guard *guard);

#endif
