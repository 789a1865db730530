/* A cell, for people and for programs. */
#ifndef IDEM_CLI_SHOW_H
#define IDEM_CLI_SHOW_H

#include <jansson.h>

#include <idem/idem.h>

/* What a key is to its clients: "running", "done", "in_doubt". */
const char *show_state(const struct idem_cell *cell);
/* Of a running one; 0: it is over. */
uint64_t show_lease_left_ms(const struct idem_cell *cell);
/* Until it expires. */
uint64_t show_ttl_left_ms(const struct idem_cell *cell);

#define TIME_TEXT_LEN 32
/* "3 s", "5 min", "2 h 10 min", "4 d 3 h". */
void show_time(uint64_t ms, char text[TIME_TEXT_LEN]);

/* The moment that lies so far from now, in UTC: "2026-03-01T14:05:09Z". */
void show_date(int64_t from_now_ms, char text[TIME_TEXT_LEN]);

/* What its payload calls it; empty: nothing, or the payload is left out or damaged. */
struct idem_bytes show_label(const struct idem_cell *cell);

/* On a line for people: what could be an order to a terminal is "?". */
void show_line(struct idem_bytes bytes);

/* For people, on stdout.  Body: its first bytes, as text or hexadecimal. */
void show_cell(const struct idem_id *id, const struct idem_cell *cell);
void show_record(const struct idem_response *response, bool body);

/* NULL: memory is short. */
json_t *show_cell_json(const struct idem_id *id, const struct idem_cell *cell);
json_t *show_record_json(const struct idem_response *response, bool body);
/* One line on stdout; takes the value.  False, said why: it could not be written. */
bool show_json(json_t *value);

#endif
