/* Every allocation of the PostgreSQL store, and of what it uses, fails once: each request has its answer,
 * what was asked is settled as soon as there is memory, and nothing leaks. */
#define _GNU_SOURCE /* dl_iterate_phdr(3) */
#include <gnu/libc-version.h>
#include <libpq-fe.h>
#include <link.h>

#include <idem/postgres_transaction.h>

#include "../../support/test.h"
#include "../servers/nomem.h"

/* ---- memory ---- */

/*
 * libpq and the C library are shared, and call what they find first: these.  What they hand out is the C
 * library's, or a sanitizer's if there is one.
 */
void *__libc_malloc(size_t size);
void *__libc_calloc(size_t count, size_t size);
void *__libc_realloc(void *memory, size_t size);
void *__interceptor_malloc(size_t size) __attribute__((weak));
void *__interceptor_calloc(size_t count, size_t size) __attribute__((weak));
void *__interceptor_realloc(void *memory, size_t size) __attribute__((weak));

/* A sanitizer ends the test when the C library has no memory for it: then that one's own calls are spared. */
static uintptr_t spared_from, spared_to;

static int
spare(struct dl_phdr_info *object, size_t size, void *data)
{
	uintptr_t inside = (uintptr_t)gnu_get_libc_version, from = UINTPTR_MAX, to = 0;

	(void)size;
	(void)data;
	for (size_t i = 0; i < object->dlpi_phnum; i++) {
		const ElfW(Phdr) *part = &object->dlpi_phdr[i];
		uintptr_t begin = object->dlpi_addr + part->p_vaddr, end = begin + part->p_memsz;

		if (part->p_type != PT_LOAD)
			continue;
		from = begin < from ? begin : from;
		to = end > to ? end : to;
	}
	if (inside < from || inside >= to)
		return 0;
	spared_from = from;
	spared_to = to;
	return 1;
}

BEFORE_SANITIZERS static bool
fails_for(const void *caller)
{
	if ((uintptr_t)caller >= spared_from && (uintptr_t)caller < spared_to)
		return false;
	return allocation_fails();
}

BEFORE_SANITIZERS void *
malloc(size_t size)
{
	if (fails_for(__builtin_return_address(0)))
		return NULL;
	return __interceptor_malloc != NULL ? __interceptor_malloc(size) : __libc_malloc(size);
}

BEFORE_SANITIZERS void *
calloc(size_t count, size_t size)
{
	if (fails_for(__builtin_return_address(0)))
		return NULL;
	return __interceptor_calloc != NULL ? __interceptor_calloc(count, size) : __libc_calloc(count, size);
}

BEFORE_SANITIZERS void *
realloc(void *memory, size_t size)
{
	if (fails_for(__builtin_return_address(0)))
		return NULL;
	return __interceptor_realloc != NULL ? __interceptor_realloc(memory, size)
	                                     : __libc_realloc(memory, size);
}

/* ---- tests ---- */

static PGconn *service;

static bool
run(const char *statement)
{
	PGresult *result = PQexec(service, statement);
	bool done = PQresultStatus(result) == PGRES_COMMAND_OK;

	PQclear(result);
	return done;
}

/* One try of a service.  What it does not hear of it finds done the next time. */
static bool
try_to_finish(const struct idem_claim *claim)
{
	static const struct idem_field fields[] = {{{"Content-Type", 12}, {"text/plain", 10}}};
	const struct idem_response response = {
		.status = 201, .fields = fields, .field_count = 1, .body = {"paid", 4}};
	char why[256];
	int rc;

	if (PQstatus(service) != CONNECTION_OK)
		PQreset(service);
	if (!run("BEGIN"))
		return false;
	rc = idem_postgres_finish_in_transaction(service, NULL, claim, &response, why, sizeof why);
	if (rc == IDEM_OK)
		return run("COMMIT");
	return rc == IDEM_E_LOST && run("ROLLBACK");
}

static void
finish_in_a_transaction(struct nomem *nomem)
{
	struct idem_claim claim = {.id = nomem->request.id, .attempt = 1, .ttl_ms = 7200000};

	memcpy(claim.owner, nomem->claim.owner.b, IDEM_TAG_OWNER_LEN);
	while (!try_to_finish(&claim))
		(void)run("ROLLBACK");
}

TEST(every_allocation_for_a_transaction_may_fail)
{
	struct nomem *nomem = nomem_new(false, NULL, "");
	char conninfo[160];

	nomem_open(nomem);
	(void)snprintf(conninfo, sizeof conninfo, "host=%s port=%u user=service dbname=postgres",
	               nomem->world.postgres.directory, nomem->world.postgres.port);
	service = PQconnectdb(conninfo);
	assert_int_equal(PQstatus(service), CONNECTION_OK);
	nomem_fail_each(nomem, nomem_claim, finish_in_a_transaction, 4);
	assert_string_equal(
		postgres_server_say(&nomem->world.postgres,
	                            "SELECT count(*) > 4 AND bool_and(state = 'stored') FROM idem.cells"),
		"t");
	PQfinish(service);
	nomem_free(nomem);
}

int
main(void)
{
	if (__interceptor_malloc != NULL)
		assert_int_equal(dl_iterate_phdr(spare, NULL), 1);
	return tests_run(NULL, NULL);
}
