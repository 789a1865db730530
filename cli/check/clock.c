/* Clocks, and a sleep that ends early when a signal arrives. */
#include "check/clock.h"

#include <poll.h>
#include <signal.h>
#include <stddef.h>
#include <time.h>

#include "base/clock.h"
#include "io/pool.h"

static volatile sig_atomic_t caught;

static void
note(int number)
{
	caught = number;
}

void
clock_catch_signals(void)
{
	static const int numbers[] = {SIGINT, SIGTERM, SIGHUP};
	const struct sigaction action = {.sa_handler = note, .sa_flags = (int)SA_RESETHAND};
	struct sigaction before;

	/* sigaction() cannot fail for these numbers.  What nohup has ignored stays ignored. */
	for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
		if (sigaction(numbers[i], NULL, &before) == 0 && before.sa_handler != SIG_IGN)
			(void)sigaction(numbers[i], &action, NULL);
}

int
clock_interrupted(void)
{
	return caught;
}

uint64_t
clock_ms(void)
{
	return idem_clock_ms(CLOCK_MONOTONIC);
}

const char *
clock_http_date(void)
{
	time_t now = time(NULL);
	struct tm parts = {0};
	char date[32];

	(void)gmtime_r(&now, &parts); /* cannot fail for the current time */
	return pool_copy(date, strftime(date, sizeof date, "%a, %d %b %Y %H:%M:%S GMT", &parts));
}

void
clock_sleep(uint64_t ms)
{
	uint64_t now = clock_ms(), end = now + ms;

	/*
	 * Sleep in short slices, because a signal may arrive after "caught" is tested but before poll()
	 * starts.
	 */
	for (; now < end && caught == 0; now = clock_ms())
		(void)poll(NULL, 0, end - now < 100 ? (int)(end - now) : 100);
}
