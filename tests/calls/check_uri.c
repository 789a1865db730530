/* Exits with 0 if idem_store_check() accepts the URI in its argument.  Otherwise it prints the reason. */
#include <stdio.h>

#include <idem/open.h>

int
main(int argc, char **argv)
{
	const struct idem_store_options options = {.uri = argc == 2 ? argv[1] : NULL};
	char why[512];

	if (idem_store_check(&options, why, sizeof why) == IDEM_OK)
		return 0;
	(void)fprintf(stderr, "%s\n", why);
	return 1;
}
