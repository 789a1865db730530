/* The rules that idem check tests. */
#include "check/rules.h"

const struct rule_info rules[RULE_COUNT] = {
	[RULE_NEW_KEY] = {"new-key", "The same request with a new key is executed.",
                          "Look up responses by the key, not by the request alone.", 2},
	[RULE_RETRY] = {"retry", "A retry is not executed again.",
                        "Store each key with its response, and look it up before executing.", 1},
	[RULE_REPLAY] = {"replay", "A retry gets the first result.", "Send the stored response to a retry.",
                         0},
	[RULE_RACE] = {"race", "Simultaneous duplicates are executed once.",
                       "Claim the key atomically before executing, for example with a unique index.", RACERS},
	[RULE_HANG_UP] = {"hang-up", "A request is executed once even if its client hangs up and retries.",
                          "Keep the key, and store the response, after the client has disconnected.", 4},
	[RULE_OTHER_BODY] = {"other-body", "A used key with another body is refused.",
                             "Store a hash of the request with the key, and refuse a request that differs.",
                             2},
	[RULE_MISSING_KEY] = {"missing-key", "A request without a key is refused, or executed as a new one.",
                              "Refuse it with 400, or execute it unguarded.", 2},
	[RULE_MALFORMED_KEY] = {"malformed-key", "An overlong key is refused, or works like any other.",
                                "Refuse a key that cannot be stored with 400.", 2},
	[RULE_NO_CREDENTIALS] = {"no-credentials", "A retry without credentials does not get the response.",
                                 "Authenticate before looking up the key.", 2},
	[RULE_OTHER_CALLER] = {"other-caller", "Another caller with the same key does not get the response.",
                               "Store keys per caller.", 2},
	[RULE_RENEWED] = {"renewed", "A retry with renewed credentials is not executed again.",
                          "Store keys per account, not per token.", 1},
};
