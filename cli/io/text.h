/* Text from the command line and from files. */
#ifndef IDEM_CLI_TEXT_H
#define IDEM_CLI_TEXT_H

#include <stdio.h>

#include "admin/values.h"

/* A whole file, or standard input for "-"; from malloc(3).  NULL, said why: too_long, if it has max bytes
 * or more.  There is room for a NUL after it. */
char *read_file(const char *name, size_t max, const char *too_long, size_t *ret_len);
/* Works as getline(3), but returns a longer line in pieces of LINE_PIECE_MAX bytes. */
#define LINE_PIECE_MAX (4 << 20)
ssize_t read_line_piece(char **line, size_t *capacity, FILE *file);
/* The length of the byte order mark with which Windows begins a file: 3 or 0. */
size_t byte_order_mark_len(const char *text, size_t len);
/* Replaces *place, which is NULL or from malloc(3), and may be an argument.  False, said why. */
bool set_text(char **place, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
