/* The content codings gzip and deflate (RFC 9110, section 8.4.1), by zlib. */
#include "gzip.h"

#include <limits.h>
#include <stdlib.h>

#define ZLIB_CONST
#include <zlib.h>

#define EITHER_HEADER (MAX_WBITS + 32)

struct output {
	char *text;
	size_t len, cap;
};

/* Room for one byte beyond max shows that there is more, or takes the NUL. */
static int
make_room(struct output *out, size_t max)
{
	size_t cap = 4 * out->cap + 4096 > max ? max + 1 : 4 * out->cap + 4096;
	char *text;

	if (out->len > max)
		return IDEM_E_FULL;
	if (out->len < out->cap)
		return IDEM_OK;
	text = realloc(out->text, cap);
	if (text == NULL)
		return IDEM_E_NOMEM;
	out->text = text;
	out->cap = cap;
	return IDEM_OK;
}

static int
inflate_all(z_stream *stream, size_t max, struct output *out)
{
	for (int status = Z_OK;;) {
		int rc = make_room(out, max);

		if (rc != IDEM_OK || (status == Z_STREAM_END && stream->avail_in == 0))
			return rc;
		/* RFC 1952, section 2.2: a file is a series of members. */
		if (status == Z_STREAM_END)
			status = inflateReset(stream);
		if (status != Z_OK)
			return status == Z_MEM_ERROR ? IDEM_E_NOMEM : IDEM_E_INVALID;
		stream->next_out = (Bytef *)out->text + out->len;
		stream->avail_out = (uInt)(out->cap - out->len);
		status = inflate(stream, Z_NO_FLUSH);
		out->len = out->cap - stream->avail_out;
	}
}

int
idem_gunzip(struct idem_bytes packed, size_t max, char **ret_text, size_t *ret_len)
{
	z_stream stream = {.next_in = packed.data, .avail_in = (uInt)packed.len};
	struct output out = {0};
	int rc;

	if (packed.len > UINT_MAX || max > UINT_MAX / 8)
		return IDEM_E_INVALID;
	if (inflateInit2(&stream, EITHER_HEADER) != Z_OK)
		return IDEM_E_NOMEM;
	rc = inflate_all(&stream, max, &out);
	(void)inflateEnd(&stream);
	if (rc != IDEM_OK) {
		free(out.text);
		return rc;
	}
	out.text[out.len] = '\0';
	*ret_text = out.text;
	*ret_len = out.len;
	return IDEM_OK;
}
