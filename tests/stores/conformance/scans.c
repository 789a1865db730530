/* What every store promises to those who look after it: each cell that is there is found, and told as it is.
 */
#include <stddef.h>
#include <stdlib.h>

#include "scene.h"

#define CELLS 300
#define PAGES_MAX 100000

/* Of the cells that a test is about. */
struct finder {
	struct idem_scan scan;
	const struct request *requests;
	size_t count;
	unsigned times[CELLS];         /* found */
	struct idem_cell cells[CELLS]; /* payload: its length alone */
	uint8_t begins[CELLS][IDEM_SCAN_PAYLOAD];
	bool finished;
};

static void
found(struct idem_scan *scan, const struct idem_id *id, const struct idem_cell *cell)
{
	struct finder *finder = (struct finder *)(void *)((char *)scan - offsetof(struct finder, scan));

	assert_int_not_equal(cell->state, IDEM_ABSENT);
	assert_in_range(cell->payload.len, 0, IDEM_SCAN_PAYLOAD);
	for (size_t i = 0; i < finder->count; i++)
		if (memcmp(id->b, finder->requests[i].id.b, sizeof id->b) == 0) {
			finder->times[i]++;
			finder->cells[i] = *cell;
			if (cell->payload.len > 0)
				memcpy(finder->begins[i], cell->payload.data, cell->payload.len);
		}
}

static void
finished(struct idem_scan *scan)
{
	((struct finder *)(void *)((char *)scan - offsetof(struct finder, scan)))->finished = true;
}

static void
begin(struct finder *finder, const struct request *requests, size_t count)
{
	memset(finder, 0, sizeof *finder);
	finder->scan.found = found;
	finder->scan.done = finished;
	finder->requests = requests;
	finder->count = count;
}

static void
next_page(struct scene *scene, struct finder *finder)
{
	struct idem_store *store = scene->actor.store;

	finder->finished = false;
	if (store->ops->scan(store, &finder->scan) == IDEM_PENDING)
		assert_ok(idem_poll_loop_run(scene->loop, &finder->finished, 30000));
	assert_ok(finder->scan.status);
}

/* The number of pages. */
static unsigned
scan_all(struct scene *scene, struct finder *finder)
{
	unsigned pages = 0;

	do {
		next_page(scene, finder);
		assert_true(++pages < PAGES_MAX);
	} while (!finder->scan.end);
	return pages;
}

static void
each_cell_is_found_as_it_is(void **state)
{
	static struct finder finder;
	struct scene scene = scene_open(state);
	struct request requests[4];
	struct claim running, done, lost;

	for (size_t i = 0; i < 4; i++)
		requests[i] = new_key(&scene);
	running = win(&scene, &requests[0]);
	done = win(&scene, &requests[1]);
	assert_int_equal(complete(&scene, &requests[1], &done, "answer"), IDEM_RECORDED);
	lost = win(&scene, &requests[2]);
	assert_int_equal(settle(&scene, &requests[2], &lost, IDEM_GIVE_UP), IDEM_RECORDED);
	begin(&finder, requests, 4); /* the fourth never was */
	(void)scan_all(&scene, &finder);
	for (size_t i = 0; i < 3; i++) {
		const struct idem_cell *cell = &finder.cells[i];

		assert_in_range(finder.times[i], 1, 10);
		assert_int_equal(cell->attempt, 1);
		assert_memory_equal(&cell->fingerprint, &requests[i].fingerprint, sizeof cell->fingerprint);
		assert_in_range(cell->retain_ms, 1,
		                TTL * scene.fixture->unit_ms + LEASE * scene.fixture->unit_ms);
		assert_true(cell->age_ms < TTL * scene.fixture->unit_ms);
	}
	assert_int_equal(finder.times[3], 0);
	assert_int_equal(finder.cells[0].state, IDEM_LOCKED);
	assert_memory_equal(&finder.cells[0].tag, &running.owner, sizeof running.owner);
	assert_int_equal(finder.cells[0].lease_ms, LEASE * scene.fixture->unit_ms);
	assert_int_equal(finder.cells[1].state, IDEM_STORED);
	assert_int_equal(finder.cells[2].state, IDEM_DOUBT);
	scene_close(&scene);
}

static void
the_beginning_of_its_payload_is_shown(void **state)
{
	static const size_t sizes[] = {
		0, 1, 60, 61, IDEM_SCAN_PAYLOAD - 1, IDEM_SCAN_PAYLOAD, IDEM_SCAN_PAYLOAD + 1, 70000};
	enum { COUNT = sizeof sizes / sizeof *sizes };
	static struct finder finder;
	struct scene scene = scene_open(state);
	struct request requests[COUNT];
	size_t count = 0;

	for (; count < COUNT && sizes[count] <= scene.fixture->payload_max; count++) {
		struct claim claim;
		void *bytes = payload_make(count, sizes[count]);

		requests[count] = new_key(&scene);
		claim = win(&scene, &requests[count]);
		assert_int_equal(actor_complete(&scene.actor, &requests[count], &claim,
		                                (struct idem_bytes){bytes, sizes[count]}),
		                 IDEM_RECORDED);
		free(bytes);
	}
	begin(&finder, requests, count);
	(void)scan_all(&scene, &finder);
	for (size_t i = 0; i < count; i++) {
		size_t len = sizes[i] < IDEM_SCAN_PAYLOAD ? sizes[i] : IDEM_SCAN_PAYLOAD;

		assert_in_range(finder.times[i], 1, 10);
		assert_int_equal(finder.cells[i].payload.len, len);
		assert_true(payload_is((struct idem_bytes){finder.begins[i], len}, i, len));
	}
	scene_close(&scene);
}

static void
what_is_there_all_the_time_is_found_while_other_cells_come_and_go(void **state)
{
	static struct finder finder;
	static struct request requests[CELLS];
	struct scene scene = scene_open(state);
	unsigned pages = 0;

	for (size_t i = 0; i < CELLS; i++) {
		requests[i] = new_key(&scene);
		(void)win(&scene, &requests[i]);
	}
	begin(&finder, requests, CELLS);
	do {
		struct request passing = new_key(&scene);
		struct claim claim = win(&scene, &passing);

		next_page(&scene, &finder);
		assert_int_equal(settle(&scene, &passing, &claim, IDEM_RELEASE), IDEM_RECORDED);
		assert_true(++pages < PAGES_MAX);
	} while (!finder.scan.end);
	for (size_t i = 0; i < CELLS; i++)
		assert_in_range(finder.times[i], 1, 10);
	assert_in_range(pages, 2, PAGES_MAX); /* it was no test otherwise */
	scene_close(&scene);
}

static void
what_is_over_is_not_found(void **state)
{
	static struct finder finder;
	struct scene scene = scene_open(state);
	struct request request = new_key(&scene);
	struct claim claim = win(&scene, &request);

	assert_int_equal(complete(&scene, &request, &claim, "answer"), IDEM_RECORDED);
	pass(&scene, TTL + 1);
	begin(&finder, &request, 1);
	(void)scan_all(&scene, &finder);
	assert_int_equal(finder.times[0], 0);
	scene_close(&scene);
}

/* As somebody who is asked for more, page by page, by programs that end in between. */
static void
a_cursor_can_be_kept_for_another_handle(void **state)
{
	static struct finder finder;
	static struct request requests[CELLS];
	struct scene scene = scene_open(state);

	for (size_t i = 0; i < CELLS; i++) {
		requests[i] = new_key(&scene);
		(void)win(&scene, &requests[i]);
	}
	begin(&finder, requests, CELLS);
	next_page(&scene, &finder);
	scene_close(&scene);
	scene = scene_open(state);
	while (!finder.scan.end)
		next_page(&scene, &finder);
	for (size_t i = 0; i < CELLS; i++)
		assert_in_range(finder.times[i], 1, 10);
	scene_close(&scene);
}

static void
one_that_is_cancelled_is_heard_of_no_more(void **state)
{
	static struct finder finder;
	struct scene scene = scene_open(state);
	struct idem_store *store = scene.actor.store;
	struct request request = new_key(&scene);

	(void)win(&scene, &request);
	begin(&finder, &request, 1);
	if (store->ops->scan(store, &finder.scan) == IDEM_PENDING) {
		store->ops->scan_cancel(store, &finder.scan);
		(void)win(&scene,
		          &(struct request){.id = new_key(&scene).id,
		                            .fingerprint = request.fingerprint,
		                            .policy = request.policy}); /* an answer that came later */
		assert_false(finder.finished);
		assert_int_equal(finder.times[0], 0);
	}
	begin(&finder, &request, 1);
	if (store->ops->scan(store, &finder.scan) == IDEM_PENDING)
		store->ops->scan_cancel(store, &finder.scan);
	scene_close(&scene); /* at once */
}

/* Whatever it has asked a server, and has no answer to. */
static void
one_may_be_cancelled_at_any_turn(void **state)
{
	static struct finder finder;
	struct scene scene = scene_open(state);
	struct idem_store *store = scene.actor.store;
	struct request request = new_key(&scene);

	(void)win(&scene, &request);
	for (int turns = 0; turns < 24; turns++) {
		begin(&finder, &request, 1);
		if (store->ops->scan(store, &finder.scan) != IDEM_PENDING)
			continue;
		for (int i = 0; i < turns && !finder.finished; i++)
			(void)(idem_poll_loop_run(scene.actor.loop, NULL, 0) == IDEM_OK);
		if (!finder.finished)
			store->ops->scan_cancel(store, &finder.scan);
	}
	scene_close(&scene);
}

const struct promise conformance_scans[] = {
	PROMISE(each_cell_is_found_as_it_is),
	PROMISE(the_beginning_of_its_payload_is_shown),
	PROMISE(what_is_there_all_the_time_is_found_while_other_cells_come_and_go),
	SLOW_PROMISE(what_is_over_is_not_found),
	PROMISE(a_cursor_can_be_kept_for_another_handle),
	PROMISE(one_that_is_cancelled_is_heard_of_no_more),
	PROMISE(one_may_be_cancelled_at_any_turn),
	{0},
};
