/* What every store promises about answers: whole, and only for those whom they are for. */
#include <stdlib.h>

#include "scene.h"

static void
complete_with(struct scene *scene, struct actor *reader, size_t len)
{
	struct request request = new_key(scene), other = changed(&request);
	uint64_t number = scene->fixture->next_key;
	struct claim claim = win(scene, &request), found;
	void *bytes = payload_make(number, len);

	assert_int_equal(actor_complete(&scene->actor, &request, &claim, (struct idem_bytes){bytes, len}),
	                 IDEM_RECORDED);
	free(bytes);
	assert_int_equal(actor_claim(reader, &request, &found), IDEM_REPLAY);
	assert_true(payload_is(found.found.payload, number, len));
	claim_free(&found);
	assert_int_equal(actor_claim(reader, &other, &found), IDEM_MISMATCH);
	assert_null(found.payload);
}

static void
answers_of_every_size_come_back_byte_for_byte(void **state)
{
	static const size_t sizes[] = {0, 1, 59, 60, 61, 119, 120, 121, 4095, 4096, 65536, 5 << 20};
	struct scene scene = scene_open(state);
	struct actor reader = {scene.fixture->open(scene.fixture, scene.loop), scene.loop};

	assert_non_null(reader.store);
	for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++)
		if (sizes[i] <= scene.fixture->payload_max)
			complete_with(&scene, &reader, sizes[i]);
	idem_store_close(reader.store);
	scene_close(&scene);
}

static void
only_who_wants_the_answer_and_brings_its_request_gets_it(void **state)
{
	struct scene scene = scene_open(state);
	struct request request = new_key(&scene), other = changed(&request);
	struct claim claim = win(&scene, &request);
	struct idem_io io;

	assert_int_equal(complete(&scene, &request, &claim, "secret"), IDEM_RECORDED);
	io = look(&scene, &request, false);
	assert_int_equal(io.seen.state, IDEM_STORED);
	assert_null(io.seen.payload.data);
	look_end(&scene, &io);
	io = look(&scene, &other, true);
	assert_int_equal(io.seen.state, IDEM_STORED);
	assert_memory_equal(&io.seen.fingerprint, &request.fingerprint, sizeof request.fingerprint);
	assert_null(io.seen.payload.data);
	look_end(&scene, &io);
	io = look(&scene, &request, true);
	assert_int_equal(io.seen.payload.len, 6);
	assert_memory_equal(io.seen.payload.data, "secret", 6);
	look_end(&scene, &io);
	scene_close(&scene);
}

static void
assert_payload(struct scene *scene, const struct request *request, enum idem_state state, const char *payload)
{
	struct request other = changed(request);
	struct idem_io io = look(scene, request, true);

	assert_int_equal(io.seen.state, state);
	assert_int_equal(io.seen.payload.len, strlen(payload));
	if (io.seen.payload.len > 0)
		assert_memory_equal(io.seen.payload.data, payload, io.seen.payload.len);
	else
		assert_null(io.seen.payload.data);
	look_end(scene, &io);
	io = look(scene, &other, true);
	assert_int_equal(io.seen.state, state);
	assert_null(io.seen.payload.data);
	look_end(scene, &io);
}

/* Writes over what is there. */
static void
put(struct scene *scene, const struct request *request, struct idem_tag *tag, enum idem_state state,
    const char *payload)
{
	struct idem_io io = {.id = request->id, .expect = *tag};

	tag->b[IDEM_TAG_LEN - 1]++;
	io.write = (struct idem_cell){
		.tag = *tag,
		.state = state,
		.attempt = 1,
		.lease_ms = state == IDEM_LOCKED ? 30000 : 0,
		.retain_ms = 60000,
		.fingerprint = request->fingerprint,
		.payload = bytes_of(payload),
	};
	assert_ok(actor_cas(&scene->actor, &io));
	assert_true(io.applied);
	look_end(scene, &io);
}

static void
a_cell_has_a_payload_in_every_state(void **state)
{
	static const char longer[] =
		"a label that is longer than one block of any store, and longer than two of them, "
		"which is as long as labels may be in all, or nearly so, give or take a word";
	struct scene scene = scene_open(state);
	struct request request = new_key(&scene);
	struct claim claim = win(&scene, &request);
	struct idem_tag tag = claim.owner;

	assert_payload(&scene, &request, IDEM_LOCKED, "");
	put(&scene, &request, &tag, IDEM_LOCKED, "a label");
	assert_payload(&scene, &request, IDEM_LOCKED, "a label");
	put(&scene, &request, &tag, IDEM_LOCKED, "a label");
	assert_payload(&scene, &request, IDEM_LOCKED, "a label");
	put(&scene, &request, &tag, IDEM_LOCKED, "b label");
	assert_payload(&scene, &request, IDEM_LOCKED, "b label");
	put(&scene, &request, &tag, IDEM_LOCKED, longer);
	assert_payload(&scene, &request, IDEM_LOCKED, longer);
	put(&scene, &request, &tag, IDEM_DOUBT, longer);
	assert_payload(&scene, &request, IDEM_DOUBT, longer);
	put(&scene, &request, &tag, IDEM_STORED, "an answer");
	assert_payload(&scene, &request, IDEM_STORED, "an answer");
	put(&scene, &request, &tag, IDEM_DOUBT, "");
	assert_payload(&scene, &request, IDEM_DOUBT, "");
	scene_close(&scene);
}

const struct promise conformance_payloads[] = {
	PROMISE(answers_of_every_size_come_back_byte_for_byte),
	PROMISE(a_cell_has_a_payload_in_every_state),
	PROMISE(only_who_wants_the_answer_and_brings_its_request_gets_it),
	{0},
};
