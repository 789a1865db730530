/* From a field value to a key, and from scope and key to a cell. */
#include <stdio.h>
#include <string.h>

#include <idem/key.h>

#include "../base/ascii.h"
#include "../base/hex.h"
#include "../base/sha256.h"
#include "../base/utf8.h"
#include "../base/uuid.h"
#include "body.h"

/* A character has up to four bytes. */
#define KEY_BYTES_MAX (4 * IDEM_KEY_MAX)

/* RFC 5234's VCHAR. */
static bool
is_visible(unsigned char c)
{
	return c >= 0x21 && c <= 0x7e;
}

/* Tells whether a key may have this byte without quotes around it. */
static bool
may_be_bare(const struct idem_key_rules *rules, unsigned char c)
{
	if (c == ' ')
		return rules->syntax == IDEM_KEY_TEXT;
	return is_visible(c) || (c >= 0x80 && rules->syntax != IDEM_KEY_STRICT);
}

/* The characters of text are allowed; there may be too many. */
static enum idem_key_fault
accept_text(const struct idem_key_rules *rules, const char *text, size_t len, struct idem_key *ret_key)
{
	bool nocase = rules->format == IDEM_KEY_UUID_NOCASE;

	if (len == 0)
		return IDEM_KEY_EMPTY;
	if (len < rules->min_len)
		return IDEM_KEY_TOO_SHORT;
	if (len > rules->max_len || len > IDEM_KEY_MAX)
		return IDEM_KEY_TOO_LONG;
	if ((rules->format == IDEM_KEY_UUID || nocase) && !idem_is_uuid(text, len))
		return IDEM_KEY_NOT_UUID;
	ret_key->len = len;
	memcpy(ret_key->text, text, len);
	for (size_t i = 0; nocase && i < len; i++)
		ret_key->text[i] = idem_ascii_lower(text[i]);
	return IDEM_KEY_OK;
}

/*
 * Works like accept_text(), for a text that may have characters beyond ASCII.  Node and Python send a field
 * in Latin-1, others in UTF-8.
 */
static enum idem_key_fault
accept_any_text(const struct idem_key_rules *rules, struct idem_bytes text, struct idem_key *ret_key)
{
	const unsigned char *p = text.data;
	bool is_utf8 = idem_is_utf8(text);
	unsigned char utf8[KEY_BYTES_MAX];
	size_t len = 0, characters = 0;

	for (size_t i = 0; i < text.len; i++) {
		characters += !is_utf8 || (p[i] & 0xc0) != 0x80;
		if (characters > rules->max_len || characters > IDEM_KEY_MAX)
			return IDEM_KEY_TOO_LONG;
		if (is_utf8 || p[i] < 0x80) {
			utf8[len++] = p[i];
		} else {
			utf8[len++] = 0xc0 | p[i] >> 6;
			utf8[len++] = p[i] & 0xbf;
		}
	}
	if (characters < rules->min_len)
		return IDEM_KEY_TOO_SHORT;
	if (rules->format != IDEM_KEY_ANY)
		return IDEM_KEY_NOT_UUID;
	if (len > IDEM_KEY_MAX) {
		/* Stored ids depend on this format. */
		const struct idem_bytes parts[] = {{"text", 4}, {utf8, len}};

		return idem_key_join(parts, 2, ret_key) == IDEM_OK ? IDEM_KEY_OK : IDEM_KEY_TOO_LONG;
	}
	ret_key->len = len;
	memcpy(ret_key->text, utf8, len);
	return IDEM_KEY_OK;
}

enum idem_key_fault
idem_key_from_text(const struct idem_key_rules *rules, struct idem_bytes text, struct idem_key *ret_key)
{
	const unsigned char *p = text.data;
	size_t visible = 0;

	while (visible < text.len && is_visible(p[visible]))
		visible++;
	if (visible == text.len)
		return accept_text(rules, text.data, text.len, ret_key);
	for (size_t i = visible; i < text.len; i++)
		if (!may_be_bare(rules, p[i]))
			return IDEM_KEY_BAD_BYTE;
	/* No field could carry a space at either end. */
	if (p[0] == ' ' || p[text.len - 1] == ' ')
		return IDEM_KEY_BAD_BYTE;
	return accept_any_text(rules, text, ret_key);
}

/*
 * RFC 9651, section 4.2.5: what stands between the quotes, without the
 * backslashes.  A parameter after the String would be legal there; no two
 * implementations agree on what it means for a key, so it is refused.
 *
 * Only the lenient syntax takes a String with characters beyond ASCII.  The text syntax keeps the quotes of
 * such a field in the key, and stored ids depend on that.
 */
static enum idem_key_fault
parse_string(const struct idem_key_rules *rules, const char *p, size_t len, struct idem_key *ret_key)
{
	char text[KEY_BYTES_MAX + 1];
	size_t n = 0, i;
	bool blank = true, is_ascii = true;

	for (i = 1; i < len && p[i] != '"'; i++) {
		char c = p[i];

		if (c == '\\') {
			if (i + 1 == len)
				return IDEM_KEY_UNTERMINATED;
			c = p[++i];
			if (c != '\\' && c != '"')
				return IDEM_KEY_BAD_ESCAPE;
		} else if ((unsigned char)c >= 0x80 && rules->syntax == IDEM_KEY_LENIENT) {
			is_ascii = false;
		} else if (c != ' ' && !is_visible((unsigned char)c)) {
			return IDEM_KEY_BAD_BYTE;
		}
		blank = blank && c == ' ';
		if (n < sizeof text)
			text[n++] = c;
	}
	if (i == len)
		return IDEM_KEY_UNTERMINATED;
	if (i + 1 != len)
		return IDEM_KEY_TRAILING;
	if (blank)
		return IDEM_KEY_EMPTY;
	if (is_ascii)
		return accept_text(rules, text, n, ret_key);
	return accept_any_text(rules, (struct idem_bytes){text, n}, ret_key);
}

static bool
is_blank(char c)
{
	return c == ' ' || c == '\t';
}

enum idem_key_fault
idem_key_parse(const struct idem_key_rules *rules, struct idem_bytes field, struct idem_key *ret_key)
{
	const char *p = field.data;
	size_t len = field.len;

	while (len > 0 && is_blank(p[0])) {
		p++;
		len--;
	}
	while (len > 0 && is_blank(p[len - 1]))
		len--;
	if (len == 0)
		return IDEM_KEY_EMPTY;
	if (p[0] == '"') {
		enum idem_key_fault fault = parse_string(rules, p, len, ret_key);
		bool is_string = fault < IDEM_KEY_BAD_BYTE || fault > IDEM_KEY_TRAILING;

		if (is_string || rules->syntax != IDEM_KEY_TEXT)
			return fault;
	}
	if (rules->syntax == IDEM_KEY_STRICT)
		return IDEM_KEY_NOT_STRING;
	return idem_key_from_text(rules, (struct idem_bytes){p, len}, ret_key);
}

bool
idem_key_is_repeated(struct idem_bytes field)
{
	const char *p = field.data;

	/* The first text may hold commas itself, so each comma is tried as its end. */
	for (size_t len = 1; 2 * len < field.len; len++) {
		size_t period = len + 1;

		if (p[len] != ',')
			continue;
		while (period < field.len && is_blank(p[period]))
			period++;
		if ((field.len - len) % period == 0 && memcmp(p, p + period, field.len - period) == 0)
			return true;
	}
	return false;
}

/* The Python package has a key refused in this way if the server may have cut its last character. */
static const char *
describe_bad_byte(enum idem_key_syntax syntax)
{
	if (syntax == IDEM_KEY_STRICT)
		return "The key has a character that is not visible ASCII (0x21 to 0x7E).";
	if (syntax == IDEM_KEY_TEXT)
		return "The key has a control character or an incomplete one, or begins or ends with a "
		       "space.";
	return "The key has a space outside quotes, a control character or an incomplete character.";
}

size_t
idem_key_fault_text(enum idem_key_fault fault, const struct idem_key_rules *rules, char *buf, size_t cap)
{
	int n = 0;

	switch (fault) {
	case IDEM_KEY_OK:
		n = snprintf(buf, cap, "The key is valid.");
		break;
	case IDEM_KEY_EMPTY:
		n = snprintf(buf, cap, "The key is empty.");
		break;
	case IDEM_KEY_BAD_BYTE:
		n = snprintf(buf, cap, "%s", describe_bad_byte(rules->syntax));
		break;
	case IDEM_KEY_NOT_STRING:
		n = snprintf(buf, cap, "The key is not a quoted String of RFC 9651, such as \"8e03978e\".");
		break;
	case IDEM_KEY_UNTERMINATED:
		n = snprintf(buf, cap, "The key begins with a quotation mark and does not end with one.");
		break;
	case IDEM_KEY_BAD_ESCAPE:
		n = snprintf(buf, cap,
		             "The key has a backslash before a character other than \\ or a quotation mark.");
		break;
	case IDEM_KEY_TRAILING:
		n = snprintf(buf, cap, "Something follows the closing quotation mark of the key.");
		break;
	case IDEM_KEY_TOO_SHORT:
		n = snprintf(buf, cap, "The key is too short; it must have at least %zu characters.",
		             rules->min_len);
		break;
	case IDEM_KEY_TOO_LONG:
		n = snprintf(buf, cap, "The key is too long; it may have at most %zu characters.",
		             rules->max_len);
		break;
	case IDEM_KEY_NOT_UUID:
		n = snprintf(buf, cap, "The key is not a UUID.");
		break;
	}
	if (n < 0 || cap == 0)
		return 0;
	return (size_t)n < cap ? (size_t)n : cap - 1;
}

/* ---- keys of several parts ---- */

/* A text of any length: its beginning, and its digest. */
struct joined {
	struct idem_key key;
	size_t len;
	struct idem_sha256 sha;
	int status;
};

static void
append(struct joined *joined, char c)
{
	if (joined->status == IDEM_OK)
		joined->status = idem_sha256_add(&joined->sha, &c, 1);
	if (joined->len++ < IDEM_KEY_MAX)
		joined->key.text[joined->key.len++] = c;
}

static void
append_escaped(struct joined *joined, struct idem_bytes part)
{
	static const char digits[] = "0123456789ABCDEF";
	const unsigned char *p = part.data;

	for (size_t i = 0; i < part.len; i++) {
		if (is_visible(p[i]) && p[i] != '%') {
			append(joined, (char)p[i]);
			continue;
		}
		append(joined, '%');
		append(joined, digits[p[i] >> 4]);
		append(joined, digits[p[i] & 15]);
	}
}

int
idem_key_join(const struct idem_bytes *parts, size_t count, struct idem_key *ret_key)
{
	struct joined joined = {0};
	uint8_t digest[IDEM_SHA256_LEN];

	if (count < 2)
		return IDEM_E_INVALID;
	joined.status = idem_sha256_init(&joined.sha);
	for (size_t i = 0; i < count; i++) {
		if (parts[i].len == 0)
			return IDEM_E_INVALID;
		if (i > 0)
			append(&joined, '\t');
		append_escaped(&joined, parts[i]);
	}
	if (joined.status == IDEM_OK)
		joined.status = idem_sha256_end(&joined.sha, digest);
	if (joined.status != IDEM_OK)
		return joined.status;
	if (joined.len > IDEM_KEY_MAX) {
		/* No part is empty, so no short key has two tabs in a row. */
		char *hex = joined.key.text + IDEM_KEY_MAX - 2 * sizeof digest;

		hex[-2] = hex[-1] = '\t';
		idem_hex_write(digest, sizeof digest, hex);
	}
	*ret_key = joined.key;
	return IDEM_OK;
}

static bool
has_own_rules(const struct idem_key_rules *rules, bool is_field)
{
	return rules->format != IDEM_KEY_ANY || rules->min_len > 1 || rules->max_len < IDEM_KEY_MAX ||
	       (is_field && rules->syntax == IDEM_KEY_STRICT);
}

static int
refuse_parts(const char *sentence, char *why, size_t cap)
{
	(void)snprintf(why, cap, "%s", sentence);
	return IDEM_E_INVALID;
}

int
idem_key_from_parts(const struct idem_key_rules *rules, const struct idem_bytes *parts, size_t count,
                    bool last_is_field, struct idem_key *ret_key, char *why, size_t cap)
{
	static const struct idem_key_rules lenient = IDEM_KEY_RULES_DEFAULT;
	struct idem_bytes values[IDEM_KEY_PARTS_MAX];
	struct idem_key id = {0};
	enum idem_key_fault fault;

	if (count == 0 || count > IDEM_KEY_PARTS_MAX)
		return refuse_parts("A key has 1 to 8 parts.", why, cap);
	for (size_t i = 0; i < count; i++) {
		if (count > 1 && parts[i].len == 0)
			return refuse_parts("A part of the key is empty.", why, cap);
		values[i] = parts[i];
	}
	/* Such a part may have any bytes already, and keeps its id under each syntax. */
	if (count > 1 && !has_own_rules(rules, last_is_field)) {
		if (!idem_is_ascii(parts[count - 1]))
			return idem_key_join(values, count, ret_key);
		rules = &lenient;
	}
	fault = last_is_field ? idem_key_parse(rules, parts[count - 1], &id)
	                      : idem_key_from_text(rules, parts[count - 1], &id);
	if (fault == IDEM_KEY_OK) {
		values[count - 1] = (struct idem_bytes){id.text, id.len};
	} else if (count == 1 || fault == IDEM_KEY_EMPTY || has_own_rules(rules, last_is_field)) {
		(void)idem_key_fault_text(fault, rules, why, cap);
		return IDEM_E_INVALID;
	}
	if (count > 1)
		return idem_key_join(values, count, ret_key);
	*ret_key = id;
	return IDEM_OK;
}

/* Stored ids depend on this format.  The scope's half of an id stays, so a caller's keys stay together. */
static int
add_namespace(struct idem_key *key, struct idem_fingerprint digest)
{
	static const char mark[] = "\nnamespace\n"; /* no client's key has a line feed */
	uint8_t both[IDEM_FINGERPRINT_LEN + IDEM_KEY_MAX];
	int rc;

	memcpy(both, digest.b, sizeof digest.b);
	memcpy(both + sizeof digest.b, key->text, key->len);
	rc = idem_fingerprint_make((struct idem_bytes){both, sizeof digest.b + key->len}, NULL, &digest);
	if (rc != IDEM_OK)
		return rc;
	memcpy(key->text, mark, sizeof mark - 1);
	memcpy(key->text + sizeof mark - 1, digest.b, sizeof digest.b);
	key->len = sizeof mark - 1 + sizeof digest.b;
	return IDEM_OK;
}

int
idem_key_add_namespace(struct idem_key *key, struct idem_bytes space, const struct idem_body *body)
{
	struct idem_fingerprint digest;
	int rc;

	if (space.len == 0 && body == NULL)
		return IDEM_OK;
	rc = idem_fingerprint_make(space, body, &digest);
	return rc == IDEM_OK ? add_namespace(key, digest) : rc;
}

int
idem_key_add_whole_namespace(struct idem_key *key, struct idem_bytes space, const struct idem_body *body)
{
	struct idem_fingerprint digest;
	int rc = idem_fingerprint_make_whole(space, body, &digest);

	return rc == IDEM_OK ? add_namespace(key, digest) : rc;
}

/* ---- ids ---- */

#define HALF_LEN (IDEM_ID_LEN / 2)

/* SHA-256 of what is hashed ('S'cope or 'K'ey), of whose key it is, and of the text; cut to half an id. */
static int
half_id(char what, struct idem_bytes whose, struct idem_bytes text, uint8_t half[HALF_LEN])
{
	struct idem_sha256 sha;
	uint8_t digest[IDEM_SHA256_LEN];
	int rc;

	rc = idem_sha256_init(&sha);
	if (rc == IDEM_OK)
		rc = idem_sha256_add(&sha, &what, 1);
	if (rc == IDEM_OK)
		rc = idem_sha256_add(&sha, whose.data, whose.len);
	if (rc == IDEM_OK)
		rc = idem_sha256_add(&sha, text.data, text.len);
	if (rc == IDEM_OK)
		rc = idem_sha256_end(&sha, digest);
	if (rc == IDEM_OK)
		memcpy(half, digest, HALF_LEN);
	return rc;
}

static int
scope_id(struct idem_bytes scope, uint8_t half[HALF_LEN])
{
	/* SHA-256 of "S": where nobody is told from another, it need not be made for each request. */
	static const uint8_t nobody[HALF_LEN] = {0x8d, 0xe0, 0xb3, 0xc4, 0x7f, 0x11, 0x2c, 0x59,
	                                         0x74, 0x5f, 0x71, 0x7a, 0x62, 0x69, 0x32, 0x26};

	if (scope.len > 0)
		return half_id('S', (struct idem_bytes){"", 0}, scope, half);
	memcpy(half, nobody, HALF_LEN);
	return IDEM_OK;
}

int
idem_id_make(struct idem_bytes scope, const struct idem_key *key, struct idem_id *ret_id)
{
	struct idem_id id = {{0}};
	int rc;

	/* A scope may be a token of some thousand bytes: the key's half has its hash, and is one block with a
	 * UUID. */
	rc = scope_id(scope, id.b);
	if (rc == IDEM_OK)
		rc = half_id('K', (struct idem_bytes){id.b, HALF_LEN},
		             (struct idem_bytes){key->text, key->len}, id.b + HALF_LEN);
	if (rc == IDEM_OK)
		*ret_id = id;
	return rc;
}

void
idem_id_text(const struct idem_id *id, char text[IDEM_ID_TEXT_LEN])
{
	idem_hex_write(id->b, IDEM_ID_LEN, text);
	text[2 * IDEM_ID_LEN] = '\0';
}
