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

/*
 * jwks_is_exposed() tells whether the URL uses plain HTTP to another machine.  Anybody on the network could
 * then replace the keys.  jwks_warn_of_plain_http() prints a warning for such a URL.
 */
bool jwks_is_exposed(const char *url);
void jwks_warn_of_plain_http(const char *url);

/*
 * Starts a download.  The url points to a key set, or to an OpenID discovery document that names one.  If
 * issuer is not NULL, a discovery document must not name another issuer.  The argument ca_file may be NULL.
 * If path is NULL, no file is written.  Returns NULL after printing the reason.
 */
struct jwks_download *jwks_download_start(const char *url, const char *issuer, const char *ca_file,
                                          const char *path);

/*
 * Continues the download, and waits at most wait_ms for the network.  The discovery document and the key set
 * may each take up to JWKS_TIMEOUT_S.  Call this again only after JWKS_PENDING.  After JWKS_FAILED, "why"
 * holds the reason.
 */
enum jwks_result jwks_download_step(struct jwks_download *download, int wait_ms, char why[JWKS_WHY_LEN]);

/* Returns the text of the key set after JWKS_UPDATED.  The download owns it. */
struct idem_bytes jwks_download_text(const struct jwks_download *download);

/* Prints why a download has failed, and how old the file is. */
void jwks_log_failure(const char *url, const char *path, const char *why);

/* Cancels the download if it is pending, and frees it.  Accepts NULL. */
void jwks_download_free(struct jwks_download *download);

#endif
