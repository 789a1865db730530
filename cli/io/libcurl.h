/* What the commands that speak HTTP have in common. */
#ifndef IDEM_CLI_LIBCURL_H
#define IDEM_CLI_LIBCURL_H

#include <curl/curl.h>

/*
 * A handle that speaks HTTP and HTTPS only, follows no redirect, and sends "User-Agent: idem/VERSION".  It
 * trusts the certificates in ca_file; if that is NULL, those in $SSL_CERT_FILE or else the system's.  The
 * caller frees it with curl_easy_cleanup().  Returns NULL after printing why.
 */
CURL *libcurl_open(const char *ca_file);

#endif
