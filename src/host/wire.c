/* Encodes and decodes the numbers, bytes and fields in the messages of channel.h. */
#include "wire.h"

#include "../base/bytes.h"
#include "../base/grow.h"

_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "numbers are copied as they are");

uint32_t
idem_wire_read_number(struct idem_bytes *in)
{
	uint32_t number = 0;
	struct idem_bytes part = idem_bytes_take(in, sizeof number);

	if (part.len == sizeof number)
		memcpy(&number, part.data, sizeof number);
	return number;
}

struct idem_bytes
idem_wire_read_bytes(struct idem_bytes *in)
{
	uint32_t len = idem_wire_read_number(in);

	return len != IDEM_WIRE_NONE ? idem_bytes_take(in, len) : (struct idem_bytes){0};
}

struct idem_bytes
idem_wire_read_text(struct idem_bytes *in)
{
	struct idem_bytes bytes = idem_wire_read_bytes(in);

	return bytes.data != NULL ? bytes : idem_bytes_of("");
}

struct idem_field *
idem_wire_read_fields(struct idem_bytes *in, struct idem_fields *ret_fields)
{
	const size_t pair_size = 2 * sizeof(uint32_t);
	struct idem_bytes lengths = idem_bytes_take(in, idem_wire_read_number(in) * pair_size);
	size_t count = lengths.len / pair_size;
	struct idem_field *all = malloc((count + 1) * sizeof *all);

	if (all == NULL)
		return NULL;
	for (size_t i = 0; i < count; i++) {
		all[i].name = idem_bytes_take(in, idem_wire_read_number(&lengths));
		all[i].value = idem_bytes_take(in, idem_wire_read_number(&lengths));
	}
	*ret_fields = (struct idem_fields){all, count};
	return all;
}

void
idem_wire_write_raw(struct idem_writer *out, const void *data, size_t len)
{
	unsigned char *bytes;

	if (out->failed || len == 0)
		return;
	bytes = idem_grow(out->bytes, &out->capacity, out->len + len, 1);
	out->failed = bytes == NULL;
	if (bytes == NULL)
		return;
	out->bytes = bytes;
	memcpy(out->bytes + out->len, data, len);
	out->len += len;
}

void
idem_wire_write_number(struct idem_writer *out, size_t number)
{
	idem_wire_write_raw(out, &(uint32_t){(uint32_t)number}, sizeof(uint32_t));
}

void
idem_wire_write_bytes(struct idem_writer *out, struct idem_bytes bytes)
{
	idem_wire_write_number(out, bytes.len);
	idem_wire_write_raw(out, bytes.data, bytes.len);
}

void
idem_wire_write_fields(struct idem_writer *out, struct idem_fields fields)
{
	idem_wire_write_number(out, fields.count);
	for (size_t i = 0; i < fields.count; i++) {
		idem_wire_write_number(out, fields.all[i].name.len);
		idem_wire_write_number(out, fields.all[i].value.len);
	}
	for (size_t i = 0; i < fields.count; i++) {
		idem_wire_write_raw(out, fields.all[i].name.data, fields.all[i].name.len);
		idem_wire_write_raw(out, fields.all[i].value.data, fields.all[i].value.len);
	}
}

size_t
idem_wire_begin_list(struct idem_writer *out)
{
	idem_wire_write_number(out, 0);
	return out->len;
}

void
idem_wire_end_list(struct idem_writer *out, size_t start, size_t count)
{
	if (!out->failed)
		memcpy(out->bytes + start - sizeof(uint32_t), &(uint32_t){(uint32_t)count}, sizeof(uint32_t));
}

size_t
idem_wire_begin_message(struct idem_writer *out, uint32_t type, uint32_t number)
{
	const uint32_t head[] = {type, number, 0};

	idem_wire_write_raw(out, head, sizeof head);
	return out->len;
}

void
idem_wire_end_message(struct idem_writer *out, size_t start)
{
	idem_wire_end_list(out, start, out->len - start);
}
