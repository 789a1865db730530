/* The rules that idem check tests. */
#ifndef IDEM_CLI_CHECK_RULES_H
#define IDEM_CLI_CHECK_RULES_H

enum rule {
	RULE_NEW_KEY,
	RULE_RETRY,
	RULE_REPLAY,
	RULE_RACE,
	RULE_HANG_UP,
	RULE_OTHER_BODY,
	RULE_MISSING_KEY,
	RULE_MALFORMED_KEY,
	RULE_NO_CREDENTIALS,
	RULE_OTHER_CALLER,
	RULE_RENEWED,
	RULE_COUNT
};

#define RACERS 5
#define MALFORMED_KEY_LEN 300
/* Extra requests, shared by all rules, for repeating a request when the API says to try again later. */
#define SPARE_REQUESTS 6

extern const struct rule_info {
	const char *name, *demand;
	const char *fix;
	unsigned requests; /* the most requests that this rule sends */
} rules[RULE_COUNT];

#endif
