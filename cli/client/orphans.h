/* Removes orphans: the pins whose keys no longer exist. */
#ifndef IDEM_CLI_ORPHANS_H
#define IDEM_CLI_ORPHANS_H

#include "client/batch.h"

/* Adds a pin that a scan has found to the candidates.  Returns false, and says why, if memory is short. */
bool orphans_add_candidate(struct batch_list *candidates, const struct idem_id *id,
                           const struct idem_cell *pin);

/* Removes the candidates that have no key, and have not changed.  Returns an exit code, and always the count.
 */
int orphans_remove(struct batch_list *candidates, struct client *client, size_t *ret_count);

#endif
