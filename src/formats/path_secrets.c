/* Recognizes the secrets in URL paths, and masks them. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* memmem() */
#endif
#include "path_secrets.h"

#include "../base/ascii.h"
#include "../base/bytes.h"

#define MASK_LEN (sizeof IDEM_MASK - 1)
#define SECRET_MIN 6
#define CONTEXT_MAX 64

enum kind { OTHER, DIGIT, LOWER, CAPITAL, KINDS };

struct shape {
	size_t count[KINDS];
	size_t changes;     /* between a digit and a letter, or from a small letter to a capital */
	size_t longest_run; /* of letters and digits */
};

static enum kind
kind_of(char c)
{
	if (c >= '0' && c <= '9')
		return DIGIT;
	if (c >= 'a' && c <= 'z')
		return LOWER;
	return c >= 'A' && c <= 'Z' ? CAPITAL : OTHER;
}

static struct shape
measure(struct idem_bytes word)
{
	struct shape shape = {0};
	enum kind last = OTHER;

	for (size_t i = 0, run = 0; i < word.len; i++) {
		enum kind kind = kind_of(((const char *)word.data)[i]);

		shape.count[kind]++;
		run = kind != OTHER ? run + 1 : 0;
		if (run > shape.longest_run)
			shape.longest_run = run;
		if (run > 1 && kind != last && !(last == CAPITAL && kind == LOWER))
			shape.changes++;
		last = kind;
	}
	return shape;
}

/* Drops the bytes of one kind from the start of *rest, and returns their number. */
static size_t
skip_run(struct idem_bytes *rest, enum kind kind)
{
	size_t len = 0;

	while (len < rest->len && kind_of(((const char *)rest->data)[len]) == kind)
		len++;
	return idem_bytes_take(rest, len).len;
}

/* Drops one of the prefixes, which are separated by spaces. */
static bool
skip_prefix(struct idem_bytes *rest, const char *prefixes)
{
	for (struct idem_bytes list = idem_bytes_of(prefixes); list.len > 0;) {
		struct idem_bytes prefix = idem_bytes_split(&list, ' '), after = *rest;

		if (idem_bytes_equal(idem_bytes_take(&after, prefix.len), prefix)) {
			*rest = after;
			return true;
		}
	}
	return false;
}

/* Such as "ch_3MxK2eZvKYlo2C". */
static bool
is_typed_id(struct idem_bytes word)
{
	return skip_run(&word, LOWER) >= 2 && skip_prefix(&word, "_");
}

/* Such as "v1beta1". */
static bool
is_version(struct idem_bytes word)
{
	return word.len < 12 && skip_prefix(&word, "v") && skip_run(&word, DIGIT) > 0;
}

/* To count as base64, a word needs more capitals and digits than a camelCase name has. */
static bool
is_base64(struct idem_bytes word)
{
	struct shape shape = measure(word);

	return shape.count[LOWER] * 8 >= word.len && shape.count[CAPITAL] * 8 >= word.len &&
	       (shape.count[CAPITAL] + shape.count[DIGIT]) * 3 > word.len && !is_typed_id(word);
}

/* Telegram's tokens are the bot's number, a colon and about 35 characters. */
static bool
has_bot_token(struct idem_bytes word)
{
	while (word.len > 0) {
		if (skip_run(&word, DIGIT) >= 5 && skip_prefix(&word, ": %3A %3a"))
			return word.len >= 30 && (is_base64(word) || skip_prefix(&word, "AA"));
		(void)idem_bytes_take(&word, 1);
	}
	return false;
}

/* A JWT, or a key of Stripe, Slack, GitHub, GitLab or Shopify. */
static bool
has_token_prefix(struct idem_bytes word)
{
	if (skip_prefix(&word, "eyJ"))
		return idem_ascii_contains(word, ".");
	return skip_prefix(&word,
	                   "sk_live_ sk_test_ rk_live_ rk_test_ whsec_ xoxb- xoxp- xapp- ghp_ gho_ ghs_ "
	                   "github_pat_ glpat- shpat_") &&
	       word.len >= 16;
}

/* Tells whether the context ends with the name of a credential parameter, such as "?token=". */
static bool
names_credential(struct idem_bytes context)
{
	static const char *const names[] = {
		"token=", "access_token=", "api_key=", "apikey=", "secret=", "password=", "jsessionid="};

	while (context.len > 0) {
		if (strchr("?&;", *(const char *)idem_bytes_take(&context, 1).data) == NULL)
			continue;
		for (size_t i = 0; i < sizeof names / sizeof *names; i++)
			if (idem_ascii_is(context, names[i]))
				return true;
	}
	return false;
}

static bool
is_webhook(struct idem_bytes context)
{
	return idem_ascii_contains(context, "hook") || idem_ascii_contains(context, "callback") ||
	       idem_ascii_contains(context, "telegram") || idem_ascii_contains(context, "/bot/");
}

static bool
is_token(struct idem_bytes word, struct idem_bytes context)
{
	return has_bot_token(word) || has_token_prefix(word) || names_credential(context) ||
	       (word.len >= 32 && is_base64(word) && is_webhook(context));
}

/*
 * Tells whether the word looks random enough to be a secret.  Less randomness is enough where a secret is
 * likely: in a webhook's path, and in a path after "ask=".  Elsewhere a UUID counts as a tenant's id, not as
 * a secret.
 */
static bool
is_random(struct idem_bytes word, struct idem_bytes context)
{
	struct shape shape = measure(word);
	size_t digits = shape.count[DIGIT];
	bool is_unlike_name = shape.count[CAPITAL] * 2 >= word.len || shape.longest_run >= 32;

	if (is_version(word))
		return false;
	if (idem_ascii_contains(context, "ask="))
		return digits > 0 || is_unlike_name;
	if (is_webhook(context) || is_webhook(word))
		return (digits >= 2 && shape.changes >= 3) || (word.len >= 10 && is_unlike_name) ||
		       (word.len >= 12 && (digits >= 4 || is_base64(word)));
	return (word.len >= 16 && is_base64(word)) ||
	       (shape.longest_run >= 16 && digits >= 3 && shape.changes >= 3 && !is_typed_id(word));
}

static bool
is_in_word(char c)
{
	return kind_of(c) != OTHER || (c != '\0' && strchr("-_.:%+~", c) != NULL);
}

/* Tells whether the word is a secret.  That also depends on its "context", the part of the URL before it. */
static bool
is_secret(const char *text, struct idem_bytes word, enum idem_path_origin origin)
{
	const char *start = word.data, *from = start;
	struct idem_bytes context;

	while (from > text && start - from < CONTEXT_MAX && from[-1] != ' ')
		from--;
	context = (struct idem_bytes){from, (size_t)(start - from)};
	return is_token(word, context) || (origin == IDEM_PATH_CONFIGURED && is_random(word, context));
}

bool
idem_path_next_secret(struct idem_bytes text, enum idem_path_origin origin, struct idem_bytes *secret)
{
	const char *all = text.data;
	size_t at = secret->data != NULL ? (size_t)((const char *)secret->data - all) + secret->len : 0;

	while (at < text.len) {
		char before = all[at++];
		struct idem_bytes word = {all + at, 0};

		/* "(" and "|" begin the alternatives in the regular expression of an nginx location. */
		if (before != '/' && before != '=' && before != '(' && before != '|')
			continue;
		for (; at < text.len && is_in_word(all[at]); at++)
			word.len++;
		if (word.len >= SECRET_MIN && is_secret(all, word, origin)) {
			*secret = word;
			return true;
		}
	}
	return false;
}

static size_t
mask(char *text, size_t len, struct idem_bytes part)
{
	size_t start = (size_t)((const char *)part.data - text), end = start + part.len;

	memcpy(text + start, IDEM_MASK, MASK_LEN);
	memmove(text + start + MASK_LEN, text + end, len - end);
	return len - part.len + MASK_LEN;
}

size_t
idem_path_mask(char *text, size_t len, enum idem_path_origin origin)
{
	struct idem_bytes secret = {0};

	while (idem_path_next_secret((struct idem_bytes){text, len}, origin, &secret)) {
		len = mask(text, len, secret);
		secret.len = MASK_LEN;
	}
	return len;
}

size_t
idem_path_mask_copies(char *text, size_t len, struct idem_bytes secret)
{
	const char *copy;

	while ((copy = memmem(text, len, secret.data, secret.len)) != NULL)
		len = mask(text, len, (struct idem_bytes){copy, secret.len});
	return len;
}
