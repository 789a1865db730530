/* Times, dates and ids as operators write and read them. */
#ifndef IDEM_ADMIN_VALUES_H
#define IDEM_ADMIN_VALUES_H

#include <idem/types.h>

/* Parses "500ms", "90", "90s", "15m", "24h" or "7d". */
bool idem_read_time(const char *text, uint64_t *ret_ms);

/* Parses a date with its zone, such as "2026-03-01T14:05:09Z", or a time ago with its unit, such as "15m". */
bool idem_read_moment(const char *text, uint64_t *ret_unix_ms);

/* Parses an even number of hexadecimal digits, at most 2 * max. */
bool idem_read_hex(const char *text, uint8_t *bytes, size_t max, size_t *ret_len);

/* Returns the Unix time. */
uint64_t idem_unix_ms(void);

/* Writes a Unix time as "2026-03-01T14:05:09Z", or nothing for 0. */
#define IDEM_DATE_SIZE 32
void idem_date_text(uint64_t unix_ms, char text[IDEM_DATE_SIZE]);

#endif
