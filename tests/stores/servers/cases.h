/* What the shared cases in servers/test_NAME.c need of each store.  redis/test_NAME.c and
 * postgres/test_NAME.c define it.  The shared cases are compiled for each store, with ON_REDIS true or false.
 */
#ifndef IDEM_TEST_CASES_H
#define IDEM_TEST_CASES_H

#include "../tools/server_scene.h"

/* Starts a server with a trusted certificate, and opens the store with these options of its URI. */
void tls_begin(struct server_scene *scene, const char *options);

#define OUTAGE_TIMEOUT_MS 400
/* Starts a server, and opens the store with OUTAGE_TIMEOUT_MS. */
void outage_begin(struct server_scene *scene);
/* Fails the test unless the store soon takes claims again. */
void assert_recovers(struct server_scene *scene);

#endif
