/* Reads the error code and message with which the host program reports a failure (a "fault" in engine.h). */
#include "fault.h"

#include <errno.h>

#include "../src/base/bytes.h"
#include "../src/host/wire.h"
#include "engine.h"

/* clang-format off */
#define ROW(name) {#name, name}
/* clang-format on */

void
copy_text(struct idem_bytes text, char *buf, size_t cap)
{
	text = idem_bytes_take(&text, cap - 1);
	if (text.len > 0)
		memcpy(buf, text.data, text.len);
	buf[text.len] = '\0';
}

void
fault_read(struct idem_bytes *in, struct fault *ret_fault)
{
	copy_text(idem_wire_read_bytes(in), ret_fault->code, sizeof ret_fault->code);
	copy_text(idem_wire_read_bytes(in), ret_fault->words, sizeof ret_fault->words);
}

int
fault_find_errno(const char *code)
{
	static const struct {
		const char *name;
		int value;
	} known[] = {ROW(EACCES),     ROW(EADDRNOTAVAIL), ROW(EAFNOSUPPORT), ROW(EAGAIN),   ROW(ECONNREFUSED),
	             ROW(ECONNRESET), ROW(EHOSTUNREACH),  ROW(EISDIR),       ROW(EMFILE),   ROW(ENETUNREACH),
	             ROW(ENOENT),     ROW(ENOTDIR),       ROW(EPERM),        ROW(ETIMEDOUT)};

	for (size_t i = 0; i < sizeof known / sizeof *known; i++)
		if (strcmp(code, known[i].name) == 0)
			return known[i].value;
	return 0;
}

bool
fault_is_distrust(const struct fault *fault)
{
	return strcmp(fault->code, FAULT_UNKNOWN_AUTHORITY) == 0 ||
	       strcmp(fault->code, FAULT_WRONG_NAME) == 0 || strcmp(fault->code, FAULT_UNTRUSTED) == 0;
}
