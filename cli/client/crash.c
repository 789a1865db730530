/* What a command says if it falls over a file. */
#include "client/crash.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#include "io/exit_code.h"

static char files[10000];

/* In the middle of anything: it may call little. */
static void
fall(int number)
{
	static char begin[] = "idem: ";
	static char end[] =
		": crashed while reading the store; if \"idem verify\" crashes too, the store is damaged: "
		"restore a backup\n";
	const struct iovec words[] = {
		{begin, sizeof begin - 1}, {files, strlen(files)}, {end, sizeof end - 1}};

	(void)number;
	if (files[0] == '\0')
		return; /* it was something else; this handler is gone, and the signal comes again */
	(void)!writev(STDERR_FILENO, words, sizeof words / sizeof *words);
	_exit(EXIT_STORE);
}

void
crash_blame(const char *file)
{
	static const int faults[] = {SIGABRT, SIGBUS, SIGFPE, SIGSEGV};
	const struct sigaction action = {.sa_handler = fall, .sa_flags = (int)SA_RESETHAND};
	size_t len = strlen(files);

	(void)snprintf(files + len, sizeof files - len, "%s%s", len > 0 ? " or " : "", file);
	for (size_t i = 0; i < sizeof faults / sizeof *faults; i++)
		(void)sigaction(faults[i], &action, NULL); /* cannot fail for these */
}

void
crash_blame_nothing(void)
{
	files[0] = '\0';
}
