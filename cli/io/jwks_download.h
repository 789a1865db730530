/* Downloads an issuer's signing keys into a file, which is only ever replaced by a usable key set. */
#ifndef IDEM_CLI_JWKS_DOWNLOAD_H
#define IDEM_CLI_JWKS_DOWNLOAD_H

#include <stdbool.h>

#include <idem/types.h>

#define JWKS_TIMEOUT_S 10
#define JWKS_WHY_LEN 1024

enum jwks_result {
	JWKS_PENDING,
	JWKS_UPDATED,   /* the file has new keys, and they were listed on stderr */
	JWKS_UNCHANGED, /* the file had these keys already; its modification time is now */
	JWKS_FAILED     /* the file is as it was */
};

struct jwks_download;

bool jwks_is_url(const char *text);

/* Tells whether anybody on the network could replace the keys from this URL.  The second says so. */
bool jwks_is_exposed(const char *url);
void jwks_warn_of_plain_http(const char *url);

/*
 * url is that of a key set, or of an OpenID discovery document that names one.  That document must be of this
 * issuer, unless that is NULL.  ca_file may be NULL.  Without a path, no file is written. Returns NULL after
 * printing why.
 */
struct jwks_download *jwks_download_start(const char *url, const char *issuer, const char *ca_file,
                                          const char *path);

/*
 * Goes on, and waits at most wait_ms for the network.  A download ends within JWKS_TIMEOUT_S for each of its
 * one or two documents.  After any result but JWKS_PENDING it can only be freed.  why is set for JWKS_FAILED.
 */
enum jwks_result jwks_download_step(struct jwks_download *download, int wait_ms, char why[JWKS_WHY_LEN]);

/* Returns the text of the key set after JWKS_UPDATED.  The download owns it. */
struct idem_bytes jwks_download_text(const struct jwks_download *download);

/* Prints why a download has failed, and how old the file is. */
void jwks_log_failure(const char *url, const char *path, const char *why);

/* Cancels it if it is pending.  Takes NULL. */
void jwks_download_free(struct jwks_download *download);

#endif
