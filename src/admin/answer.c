/* An answer of the admin API. */
#include "answer.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <idem/types.h>

#include "../base/utf8.h"

bool
idem_admin_refuse(struct idem_admin_answer *answer, unsigned status, const char *code, const char *format,
                  ...)
{
	char detail[400];
	va_list arguments;

	va_start(arguments, format);
	(void)vsnprintf(detail, sizeof detail, format, arguments);
	va_end(arguments);
	detail[idem_utf8_mask(detail, strlen(detail))] = '\0'; /* the detail may quote the request */
	json_decref(answer->body);
	answer->status = status;
	answer->body = json_pack("{s:i, s:s, s:s}", "status", (int)status, "code", code, "detail", detail);
	return false;
}

bool
idem_admin_fail(struct idem_admin_answer *answer, int error)
{
	if (error == IDEM_E_FULL)
		return idem_admin_refuse(answer, 507, "store-full",
		                         "The store has no room. Nothing was changed.");
	return idem_admin_refuse(
		answer, 503, "store-unavailable",
		"The request failed: %s. Nothing was changed. See the error log, or run \"idem doctor\".",
		idem_strerror(error == IDEM_E_INDOUBT ? IDEM_E_UNAVAILABLE : error));
}
