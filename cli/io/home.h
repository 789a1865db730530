/* Expands "~/" in a store's URI, where no shell does it. */
#ifndef IDEM_CLI_HOME_H
#define IDEM_CLI_HOME_H

#include <stdbool.h>

/*
 * Replaces *uri, which is from malloc(3), if its directory or key_file begins with "~/".  If a directory
 * named "~" exists, it may hold records, and the URI stays.  Logs the cause and returns false on failure.
 */
bool home_expand_store(char **uri);

#endif
