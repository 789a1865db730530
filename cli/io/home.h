/* Expands "~/" in a store's URI, where no shell does it. */
#ifndef IDEM_CLI_HOME_H
#define IDEM_CLI_HOME_H

#include <stdbool.h>

/*
 * Expands "~/" at the start of the URI's directory or key_file.  It replaces *uri, which must be from
 * malloc(3).  If a directory named "~" exists, the URI stays unchanged, because that directory may hold
 * records.  Logs the cause and returns false on failure.
 */
bool home_expand_store(char **uri);

#endif
