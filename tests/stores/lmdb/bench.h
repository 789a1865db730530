/* An LMDB store with one user.  All functions fail the test. */
#ifndef IDEM_TEST_BENCH_H
#define IDEM_TEST_BENCH_H

#include "../../support/test.h"
#include "../tools/crowd.h"
#include "../tools/lmdb_world.h"

/* bench_fill() completes this many keys. */
#define BENCH_KEYS 300

struct bench {
	struct lmdb_world world;
	struct crowd crowd;
	char data[128]; /* the path of data.mdb */
};

/* Makes no store yet: bench_open() does. */
void bench_make(struct bench *bench, size_t size, enum idem_lmdb_sync sync);
void bench_open(struct bench *bench);
void bench_close(struct bench *bench);
void bench_free(struct bench *bench);

/* Makes a bench, opens its store, and completes BENCH_KEYS keys. */
void bench_fill(struct bench *bench);
/* Those keys are there, and the store passes its check. */
void assert_whole(struct bench *bench);
/* Opening and checking both fail with this status, and name the path and the cure. */
void assert_refused(struct bench *bench, int status, const char *cure);

/* The contents of a file; the caller frees the bytes. */
struct copy {
	uint8_t *bytes;
	size_t len;
};

struct copy read_file(const char *name);
/* Overwrites in place, as cp(1) does. */
void write_file(const char *name, const void *bytes, size_t len);

#endif
