/* Converts a handler's response, or a job's result or error, to a struct idem_recording. */
#include <stdio.h>

#include "../../engine/doubt.h"
#include "../exchange.h"
#include "parts.h"

#define STATUS_MAX 999
#define REASON_SIZE 256 /* the buffer size for a status and its reason phrase */

/* ---- fields ---- */

/* Returns the index of the next field with this name, or the count of fields. */
static size_t
find_next(struct idem_fields fields, size_t from, struct idem_bytes name)
{
	while (from < fields.count && !is_same_name(fields.all[from].name, name))
		from++;
	return from;
}

static bool
has_line(struct idem_fields fields, struct idem_field line)
{
	for (size_t i = find_next(fields, 0, line.name); i < fields.count;
	     i = find_next(fields, i + 1, line.name))
		if (idem_bytes_equal(fields.all[i].value, line.value))
			return true;
	return false;
}

static bool
have_same_lines(struct idem_fields earlier, struct idem_fields fields, struct idem_bytes name)
{
	size_t i = find_next(earlier, 0, name), j;

	if (i == earlier.count)
		return false;
	j = find_next(fields, 0, name);
	while (i < earlier.count && j < fields.count &&
	       idem_bytes_equal(earlier.all[i].value, fields.all[j].value)) {
		i = find_next(earlier, i + 1, name);
		j = find_next(fields, j + 1, name);
	}
	return i == earlier.count && j == fields.count;
}

/*
 * Tells whether middleware before the guard has set the field.  Such a field is not recorded, because the
 * middleware sets it again for a replay.  Content-Type is always recorded, because it belongs to the body.
 */
static bool
is_from_middleware(struct idem_fields earlier, struct idem_fields fields, struct idem_field field)
{
	if (IS_NAMED(field.name, "Set-Cookie"))
		return has_line(earlier, field);
	return !IS_NAMED(field.name, "Content-Type") && have_same_lines(earlier, fields, field.name);
}

/*
 * Removes from *fields those that earlier middleware has set.  Returns the new array, from malloc(3), or NULL
 * if memory runs out.
 */
static struct idem_field *
select_fields(struct idem_fields earlier, struct idem_fields *fields)
{
	struct idem_field *own = malloc((fields->count + 1) * sizeof *own);
	size_t count = 0;

	if (own == NULL)
		return NULL;
	for (size_t i = 0; i < fields->count; i++)
		if (!is_from_middleware(earlier, *fields, fields->all[i]))
			own[count++] = fields->all[i];
	*fields = (struct idem_fields){own, count};
	return own;
}

/* ---- responses ---- */

/* Tells whether a body has fewer bytes than its Content-Length. */
static bool
is_short(struct idem_fields fields, uint64_t size)
{
	struct idem_bytes text = idem_bytes_trim(find_field(fields, "Content-Length"));
	uint64_t length = 0;

	for (size_t i = 0; i < text.len; i++) {
		unsigned digit = (unsigned)(((const char *)text.data)[i] - '0');

		if (digit > 9)
			return false;
		length = length < UINT64_MAX / 10 ? 10 * length + digit : UINT64_MAX;
	}
	return size < length;
}

/*
 * Content-Length is not checked in an answer of ask().  The program assembles that answer itself, so the
 * header may give the length of a different form of the body.
 */
static void
check_length(const struct idem_exchange *exchange, struct idem_recording *recording, uint64_t size)
{
	if (recording->status == 204 || recording->status == 304)
		recording->body = idem_bytes_of("");
	else if (exchange->stage != IDEM_STAGE_ASKING && is_short(recording->fields, size))
		recording->is_whole = false;
	if (!recording->is_whole) {
		recording->body = (struct idem_bytes){0};
		recording->outcome = IDEM_JUDGED_NONE;
	}
}

static struct idem_bytes
make_reason(unsigned status, struct idem_bytes phrase, char buf[REASON_SIZE])
{
	size_t len;

	if (phrase.len == 0)
		return phrase;
	len = (size_t)snprintf(buf, REASON_SIZE, "%u ", status);
	phrase = idem_bytes_take(&phrase, REASON_SIZE - 1 - len);
	memcpy(buf + len, phrase.data, phrase.len);
	return (struct idem_bytes){buf, len + phrase.len};
}

void
idem_channel_take_response(struct channel_exchange *exchange, struct idem_bytes in)
{
	uint32_t status = idem_wire_read_number(&in);
	struct idem_recording recording = {.status = status <= STATUS_MAX ? status : 0};
	struct idem_field *given, *before, *trailers, *own = NULL;
	struct idem_fields earlier = {0};
	char reason[REASON_SIZE];
	uint64_t size;

	recording.is_whole = idem_wire_read_number(&in) != 0;
	recording.is_foreign = idem_wire_read_number(&in) != 0;
	size = idem_wire_read_number(&in);
	size |= (uint64_t)idem_wire_read_number(&in) << 32;
	recording.outcome = idem_judgement_parse(idem_wire_read_text(&in));
	recording.reason = make_reason(recording.status, idem_wire_read_text(&in), reason);
	recording.body = idem_wire_read_bytes(&in);
	given = idem_wire_read_fields(&in, &recording.fields);
	before = idem_wire_read_fields(&in, &earlier);
	trailers = idem_wire_read_fields(&in, &recording.trailers);
	if (in.len > 0) /* Otherwise it would be read as an empty body. */
		recording.unpacked = idem_wire_read_bytes(&in);
	check_length(&exchange->base, &recording, size);
	if (given != NULL && before != NULL && trailers != NULL)
		own = select_fields(earlier, &recording.fields);
	if (own == NULL) /* Memory is short.  The fields are lost, and may have stated the outcome. */
		recording.outcome = IDEM_JUDGED_UNKNOWN;
	idem_exchange_obey(&exchange->base, IDEM_COMMAND_RESPOND, &recording);
	free(given);
	free(before);
	free(trailers);
	free(own);
}

/* ---- jobs ---- */

/* Accepts only a short identifier.  Any other text may be an error message, which can hold secrets. */
static bool
is_error_name(struct idem_bytes name)
{
	static const char usual[] = "abcdefghijklmnopqrstuvwxyz0123456789_./-";

	for (size_t i = 0; i < name.len; i++)
		if (memchr(usual, idem_ascii_lower(((const char *)name.data)[i]), sizeof usual - 1) == NULL)
			return false;
	return name.len > 0 && name.len < IDEM_ERROR_SIZE;
}

static struct idem_bytes
choose_error_name(struct idem_bytes in)
{
	while (in.len > 0) {
		struct idem_bytes name = idem_wire_read_bytes(&in);

		if (is_error_name(name))
			return name;
	}
	return idem_bytes_of("Error");
}

void
idem_channel_take_result(struct channel_exchange *exchange, struct idem_bytes in)
{
	struct idem_job_ending ending = {.has_thrown = idem_wire_read_number(&in) != 0};
	struct idem_recording recording;

	if (exchange->base.stage != IDEM_STAGE_EXECUTING && exchange->base.stage != IDEM_STAGE_ASKING)
		return;
	ending.is_denied = idem_wire_read_number(&in) != 0;
	ending.is_harmless = idem_wire_read_number(&in) != 0;
	ending.kind = idem_wire_read_number(&in) != 0 ? IDEM_JOB_BYTES : IDEM_JOB_JSON;
	ending.value = idem_wire_read_bytes(&in);
	ending.error = choose_error_name(in);
	exchange->has_thrown = ending.has_thrown && exchange->base.stage == IDEM_STAGE_EXECUTING;
	recording = idem_job_judge(&exchange->base, &ending);
	idem_exchange_obey(&exchange->base, IDEM_COMMAND_RESPOND, &recording);
}
