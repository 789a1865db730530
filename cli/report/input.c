/* Merges the lines of several logs, plain or gzip, by their time. */
#define _GNU_SOURCE /* memmem() */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <zlib.h>

#include "io/message.h"
#include "io/progress.h"
#include "report/report.h"

#define CHUNK 16384
#define LINE_LEN_MAX 262144
/* At most one line in this many may be damaged. */
#define DAMAGED_SHARE 1000

/*
 * A log is taken to run oldest first once its timestamps have made FORWARD_STEPS more steps forward than
 * backward, or if its order is still undecided after UNDECIDED_MAX bytes.
 */
#define FORWARD_STEPS 3
#define UNDECIDED_MAX (4 << 20)
/* A log that runs backward must fit in memory. */
#define BACKWARD_MAX (1 << 30)

/* A request that was read ahead. */
struct held {
	struct held *next;
	struct entry entry;
	char line[];
};

struct input {
	const char *name;
	FILE *file;
	z_stream stream;
	enum { UNDECIDED, PLAIN, GZIP, ENDED } state;
	struct entry entry;
	bool has_entry, is_unread, has_lines;
	uint64_t lines, damaged;
	struct held *held, *current;
	size_t begin, end; /* the unread part of text */
	unsigned char raw[CHUNK];
	char text[LINE_LEN_MAX + CHUNK + 1];
};

static struct progress progress;
static uint64_t bytes_read;

static void
note_unread(struct report *report, struct input *in, const char *why)
{
	ADD(&report->unread, "%s %s", in->name, why);
	in->is_unread = true;
}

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
		note_unread(report, in, "is truncated or damaged");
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

/*
 * Returns the next line without its newline, or NULL at the end.  A line that is too long is returned with
 * length 0.
 */
static char *
take_line(struct report *report, struct input *in, size_t *ret_len)
{
	for (bool too_long = false; in->begin < in->end || in->state != ENDED;) {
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
		in->has_lines |= len > 1;
		*ret_len = too_long ? 0 : len;
		return line;
	}
	return NULL;
}

/* Reports a line that begins with compressed data.  If files were joined with cat, that can be any line. */
static void
note_compression(struct report *report, struct input *in, const char *line, size_t len)
{
	static const struct {
		const char *magic, *command;
	} formats[] = {{"\3757zXZ", "xz -dc"}, {"\x28\xb5\x2f\xfd", "zstd -dc"},
	               {"BZh", "bzip2 -dc"},   {"\x04\x22\x4d\x18", "lz4 -dc"},
	               {"PK\3\4", "unzip -p"}, {"\x1f\x8b\x08", "gzip -dc"}};

	for (size_t i = 0; !in->is_unread && i < sizeof formats / sizeof *formats; i++)
		if (len >= strlen(formats[i].magic) &&
		    memcmp(line, formats[i].magic, strlen(formats[i].magic)) == 0) {
			note_unread(report, in,
			            pool_printf("has compressed data: pass such a file decompressed, as in "
			                        "<(%s FILE)",
			                        formats[i].command));
			report->failed = true;
		}
}

static bool
read_line(struct report *report, struct input *in, char *line, size_t len, struct entry *entry)
{
	static const char member[] = "\",\"method\":\"";

	report->lines++;
	in->lines++;
	if (entry_read(line, len, entry))
		return true;
	report->skipped++;
	in->damaged += is(entry->time, "") && memmem(line, len, member, strlen(member)) != NULL;
	note_compression(report, in, line, len);
	return false;
}

static struct held *
reverse(struct held *list)
{
	struct held *reversed = NULL;

	for (struct held *next; list != NULL; list = next) {
		next = list->next;
		list->next = reversed;
		reversed = list;
	}
	return reversed;
}

/*
 * Buffers lines until it is clear whether the log runs forward or backward.  Some tools, such as logcli,
 * export the newest line first.
 */
static void
read_ahead(struct report *report, struct input *in)
{
	size_t len, total = 0;
	int64_t steps = 0;
	char *line;

	while (steps < FORWARD_STEPS && total < (steps < 0 ? BACKWARD_MAX : UNDECIDED_MAX) &&
	       (line = take_line(report, in, &len)) != NULL) {
		struct held *one = malloc(sizeof *one + len + 1), *last = in->held;

		if (one == NULL)
			exit_without_memory();
		if (!read_line(report, in, memcpy(one->line, line, len), len, &one->entry)) {
			free(one);
			continue;
		}
		if (last != NULL)
			steps += (one->entry.second > last->entry.second) -
			         (one->entry.second < last->entry.second);
		total += sizeof *one + len;
		one->next = last;
		in->held = one;
	}
	if (steps >= 0)
		in->held = reverse(in->held);
	if (total >= BACKWARD_MAX) {
		note_unread(report, in,
		            "begins with its newest line and exceeds 1 GB: pass it as <(tac FILE)");
		report->failed = true;
		in->state = ENDED;
		in->begin = in->end;
	} else if (in->held == NULL && in->has_lines && !in->is_unread) {
		note_unread(
			report, in,
			"has no line that holds a single request in Idem's JSON format: if the file holds a "
			"JSON list, split it into lines with jq -r '.events[].message' or jq -c '.[]'");
	}
}

static void
advance(struct report *report, struct input *in)
{
	size_t len;
	char *line;

	free(in->current);
	in->current = in->held;
	in->has_entry = in->held != NULL;
	if (in->has_entry) {
		in->entry = in->held->entry;
		in->held = in->held->next;
	}
	while (!in->has_entry && (line = take_line(report, in, &len)) != NULL)
		in->has_entry = read_line(report, in, line, len, &in->entry);
}

/*
 * Counts the requests of one second, from the input whose next line is earliest.  Returns false when all
 * inputs have ended.
 */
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
	for (struct input *in = all; in < end; in++) {
		read_ahead(report, in);
		advance(report, in);
	}
	while (count_earliest(report, all, files->count))
		continue;
	progress_end(&progress);
	for (struct input *in = all; in < end; in++) {
		/* The first and the last line of an excerpt may be cut. */
		if (in->damaged > 2 && in->damaged * DAMAGED_SHARE > in->lines && !in->is_unread)
			note_unread(report, in,
			            pool_printf("has %s that cannot be read, perhaps cut or changed by a log "
			                        "collector",
			                        count_of(in->damaged, "line")));
		good = good && !ferror(in->file);
		(void)inflateEnd(&in->stream);
		if (in->file != stdin)
			(void)fclose(in->file);
	}
	if (report->incomplete > 0) {
		say("the member \"mode\", \"failure\" or \"warnings\" is missing from %s, so a report would "
		    "overlook problems: observe again with this version's \"idem serve\", or with the "
		    "log_format of docs/operate/troubleshooting.md, and leave the older lines out with "
		    "--since",
		    count_of(report->incomplete, "line"));
		return false;
	}
	return good;
}
