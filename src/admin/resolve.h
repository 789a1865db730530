/* Prepares the store operations with which an operator reads a key and resolves it.  The caller runs them. */
#ifndef IDEM_ADMIN_RESOLVE_H
#define IDEM_ADMIN_RESOLVE_H

#include <idem/store.h>

enum idem_obstacle {
	IDEM_OBSTACLE_NONE,
	IDEM_OBSTACLE_RUNNING, /* its lease is valid */
	IDEM_OBSTACLE_DONE,
	/*
	 * The cell could not be decrypted.  A response recorded now would be stored in plain text, or with
	 * the wrong encryption key.
	 */
	IDEM_OBSTACLE_ENCRYPTED,
};

/* A record would free a checkout's cart after its window, although the shop may not know that it is paid. */
#define IDEM_CHECKOUT_TAKES_NO_RECORD                                                                        \
	"A checkout takes no response. If its cart is paid, first mark it so in your shop. Then release "    \
	"the key"

/*
 * Prepares a zeroed io to read a cell.  To read the payload too, pass the cell's fingerprint instead of NULL.
 */
void idem_prepare_read(const struct idem_id *id, const struct idem_fingerprint *fingerprint,
                       struct idem_io *io);

/*
 * Tells why a cell must not be resolved.  The cell must have been read with its payload.  The flag "replace"
 * allows a key that is done.  The flag must_decrypt forbids a cell whose payload is still encrypted.
 */
enum idem_obstacle idem_find_obstacle(const struct idem_cell *seen, bool replace, bool must_decrypt);

/*
 * Returns the ttl that the cell was written with.  In the state IDEM_LOCKED, cell->retain_ms is that ttl plus
 * the lease.
 */
uint64_t idem_cell_ttl_ms(const struct idem_cell *cell);

/*
 * Prepares a zeroed io to replace exactly the version that was seen.  Renewing a lease makes a new version,
 * so the write fails if the lease has become valid again.  Returns IDEM_OK, or an error of idem_random().
 */
int idem_prepare_write(const struct idem_id *id, const struct idem_cell *seen, const struct idem_cell *write,
                       struct idem_io *io) IDEM_MUST_CHECK;

#endif
