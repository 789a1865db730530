/* A handle: a store, opened by its URI, on a loop of its own, in a thread of its own. */
#include "handle.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include <idem/memory.h>
#include <idem/open.h>

#include "../engine/container.h"
#include "../stores/address.h"
#include "../stores/options.h"
#include "../stores/thread.h"

#define MEMORY_DEFAULT_BYTES ((size_t)64 << 20)
/* After which poll(2) is tried again when the system had no memory for it. */
#define BREATH_NS 10000000

/* ---- errands ---- */

bool
idem_handle_is_ours(const struct idem *idem)
{
	return idem->process == getpid();
}

static void
ring(struct idem *idem)
{
	static const uint64_t once = 1;
	ssize_t n;

	/* It cannot be full: it is rung once for each time that the list was empty. */
	do
		n = write(idem->wake.fd, &once, sizeof once);
	while (n < 0 && errno == EINTR);
}

void
idem_handle_post(struct idem *idem, struct errand *errand)
{
	bool was_empty;

	errand->next = NULL;
	(void)pthread_mutex_lock(&idem->lock);
	was_empty = idem->first == NULL;
	*idem->last = errand;
	idem->last = &errand->next;
	(void)pthread_mutex_unlock(&idem->lock);
	if (was_empty)
		ring(idem);
}

int
idem_handle_do(struct idem *idem, struct errand *errand)
{
	int cancelable;

	errand->is_over = false;
	if (pthread_cond_init(&errand->ended, NULL) != 0)
		return IDEM_E_NOMEM;
	/* A thread that is cancelled must not leave behind what the other one works on. */
	(void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancelable);
	idem_handle_post(idem, errand);
	(void)pthread_mutex_lock(&idem->lock);
	while (!errand->is_over)
		(void)pthread_cond_wait(&errand->ended, &idem->lock);
	(void)pthread_mutex_unlock(&idem->lock);
	(void)pthread_cond_destroy(&errand->ended);
	(void)pthread_setcancelstate(cancelable, NULL);
	return IDEM_OK;
}

void
idem_errand_end(struct idem *idem, struct errand *errand)
{
	(void)pthread_mutex_lock(&idem->lock);
	errand->is_over = true;
	(void)pthread_cond_signal(&errand->ended);
	(void)pthread_mutex_unlock(&idem->lock);
}

/* All that have come by now, in their order. */
static void
run_errands(struct idem *idem)
{
	struct errand *errand, *next;

	(void)pthread_mutex_lock(&idem->lock);
	errand = idem->first;
	idem->first = NULL;
	idem->last = &idem->first;
	(void)pthread_mutex_unlock(&idem->lock);
	for (; errand != NULL; errand = next) {
		next = errand->next; /* whoever waits for it may be gone at once */
		errand->run(errand);
	}
}

static void
is_rung(struct idem_fd *watch, unsigned readiness)
{
	struct idem *idem = CONTAINER_OF(watch, struct idem, wake);
	uint64_t times;

	(void)readiness;
	if (read(watch->fd, &times, sizeof times) == (ssize_t)sizeof times)
		run_errands(idem);
}

/* ---- the thread ---- */

/* What is left behind by calls that were freed is looked at so often, when all shall end. */
#define END_POLL_MS 20

static uint64_t
now_ms(const struct idem *idem)
{
	return idem->env.loop->ops->now_ms(idem->env.loop);
}

/* What a freed call has left to do ends with its lease.  Only one that was never freed has more. */
static bool
has_work(const struct idem *idem)
{
	return !idem->stopping || (idem->env.busy > 0 && now_ms(idem) < idem->end_at_ms);
}

static void
run_loop(struct idem *idem)
{
	static const struct timespec breath = {.tv_nsec = BREATH_NS};

	while (has_work(idem)) {
		int rc = idem_poll_loop_run(idem->env.loop, &idem->stop, idem->stopping ? END_POLL_MS : -1);

		idem->stop = false;
		if (rc == IDEM_E_SYSTEM)
			(void)nanosleep(&breath, NULL); /* no memory for the moment */
	}
}

static void
close_store(struct idem *idem)
{
	idem_store_close(idem->env.store);
	if (idem->wake.fd >= 0) {
		(void)(idem->env.loop->ops->fd_watch(idem->env.loop, &idem->wake, 0) == IDEM_OK); /* it is */
		(void)close(idem->wake.fd);
	}
	idem_poll_loop_free(idem->env.loop);
	if (idem->region != NULL)
		(void)munmap(idem->region, idem->region_len);
}

static void *
work(void *data)
{
	struct idem *idem = data;

	run_loop(idem);
	close_store(idem);
	return NULL;
}

struct farewell {
	struct errand errand;
	struct idem *idem;
};

static void
say_farewell(struct errand *errand)
{
	struct idem *idem = ((struct farewell *)(void *)errand)->idem;

	idem->stopping = true;
	idem->stop = true;
	idem->end_at_ms = now_ms(idem) + idem->policy.lease_ms + 2 * idem->env.store_timeout_ms;
}

void
idem_close(struct idem *idem)
{
	struct farewell farewell = {.errand = {.run = say_farewell}, .idem = idem};
	int cancelable;

	if (idem == NULL || !idem_handle_is_ours(idem))
		return;
	(void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancelable);
	idem_handle_post(idem, &farewell.errand);
	(void)pthread_join(idem->thread, NULL);
	(void)pthread_setcancelstate(cancelable, NULL);
	(void)pthread_mutex_destroy(&idem->lock);
	free(idem);
}

/* ---- opening ---- */

static int
open_region(struct idem *idem, const char *rest, char *why, size_t cap)
{
	struct idem_memory_options options = {.loop = idem->env.loop};
	int rc;

	idem->region_len = MEMORY_DEFAULT_BYTES;
	if (*rest != '\0' && (strncmp(rest, "?size=", 6) != 0 ||
	                      !idem_size_parse(rest + 6, strlen(rest + 6), &idem->region_len))) {
		(void)snprintf(
			why, cap,
			"\"%.60s\": a memory store has one option besides key_file: \"memory:?size=SIZE\"",
			PUBLIC_ADDRESS(rest + (*rest == '?')));
		return IDEM_E_INVALID;
	}
	if (idem->region_len < IDEM_MEMORY_MIN_BYTES) {
		(void)snprintf(why, cap, "\"%.60s\": the size of a memory store must be at least 1m", rest);
		return IDEM_E_INVALID;
	}
	idem->region =
		mmap(NULL, idem->region_len, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (idem->region == MAP_FAILED) {
		idem->region = NULL;
		return IDEM_E_NOMEM;
	}
	rc = idem_memory_format(idem->region, idem->region_len, (struct idem_bytes){"idem", 4});
	options.region = idem->region;
	options.len = idem->region_len;
	return rc == IDEM_OK ? idem_memory_open(&options, &idem->env.store) : rc;
}

static int
open_memory(struct idem *idem, const char *rest, const struct idem_options *options, char *why, size_t cap)
{
	struct idem_keyring *keyring = NULL;
	char *own = strdup(rest);
	int rc = own != NULL ? idem_take_keyring(own, &keyring, why, cap) : IDEM_E_NOMEM;
	const struct idem_encryption_options encryption = {.keyring = keyring,
	                                                   .loop = idem->env.loop,
	                                                   .report = options->report,
	                                                   .report_data = options->report_data};

	if (rc == IDEM_OK)
		rc = open_region(idem, own, why, cap);
	if (rc == IDEM_OK && keyring != NULL)
		rc = idem_store_encrypt(&idem->env.store, &encryption);
	idem_keyring_free(keyring);
	free(own);
	return rc;
}

static int
open_store(struct idem *idem, const char *uri, const struct idem_options *options, char *why, size_t cap)
{
	const struct idem_store_options store = {.uri = uri,
	                                         .loop = idem->env.loop,
	                                         .timeout_ms = idem->env.store_timeout_ms,
	                                         .report = options->report,
	                                         .report_data = options->report_data};

	if (strncmp(uri, "memory:", 7) == 0)
		return open_memory(idem, uri + 7, options, why, cap);
	return idem_store_open(&store, &idem->env.store, why, cap);
}

static int
open_all(struct idem *idem, const char *uri, const struct idem_options *options, char *why, size_t cap)
{
	int rc = idem_poll_loop_new(&idem->env.loop);

	if (rc != IDEM_OK)
		return rc;
	idem->wake.fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	idem->wake.ready = is_rung;
	if (idem->wake.fd < 0)
		return IDEM_E_SYSTEM;
	rc = idem->env.loop->ops->fd_watch(idem->env.loop, &idem->wake, IDEM_READABLE);
	return rc == IDEM_OK ? open_store(idem, uri, options, why, cap) : rc;
}

static uint64_t
or_default(uint64_t given, uint64_t otherwise)
{
	return given > 0 ? given : otherwise;
}

static struct idem *
new_handle(const struct idem_options *options)
{
	struct idem *idem = calloc(1, sizeof *idem);

	if (idem == NULL)
		return NULL;
	if (pthread_mutex_init(&idem->lock, NULL) != 0) {
		free(idem);
		return NULL;
	}
	idem->process = getpid();
	idem->last = &idem->first;
	idem->wake.fd = -1;
	idem->env.store_timeout_ms = or_default(options->store_timeout_ms, IDEM_DEFAULT_STORE_TIMEOUT_MS);
	idem->policy = (struct idem_policy){
		.lease_ms = or_default(options->lease_ms, IDEM_DEFAULT_LEASE_MS),
		.ttl_ms = or_default(options->ttl_ms, IDEM_DEFAULT_TTL_MS),
		.retry_in_doubt = options->retry_in_doubt,
	};
	return idem;
}

int
idem_open(const char *uri, const struct idem_options *options, struct idem **ret_idem, char *why, size_t cap)
{
	static const struct idem_options defaults = {0};
	struct idem *idem = new_handle(options != NULL ? options : &defaults);
	int rc;

	if (cap > 0)
		why[0] = '\0';
	if (idem == NULL)
		return IDEM_E_NOMEM;
	/* What is opened here is used by the thread alone, which begins afterwards. */
	rc = open_all(idem, uri, options != NULL ? options : &defaults, why, cap);
	if (rc == IDEM_OK)
		rc = idem_thread_start(&idem->thread, NULL, work, idem) == 0 ? IDEM_OK : IDEM_E_SYSTEM;
	if (rc == IDEM_OK) {
		*ret_idem = idem;
		return IDEM_OK;
	}
	if (idem->env.loop != NULL)
		close_store(idem);
	(void)pthread_mutex_destroy(&idem->lock);
	free(idem);
	return rc;
}
