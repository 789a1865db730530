/*
 * Texts from Redis.  Input: one, which is read as a cell, as a cell's name and as the answer to INFO.  The
 * first two have one spelling each.
 */
#include "fuzz.h"
#include "stores/redis/health/survey.c" /* NOLINT(bugprone-suspicious-include) */

static void
read_cell(const char *text, size_t len)
{
	const size_t magic = strlen(CELL_MAGIC); /* the script has compared it */
	char again[HEAD_LEN + 1];
	struct idem_cell cell;

	if (idem_redis_cell_read(text, len, (int64_t)len - HEAD_LEN - 1, &cell) != IDEM_OK)
		return;
	require(cell.state != IDEM_ABSENT && cell.attempt > 0 && cell.age_ms <= cell.retain_ms);
	idem_redis_cell_write(&cell, again);
	require(memcmp(again + magic, text + magic, HEAD_LEN - magic) == 0);
}

static void
read_name(const char *text, size_t len)
{
	char again[NAME_MAX_LEN + 1];
	struct idem_id id;

	if (idem_redis_cell_id("idem:", text, len, &id))
		require(idem_redis_cell_name("idem:", &id, again) == len && memcmp(again, text, len) == 0);
	require(idem_redis_compute_slot(text, len) < SLOTS);
}

static void
read_info(const char *info)
{
	const char *field = idem_redis_info_field(info, "maxmemory");
	char value[INFO_VALUE_MAX];
	uint64_t number;

	require(count_flushes(info) == 0 || strstr(info, ":calls=") != NULL);
	if (field != NULL) {
		const char *name = field - strlen("maxmemory:");

		require(name == info || name[-1] == '\n');
	}
	if (idem_redis_info_text(info, "maxmemory", value))
		require(strpbrk(value, "\r\n") == NULL && idem_redis_info_is(info, "maxmemory", value));
	require(idem_redis_info_number(info, "maxmemory", &number) == (value[0] >= '0' && value[0] <= '9'));
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *info = string_copy(data, size);

	read_cell((const char *)data, size);
	read_name((const char *)data, size);
	read_info(info);
	free(info);
	return 0;
}
