/* A response as a file has it: as `curl -i` prints it, or somebody wrote it. */
#ifndef IDEM_CLI_HTTP_MESSAGE_H
#define IDEM_CLI_HTTP_MESSAGE_H

#include <idem/idem.h>

/*
 * Its record, as the gateway would have kept it under that label; from malloc(3).  Lines may end in LF alone.
 * Of several heads the last one counts; the body is all that follows it.  NULL, said why: it is no such
 * thing, or it is cut short.  *ret_final: see idem_draft_is_final().
 */
void *http_message_record(const char *name, struct idem_bytes text, struct idem_bytes label, size_t *ret_len,
                          bool *ret_final);

#endif
