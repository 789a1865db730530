/* Sets a route's settings by name, for the hosts that run inside the user's program. */
#ifndef IDEM_HOST_SETTINGS_H
#define IDEM_HOST_SETTINGS_H

#include "../http/settings.h"

#define IDEM_EXPECTED_SIZE 1536

/*
 * Sets one setting.  On failure, returns false and changes nothing, and ret_why completes the sentence "The
 * option NAME ...".
 */
IDEM_PRIVATE_API bool idem_settings_set(struct idem_settings *settings, struct idem_bytes name,
                                        struct idem_bytes value,
                                        char ret_why[IDEM_EXPECTED_SIZE]) IDEM_MUST_CHECK;

/*
 * Like idem_settings_set(), but for a route of the adapter.  It also accepts some settings that
 * idem_mhd_set() refuses (see in_adapter in struct idem_setting), and refuses a setting that is given twice.
 */
bool idem_settings_set_on_route(struct idem_settings *settings, struct idem_bytes name,
                                struct idem_bytes value, char ret_why[IDEM_EXPECTED_SIZE]) IDEM_MUST_CHECK;

/*
 * Like idem_settings_set(), but for idem_web_set().  It accepts only the settings that make sense for all
 * routes at once.
 */
bool idem_settings_set_on_web(struct idem_settings *settings, struct idem_bytes name, struct idem_bytes value,
                              char ret_why[IDEM_EXPECTED_SIZE]) IDEM_MUST_CHECK;

#endif
