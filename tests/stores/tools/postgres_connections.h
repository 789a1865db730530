/* All connections that a PostgreSQL store may have. */
#ifndef IDEM_TEST_POSTGRES_CONNECTIONS_H
#define IDEM_TEST_POSTGRES_CONNECTIONS_H

#include "server_scene.h"

/* Until there is work for all connections that the store may have, and all are up.  Fails the test if they do
 * not come. */
void scene_use_all_connections(struct server_scene *scene);

#endif
