/* Certificates for tests, made with openssl(1). */
#include "certificates.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "../../support/test.h"

char certificates_directory[64];

static void
run(const char *format, ...)
{
	char command[1024];
	va_list arguments;

	va_start(arguments, format);
	(void)vsnprintf(command, sizeof command, format, arguments);
	va_end(arguments);
	if (system(command) != 0)
		fail_msg("%s", command);
}

#define NEW_KEY "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 "

static void
make_ca(const char *name)
{
	run("cd %s && " NEW_KEY "-subj /CN=%s -keyout %s.key -out %s.crt 2>log", certificates_directory, name,
	    name, name);
}

static void
make_certificate(const char *ca, const char *name, const char *of)
{
	run("cd %s && " NEW_KEY "-CA %s.crt -CAkey %s.key -subj /CN=%s -addext subjectAltName=%s "
	    "-addext basicConstraints=critical,CA:FALSE -keyout %s.key -out %s.crt 2>log",
	    certificates_directory, ca, ca, name, of, name, name);
}

int
certificates_make_all(void **state)
{
	(void)state;
	(void)snprintf(certificates_directory, sizeof certificates_directory, "/tmp/idem-test-tls-XXXXXX");
	assert_non_null(mkdtemp(certificates_directory));
	make_ca("ca");
	make_ca("stranger");
	make_certificate("ca", "server", "IP:127.0.0.1,DNS:localhost");
	make_certificate("ca", "elsewhere", "IP:127.0.0.2,DNS:elsewhere.example");
	make_certificate("ca", "client", "DNS:client");
	make_certificate("ca", "gateway", "DNS:gateway");
	make_certificate("stranger", "intruder", "DNS:client");
	run("cd %s && openssl pkey -in client.key -aes128 -passout pass:swordfish -out locked.key",
	    certificates_directory);
	return 0;
}

int
certificates_remove(void **state)
{
	(void)state;
	run("rm -r %s", certificates_directory);
	return 0;
}

const char *
certificates_with_files(const char *options)
{
	static char text[512];
	size_t len = 0;

	for (const char *at = options; *at != '\0'; at++) {
		if (strncmp(at, "FILES", 5) == 0) {
			len += (size_t)snprintf(text + len, sizeof text - len, "%s", certificates_directory);
			at += 4;
		} else {
			text[len++] = *at;
		}
	}
	text[len] = '\0';
	return text;
}
