/* The content codings gzip and deflate (RFC 9110, section 8.4.1), by zlib. */
#include "gzip.h"

#include <limits.h>
#include <stdlib.h>

#define ZLIB_CONST
#include <zlib.h>

#include "../base/grow.h"

#define EITHER_HEADER (MAX_WBITS + 32)

struct idem_unpacker {
	z_stream stream;
	int status; /* the result of the last call to zlib */
};

int
idem_unpacker_new(struct idem_bytes packed, struct idem_unpacker **ret_unpacker)
{
	struct idem_unpacker *unpacker;

	if (packed.len > UINT_MAX)
		return IDEM_E_INVALID;
	unpacker = malloc(sizeof *unpacker);
	if (unpacker == NULL)
		return IDEM_E_NOMEM;
	*unpacker = (struct idem_unpacker){{.next_in = packed.data, .avail_in = (uInt)packed.len}, Z_OK};
	if (inflateInit2(&unpacker->stream, EITHER_HEADER) != Z_OK) {
		free(unpacker);
		return IDEM_E_NOMEM;
	}
	*ret_unpacker = unpacker;
	return IDEM_OK;
}

int
idem_unpacker_read(struct idem_unpacker *unpacker, void *buffer, size_t size, size_t *ret_len)
{
	z_stream *stream = &unpacker->stream;

	if (size > UINT_MAX)
		return IDEM_E_INVALID;
	stream->next_out = buffer;
	stream->avail_out = (uInt)size;
	while (stream->avail_out > 0 && (unpacker->status != Z_STREAM_END || stream->avail_in > 0)) {
		/*
		 * Reset at the end of a stream, because gzip data may be a series of streams (RFC 1952,
		 * section 2.2).
		 */
		if (unpacker->status == Z_STREAM_END)
			unpacker->status = inflateReset(stream);
		else if (unpacker->status == Z_OK)
			unpacker->status = inflate(stream, Z_NO_FLUSH);
		else
			return unpacker->status == Z_MEM_ERROR ? IDEM_E_NOMEM : IDEM_E_INVALID;
	}
	*ret_len = size - stream->avail_out;
	return IDEM_OK;
}

int
idem_unpacker_add(struct idem_unpacker *unpacker, struct idem_bytes packed, idem_unpacker_take *take,
                  void *data)
{
	z_stream *stream = &unpacker->stream;
	int rc = packed.len <= UINT_MAX ? IDEM_OK : IDEM_E_INVALID, status = unpacker->status;
	Bytef text[4096];

	stream->next_in = packed.data;
	stream->avail_in = (uInt)packed.len;
	while (rc == IDEM_OK && (stream->avail_in > 0 || (stream->avail_out == 0 && status == Z_OK))) {
		stream->next_out = text;
		stream->avail_out = sizeof text;
		status = status == Z_STREAM_END ? inflateReset(stream) : inflate(stream, Z_SYNC_FLUSH);
		stream->next_out = NULL;
		rc = take(data, (struct idem_bytes){text, sizeof text - stream->avail_out});
		if (status != Z_OK && status != Z_STREAM_END && status != Z_BUF_ERROR)
			rc = status == Z_MEM_ERROR ? IDEM_E_NOMEM : IDEM_E_INVALID;
	}
	unpacker->status = status;
	return rc;
}

bool
idem_unpacker_has_ended(const struct idem_unpacker *unpacker)
{
	return unpacker->status == Z_STREAM_END;
}

void
idem_unpacker_free(struct idem_unpacker *unpacker)
{
	if (unpacker != NULL)
		(void)inflateEnd(&unpacker->stream);
	free(unpacker);
}

struct output {
	char *text;
	size_t len, cap;
};

/*
 * Grows the buffer and reads until some space is left over, so that the final NUL fits.  Reads at most max +
 * 1 bytes, which is enough to detect a text that is too long.
 */
static int
read_all(struct idem_unpacker *unpacker, size_t max, struct output *out)
{
	while (out->len == out->cap && out->len <= max) {
		char *text = idem_grow(out->text, &out->cap, out->len + 1, 1);
		size_t len, end = out->cap <= max ? out->cap : max + 1;
		int rc;

		if (text == NULL)
			return IDEM_E_NOMEM;
		out->text = text;
		rc = idem_unpacker_read(unpacker, text + out->len, end - out->len, &len);
		if (rc != IDEM_OK)
			return rc;
		out->len += len;
	}
	return out->len <= max ? IDEM_OK : IDEM_E_FULL;
}

int
idem_gunzip(struct idem_bytes packed, size_t max, char **ret_text, size_t *ret_len)
{
	struct idem_unpacker *unpacker;
	struct output out = {0};
	int rc = max <= UINT_MAX / 8 ? idem_unpacker_new(packed, &unpacker) : IDEM_E_INVALID;

	if (rc != IDEM_OK)
		return rc;
	rc = read_all(unpacker, max, &out);
	idem_unpacker_free(unpacker);
	if (rc != IDEM_OK) {
		free(out.text);
		return rc;
	}
	out.text[out.len] = '\0';
	*ret_text = out.text;
	*ret_len = out.len;
	return IDEM_OK;
}
