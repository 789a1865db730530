/* Makes text from a server, from libcurl or from --count fit to print. */
#ifndef IDEM_CLI_CHECK_MASK_H
#define IDEM_CLI_CHECK_MASK_H

/* Remembers a value that may be a credential, and each of its words, also in the encodings of URLs and
 * Base64. */
void mask_remember(const char *secret);
const char *base64_of(const char *text);

/*
 * Returns one short line of printable ASCII.  "***" replaces each word that repeats part of a remembered
 * value, and each word that looks like a token, because a server may encode what it echoes.
 */
const char *masked(const char *text);

#endif
