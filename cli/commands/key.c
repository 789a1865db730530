/* idem key: a new key. */
#include <stdio.h>

#include "io/message.h"
#include "runner/command.h"

static int
run(struct context *context)
{
	uint8_t b[16];

	(void)context;
	if (idem_random(NULL, b, sizeof b) != IDEM_OK) {
		say("%s", idem_strerror(IDEM_E_RANDOM));
		return EXIT_NO;
	}
	b[6] = (uint8_t)(0x40 | (b[6] & 0x0f));
	b[8] = (uint8_t)(0x80 | (b[8] & 0x3f));
	for (size_t i = 0; i < sizeof b; i++)
		(void)printf("%s%02x", i == 4 || i == 6 || i == 8 || i == 10 ? "-" : "", b[i]);
	(void)putchar('\n');
	return EXIT_DONE;
}

const struct command command_key = {
	.name = "key",
	.summary = "make a new key",
	.usage = "",
	.help = "Makes a new key, a random UUID, for a client that has none (RFC 9562, version 4).",
	.run = run,
};
