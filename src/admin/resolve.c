/* Prepares the store operations with which an operator reads a key and resolves it.  The caller runs them. */
#include "resolve.h"

#include <string.h>

#include "../engine/origin.h"
#include "describe.h"

/* A read is a compare-and-swap that always fails, because no cell has the expected tag. */
void
idem_prepare_read(const struct idem_id *id, const struct idem_fingerprint *fingerprint, struct idem_io *io)
{
	io->id = *id;
	io->want_payload = fingerprint != NULL;
	memset(io->expect.b, 0xff, sizeof io->expect.b);
	io->write.state = IDEM_ABSENT;
	if (fingerprint != NULL)
		io->write.fingerprint = *fingerprint;
}

enum idem_obstacle
idem_find_obstacle(const struct idem_cell *seen, bool replace, bool must_decrypt)
{
	if (idem_cell_lease_left_ms(seen) > 0)
		return IDEM_OBSTACLE_RUNNING;
	if (seen->state == IDEM_STORED && !replace)
		return IDEM_OBSTACLE_DONE;
	if (must_decrypt && idem_payload_key_name(seen->payload) != NULL)
		return IDEM_OBSTACLE_ENCRYPTED;
	return IDEM_OBSTACLE_NONE;
}

uint64_t
idem_cell_ttl_ms(const struct idem_cell *cell)
{
	return cell->state == IDEM_LOCKED && cell->retain_ms > cell->lease_ms
	               ? cell->retain_ms - cell->lease_ms
	               : cell->retain_ms;
}

int
idem_prepare_write(const struct idem_id *id, const struct idem_cell *seen, const struct idem_cell *write,
                   struct idem_io *io)
{
	io->id = *id;
	io->expect = seen->tag;
	io->write = *write;
	/* Keep the tag's first bytes, which say whether the caller was verified.  The rest becomes random. */
	io->write.tag = seen->tag;
	return idem_random(NULL, io->write.tag.b + IDEM_TAG_CALLER_LEN, IDEM_TAG_LEN - IDEM_TAG_CALLER_LEN);
}
