/* Makes text from outside, such as a server's message or the output of --count, safe to print. */
#define _GNU_SOURCE /* memmem() */
#include "check/mask.h"

#include <ctype.h>
#include <string.h>

#include <openssl/evp.h>

#include "base/utf8.h"
#include "check/fields.h"

#define SHOWN_MAX 200
#define SECRET_MIN 3 /* a shorter value would be found everywhere */
#define PART_LEN 5   /* a match of this many bytes counts as part of a secret, not as chance */
#define TOKEN_MIN 16

static struct secret {
	struct secret *next;
	struct text text;
} * secrets;

static void
add(const char *text, size_t len)
{
	struct secret *secret;
	char *copy;

	if (len < SECRET_MIN)
		return;
	copy = pool_copy(text, len);
	for (size_t i = 0; i < len; i++)
		copy[i] = (char)tolower((unsigned char)copy[i]);
	secret = pool_alloc(sizeof *secret);
	*secret = (struct secret){secrets, {copy, len}};
	secrets = secret;
}

static void
add_words(const char *text)
{
	add(text, strlen(text));
	for (size_t len; *text != '\0'; text += len + (text[len] != '\0')) {
		len = strcspn(text, " \t,;:=&\"'");
		add(text, len);
	}
}

const char *
base64_of(const char *text)
{
	size_t len = strlen(text);
	char *encoded = pool_alloc(4 * (len / 3 + 1) + 1);

	(void)EVP_EncodeBlock((unsigned char *)encoded, (const unsigned char *)text, (int)len);
	return encoded;
}

void
mask_remember(const char *secret)
{
	const char *space = strrchr(secret, ' '), *last = space != NULL ? space + 1 : secret;
	unsigned char *decoded = pool_alloc(strlen(last) + 1);

	add_words(base64_of(secret));
	add_words(base64_of(last));
	add_words(secret);
	add_words(percent_decoded(secret, strlen(secret)));
	if (EVP_DecodeBlock(decoded, (const unsigned char *)last, (int)strlen(last)) > 0)
		add_words((const char *)decoded);
}

static bool
is_in_word(char byte)
{
	return isalnum((unsigned char)byte) || (byte != '\0' && strchr("_-+%~*", byte) != NULL);
}

/*
 * Returns how many bytes at text + at match part of a secret: at most PART_LEN, or 0 for no match.  The text
 * must be in lower case.
 */
static size_t
repeated_len(const char *text, size_t at)
{
	size_t left = strlen(text + at), longest = 0;

	for (const struct secret *secret = secrets; secret != NULL; secret = secret->next) {
		size_t len = secret->text.len < PART_LEN ? secret->text.len : PART_LEN;

		if (len > left || len <= longest ||
		    memmem(secret->text.data, secret->text.len, text + at, len) == NULL)
			continue;
		/*
		 * Match a short secret only as a whole word.  If ordinary words that contain it were masked
		 * too, a reader could guess the secret from them.
		 */
		if (len == PART_LEN || ((at == 0 || !isalnum((unsigned char)text[at - 1])) &&
		                        !isalnum((unsigned char)text[at + len])))
			longest = len;
	}
	return longest;
}

/*
 * Whether the word looks like a token: either it is long and unlike a name such as "idempotency_key_in_use"
 * or "InvalidParameterValue", or the server has masked part of it with "*".
 */
static bool
is_token(const char *word, size_t len)
{
	size_t digits = 0, changes = 0, run = 0, longest_run = 0;

	for (size_t i = 0; i < len; i++) {
		digits += isdigit((unsigned char)word[i]) != 0;
		changes += i > 0 && islower((unsigned char)word[i - 1]) && isupper((unsigned char)word[i]);
		run = islower((unsigned char)word[i]) ? run + 1 : 0;
		longest_run = run > longest_run ? run : longest_run;
	}
	return memchr(word, '*', len) != NULL ||
	       (len >= TOKEN_MIN && (digits > 1 || changes > len / 6 || longest_run >= TOKEN_MIN));
}

const char *
masked(const char *text)
{
	/* Twice as much is examined as shown, so that the cut hides no secret from the search. */
	size_t len = strnlen(text, 2 * SHOWN_MAX), hidden_end = 0, shown = 0, at = 0;
	char *lower = pool_copy(text, len), *line = pool_alloc(3 * SHOWN_MAX + sizeof "...");

	for (size_t i = 0; i < len; i++)
		lower[i] = (char)tolower((unsigned char)lower[i]);
	for (size_t end; at < len && shown < SHOWN_MAX; at = end) {
		bool hidden = false;

		for (end = at + 1; end < len && is_in_word(text[at]) && is_in_word(text[end]);)
			end++;
		for (size_t i = at; i < end; i++) {
			size_t repeated = repeated_len(lower, i);

			hidden_end = i + repeated > hidden_end ? i + repeated : hidden_end;
			hidden |= i < hidden_end && text[i] != ' ';
		}
		if (hidden || is_token(text + at, end - at)) {
			if (shown == 0 || line[shown - 1] != '*')
				shown = (size_t)(stpcpy(line + shown, "***") - line);
			continue;
		}
		for (size_t i = at; i < end; i++)
			line[shown++] = isspace((unsigned char)text[i]) ? ' ' : text[i];
	}
	shown = idem_utf8_mask(line, shown);
	line[shown] = '\0';
	while (shown > 0 && line[shown - 1] == ' ')
		line[--shown] = '\0';
	return text[at] == '\0' ? line : pool_printf("%s...", line);
}
