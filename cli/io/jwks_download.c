#define _GNU_SOURCE /* mkostemp() */
#include "io/jwks_download.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/utf8.h"
#include "io/libcurl.h"
#include "io/message.h"
#include "io/show.h"
#include "io/text.h"
#include "stores/address.h"
#include "tokens/keyset.h"
#include "warnings/catalog.h"

#define MAX_REDIRECTS 5L

struct jwks_download {
	CURLM *multi;
	CURL *curl;
	char *path, *issuer;
	bool tls;        /* the URL or its jwks_uri has https://, so all later URLs must too */
	bool discovered; /* the URL is from a discovery document */
	char error[CURL_ERROR_SIZE];
	size_t len;
	char body[IDEM_KEYSET_MAX_BYTES];
};

static enum jwks_result fail(char why[JWKS_WHY_LEN], const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* Parts of a reason come from the server, so control characters are replaced. */
static enum jwks_result
fail(char why[JWKS_WHY_LEN], const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	(void)vsnprintf(why, JWKS_WHY_LEN, format, arguments);
	va_end(arguments);
	why[idem_utf8_mask(why, strlen(why))] = '\0';
	return JWKS_FAILED;
}

static bool
is_https(const char *url)
{
	return strncasecmp(url, "https://", 8) == 0;
}

bool
jwks_is_url(const char *text)
{
	return is_https(text) || strncasecmp(text, "http://", 7) == 0;
}

bool
jwks_is_exposed(const char *url)
{
	CURLU *parts = curl_url();
	char *host = NULL;
	struct in_addr address;
	bool is_exposed =
		!is_https(url) && parts != NULL && curl_url_set(parts, CURLUPART_URL, url, 0) == CURLUE_OK &&
		curl_url_get(parts, CURLUPART_HOST, &host, 0) == CURLUE_OK &&
		strcasecmp(host, "localhost") != 0 && strcmp(host, "[::1]") != 0 &&
		(inet_pton(AF_INET, host, &address) != 1 || ntohl(address.s_addr) >> 24 != IN_LOOPBACKNET);

	curl_free(host);
	curl_url_cleanup(parts);
	return is_exposed;
}

void
jwks_warn_of_plain_http(const char *url)
{
	struct idem_wording words;

	if (!jwks_is_exposed(url))
		return;
	idem_warning_word(IDEM_WARN_JWKS_WITHOUT_TLS, IDEM_HOST_SERVE, (struct idem_bytes){0},
	                  idem_bytes_of(PUBLIC_ADDRESS(url)), &words);
	say("%s; %s", words.cause, words.cure);
}

void
jwks_log_failure(const char *url, const char *path, const char *why)
{
	char age[TIME_TEXT_LEN];
	struct stat file;
	time_t now = time(NULL);

	say("cannot update the signing keys from %s: %s", PUBLIC_ADDRESS(url), why);
	if (stat(path, &file) == -1 || !S_ISREG(file.st_mode) || file.st_size == 0)
		return;
	show_time(now > file.st_mtime ? (uint64_t)(now - file.st_mtime) * 1000 : 0, age);
	say("%s stays in use, and was last fetched %s ago; keys that were withdrawn since then are still "
	    "trusted",
	    path, age);
}

/* ---- the file ---- */

static bool
file_has(const char *path, const char *text, size_t len)
{
	FILE *file = fopen(path, "re");
	size_t same = 0;
	bool has;

	if (file == NULL)
		return false;
	while (same < len && getc(file) == (unsigned char)text[same])
		same++;
	has = same == len && getc(file) == EOF && ferror(file) == 0;
	(void)fclose(file);
	return has;
}

/*
 * Keeps the old file's owner and mode, so that nginx's workers can still read it.  A new file is readable by
 * all, because the keys are public.
 */
static bool
set_permissions(int fd, const struct stat *old)
{
	if (old == NULL)
		return fchmod(fd, 0644) == 0;
	return (fchown(fd, old->st_uid, old->st_gid) == 0 || (old->st_mode & S_IROTH) != 0) &&
	       fchmod(fd, old->st_mode & 0666) == 0;
}

/* A reader sees the old content or the new one, also after a crash.  False: errno says why. */
static bool
replace_file(const char *path, const struct stat *old, const char *text, size_t len)
{
	char next[PATH_MAX + 8];
	FILE *file;
	bool good;
	int fd, error;

	(void)snprintf(next, sizeof next, "%s.XXXXXX", path);
	fd = mkostemp(next, O_CLOEXEC);
	if (fd == -1)
		return false;
	file = fdopen(fd, "w");
	good = file != NULL && set_permissions(fd, old) && fwrite(text, 1, len, file) == len &&
	       fflush(file) == 0 && fsync(fd) == 0 && rename(next, path) == 0;
	error = errno;
	(void)(file != NULL ? fclose(file) : close(fd));
	if (!good)
		(void)unlink(next);
	errno = error;
	return good;
}

static enum jwks_result
install(const struct jwks_download *download, const struct idem_keyset *set, char why[JWKS_WHY_LEN])
{
	char target[PATH_MAX], text[IDEM_KEYSET_MESSAGE_LEN];
	const char *path = realpath(download->path, target) != NULL ? target : download->path;
	struct stat old;
	bool exists = lstat(path, &old) == 0;

	for (size_t i = 0; i < set->count; i++)
		if (set->keys[i].skipped == NULL && set->keys[i].is_secret)
			return fail(
				why,
				"the set has a shared secret, with which anybody who can download it could "
				"forge tokens; put that secret into a private file by hand");
	if (exists && !S_ISREG(old.st_mode))
		return fail(why, "%s is not a regular file", path);
	/*
	 * If the keys are unchanged, only touch the file.  The module reads its modification time as the last
	 * time at which the issuer had these keys.
	 */
	if (file_has(path, download->body, download->len) && utimensat(AT_FDCWD, path, NULL, 0) == 0)
		return JWKS_UNCHANGED;
	if (!replace_file(path, exists ? &old : NULL, download->body, download->len))
		return fail(why, "cannot write %s: %s; its directory must exist and be writable", path,
		            strerror(errno));
	for (size_t i = 0; i < set->count; i++) {
		idem_keyset_describe(set, i, text);
		say("%s: %s%s", download->path, set->keys[i].skipped != NULL ? "skipped: " : "", text);
	}
	return JWKS_UPDATED;
}

/* ---- the transfer ---- */

static size_t
receive(char *data, size_t size, size_t count, void *self)
{
	struct jwks_download *download = self;
	size_t len = size * count;

	if (len > sizeof download->body - download->len)
		return 0;
	memcpy(download->body + download->len, data, len);
	download->len += len;
	return len;
}

static bool
request(struct jwks_download *download, const char *url)
{
	download->len = 0;
	download->tls |= is_https(url);
	return curl_easy_setopt(download->curl, CURLOPT_URL, url) == CURLE_OK &&
	       curl_easy_setopt(download->curl, CURLOPT_PROTOCOLS_STR,
	                        download->tls ? "https" : "http,https") == CURLE_OK &&
	       curl_multi_add_handle(download->multi, download->curl) == CURLM_OK;
}

static bool
configure(struct jwks_download *download)
{
	CURL *curl = download->curl;

#if CURL_AT_LEAST_VERSION(7, 87, 0)
	/* Otherwise a timeout waits for a resolver that hangs. */
	(void)curl_easy_setopt(curl, CURLOPT_QUICK_EXIT, 1L);
#endif
	return curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, receive) == CURLE_OK &&
	       curl_easy_setopt(curl, CURLOPT_WRITEDATA, download) == CURLE_OK &&
	       curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, download->error) == CURLE_OK &&
	       curl_easy_setopt(curl, CURLOPT_ACCEPT_ENCODING, "") == CURLE_OK &&
	       curl_easy_setopt(curl, CURLOPT_FOLLOWLOCATION, 1L) == CURLE_OK &&
	       curl_easy_setopt(curl, CURLOPT_MAXREDIRS, MAX_REDIRECTS) == CURLE_OK &&
	       curl_easy_setopt(curl, CURLOPT_TIMEOUT, (long)JWKS_TIMEOUT_S) == CURLE_OK;
}

struct jwks_download *
jwks_download_start(const char *url, const char *issuer, const char *ca_file, const char *path)
{
	struct jwks_download *download = calloc(1, sizeof *download);

	if (download == NULL) {
		(void)out_of_memory();
		return NULL;
	}
	download->curl = libcurl_open(ca_file);
	if (download->curl != NULL && (path == NULL || set_text(&download->path, "%s", path)) &&
	    (issuer == NULL || set_text(&download->issuer, "%s", issuer))) {
		download->multi = curl_multi_init();
		if (download->multi != NULL && configure(download) && request(download, url))
			return download;
		say("cannot start a download with libcurl");
	}
	jwks_download_free(download);
	return NULL;
}

/*
 * Handles a body that is not a key set; "reason" says why not.  If it is a discovery document (RFC 8414),
 * requests its jwks_uri.
 */
static enum jwks_result
discover(struct jwks_download *download, const char *reason, char why[JWKS_WHY_LEN])
{
	json_t *document = json_loadb(download->body, download->len, JSON_DECODE_INT_AS_REAL, NULL);
	const char *url = json_string_value(json_object_get(document, "jwks_uri"));
	const char *issuer = json_string_value(json_object_get(document, "issuer"));
	enum jwks_result result = JWKS_PENDING;

	if (url == NULL || download->discovered)
		result = fail(why, "the response is not a usable key set: %s", reason);
	else if (download->issuer != NULL && issuer != NULL && strcmp(issuer, download->issuer) != 0)
		result = fail(why,
		              "the issuer calls itself \"%s\", not \"%s\", so every token would be refused: "
		              "write exactly that name after \"oidc\", including any final slash",
		              issuer, download->issuer);
	else if (curl_multi_remove_handle(download->multi, download->curl) != CURLM_OK ||
	         !request(download, url))
		result = fail(why, "libcurl cannot request the document's jwks_uri");
	download->discovered = true;
	json_decref(document);
	return result;
}

static enum jwks_result
finish(struct jwks_download *download, CURLcode code, char why[JWKS_WHY_LEN])
{
	char reason[IDEM_KEYSET_MESSAGE_LEN];
	struct idem_keyset *set;
	enum jwks_result result;
	long status = 0;

	if (code == CURLE_WRITE_ERROR)
		return fail(why, "the response is larger than %zu kB", sizeof download->body / 1024);
	if (code == CURLE_UNSUPPORTED_PROTOCOL && download->tls)
		return fail(why, "the server points to a URL that is not https://, and Idem does not follow "
		                 "such a URL");
	if (code != CURLE_OK)
		return fail(why, "%s",
		            download->error[0] != '\0' ? download->error : curl_easy_strerror(code));
	if (curl_easy_getinfo(download->curl, CURLINFO_RESPONSE_CODE, &status) != CURLE_OK || status != 200)
		return fail(why, "%s answered with status %ld",
		            download->discovered ? "its jwks_uri" : "the server", status);
	if (idem_keyset_parse((struct idem_bytes){download->body, download->len}, reason, &set) != IDEM_OK)
		return discover(download, reason, why);
	result = download->path != NULL ? install(download, set, why) : JWKS_UPDATED;
	idem_keyset_free(set);
	return result;
}

enum jwks_result
jwks_download_step(struct jwks_download *download, int wait_ms, char why[JWKS_WHY_LEN])
{
	const CURLMsg *message;
	int count;
	CURLMcode code = curl_multi_poll(download->multi, NULL, 0, wait_ms, NULL);

	if (code == CURLM_OK)
		code = curl_multi_perform(download->multi, &count);
	if (code != CURLM_OK)
		return fail(why, "libcurl failed: %s", curl_multi_strerror(code));
	message = curl_multi_info_read(download->multi, &count);
	return message == NULL ? JWKS_PENDING : finish(download, message->data.result, why);
}

struct idem_bytes
jwks_download_text(const struct jwks_download *download)
{
	return (struct idem_bytes){download->body, download->len};
}

void
jwks_download_free(struct jwks_download *download)
{
	if (download == NULL)
		return;
	if (download->multi != NULL)
		(void)curl_multi_remove_handle(download->multi, download->curl);
	curl_easy_cleanup(download->curl);
	(void)curl_multi_cleanup(download->multi);
	free(download->path);
	free(download->issuer);
	free(download);
}
