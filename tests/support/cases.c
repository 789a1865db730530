/* The cases that TEST() has registered. */
#include <fnmatch.h>

#include "test.h"

#define CASES_MAX 128

static struct CMUnitTest cases[CASES_MAX];
static size_t count;

void
tests_add(struct CMUnitTest test)
{
	if (count == CASES_MAX) {
		(void)fprintf(stderr, "%s: more than %d cases; split the program\n", test.name, CASES_MAX);
		abort();
	}
	cases[count++] = test;
}

static bool
is_selected(size_t index, const char *selection)
{
	char *end;
	unsigned long share = strtoul(selection, &end, 10);
	unsigned long shares = *end == '/' ? strtoul(end + 1, NULL, 10) : 0;

	return shares > 0 ? index % shares + 1 == share : fnmatch(selection, cases[index].name, 0) == 0;
}

int
tests_run(CMFixtureFunction before_all, CMFixtureFunction after_all)
{
	const char *selection = getenv("IDEM_CASES");
	size_t selected = 0;

	for (size_t i = 0; i < count; i++)
		if (selection == NULL || is_selected(i, selection))
			cases[selected++] = cases[i];
	if (selected == 0) {
		(void)fprintf(stderr, "none of %zu cases is selected: check IDEM_CASES\n", count);
		return 1;
	}
	return _cmocka_run_group_tests("tests", cases, selected, before_all, after_all) != 0;
}
