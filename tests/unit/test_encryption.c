/* Key files, and the encrypting store around a memory store that can answer late or never. */
#define _GNU_SOURCE /* memmem() */
#include <sys/wait.h>
#include <unistd.h>

#include <openssl/crypto.h>
#include <openssl/rand.h>

#include "../../src/engine/pin.h"
#include "../../src/engine/rider.h"
#include "../../src/stores/encryption/cipher.h"
#include "../stores/tools/memory_world.h"
#include "../stores/tools/shim.h"
#include "test.h"

#define KEY_A "1111111111111111111111111111111111111111111111111111111111111111"
#define KEY_B "abcdefABCDEF2222222222222222222222222222222222222222222222222222"

/* Status 201, label "/pay", body "secret". */
static const char record_text[] = "\1\3\0\0\311\0\0\0\0\0\6\0\0\0\4/paysecret";
static const struct idem_bytes record = {record_text, sizeof record_text - 1};

static char path[] = "/tmp/idem-keys.XXXXXX", why[512];
static struct memory_world world;
static struct idem_loop *loop;
static struct idem_store *raw, *store; /* the same cells, without and with KEY_A */
static struct shim *shim;              /* inside store */
static bool answered;
static _Thread_local unsigned failing_malloc; /* counts down; 0: none fails */

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
void *__real_malloc(size_t size);

void *
__wrap_malloc(size_t size)
{
	return failing_malloc > 0 && --failing_malloc == 0 ? NULL : __real_malloc(size);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static enum { RANDOM_WORKS, RANDOM_REPEATS, RANDOM_FAILS } randomness;

/* Replaces OpenSSL's function for the library. */
int
RAND_bytes(unsigned char *buf, int num)
{
	memset(buf, 7, (size_t)num);
	return randomness == RANDOM_WORKS ? RAND_bytes_ex(NULL, buf, (size_t)num, 0)
	                                  : randomness == RANDOM_REPEATS;
}

static void
write_keys(const char *text, unsigned times)
{
	FILE *file = fopen(path, "w");

	assert_non_null(file);
	while (times-- > 0)
		assert_true(fputs(text, file) >= 0);
	assert_int_equal(fclose(file), 0);
}

static void
reopen(const char *keys)
{
	struct idem_keyring *keyring;

	idem_store_close(store);
	write_keys(keys, 1);
	assert_ok(idem_keyring_read(path, &keyring, why, sizeof why));
	shim = shim_open(memory_world_open(&world, loop), loop);
	store = &shim->base;
	assert_ok(idem_store_encrypt(&store,
	                             &(struct idem_encryption_options){.keyring = keyring, .loop = loop}));
	idem_keyring_free(keyring);
}

static int
set_up(void **state)
{
	(void)state;
	assert_true(memory_world_make(&world, (size_t)64 << 20));
	assert_ok(idem_poll_loop_new(&loop));
	raw = memory_world_open(&world, loop);
	store = NULL;
	randomness = RANDOM_WORKS;
	reopen(KEY_A);
	return 0;
}

static int
tear_down(void **state)
{
	(void)state;
	idem_store_close(store);
	idem_store_close(raw);
	idem_poll_loop_free(loop);
	memory_world_free(&world);
	return 0;
}

static void
done(struct idem_io *io)
{
	(void)io;
	answered = true;
}

/* Writes a new cell, or finds the one that is there. */
static struct idem_io
io_for(uint8_t id, struct idem_bytes payload)
{
	return (struct idem_io){
		.id = {{id}},
		.write = {.tag = {{1}}, .state = IDEM_STORED, .retain_ms = 1000, .payload = payload},
		.want_payload = true,
		.done = done};
}

static void
run(struct idem_store *on, struct idem_io *io)
{
	answered = false;
	if (on->ops->cas(on, io) == IDEM_PENDING)
		assert_ok(idem_poll_loop_run(loop, &answered, 60000));
}

/* All cells before it have expired. */
static void
put(struct idem_store *on, struct idem_io io)
{
	memory_world_advance(&world, 1000);
	run(on, &io);
	assert_true(io.status == IDEM_OK && io.applied);
	on->ops->release(on, &io);
}

static bool
finds(struct idem_io io, struct idem_bytes payload)
{
	bool same;

	run(store, &io);
	assert_true(io.status == IDEM_OK && !io.applied);
	same = io.seen.payload.len == payload.len &&
	       (payload.len == 0 || memcmp(io.seen.payload.data, payload.data, payload.len) == 0);
	store->ops->release(store, &io);
	return same;
}

/* Writes the record to cell 1, and copies what was stored. */
static struct idem_bytes
stored(uint8_t buf[256])
{
	struct idem_io io = io_for(1, record);
	size_t len;

	put(store, io);
	run(raw, &io);
	len = io.seen.payload.len;
	assert_in_range(len, 1, 256);
	memcpy(buf, io.seen.payload.data, len);
	raw->ops->release(raw, &io);
	return (struct idem_bytes){buf, len};
}

/* ---- records ---- */

TEST_F(a_stored_record_hides_its_label)
{
	uint8_t buf[256];
	struct idem_bytes envelope = stored(buf), label;

	assert_null(memmem(buf, envelope.len, "/pay", 4));
	assert_int_equal(envelope.len, record.len + 106 + sizeof IDEM_LABEL_ENCRYPTED);
	assert_ok(idem_label_decode(envelope, &label));
	assert_memory_equal(label.data, IDEM_LABEL_ENCRYPTED, strlen(IDEM_LABEL_ENCRYPTED));
}

TEST_F(a_truncated_record_gives_its_whole_label_or_nothing)
{
	uint8_t buf[256], start[IDEM_SCAN_PAYLOAD];
	struct idem_bytes envelope = stored(buf);
	size_t body_len = strlen("secret");

	for (size_t len = 0; len <= envelope.len; len++) {
		size_t found = idem_store_peek_label(store, (struct idem_bytes){buf, len}, start);

		assert_int_equal(found, len < envelope.len - body_len ? 0 : record.len - body_len);
		assert_memory_equal(start, record.data, found);
	}
	assert_true(finds(io_for(1, record), record));
	assert_int_equal(idem_store_peek_label(raw, envelope, start), 0);
	assert_int_equal(idem_store_peek_label(store, record, start), 0);
	reopen(KEY_B);
	assert_int_equal(idem_store_peek_label(store, envelope, start), 0);
}

TEST_F(with_plain_labels_a_stored_record_shows_only_status_and_label)
{
	uint8_t buf[256], again[256];
	struct idem_bytes envelope;
	struct idem_response response;

	reopen(KEY_A "\nplain-labels");
	envelope = stored(buf);
	assert_null(memmem(buf, envelope.len, "secret", 6));
	assert_int_equal(envelope.len, record.len + 106 + sizeof "/pay");
	assert_ok(idem_response_decode(envelope, &response));
	assert_true(response.status == 201 && !response.body_kept);
	assert_memory_equal(response.label.data, "/pay", 4);
	assert_memory_not_equal(stored(again).data, buf, envelope.len);
}

/* A separate implementation made it from the description in cipher.c.  It must decrypt in every version. */
TEST_F(the_format_is_the_described_one)
{
	static const char hex[] =
		"01020000c9000100020000000000042f70617912100000656e637279707465642077697468206b65"
		"79626638303635366663316464316263610328000067636d05050505050505050505050506060606"
		"0606060606060606d1122c394b6c57c13ff37a43a50cdecd03190000656e63174929964b22d0b5c4"
		"7055a1e282298d56019e774797944927";
	uint8_t buf[256];
	struct idem_bytes envelope = {buf, 0};

	assert_true(OPENSSL_hexstr2buf_ex(buf, sizeof buf, &envelope.len, hex, '\0'));
	put(raw, io_for(1, envelope));
	assert_true(finds(io_for(1, record), record));
}

TEST_F(payloads_of_any_length_come_back)
{
	static const size_t lengths[] = {0, 1, 8 << 20, (16 << 20) + 1};
	uint8_t *bytes = malloc(lengths[3]);

	assert_ok(idem_random(NULL, bytes, lengths[3]));
	for (size_t i = 0; i < sizeof lengths / sizeof *lengths; i++) {
		put(store, io_for(1, (struct idem_bytes){bytes, lengths[i]}));
		assert_true(finds(io_for(1, record), (struct idem_bytes){bytes, lengths[i]}));
	}
	free(bytes);
}

TEST_F(a_record_decrypts_only_in_its_own_place)
{
	uint8_t buf[256];
	struct idem_bytes envelope = stored(buf);
	struct idem_io places[] = {io_for(2, envelope), io_for(1, envelope), io_for(1, envelope),
	                           io_for(1, envelope)};

	places[1].id.b[IDEM_ID_LEN - 1] = 1;
	places[2].write.fingerprint.b[0] = 1;
	places[3].write.state = IDEM_DOUBT;
	for (size_t i = 0; i < sizeof places / sizeof *places; i++) {
		put(raw, places[i]);
		assert_true(finds(places[i], envelope));
	}
}

TEST_F(no_changed_bit_gives_another_response)
{
	uint8_t buf[256];
	struct idem_bytes envelope = stored(buf);
	struct idem_response response;
	size_t noticed = 0;

	for (size_t bit = 0; bit < 8 * envelope.len; bit++) {
		buf[bit / 8] ^= (uint8_t)(1 << bit % 8);
		put(raw, io_for(1, envelope));
		if (!finds(io_for(1, record), record)) {
			noticed++;
			assert_true(finds(io_for(1, record), envelope));
			assert_true(idem_response_decode(envelope, &response) != IDEM_OK ||
			            !response.body_kept);
		}
		buf[bit / 8] ^= (uint8_t)(1 << bit % 8);
	}
	assert_true(noticed > 0);
}

/* ---- salts and nonces ---- */

struct drawn {
	uint8_t salt[12], nonce[12];
};

/* Writes a cell, checks that it decrypts, and returns what it was encrypted with. */
static struct drawn
draw_for(struct idem_io io)
{
	struct idem_response envelope;
	struct idem_field field;
	struct drawn drawn;

	put(store, io);
	io.write.state = IDEM_ABSENT; /* so that reading encrypts nothing */
	assert_true(finds(io, io.write.payload));
	run(raw, &io);
	assert_ok(idem_response_decode(io.seen.payload, &envelope));
	assert_true(idem_response_next(&envelope.trailer_run, &field));
	memcpy(&drawn, field.value.data, sizeof drawn);
	raw->ops->release(raw, &io);
	return drawn;
}

TEST_F(a_derived_key_encrypts_1024_payloads_with_different_nonces)
{
	static struct drawn all[2 * 1024 + 1];

	for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
		all[i] = draw_for(io_for(1, record));
		for (size_t k = 0; k < i; k++) {
			assert_true((memcmp(all[i].salt, all[k].salt, 12) == 0) == (i / 1024 == k / 1024));
			assert_true(memcmp(all[i].nonce, all[k].nonce, 12) != 0);
		}
	}
}

static void
assert_write_needs_randomness(void)
{
	struct idem_io io = io_for(1, record);

	randomness = RANDOM_FAILS;
	run(store, &io);
	assert_int_equal(io.status, IDEM_E_RANDOM);
	store->ops->release(store, &io);
	randomness = RANDOM_WORKS;
}

TEST_F(a_failed_write_does_not_prolong_a_derived_key)
{
	struct idem_io io = io_for(1, record);
	struct drawn last, next;

	for (size_t i = 0; i < 1024; i++)
		last = draw_for(io);
	assert_write_needs_randomness();
	next = draw_for(io);
	assert_memory_not_equal(last.salt, next.salt, sizeof last.salt);
}

TEST_F(no_nonce_is_drawn_in_advance)
{
	(void)draw_for(io_for(1, record));
	assert_write_needs_randomness();
}

TEST_F(a_forked_process_draws_other_nonces)
{
	struct drawn ours, theirs;
	int ends[2];
	pid_t child;

	(void)draw_for(io_for(1, record));
	assert_int_equal(pipe(ends), 0);
	child = fork();
	if (child == 0) {
		theirs = draw_for(io_for(1, record));
		_exit(write(ends[1], &theirs, sizeof theirs) != sizeof theirs);
	}
	assert_int_equal(close(ends[1]), 0);
	assert_int_equal(read(ends[0], &theirs, sizeof theirs), sizeof theirs);
	assert_int_equal(close(ends[0]), 0);
	assert_int_equal(waitpid(child, NULL, 0), child);
	ours = draw_for(io_for(1, record));
	assert_memory_not_equal(ours.nonce, theirs.nonce, sizeof ours.nonce);
}

TEST_F(clones_with_the_same_random_numbers_give_other_cells_other_nonces)
{
	struct drawn first, other;

	randomness = RANDOM_REPEATS;
	first = draw_for(io_for(1, record));
	assert_int_equal(first.salt[0], 7);
	for (size_t half = 0; half < 2; half++) {
		struct idem_io io = io_for(1, record);

		io.id.b[half * IDEM_ID_LEN / 2] = 2;
		reopen(KEY_A);
		other = draw_for(io);
		assert_memory_not_equal(first.nonce, other.nonce, sizeof first.nonce);
	}
}

TEST_F(one_salt_under_two_keys_gives_two_derived_keys)
{
	uint8_t buf[256];
	struct idem_bytes older;

	randomness = RANDOM_REPEATS;
	older = stored(buf);
	reopen(KEY_B "\n" KEY_A);
	(void)draw_for(io_for(1, record));
	put(raw, io_for(1, older));
	assert_true(finds(io_for(1, record), record));
}

/* ---- the store inside ---- */

TEST_F(a_late_answer_is_decrypted_unless_it_is_cancelled)
{
	struct idem_io io = io_for(1, record);

	shim->fault = SHIM_LATE;
	shim->fault_to = SIZE_MAX;
	put(store, io);
	assert_true(finds(io, record));
	assert_int_equal(shim->released, 2);

	answered = false;
	assert_int_equal(store->ops->cas(store, &io), IDEM_PENDING);
	store->ops->cancel(store, &io);
	assert_int_equal(store->ops->cas(store, &io), IDEM_PENDING);
	reopen(KEY_A); /* closes it while one is pending */
	assert_int_not_equal(idem_poll_loop_run(loop, &answered, 2 * SHIM_LATE_MS), IDEM_OK);
}

/* Inlined into a test whose io offers no rider, this makes gcc warn of a write that never happens. */
__attribute__((noinline)) static int
confirm_any_rider(struct idem_store *base, struct idem_io *io)
{
	(void)base;
	io->status = IDEM_OK;
	io->applied = true;
	if (idem_io_rider(io) != NULL)
		idem_io_confirm_rider(io);
	return IDEM_OK;
}

static void
release_nothing(struct idem_store *base, struct idem_io *io)
{
	(void)base;
	(void)io;
}

TEST_F(only_a_pin_rides_in_plain_text)
{
	static const struct idem_store_ops confirming = {.cas = confirm_any_rider,
	                                                 .release = release_nothing};
	const struct idem_store_ops *original = shim->base.ops;
	const struct idem_rider riders[] = {{.id = {IDEM_PIN_PREFIX}}, {.id = {{2}}}};

	for (size_t i = 0; i < 2; i++) {
		struct idem_offer offer = {.io = io_for(1, record)};

		offer.io.write.state = IDEM_LOCKED;
		idem_offer_rider(&offer, &riders[i]);
		shim->base.ops = &confirming;
		run(store, &offer.io);
		store->ops->release(store, &offer.io);
		shim->base.ops = original;
		assert_int_equal(offer.is_confirmed, i == 0);
	}
}

TEST_F(nothing_is_written_without_memory_to_encrypt_it)
{
	for (unsigned n = 1; n <= 3; n++) {
		struct idem_io io = io_for(1, record);

		failing_malloc = n;
		run(store, &io);
		assert_int_equal(io.status, IDEM_E_NOMEM);
		store->ops->release(store, &io);
	}
	assert_int_equal(shim->calls, 0);
}

/* ---- key files ---- */

TEST_F(key_files_are_read_as_people_save_them)
{
	static const char *const files[] = {KEY_A "\n\n", "\xef\xbb\xbf" KEY_A "\r\n",
	                                    "# new\n\t" KEY_B " # May\r\n\r\n" KEY_A,
	                                    KEY_A "\n" KEY_A "\ndecrypt-only \n"};

	put(store, io_for(1, record));
	for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
		reopen(files[i]);
		assert_true(finds(io_for(1, record), record));
	}
}

TEST_F(a_broken_key_file_is_refused_and_not_quoted)
{
	static const struct {
		const char *text;
		unsigned times;
		const char *reason;
	} files[] = {
		{"", 1, "has no key"},
		{"encrypt-labels\n", 1, "has no key"},
		{KEY_A "1", 1, "line 1 is not a key"},
		{"1", 63, "line 1 is not a key"},
		{"g", 64, "line 1 is not a key"},
		{KEY_A "\nencrypt-labels\nplain-labels", 1, "remove one"},
		{KEY_A "\n\nencrypt-label", 1, "line 3 is not a key"},
		{KEY_A "\n", IDEM_KEYRING_MAX + 1, "more than 32 keys"},
		{"#", 65537, "larger than 64 kB"},
	};
	struct idem_keyring *keyring = NULL;

	for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
		write_keys(files[i].text, files[i].times);
		assert_int_equal(idem_keyring_read(path, &keyring, why, sizeof why), IDEM_E_INVALID);
		assert_true(strstr(why, path) != NULL && strstr(why, files[i].reason) != NULL);
		assert_null(strstr(why, "11111111"));
	}
	assert_int_equal(idem_keyring_read("/tmp", &keyring, why, sizeof why), IDEM_E_SYSTEM);
	assert_null(keyring);
}

/* ---- by its URI ---- */

static void
expect_replay_and_no_claim(const char *uri)
{
	const struct idem_request request = {.id = {{1}}};
	struct idem_response response = {.status = 201, .body_kept = true, .body = bytes_of("secret")};
	struct idem_claim claim;
	struct idem_call *call;
	struct idem *idem;

	assert_ok(idem_open(uri, &(struct idem_options){.store_timeout_ms = 30000}, &idem, why, sizeof why));
	assert_ok(idem_begin(idem, &request, &call));
	assert_int_equal(idem_call_attempt(call), 1);
	assert_int_equal(idem_call_claimed(call, &claim), IDEM_E_ENCRYPTED);
	assert_ok(idem_finish(call, &response));
	idem_call_free(call);
	assert_ok(idem_begin(idem, &request, &call));
	assert_ok(idem_call_response(call, &response));
	assert_int_equal(response.body.len, 6);
	assert_memory_equal(response.body.data, "secret", 6);
	idem_call_free(call);
	idem_close(idem);
}

TEST_F(a_handle_takes_key_file_in_its_uri)
{
	char uri[256], directory[] = "/tmp/idem-encrypted.XXXXXX";

	(void)snprintf(uri, sizeof uri, "memory:?key_file=%s&size=1m", path);
	expect_replay_and_no_claim(uri);
	assert_non_null(mkdtemp(directory));
	(void)snprintf(uri, sizeof uri, "lmdb:%s?size=8m&key_file=%s", directory, path);
	expect_replay_and_no_claim(uri);
	assert_true(remove_tree(directory));
	write_keys("", 1);
	assert_int_equal(idem_store_check(&(struct idem_store_options){.uri = uri}, why, sizeof why),
	                 IDEM_E_INVALID);
}

int
main(void)
{
	int fd = mkstemp(path), failed;

	if (fd < 0 || close(fd) != 0)
		return 1;
	failed = tests_run(NULL, NULL);
	return unlink(path) != 0 || failed != 0;
}
