/* Of 64 threads, and of 8 processes with as many together, one executes each key. */
#include <pthread.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "service.h"

#define THREADS 64
#define PROCESSES 8
#define KEYS 20

struct tally {
	atomic_int executed[KEYS];
	atomic_int replayed;
};

struct crowd {
	struct idem *idem;
	struct tally *tally;
	pthread_barrier_t barrier;
};

/* Without cmocka, which is for one thread.  False: what must not be. */
static bool
ask(struct crowd *crowd, int number)
{
	const struct idem_response response = {.status = 200, .body_kept = true, .body = bytes_of("paid")};
	struct idem_request request;
	struct idem_call *call;
	struct idem_response found;
	char key[32];
	bool good;

	(void)snprintf(key, sizeof key, "key-%d", number);
	request = service_request(key, "10");
	request.wait_ms = 30000;
	if (idem_begin(crowd->idem, &request, &call) != IDEM_OK)
		return false;
	if (idem_call_verdict(call) == IDEM_EXECUTE) {
		(void)atomic_fetch_add(&crowd->tally->executed[number], 1);
		good = idem_finish(call, &response) == IDEM_OK && idem_call_verdict(call) == IDEM_RECORDED;
	} else {
		(void)atomic_fetch_add(&crowd->tally->replayed, 1);
		good = idem_call_response(call, &found) == IDEM_OK && found.body.len == 4;
	}
	idem_call_free(call);
	return good;
}

static void *
ask_for_all(void *data)
{
	struct crowd *crowd = data;

	for (int number = 0; number < KEYS; number++) {
		(void)pthread_barrier_wait(&crowd->barrier);
		if (!ask(crowd, number))
			return crowd;
	}
	return NULL;
}

/* How many threads saw what must not be. */
static int
run_threads(struct idem *idem, struct tally *tally, unsigned count)
{
	struct crowd crowd = {.idem = idem, .tally = tally};
	pthread_t threads[THREADS];
	int wrong = 0;
	void *result;

	if (pthread_barrier_init(&crowd.barrier, NULL, count) != 0)
		return 1;
	for (unsigned i = 0; i < count; i++)
		if (pthread_create(&threads[i], NULL, ask_for_all, &crowd) != 0)
			abort(); /* the others would wait at the barrier */
	for (unsigned i = 0; i < count; i++)
		wrong += pthread_join(threads[i], &result) != 0 || result != NULL;
	(void)pthread_barrier_destroy(&crowd.barrier);
	return wrong;
}

static struct tally *
make_tally(void)
{
	struct tally *tally =
		mmap(NULL, sizeof *tally, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);

	assert_ptr_not_equal(tally, MAP_FAILED);
	return tally;
}

static void
check_tally(struct tally *tally)
{
	for (int number = 0; number < KEYS; number++)
		assert_int_equal(atomic_load(&tally->executed[number]), 1);
	assert_int_equal(atomic_load(&tally->replayed), KEYS * (THREADS - 1));
	(void)munmap(tally, sizeof *tally);
}

TEST(of_64_threads_one_executes_each_key)
{
	static const char *const uris[] = {"memory:", "lmdb:"};

	for (size_t i = 0; i < sizeof uris / sizeof *uris; i++) {
		struct tally *tally = make_tally();
		struct service service;

		service_open(&service, uris[i], NULL);
		assert_int_equal(run_threads(service.idem, tally, THREADS), 0);
		check_tally(tally);
		service_close(&service);
	}
}

TEST(of_8_processes_with_8_threads_each_one_executes_each_key)
{
	struct tally *tally = make_tally();
	struct service service;
	pid_t children[PROCESSES];
	int status;

	service_open(&service, "lmdb:", NULL);
	idem_close(service.idem); /* before fork() there is none */
	for (int i = 0; i < PROCESSES; i++) {
		children[i] = fork();
		assert_true(children[i] >= 0);
		if (children[i] == 0) {
			int wrong;

			service.idem = service_open_again(&service, NULL);
			wrong = run_threads(service.idem, tally, THREADS / PROCESSES);
			idem_close(service.idem);
			_exit(wrong);
		}
	}
	for (int i = 0; i < PROCESSES; i++) {
		assert_int_equal(waitpid(children[i], &status, 0), children[i]);
		assert_int_equal(status, 0);
	}
	check_tally(tally);
	service.idem = NULL;
	service_close(&service);
}
