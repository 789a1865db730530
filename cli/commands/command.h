/* The commands, and what their arguments have in common. */
#ifndef IDEM_CLI_COMMAND_H
#define IDEM_CLI_COMMAND_H

#include <argp.h>

#include <idem/idem.h>

#include "client/client.h"
#include "io/exit_code.h"

int command_copy(int argc, char **argv);
int command_doctor(int argc, char **argv);
int command_forget(int argc, char **argv);
int command_get(int argc, char **argv);
int command_init(int argc, char **argv);
int command_key(int argc, char **argv);
int command_list(int argc, char **argv);
int command_purge(int argc, char **argv);
int command_resolve(int argc, char **argv);
int command_serve(int argc, char **argv);
int command_stats(int argc, char **argv);
int command_verify(int argc, char **argv);

/* ---- which store ---- */

struct store_arguments {
	char *uri;
	bool said;
	uint64_t timeout_ms;
};

/* As children whose input is a struct store_arguments.  store_place_argp takes the argument STORE too, for
 * commands that have no other. */
extern const struct argp store_argp, store_place_argp;

/* ---- which key ---- */

struct key_arguments {
	const char *key;   /* the argument */
	const char *scope; /* "" if nothing is said */
	const char *scope_file;
	bool scope_given, is_id;
};

/* As a child whose input is a struct key_arguments; takes the argument KEY. */
extern const struct argp key_argp;

/* False, said why: there is no such key. */
bool key_id(const struct key_arguments *arguments, struct idem_id *ret_id);
/* Says that it is not in the store, and what may be the reason. */
void say_no_such_key(const struct key_arguments *arguments);
/* The half of an id that is the scope's; false, said why. */
bool scope_id(const struct key_arguments *arguments, uint8_t ret_half[IDEM_ID_LEN / 2]);
/* Hexadecimal digits, an even number of them and at most 2 * max.  False: it is something else. */
bool read_hex(const char *text, uint8_t *bytes, size_t max, size_t *ret_len);

/* ---- */

/* Of the byte order mark with which Windows begins a file: 3 or 0. */
size_t byte_order_mark_len(const char *text, size_t len);

/* "90", "90s", "15m", "24h", "7d".  False: it is none. */
bool read_time(const char *text, uint64_t *ret_ms);

#endif
