/*
 * The encodings that tokens and keys share: base64url, and members of JSON objects.
 *
 * OpenSSL verifies tokens, without a JOSE library.  Debian 12's cjose, libjwt and jose lack EdDSA.  Rhonabwy
 * has it, but would load GnuTLS and libcurl into nginx.  All four parse with jansson, which rejects a whole
 * token for one odd claim.
 */
#ifndef IDEM_JOSE_H
#define IDEM_JOSE_H

#include <string.h>

#include "json.h"

#define IDEM_JWT_MAX_BYTES 16384
#define IDEM_JWT_NEVER INT64_MAX

/* Bytes of a key id as idem_jose_show() writes it, with the NUL. */
#define IDEM_JOSE_SHOWN_LEN 200

/* One object of a JSON text. */
struct idem_jose_object {
	const struct idem_json *json;
	struct idem_json_value *value;
	bool ambiguous; /* a member that was asked for stands twice, with different values */
	bool has_null;  /* a member that was asked for is null */
};

/*
 * Returns NULL if the member is absent or null, or if object is not a JSON object.  Members with other names
 * are not checked.
 */
struct idem_json_value *idem_jose_member(struct idem_jose_object *object, const char *name);

/*
 * Returns the text of a string or an integer.  The result's data is NULL if value has another type or is
 * NULL.
 */
struct idem_bytes idem_jose_text(const struct idem_json *json, const struct idem_json_value *value);

/* Decodes base64url or base64, padded or not, into out, which has room for text.len bytes. */
bool idem_jose_decode(struct idem_bytes text, uint8_t *out, size_t *ret_len);

/* Writes the beginning of a key id so that it is safe between quotes in a log, in JSON and on a terminal. */
void idem_jose_show(struct idem_bytes id, char shown[IDEM_JOSE_SHOWN_LEN]);

/* Reads Unix seconds, and leaves *ret_time alone if the claim is absent.  False: it is no number. */
bool idem_jose_read_time(struct idem_jose_object *claims, const char *name, int64_t *ret_time);

/* Tells whether the text has a control character, or is not UTF-8. */
bool idem_jose_is_unsafe(struct idem_bytes text);

/*
 * These copy text to out, and return the end of the copy.  idem_jose_put_escaped() replaces special[0] by
 * first, and special[1] by second.
 */
char *idem_jose_put(char *out, struct idem_bytes text);
char *idem_jose_put_escaped(char *out, struct idem_bytes text, const char *special, const char *first,
                            const char *second);

static inline bool
idem_jose_equal(struct idem_bytes a, struct idem_bytes b)
{
	return a.data != NULL && b.data != NULL && a.len == b.len && memcmp(a.data, b.data, a.len) == 0;
}

static inline bool
idem_jose_is(struct idem_bytes text, const char *word)
{
	return idem_jose_equal(text, (struct idem_bytes){word, strlen(word)});
}

#endif
