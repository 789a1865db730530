/* A cell, for people and for programs. */
#ifndef IDEM_CLI_SHOW_H
#define IDEM_CLI_SHOW_H

#include "admin/describe.h"

#define TIME_TEXT_LEN 32
/* "3 s", "5 min", "2 h 10 min", "4 d 3 h". */
void show_time(uint64_t ms, char text[TIME_TEXT_LEN]);

/* On a line for people: what could be an order to a terminal is "?". */
void show_line(struct idem_bytes bytes);

/* Scripts read the columns of a table of keys, so these parts are optional. */
enum {
	SHOW_NOTE = 1,
	SHOW_CLUES = 2,
	SHOW_SHARED = 4, /* the mark of a label that another caller has too */
};

/* read_ms is the Unix time at which the cell was read. */
void show_heading(unsigned columns);
bool show_row(const struct idem_id *id, const struct idem_cell *cell, uint64_t read_ms, unsigned columns);

/* Names a key on stderr before a question about it, because the ids of one caller look alike. */
void show_key_label(const struct idem_cell *cell);

/* Warns on stderr before a key in doubt is released. */
#define RISK_OF_RELEASE "If a request finishes after its key is released, a retry executes it a second time."
void show_risk(const struct idem_cell *cell);

/* For people, on stdout.  Body: its first bytes, as text or hexadecimal. */
void show_cell(const struct idem_id *id, const struct idem_cell *cell);
void show_record(const struct idem_response *response, bool body);

/* One line on stdout; takes the value.  False, said why: it could not be written. */
bool show_json(json_t *value);

#endif
