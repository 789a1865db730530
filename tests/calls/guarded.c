/*
 * guarded raw|json URI SCOPE KEY OPERATION BODY: a service that guards one operation, as a gateway would that
 * has the same scope, key, and fingerprint.  Prints the verdict, and for a replay its status and its body.
 * The environment may name the key's FIRST_PART, its NAMESPACE, and the TRUST in the scope as a number.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <idem/idem.h>

static struct idem_bytes
bytes(const char *text)
{
	return (struct idem_bytes){text, strlen(text)};
}

/* As "idempotency_fingerprint_body json" has it. */
static int
fingerprint_of_json(const char *operation, const char *text, struct idem_fingerprint *ret_fingerprint)
{
	static const struct idem_body_rules rules = {.mode = IDEM_BODY_JSON, .json_max = 1 << 20};
	struct idem_body *body;
	int rc = idem_body_new(&rules, &body);

	if (rc != IDEM_OK)
		return rc;
	rc = idem_body_add(body, text, strlen(text));
	if (rc == IDEM_OK)
		rc = idem_body_finish(body);
	if (rc == IDEM_OK)
		rc = idem_fingerprint_make(bytes(operation), body, ret_fingerprint);
	idem_body_free(body);
	return rc;
}

static int
identify(char **argv, struct idem_request *ret_request)
{
	static const struct idem_key_rules rules = IDEM_KEY_RULES_DEFAULT;
	const char *first = getenv("FIRST_PART"), *space = getenv("NAMESPACE");
	const struct idem_bytes parts[] = {bytes(first != NULL ? first : ""), bytes(argv[4])};
	struct idem_key key;
	char why[160];
	int rc = first != NULL ? idem_key_from_parts(&rules, parts, 2, true, &key, why, sizeof why)
	                       : idem_key_from_parts(&rules, parts + 1, 1, true, &key, why, sizeof why);

	if (rc == IDEM_OK && space != NULL)
		rc = idem_key_add_namespace(&key, bytes(space), NULL);
	if (rc != IDEM_OK)
		return rc;
	rc = idem_request_make(bytes(argv[3]), &key, bytes(argv[5]), bytes(argv[6]), ret_request);
	if (rc == IDEM_OK && strcmp(argv[1], "json") == 0)
		rc = fingerprint_of_json(argv[5], argv[6], &ret_request->fingerprint);
	return rc;
}

static int
execute(struct idem_call *call)
{
	const struct idem_field type = {bytes("Content-Type"), bytes("text/plain")};
	const struct idem_response response = {.status = 201,
	                                       .reason = bytes("201 Created"),
	                                       .fields = &type,
	                                       .field_count = 1,
	                                       .body_kept = true,
	                                       .body = bytes("done by the service")};

	return idem_finish(call, &response);
}

static int
replay(const struct idem_call *call)
{
	struct idem_response response;
	int rc = idem_call_response(call, &response);

	if (rc == IDEM_E_ROUTED)
		return puts("routed") >= 0 ? IDEM_OK : IDEM_E_SYSTEM;
	if (rc != IDEM_OK)
		return rc;
	printf("%u ", response.status);
	(void)fwrite(response.body.data, 1, response.body.len, stdout);
	(void)putchar('\n');
	return IDEM_OK;
}

static int
serve(struct idem *idem, const struct idem_request *request)
{
	const char *trust = getenv("TRUST");
	struct idem_call *call = NULL;
	int rc = idem_call_new(idem, request, NULL, &call);

	if (rc == IDEM_OK && trust != NULL)
		rc = idem_call_set_trust(call, (enum idem_trust)strtol(trust, NULL, 10));
	if (rc == IDEM_OK)
		rc = idem_call_begin(call);
	if (rc != IDEM_OK) {
		idem_call_free(call);
		return rc;
	}
	(void)puts(idem_call_met_other_trust(call) ? "other trust"
	                                           : idem_verdict_name(idem_call_verdict(call)));
	if (idem_call_verdict(call) == IDEM_EXECUTE)
		rc = execute(call);
	else if (idem_call_verdict(call) == IDEM_REPLAY)
		rc = replay(call);
	idem_call_free(call);
	return rc;
}

int
main(int argc, char **argv)
{
	struct idem_request request;
	struct idem *idem = NULL;
	char why[512] = "";
	int rc;

	if (argc != 7)
		return 2;
	rc = identify(argv, &request);
	if (rc == IDEM_OK)
		rc = idem_open(argv[2], NULL, &idem, why, sizeof why);
	if (rc == IDEM_OK)
		rc = serve(idem, &request);
	if (rc != IDEM_OK)
		(void)fprintf(stderr, "%s: %s\n", idem_strerror(rc), why);
	idem_close(idem);
	return rc == IDEM_OK ? 0 : 1;
}
