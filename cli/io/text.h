/* Text from the command line and from files. */
#ifndef IDEM_CLI_TEXT_H
#define IDEM_CLI_TEXT_H

#include "admin/values.h"

/* A whole file, or standard input for "-"; from malloc(3).  NULL, said why: too_long, if it fills max bytes,
 * rounded up to a power of two from 64 KiB on. */
char *read_file(const char *name, size_t max, const char *too_long, size_t *ret_len);
/* The length of the byte order mark with which Windows begins a file: 3 or 0. */
size_t byte_order_mark_len(const char *text, size_t len);
/* Replaces *place, which is NULL or from malloc(3), and may be an argument.  False, said why. */
bool set_text(char **place, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
