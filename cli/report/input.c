/* Merges the lines of several logs, plain or gzip, by their time. */
#include <errno.h>
#include <sys/stat.h>
#include <zlib.h>

#include "io/message.h"
#include "io/progress.h"
#include "report/report.h"

#define CHUNK 16384
#define LINE_LEN_MAX 262144

struct input {
	const char *name;
	FILE *file;
	z_stream stream;
	enum { UNDECIDED, PLAIN, GZIP, ENDED } state;
	struct entry entry;
	bool has_entry;
	size_t begin, end; /* what is unread of text */
	unsigned char raw[CHUNK];
	char text[LINE_LEN_MAX + CHUNK + 1];
};

static struct progress progress;
static uint64_t bytes_read;

/* Appends up to CHUNK bytes to the text.  A gzip member may be followed by another, or by plain text. */
static void
fill(struct report *report, struct input *in)
{
	z_stream *stream = &in->stream;
	int rc;

	if (stream->avail_in == 0) {
		stream->next_in = in->raw;
		stream->avail_in = (uInt)fread(in->raw, 1, CHUNK, in->file);
		if (ferror(in->file))
			say("%s: %s", in->name, strerror(errno));
		bytes_read += stream->avail_in;
		progress_show(&progress, bytes_read >> 20);
	}
	if (in->state == UNDECIDED)
		in->state = stream->avail_in > 0 && stream->next_in[0] == 0x1f ? GZIP : PLAIN;
	if (in->state == PLAIN) {
		memcpy(in->text + in->end, stream->next_in, stream->avail_in);
		in->end += stream->avail_in;
		in->state = stream->avail_in > 0 ? PLAIN : ENDED;
		stream->avail_in = 0;
		return;
	}
	stream->next_out = (Bytef *)in->text + in->end;
	stream->avail_out = CHUNK;
	rc = inflate(stream, Z_NO_FLUSH);
	in->end += CHUNK - stream->avail_out;
	if (rc == Z_MEM_ERROR)
		exit_without_memory();
	if (rc == Z_STREAM_END && inflateReset(stream) == Z_OK) {
		in->state = UNDECIDED;
	} else if (rc != Z_OK) {
		ADD(&report->warnings, "%s is truncated or damaged, so its end is missing here.", in->name);
		in->state = ENDED;
	}
}

/* logrotate's copytruncate leaves NUL bytes, and so does the UTF-16 of PowerShell. */
static void
drop_nuls(struct input *in, size_t from)
{
	size_t end = in->end;

	if (memchr(in->text + from, '\0', end - from) != NULL)
		for (in->end = from; from < end; from++)
			if (in->text[from] != '\0')
				in->text[in->end++] = in->text[from];
}

static void
advance(struct report *report, struct input *in)
{
	bool too_long = false;

	for (in->has_entry = false; !in->has_entry && (in->begin < in->end || in->state != ENDED);) {
		size_t len = in->end - in->begin;
		char *line = in->text + in->begin, *end = memchr(line, '\n', len);

		if (end == NULL && in->state != ENDED) {
			too_long |= len > LINE_LEN_MAX;
			in->begin = 0;
			in->end = len = too_long ? 1 : len;
			memmove(in->text, line, len);
			fill(report, in);
			drop_nuls(in, len);
			continue;
		}
		len = end != NULL ? (size_t)(end - line) : len;
		in->begin += len + (end != NULL);
		in->has_entry = !too_long && entry_read(line, len, &in->entry);
		report->lines++;
		report->skipped += !in->has_entry;
		too_long = false;
	}
}

/* Counts the earliest second of one input.  Returns false when all have ended. */
static bool
count_earliest(struct report *report, struct input *all, size_t count)
{
	struct input *in = NULL;

	for (size_t i = 0; i < count; i++)
		if (all[i].has_entry && (in == NULL || all[i].entry.second < in->entry.second))
			in = &all[i];
	if (in == NULL)
		return false;
	for (uint32_t second = in->entry.second; in->has_entry && in->entry.second <= second;
	     advance(report, in))
		report_count(report, &in->entry, (uint32_t)(in - all));
	return true;
}

bool
report_read(struct report *report, const struct words *files)
{
	struct input *all = pool_alloc(files->count * sizeof *all), *end = all + files->count;
	uint64_t total = 0;
	struct stat status;
	bool good = true;

	for (struct input *in = all; in < end; in++) {
		const char *name = files->all[in - all];

		in->name = is(name, "-") ? "standard input" : name;
		in->file = is(name, "-") ? stdin : fopen(name, "rb");
		if (in->file == NULL || fstat(fileno(in->file), &status) != 0) {
			say("%s: %s", in->name, strerror(errno));
			return false;
		}
		if (inflateInit2(&in->stream, 16 + MAX_WBITS) != Z_OK)
			return out_of_memory();
		total += (uint64_t)status.st_size;
	}
	progress_begin(&progress, "MB read", total >> 20);
	for (struct input *in = all; in < end; in++)
		advance(report, in);
	while (count_earliest(report, all, files->count))
		continue;
	progress_end(&progress);
	for (struct input *in = all; in < end; in++) {
		good = good && !ferror(in->file);
		(void)inflateEnd(&in->stream);
		if (in->file != stdin)
			(void)fclose(in->file);
	}
	return good;
}
