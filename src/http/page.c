/* Words Idem's errors for a person. */
#include "page.h"

#include <stdio.h>

static const char *
advise(enum idem_problem_code code)
{
	switch (code) {
	case IDEM_PROBLEM_IN_PROGRESS:
		return "<h1>Your request is still being processed</h1>\n"
		       "<p>Wait a moment, then reload this page to see the result.";
	case IDEM_PROBLEM_KEY_REUSED:
		return "<h1>This form was already sent</h1>\n"
		       "<p>Your changes were not applied. Check what became of the "
		       "first request before you fill in a new form.";
	case IDEM_PROBLEM_OUTCOME_UNKNOWN:
	case IDEM_PROBLEM_KEY_EXPIRED:
	case IDEM_PROBLEM_CALLER_CHANGED:
		return "<h1>Your request may have gone through</h1>\n"
		       "<p>We have no confirmation. Check your account or contact "
		       "support before you fill in a new form.";
	case IDEM_PROBLEM_RESPONSE_NOT_KEPT:
		return "<h1>Your request was already processed</h1>\n"
		       "<p>Its result cannot be shown again. Check your account.";
	case IDEM_PROBLEM_STORE_UNAVAILABLE:
	case IDEM_PROBLEM_TOKEN_KEY_UNKNOWN:
	case IDEM_PROBLEM_CALLER_UNAVAILABLE:
		return "<h1>We cannot take your request right now</h1>\n"
		       "<p>Wait a moment, then reload this page.";
	case IDEM_PROBLEM_SCOPE_MISSING:
	case IDEM_PROBLEM_TOKEN_INVALID:
		return "<h1>You are not signed in</h1>\n"
		       "<p>Sign in, then send the same form again.";
	default:
		return "<h1>This form could not be accepted</h1>\n"
		       "<p>Go back, reload the form, and send it again.";
	}
}

size_t
idem_http_write_page(enum idem_problem_code code, char ret_page[IDEM_PAGE_SIZE])
{
	return (size_t)snprintf(ret_page, IDEM_PAGE_SIZE,
	                        "<!DOCTYPE html>\n"
	                        "<html lang=\"en\">\n"
	                        "<meta name=\"viewport\" content=\"width=device-width\">\n"
	                        "<meta name=\"color-scheme\" content=\"light dark\">\n"
	                        "<title>Your request</title>\n"
	                        "<body style=\"font: 1.1em/1.5 system-ui, sans-serif; max-width: 36em; "
	                        "margin: 3em auto; padding: 0 1em\">\n"
	                        "%s\n"
	                        "<p>Code for support: <code>%s</code>\n",
	                        advise(code), idem_problem_name(code));
}
