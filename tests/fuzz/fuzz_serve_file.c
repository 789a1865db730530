/*
 * The file of idem serve --config, which is read and not acted on.  Input: the file.  No value has a control
 * character, and line ends of Windows change nothing.
 */
#define _GNU_SOURCE /* memmem() */
#include "fuzz.h"
#include "serve/serve.h"

static void
require_same(const char *one, const char *other)
{
	require((one == NULL) == (other == NULL));
	require(one == NULL || (serve_is_clean("value", one) && strcmp(one, other) == 0));
}

static void
require_same_settings(struct serve *one, struct serve *other)
{
	for (const struct setting *setting = serve_settings; setting->name != NULL; setting++) {
		const struct words *words = serve_member(one, setting),
				   *others = serve_member(other, setting);

		if (setting->arity == ONE) {
			require_same(*(char **)serve_member(one, setting),
			             *(char **)serve_member(other, setting));
			continue;
		}
		require(words->count == others->count);
		for (size_t i = 0; i < words->count; i++)
			require_same(words->all[i], others->all[i]);
	}
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct serve plain = {0}, windows = {0};
	uint8_t *saved = malloc(2 * size + 1);
	size_t len = 0;

	require(saved != NULL);
	/* store-file and set-file would open any path.  fuzz_serve_environment reads such files. */
	if (memmem(data, size, "-file", 5) != NULL)
		size = 0;
	for (size_t i = 0; i < size; i++) {
		if (data[i] == '\n')
			saved[len++] = '\r';
		saved[len++] = data[i];
	}
	if (serve_read_file(file_with(data, size), &plain)) {
		require(serve_read_file(file_with(saved, len), &windows));
		require_same_settings(&plain, &windows);
		for (size_t i = 0; i < plain.sets.count; i++)
			require(serve_is_directive(plain.sets.all[i]));
	}
	serve_free(&plain);
	serve_free(&windows);
	free(saved);
	return 0;
}
