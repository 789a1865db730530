/* Tries a store with a throwaway key, as a gateway uses it. */
#ifndef IDEM_CLI_TRIAL_H
#define IDEM_CLI_TRIAL_H

#include "client/client.h"

#define TRIAL_WHY_MAX (REASON_MAX + 64)

/*
 * Claims a random key, records a response, replays it and removes the key.  In a Redis cluster, it does so on
 * each master.  Returns IDEM_OK or the store's error.  After an error, why names the failed step and the
 * cause.
 */
int trial_run(struct client *client, char why[TRIAL_WHY_MAX]);

#endif
