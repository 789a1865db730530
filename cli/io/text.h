/* Text from the command line and from files. */
#ifndef IDEM_CLI_TEXT_H
#define IDEM_CLI_TEXT_H

#include <stdio.h>

#include "admin/values.h"

/*
 * Reads a whole file, or standard input for "-".  The caller frees the result, which has room for a final
 * NUL.  On failure, returns NULL after printing the reason.  If the file has max bytes or more, the printed
 * reason is the argument too_long.
 */
char *read_file(const char *name, size_t max, const char *too_long, size_t *ret_len);
/* Works as getline(3), but returns a longer line in pieces of LINE_PIECE_MAX bytes. */
#define LINE_PIECE_MAX (4 << 20)
ssize_t read_line_piece(char **line, size_t *capacity, FILE *file);
/* The length of the byte order mark with which Windows begins a file: 3 or 0. */
size_t byte_order_mark_len(const char *text, size_t len);
/*
 * Replaces *place, which is NULL or from malloc(3), with the formatted text.  The old text may be one of the
 * arguments.  Returns false after printing "out of memory".
 */
bool set_text(char **place, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
