/* Masks the secrets that the command was given, wherever a message repeats them. */
#define _GNU_SOURCE /* fopencookie(), strcasestr() */
#include "io/secrets.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "formats/path_secrets.h"
#include "io/message.h"
#include "stores/address.h"

/* If a message quotes only the beginning of a secret, this many bytes are enough to recognize the secret. */
#define PREFIX_MIN 8
/*
 * The size of the buffer for one line of output.  write_masked() must get each line whole, and a line can
 * quote an argument, which Linux allows to have 128 kB.
 */
#define LINE_BYTES (512 << 10)

enum { PASSWORD, OPTION, CREDENTIALS, PART, KINDS };

static struct input {
	struct input *next;
	struct idem_bytes secrets[KINDS];
	char text[];
} * inputs;

/* The secret segments of URL paths.  The longest comes first, because one may contain another. */
static struct segment {
	struct segment *next;
	struct idem_bytes secret;
	char text[];
} * segments;

static struct idem_bytes
find_credentials(const char *text)
{
	const char *start = strcasestr(text, "Bearer ");

	if (start == NULL)
		start = strcasestr(text, "Basic ");
	if (start == NULL || (start != text && start[-1] != '=' && strcasestr(text, "Authorization") == NULL))
		return (struct idem_bytes){0};
	start += strcspn(start, " ") + 1;
	return (struct idem_bytes){start, strcspn(start, " \"'$")};
}

bool
secrets_are_in(const char *text)
{
	const char *at = strrchr(text, '@');

	for (const struct input *input = inputs; input != NULL; input = input->next)
		if (strcmp(input->text, text) == 0)
			return true;
	/* "$tenant:$user@$host" is an nginx expression, and not an address with a password. */
	if (at != NULL && at[1] == '$' && strstr(text, ":$") != NULL && strstr(text, "://") == NULL)
		return false;
	return idem_address_has_secret(text) || find_credentials(text).len > 0;
}

/* NULL: out of memory. */
static struct input *
add_input(const char *text)
{
	size_t size = strlen(text) + 1;
	struct address_secrets found;
	struct input *input;

	for (input = inputs; input != NULL; input = input->next)
		if (strcmp(input->text, text) == 0)
			return input;
	input = malloc(sizeof *input + size);
	if (input == NULL)
		return NULL;
	memcpy(input->text, text, size);
	found = idem_address_secrets(input->text);
	input->secrets[PASSWORD] = found.password;
	input->secrets[OPTION] = found.option;
	input->secrets[CREDENTIALS] = find_credentials(input->text);
	input->secrets[PART] = (struct idem_bytes){0};
	input->next = inputs;
	inputs = input;
	return input;
}

bool
secrets_remember(const char *text)
{
	return !secrets_are_in(text) || add_input(text) != NULL || out_of_memory();
}

bool
secrets_remember_part(const char *text, size_t offset, size_t len)
{
	struct input *input = add_input(text);

	if (input == NULL)
		return out_of_memory();
	input->secrets[PART] = (struct idem_bytes){input->text + offset, len};
	return true;
}

bool
secrets_take_arguments(char **argv)
{
	for (; *argv != NULL; argv++) {
		char *listed = *argv;
		const struct input *input;

		if (!secrets_are_in(listed))
			continue;
		input = add_input(listed);
		*argv = strdup(listed);
		if (input == NULL || *argv == NULL)
			return out_of_memory();
		for (const struct idem_bytes *secret = input->secrets; secret < input->secrets + KINDS;
		     secret++)
			if (secret->len > 0)
				memset(listed + ((const char *)secret->data - input->text), '*', secret->len);
	}
	return true;
}

static bool
add_segment(struct idem_bytes secret)
{
	struct segment **link = &segments, *segment;

	for (; *link != NULL && (*link)->secret.len >= secret.len; link = &(*link)->next)
		if (idem_bytes_equal((*link)->secret, secret))
			return true;
	segment = malloc(sizeof *segment + secret.len);
	if (segment == NULL)
		return out_of_memory();
	segment->secret = (struct idem_bytes){memcpy(segment->text, secret.data, secret.len), secret.len};
	segment->next = *link;
	*link = segment;
	return true;
}

bool
secrets_remember_path(struct idem_bytes path)
{
	for (struct idem_bytes secret = {0}; idem_path_next_secret(path, IDEM_PATH_CONFIGURED, &secret);)
		if (!add_segment(secret))
			return false;
	return true;
}

bool
secrets_are_in_paths(void)
{
	return segments != NULL;
}

size_t
secrets_mask_paths(char *text, size_t len)
{
	for (const struct segment *segment = segments; segment != NULL; segment = segment->next)
		len = idem_path_mask_copies(text, len, segment->secret);
	return idem_path_mask(text, len, IDEM_PATH_REQUESTED);
}

static size_t
common_len(const char *text, const char *at, const char *end)
{
	size_t len = 0;

	while (at + len < end && text[len] != '\0' && text[len] == at[len])
		len++;
	return len;
}

/*
 * Returns how many bytes of the line, from "at" on, match the secret.  The surrounding bytes must also match
 * the text that the secret came from.  Otherwise a password such as "postgres" would be masked wherever that
 * word occurs, and a reader could guess it.
 */
static size_t
match(struct idem_bytes secret, const char *line, const char *at, const char *end)
{
	for (size_t i = 0; i < secret.len; i++) {
		const char *part = (const char *)secret.data + i;
		size_t len, rest = secret.len - i;

		/* A message may quote a secret from its start, or from the start of any later word in it. */
		if (i == 0 ? at == line || at[-1] != part[-1] : part[-1] != ' ' && part[-1] != '\n')
			continue;
		len = common_len(part, at, end);
		if (len > rest || part[len] == '\0' || len >= PREFIX_MIN || at + len == end)
			return len < rest ? len : rest;
	}
	return 0;
}

static void
put_without_inputs(FILE *out, const char *line, size_t len)
{
	const char *end = line + len;
	size_t to_mask = 0;

	for (const char *at = line; at < end; at++) {
		bool was_masking = to_mask > 0;

		for (const struct input *input = inputs; input != NULL; input = input->next)
			for (size_t kind = 0; kind < KINDS; kind++) {
				size_t found = match(input->secrets[kind], line, at, end);

				to_mask = found > to_mask ? found : to_mask;
			}
		if (to_mask == 0) {
			(void)fputc(*at, out);
			continue;
		}
		if (!was_masking)
			(void)fputs(IDEM_MASK, out);
		to_mask--;
	}
}

/*
 * Masks the remembered inputs first, and URL paths second.  In the other order, a partly masked password
 * would no longer match.
 */
static ssize_t
write_masked(void *out, const char *line, size_t len)
{
	char *copy = NULL;
	size_t copy_len;
	FILE *memory = open_memstream(&copy, &copy_len);
	bool good;

	if (memory == NULL)
		return 0;
	put_without_inputs(memory, line, len);
	good = ferror(memory) == 0;
	good = fclose(memory) == 0 && good && copy != NULL;
	if (good)
		(void)fwrite(copy, 1, secrets_mask_paths(copy, copy_len), out);
	free(copy);
	return good && fflush(out) == 0 && ferror(out) == 0 ? (ssize_t)len : 0;
}

bool
secrets_filter(FILE **stream)
{
	static char lines[2][LINE_BYTES];
	FILE *filter = fopencookie(*stream, "w", (cookie_io_functions_t){.write = write_masked});

	/*
	 * Buffer the real stream, so that each line is one write(2), and nginx's output cannot land in the
	 * middle of it.
	 */
	if (filter == NULL || setvbuf(filter, lines[stream == &stderr], _IOLBF, LINE_BYTES) != 0 ||
	    setvbuf(*stream, NULL, _IOFBF, BUFSIZ) != 0)
		return out_of_memory();
	*stream = filter;
	return true;
}
