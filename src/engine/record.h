/* The start of a payload that has no response: a record's head with the status 0, and perhaps a label. */
#ifndef IDEM_ENGINE_RECORD_H
#define IDEM_ENGINE_RECORD_H

#include <idem/types.h>

/*
 * Writes a record's head with the status 0, followed by the label.  "buf" must hold IDEM_LABEL_PAYLOAD_MAX
 * bytes.  Returns the length.
 */
size_t idem_record_put_label_only(struct idem_bytes label, void *buf);

/*
 * Finds the bytes after the head and the label.  Returns false unless the payload starts with a valid head
 * that has the status 0.
 */
bool idem_record_skip_label_only(struct idem_bytes payload, struct idem_bytes *ret_rest) IDEM_MUST_CHECK;

/* Returns a record's status, or 0 if it has none.  The part of the record that a scan shows is enough. */
unsigned idem_record_read_status(struct idem_bytes start);

/*
 * Estimates a record's length from the part that a scan shows.  It adds the lengths that this part announces:
 * of the body, and of the truncated field, which in an encrypted record is the ciphertext.  Later fields are
 * missed, and the body of a record that is shown whole counts twice.
 */
size_t idem_record_estimate_len(struct idem_bytes start);

#endif
