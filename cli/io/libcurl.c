#include "libcurl.h"

#include "message.h"

#include <stdlib.h>

CURL *
libcurl_open(const char *ca_file)
{
	CURL *curl = curl_easy_init();

	if (curl == NULL) {
		say("cannot initialize libcurl");
		return NULL;
	}
	/*
	 * Honor SSL_CERT_FILE, which packaging/bundle/launcher sets because some systems do not keep their CA
	 * certificates where Debian does.
	 */
	if (ca_file == NULL)
		ca_file = getenv("SSL_CERT_FILE");

	CURLcode code = curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
	if (code == CURLE_OK)
		code = curl_easy_setopt(curl, CURLOPT_USERAGENT, "idem/" IDEM_VERSION);
	if (code == CURLE_OK && ca_file != NULL && ca_file[0] != '\0') {
		code = curl_easy_setopt(curl, CURLOPT_CAINFO, ca_file);
		if (code == CURLE_OK)
			code = curl_easy_setopt(curl, CURLOPT_CAPATH, NULL);
	}
	if (code != CURLE_OK) {
		say("cannot configure libcurl: %s", curl_easy_strerror(code));
		curl_easy_cleanup(curl);
		return NULL;
	}
	return curl;
}
