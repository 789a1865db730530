/* A cell, for people and for programs. */
#include "io/show.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <openssl/evp.h>

#include "io/message.h"

/* Of a body, for people. */
#define BODY_SHOWN 4096

uint64_t
show_lease_left_ms(const struct idem_cell *cell)
{
	return cell->state == IDEM_LOCKED && cell->lease_ms > cell->age_ms ? cell->lease_ms - cell->age_ms
	                                                                   : 0;
}

const char *
show_state(const struct idem_cell *cell)
{
	if (cell->state == IDEM_STORED)
		return "done";
	return show_lease_left_ms(cell) > 0 ? "running" : "in_doubt";
}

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

void
show_date(int64_t from_now_ms, char text[TIME_TEXT_LEN])
{
	struct timespec now = {0};
	struct tm parts;
	time_t then;

	(void)clock_gettime(CLOCK_REALTIME, &now); /* that clock is always there */
	then = now.tv_sec + from_now_ms / 1000 + (now.tv_nsec / 1000000 + from_now_ms % 1000 + 1000) / 1000 -
	       1;
	if (gmtime_r(&then, &parts) == NULL ||
	    strftime(text, TIME_TEXT_LEN, "%Y-%m-%dT%H:%M:%SZ", &parts) == 0)
		(void)snprintf(text, TIME_TEXT_LEN, "?");
}

uint64_t
show_ttl_left_ms(const struct idem_cell *cell)
{
	return cell->retain_ms > cell->age_ms ? cell->retain_ms - cell->age_ms : 0;
}

struct idem_bytes
show_label(const struct idem_cell *cell)
{
	struct idem_bytes label = {NULL, 0};

	if (idem_label_decode(cell->payload, &label) != IDEM_OK)
		label.len = 0;
	return label;
}

/* ---- for people ---- */

/* A terminal obeys what it is told; nothing that came over the network is to tell it anything. */
void
show_line(struct idem_bytes bytes)
{
	const unsigned char *p = bytes.data;

	for (size_t i = 0; i < bytes.len; i++)
		(void)putchar(p[i] < 0x20 || p[i] >= 0x7f ? '?' : p[i]);
}

void
show_cell(const struct idem_id *id, const struct idem_cell *cell)
{
	char text[IDEM_ID_TEXT_LEN], age[TIME_TEXT_LEN], left[TIME_TEXT_LEN], date[TIME_TEXT_LEN];

	idem_id_text(id, text);
	show_time(cell->age_ms, age);
	show_time(show_ttl_left_ms(cell), left);
	(void)printf("id       %s\n", text);
	if (show_label(cell).len > 0) {
		(void)fputs("label    ", stdout);
		show_line(show_label(cell));
		(void)putchar('\n');
	}
	(void)printf("state    %s\n", show_state(cell));
	if (idem_cell_is_correctable(cell))
		(void)puts("outcome  refused: a corrected request may reuse the key");
	(void)printf("attempt  %" PRIu32 "\n", cell->attempt);
	show_date(-(int64_t)cell->age_ms, date);
	(void)printf("changed  %s ago, %s\n", age, date);
	show_date((int64_t)show_ttl_left_ms(cell), date);
	(void)printf("expires  in %s, %s\n", left, date);
	if (show_lease_left_ms(cell) > 0) {
		show_time(show_lease_left_ms(cell), left);
		(void)printf("lease    %s left\n", left);
	}
	if (strcmp(show_state(cell), "in_doubt") == 0)
		(void)puts("\nThe request may have been executed. Check the backend, then run \"idem "
		           "resolve\".");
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
		(void)fwrite(p, 1, len, stdout);
		(void)putchar('\n');
	} else {
		for (size_t i = 0; i < len; i++)
			(void)printf("%02x%s", p[i], i % 32 == 31 || i + 1 == len ? "\n" : "");
	}
	if (len < bytes.len)
		(void)printf("(and %zu more bytes)\n", bytes.len - len);
}

/* A record has it behind the status: "201 Created". */
static struct idem_bytes
phrase_of(const struct idem_response *response)
{
	struct idem_bytes reason = response->reason;

	return reason.len >= 4 ? (struct idem_bytes){(const char *)reason.data + 4, reason.len - 4}
	                       : (struct idem_bytes){"", 0};
}

void
show_record(const struct idem_response *response, bool body)
{
	struct idem_bytes run = response->field_run;
	struct idem_field field;

	(void)printf("\n%u ", response->status);
	show_line(phrase_of(response));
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

/* Latin-1, if it is no UTF-8: a field may have any bytes. */
static json_t *
json_text(struct idem_bytes bytes)
{
	json_t *text = json_stringn(bytes.data, bytes.len);
	const unsigned char *p = bytes.data;
	unsigned char *wide = text == NULL ? malloc(2 * bytes.len + 1) : NULL;
	size_t len = 0;

	if (wide == NULL)
		return text;
	for (size_t i = 0; i < bytes.len; i++) {
		if (p[i] >= 0x80)
			wide[len++] = (unsigned char)(0xc0 | p[i] >> 6);
		wide[len++] = p[i] < 0x80 ? p[i] : (unsigned char)(0x80 | (p[i] & 0x3f));
	}
	text = json_stringn((const char *)wide, len);
	free(wide);
	return text;
}

json_t *
show_cell_json(const struct idem_id *id, const struct idem_cell *cell)
{
	char text[IDEM_ID_TEXT_LEN];
	json_t *whole;

	idem_id_text(id, text);
	whole = json_pack("{s:s, s:s, s:I, s:I, s:I, s:I, s:b}", "id", text, "state", show_state(cell),
	                  "attempt", (json_int_t)cell->attempt, "age_ms", (json_int_t)cell->age_ms,
	                  "expires_in_ms", (json_int_t)show_ttl_left_ms(cell), "lease_left_ms",
	                  (json_int_t)show_lease_left_ms(cell), "correctable",
	                  idem_cell_is_correctable(cell));
	if (whole != NULL && show_label(cell).len > 0 &&
	    json_object_set_new(whole, "label", json_text(show_label(cell))) != 0) {
		json_decref(whole);
		return NULL;
	}
	return whole;
}

static json_t *
json_base64(struct idem_bytes bytes)
{
	char *text = malloc(bytes.len / 3 * 4 + 5);
	json_t *value = NULL;

	if (text != NULL) {
		(void)EVP_EncodeBlock((unsigned char *)text, bytes.data, (int)bytes.len);
		value = json_string(text);
	}
	free(text);
	return value;
}

static json_t *
fields_json(struct idem_bytes run)
{
	json_t *fields = json_array();
	struct idem_field field;

	while (idem_response_next(&run, &field))
		if (json_array_append_new(fields, json_pack("[o, o]", json_text(field.name),
		                                            json_text(field.value))) != 0) {
			json_decref(fields);
			return NULL;
		}
	return fields;
}

/* A body that is no UTF-8 is "body_base64". */
static int
set_body(json_t *record, struct idem_bytes body)
{
	json_t *text = json_stringn(body.data, body.len);

	if (text != NULL)
		return json_object_set_new(record, "body", text);
	return json_object_set_new(record, "body_base64", json_base64(body));
}

json_t *
show_record_json(const struct idem_response *response, bool body)
{
	json_t *record =
		json_pack("{s:i, s:o, s:o, s:b, s:I}", "status", (int)response->status, "reason",
	                  json_text(phrase_of(response)), "headers", fields_json(response->field_run),
	                  "body_kept", response->body_kept, "body_length", (json_int_t)response->body.len);

	if (record != NULL && body && response->body_kept && set_body(record, response->body) != 0) {
		json_decref(record);
		return NULL;
	}
	return record;
}

bool
show_json(json_t *value)
{
	int rc = value != NULL ? json_dumpf(value, stdout, JSON_COMPACT) : -1;

	json_decref(value);
	if (rc == 0 && putchar('\n') != EOF)
		return true;
	say("standard output: %s", value == NULL ? "out of memory" : strerror(errno));
	return false;
}
