/* Finds the word that somebody has misspelt. */
#include "io/nearest.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/ascii.h"

static bool
are_alike(char typed, char right)
{
	return idem_ascii_lower(typed) == idem_ascii_lower(right) || (typed == '_' && right == '-');
}

/* Counts the characters that must be added, removed, replaced or swapped with their neighbor. */
static size_t
count_edits(const char *typed, size_t typed_len, const char *word, size_t len)
{
	size_t edits[NEAREST_WORD_MAX + 1][NEAREST_WORD_MAX + 1];

	for (size_t i = 0; i <= NEAREST_WORD_MAX; i++)
		edits[i][0] = edits[0][i] = i;
	for (size_t i = 1; i <= typed_len; i++)
		for (size_t j = 1; j <= len; j++) {
			size_t replaced = edits[i - 1][j - 1] + !are_alike(typed[i - 1], word[j - 1]);
			size_t skipped = MIN(edits[i - 1][j], edits[i][j - 1]) + 1;

			edits[i][j] = MIN(replaced, skipped);
			if (i > 1 && j > 1 && typed[i - 1] == word[j - 2] && typed[i - 2] == word[j - 1])
				edits[i][j] = MIN(edits[i][j], edits[i - 2][j - 2] + 1);
		}
	return edits[typed_len][len];
}

static void
offer_word(struct nearest *nearest, const char *word, size_t len)
{
	size_t typed_len = strlen(nearest->typed), distance;

	if (typed_len > NEAREST_WORD_MAX || len > NEAREST_WORD_MAX)
		return;
	distance = count_edits(nearest->typed, typed_len, word, len);
	if (3 * distance > MAX(len, typed_len) || (nearest->hint[0] != '\0' && distance >= nearest->distance))
		return;
	nearest->distance = distance;
	(void)snprintf(nearest->hint, sizeof nearest->hint, " (did you mean \"%.*s\"?)", (int)len, word);
}

void
nearest_offer(struct nearest *nearest, const char *words)
{
	for (size_t len; *words != '\0'; words += len + strspn(words + len, " ,")) {
		len = strcspn(words, " ,");
		offer_word(nearest, words, len);
	}
}
