// A C++ program: guards one operation, twice.
#include <idem/idem.h>

#include <cstring>
#include <iostream>
#include <string>

static idem_bytes bytes(const std::string &text) { return {text.data(), text.size()}; }

int main(int, char **argv)
{
	const idem_key_rules rules = IDEM_KEY_RULES_DEFAULT;
	const std::string answer = "paid";
	idem_request request;
	idem_key key;
	idem *handle;
	char why[512];

	if (idem_open(argv[1], nullptr, &handle, why, sizeof why) != IDEM_OK ||
	    idem_key_parse(&rules, bytes("7f3c9a"), &key) != IDEM_KEY_OK ||
	    idem_request_make(bytes("alice"), &key, bytes("POST /charges"), bytes("10"), &request) != IDEM_OK)
		return 1;
	for (int i = 0; i < 2; i++) {
		idem_response response = {};
		idem_call *call;

		if (idem_begin(handle, &request, &call) != IDEM_OK)
			return 1;
		std::cout << idem_verdict_name(idem_call_verdict(call)) << std::endl;
		response.status = 201;
		response.body_kept = true;
		response.body = bytes(answer);
		if (idem_call_verdict(call) == IDEM_EXECUTE && idem_finish(call, &response) != IDEM_OK)
			return 1;
		idem_call_free(call);
	}
	idem_close(handle);
	return 0;
}
