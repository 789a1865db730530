/* Removes orphans: the pins whose keys no longer exist. */
#ifndef IDEM_CLI_ORPHANS_H
#define IDEM_CLI_ORPHANS_H

#include "client/batch.h"

/* Adds a pin that a scan has found to the candidates.  Returns false, and says why, if memory is short. */
bool orphans_add_candidate(struct batch_list *candidates, const struct idem_id *id,
                           const struct idem_cell *pin);

/*
 * Removes each candidate pin whose key no longer exists, unless the pin has changed.  Returns an exit code.
 * Sets *ret_count to the number removed, even after an error.  Later scans of the client skip pins and
 * labels.
 */
int orphans_remove(struct batch_list *candidates, struct client *client, size_t *ret_count);

#endif
