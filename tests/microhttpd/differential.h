/* The handler and the ask() that tests/packages/all_hosts.py describes. */
#ifndef IDEM_TEST_DIFFERENTIAL_H
#define IDEM_TEST_DIFFERENTIAL_H

#include <idem/microhttpd.h>

/*
 * Replaces the handler, and the ask() if there is one.  Changes into the directory with their files, and
 * returns false if that fails.
 */
bool differential_use(struct idem_mhd_settings *settings, const char *directory);

#endif
