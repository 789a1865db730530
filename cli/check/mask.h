/* Makes text from a server, from libcurl or from --count fit to print. */
#ifndef IDEM_CLI_CHECK_MASK_H
#define IDEM_CLI_CHECK_MASK_H

/*
 * Remembers a possible credential and each of its words, so that masked() hides them.  Also remembers its
 * URL-decoded, Base64-encoded and Base64-decoded forms.
 */
void mask_remember(const char *secret);
const char *base64_of(const char *text);

/*
 * Returns one short line of printable ASCII.  "***" replaces each word that repeats part of a remembered
 * value, and each word that looks like a token, because a server may encode what it echoes.
 */
const char *masked(const char *text);

#endif
