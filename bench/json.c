/* How long a megabyte of the costliest JSON holds a worker. */
#include <string.h>

#include <idem/fingerprint.h>

#include "bench.h"

#define MEGABYTE ((size_t)1 << 20)
#define ROUNDS 9

/* In an element, # is a random digit and @ a random letter. */
static const struct kind {
	const char *name, *brackets, *element;
} kinds[] = {
	{"ordinary records", "[]", "{\"id\":\"@@@@@@@@\",\"amount\":###.##}"},
	{"long decimals", "[]", "0.#################"},
	{"subnormal numbers", "[]", "#e-31#"},
	{"single digits", "[]", "#"},
	{"nested arrays", "[]", "[[[[[[[[[[]]]]]]]]]]"},
	{"short names", "{}", "\"@@\":0"},
	{"names that begin alike", "{}", "\"aaaaaaaa@@@\":0"},
};

static size_t
fill(char *text, const struct kind *kind)
{
	unsigned seed = 1;
	size_t len = 0;

	while (len < MEGABYTE - 64) {
		text[len++] = ',';
		for (const char *p = kind->element; *p != '\0'; p++)
			text[len++] = (char)(*p == '#'   ? '1' + rand_r(&seed) % 9
			                     : *p == '@' ? 'a' + rand_r(&seed) % 26
			                                 : *p);
	}
	text[0] = kind->brackets[0];
	text[len] = kind->brackets[1];
	return len + 1;
}

static double
median_ms(enum idem_body_mode mode, const char *text, size_t len)
{
	const struct idem_body_rules rules = {.mode = mode, .json_max = MEGABYTE};
	double times[ROUNDS];

	for (size_t i = 0; i < ROUNDS; i++) {
		double begin = now();
		struct idem_body *body;

		if (idem_body_new(&rules, &body) != IDEM_OK || idem_body_add(body, text, len) != IDEM_OK ||
		    idem_body_finish(body) != IDEM_OK)
			die("a body", "out of memory");
		idem_body_free(body);
		times[i] = (now() - begin) * 1000;
	}
	qsort(times, ROUNDS, sizeof *times, compare_doubles);
	return times[ROUNDS / 2];
}

int
main(void)
{
	static char text[MEGABYTE];

	for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
		size_t len = fill(text, &kinds[i]);
		double ms = median_ms(IDEM_BODY_JSON, text, len);

		printf("| JSON fingerprint of 1 MB: %s | %.0f ms, %.0f times raw hashing |\n", kinds[i].name,
		       ms, ms / median_ms(IDEM_BODY_RAW, text, len));
	}
	return 0;
}
