/* The linker takes this main() for a test that has none of its own. */
#include "test.h"

int
main(void)
{
	return tests_run(NULL, NULL);
}
