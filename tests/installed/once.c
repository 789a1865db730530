/* once URI: guards one operation with the store, does it, asks again, and prints what it was told. */
#include <stdio.h>
#include <string.h>

#include <idem/idem.h>

static struct idem_bytes
bytes(const char *text)
{
	return (struct idem_bytes){text, strlen(text)};
}

static int
guard(struct idem *idem, const struct idem_request *request)
{
	const struct idem_response response = {.status = 201, .body_kept = true, .body = bytes("paid")};
	struct idem_call *call;
	int rc = idem_begin(idem, request, &call);

	if (rc != IDEM_OK)
		return rc;
	(void)puts(idem_verdict_name(idem_call_verdict(call)));
	if (idem_call_verdict(call) == IDEM_EXECUTE)
		rc = idem_finish(call, &response);
	idem_call_free(call);
	return rc;
}

int
main(int argc, char **argv)
{
	static const struct idem_key_rules rules = IDEM_KEY_RULES_DEFAULT;
	struct idem_request request;
	struct idem_key key;
	struct idem *idem;
	char why[512];
	int rc;

	if (argc != 2 || idem_key_parse(&rules, bytes("7f3c9a"), &key) != IDEM_KEY_OK)
		return 2;
	rc = idem_open(argv[1], NULL, &idem, why, sizeof why);
	if (rc != IDEM_OK) {
		(void)fprintf(stderr, "%s: %s\n", idem_strerror(rc), why);
		return 1;
	}
	rc = idem_request_make(bytes("alice"), &key, bytes("POST /charges"), bytes("10"), &request);
	for (int i = 0; i < 2 && rc == IDEM_OK; i++)
		rc = guard(idem, &request);
	if (rc != IDEM_OK)
		(void)fprintf(stderr, "%s\n", idem_strerror(rc));
	idem_close(idem);
	return rc == IDEM_OK ? 0 : 1;
}
