/* A cell, for people and for programs. */
#include "io/show.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/causes.h"
#include "base/bytes.h"
#include "base/utf8.h"
#include "io/message.h"

/* Of a body, for people. */
#define BODY_SHOWN 4096

void
show_time(uint64_t ms, char text[TIME_TEXT_LEN])
{
	uint64_t s = ms / 1000;

	if (s < 60)
		(void)snprintf(text, TIME_TEXT_LEN, "%" PRIu64 " s", s);
	else if (s < 3600)
		(void)snprintf(text, TIME_TEXT_LEN, "%" PRIu64 " min", s / 60);
	else if (s < 86400)
		(void)snprintf(text, TIME_TEXT_LEN, "%" PRIu64 " h %" PRIu64 " min", s / 3600, s / 60 % 60);
	else
		(void)snprintf(text, TIME_TEXT_LEN, "%" PRIu64 " d %" PRIu64 " h", s / 86400, s / 3600 % 24);
}

/* ---- for people ---- */

/*
 * Prints "?" for each character with which a client could control the terminal.  Returns the number of
 * characters.
 */
static size_t
put_printable(FILE *out, struct idem_bytes text)
{
	size_t count = 0;

	for (; text.len > 0; count++) {
		struct idem_character character = idem_utf8_read(text);
		struct idem_bytes bytes = idem_bytes_take(&text, character.len);

		if (idem_is_printable(character))
			(void)fwrite(bytes.data, 1, bytes.len, out);
		else
			(void)fputc('?', out);
	}
	return count;
}

void
show_line(struct idem_bytes bytes)
{
	(void)put_printable(stdout, bytes);
}

#define DOUBT_COLUMNS "%-15s  %-21s  %-24s  %-20s  %-20s  "
#define CLUE_WIDTH 36

void
show_heading(unsigned columns)
{
	(void)printf("%-64s  %-8s  %7s  %12s  %12s  %-20s  ", "ID", "STATE", "ATTEMPT", "CHANGED",
	             "EXPIRES IN", "CHANGED AT");
	if ((columns & SHOW_NOTE) != 0)
		(void)printf(DOUBT_COLUMNS, "CAUSE", "BACKEND", "GATEWAY", "SENT AT", "IN DOUBT SINCE");
	if ((columns & SHOW_CLUES) != 0)
		(void)printf("%-*s  %-*s  %-*s  ", CLUE_WIDTH, "REQUEST ID", CLUE_WIDTH, "TRACE ID",
		             CLUE_WIDTH, "CALLER");
	(void)puts("LABEL");
}

static const char *
or_dash(const char *text)
{
	return text[0] != '\0' ? text : "-";
}

static void
show_doubt_columns(const struct idem_cell *cell, uint64_t read_ms)
{
	struct idem_doubt doubt = {0};
	char sent[IDEM_DATE_SIZE], since[IDEM_DATE_SIZE];

	if (idem_cell_is_in_doubt(cell))
		(void)idem_doubt_read(cell, read_ms, &doubt);
	idem_date_text(doubt.sent_ms, sent);
	idem_date_text(doubt.since_ms, since);
	(void)printf(DOUBT_COLUMNS, or_dash(doubt.cause), or_dash(doubt.backend), or_dash(doubt.gateway),
	             or_dash(sent), or_dash(since));
}

static void
show_clue_columns(const struct idem_cell *cell)
{
	struct idem_clues clues = idem_cell_clues(cell);
	const struct idem_bytes all[] = {clues.request_id, clues.trace_id, clues.caller};

	for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
		struct idem_bytes text = all[i].len > 0 ? all[i] : (struct idem_bytes){"-", 1};
		size_t width = put_printable(stdout, text);

		(void)printf("%*s  ", width < CLUE_WIDTH ? CLUE_WIDTH - (int)width : 0, "");
	}
}

bool
show_row(const struct idem_id *id, const struct idem_cell *cell, uint64_t read_ms, unsigned columns)
{
	char text[IDEM_ID_TEXT_LEN], age[TIME_TEXT_LEN], left[TIME_TEXT_LEN], date[IDEM_DATE_SIZE];

	idem_id_text(id, text);
	show_time(cell->age_ms, age);
	show_time(idem_cell_ttl_left_ms(cell), left);
	idem_date_text(read_ms - cell->age_ms, date);
	(void)printf("%s  %-8s  %7" PRIu32 "  %12s  %12s  %-20s  ", text, idem_cell_state(cell),
	             cell->attempt, age, left, date);
	if ((columns & SHOW_NOTE) != 0)
		show_doubt_columns(cell, read_ms);
	if ((columns & SHOW_CLUES) != 0)
		show_clue_columns(cell);
	show_line(idem_cell_label(cell));
	return puts((columns & SHOW_SHARED) != 0 ? "  (another caller has this label)" : "") != EOF;
}

static void
show_known(const char *name, struct idem_bytes value)
{
	if (value.len == 0)
		return;
	(void)printf("%-9s", name);
	show_line(value);
	(void)putchar('\n');
}

static void
show_doubt(const struct idem_cell *cell)
{
	struct idem_doubt doubt = idem_cell_doubt(cell);
	struct idem_clues clues = idem_cell_clues(cell);
	const struct idem_cause_advice *advice = idem_cause_explain(doubt.cause);
	char sent[IDEM_DATE_SIZE], since[IDEM_DATE_SIZE];

	idem_date_text(doubt.sent_ms, sent);
	idem_date_text(doubt.since_ms, since);
	(void)printf("cause    %s\n", doubt.cause);
	if (doubt.error[0] != '\0')
		(void)printf("error    %s\n", doubt.error);
	(void)printf("backend  %s\ngateway  %s\nsent     %s\nsince    %s\n", or_dash(doubt.backend),
	             or_dash(doubt.gateway), or_dash(sent), or_dash(since));
	show_known("request", clues.request_id);
	show_known("trace", clues.trace_id);
	show_known("caller", clues.caller);
	(void)printf("\n%s\n%s\n", advice->meaning, advice->risk);
	if (cell->attempt > 1 && clues.request_id.len + clues.trace_id.len > 0)
		(void)puts("The ids are those of the last attempt. Check the earlier attempts too.");
	(void)puts("\nThe request may have been executed. Check the backend, then run \"idem resolve\".");
}

void
show_key_label(const struct idem_cell *cell)
{
	struct idem_bytes label = idem_cell_label(cell);

	if (label.len == 0)
		return;
	(void)fputs("idem: the key's label is ", stderr);
	(void)put_printable(stderr, label);
	(void)fputc('\n', stderr);
}

void
show_risk(const struct idem_cell *cell)
{
	struct idem_doubt doubt = idem_cell_doubt(cell);

	if (idem_cell_is_in_doubt(cell))
		say("cause %s: %s " RISK_OF_RELEASE, doubt.cause, idem_cause_explain(doubt.cause)->risk);
}

void
show_cell(const struct idem_id *id, const struct idem_cell *cell)
{
	char text[IDEM_ID_TEXT_LEN], age[TIME_TEXT_LEN], left[TIME_TEXT_LEN], date[IDEM_DATE_SIZE];

	idem_id_text(id, text);
	show_time(cell->age_ms, age);
	show_time(idem_cell_ttl_left_ms(cell), left);
	(void)printf("id       %s\n", text);
	show_known("label", idem_cell_label(cell));
	(void)printf("state    %s\n", idem_cell_state(cell));
	if (idem_cell_is_correctable(cell))
		(void)puts("outcome  refused: a corrected request may reuse the key");
	(void)printf("attempt  %" PRIu32 "\n", cell->attempt);
	idem_date_text(idem_unix_ms() - cell->age_ms, date);
	(void)printf("changed  %s ago, %s\n", age, date);
	idem_date_text(idem_unix_ms() + idem_cell_ttl_left_ms(cell), date);
	(void)printf("expires  in %s, %s\n", left, date);
	if (idem_cell_lease_left_ms(cell) > 0) {
		show_time(idem_cell_lease_left_ms(cell), left);
		(void)printf("lease    %s left\n", left);
	}
	if (idem_cell_is_in_doubt(cell))
		show_doubt(cell);
}

/* UTF-8, and no control characters, of which U+0080 to U+009F are some too. */
static bool
is_text(struct idem_bytes bytes)
{
	const unsigned char *p = bytes.data;
	json_t *text = json_stringn(bytes.data, bytes.len);
	bool is = text != NULL;

	json_decref(text);
	for (size_t i = 0; i < bytes.len && is; i++)
		is = (p[i] >= 0x20 || p[i] == '\n' || p[i] == '\r' || p[i] == '\t') && p[i] != 0x7f &&
		     !(p[i] == 0xc2 && p[i + 1] < 0xa0); /* valid: another byte follows */
	return is;
}

static void
show_bytes(struct idem_bytes bytes)
{
	const unsigned char *p = bytes.data;
	size_t len = bytes.len < BODY_SHOWN ? bytes.len : BODY_SHOWN;

	if (is_text(bytes)) {
		while (len < bytes.len && (p[len] & 0xc0) == 0x80)
			len--; /* to the start of the character */
		for (size_t start = 0, end = 0; end <= len; end++)
			if (end == len || p[end] == '\n' || p[end] == '\r' || p[end] == '\t') {
				show_line((struct idem_bytes){p + start, end - start});
				(void)putchar(end == len ? '\n' : p[end]);
				start = end + 1;
			}
	} else {
		for (size_t i = 0; i < len; i++)
			(void)printf("%02x%s", p[i], i % 32 == 31 || i + 1 == len ? "\n" : "");
	}
	if (len < bytes.len)
		(void)printf("(and %zu more bytes)\n", bytes.len - len);
}

void
show_record(const struct idem_response *response, bool body)
{
	struct idem_bytes run = response->field_run;
	struct idem_field field;

	(void)printf("\n%u ", response->status);
	show_line(idem_response_phrase(response));
	(void)putchar('\n');
	while (idem_response_next(&run, &field)) {
		show_line(field.name);
		(void)fputs(": ", stdout);
		show_line(field.value);
		(void)putchar('\n');
	}
	if (!response->body_kept)
		(void)puts("\n(the body was not recorded)");
	else if (!body)
		(void)printf("\n(a body of %zu bytes)\n", response->body.len);
	else if (response->body.len > 0) {
		(void)putchar('\n');
		show_bytes(response->body);
	}
}

/* ---- for programs ---- */

/* Only JSON's strings can hold characters that are not printable, so an escape keeps the value. */
static bool
put_json(struct idem_bytes text)
{
	bool good = true;

	while (good && text.len > 0) {
		struct idem_character character = idem_utf8_read(text);
		struct idem_bytes bytes = idem_bytes_take(&text, character.len);

		if (idem_is_printable(character))
			good = fwrite(bytes.data, bytes.len, 1, stdout) == 1;
		else
			good = printf("\\u%04" PRIX32, character.code) > 0;
	}
	return good && putchar('\n') != EOF;
}

bool
show_json(json_t *value)
{
	char *text = value != NULL ? json_dumps(value, JSON_COMPACT) : NULL;
	bool good = text != NULL && put_json(idem_bytes_of(text));

	if (!good)
		say("standard output: %s", text == NULL ? "out of memory" : strerror(errno));
	free(text);
	json_decref(value);
	return good;
}
