/* The error code and message with which the host program reports a failure (a "fault" in engine.h). */
#ifndef IDEM_WASM_FAULT_H
#define IDEM_WASM_FAULT_H

#include <idem/types.h>

struct fault {
	char code[24], words[512];
};

void fault_read(struct idem_bytes *in, struct fault *ret_fault);

/* Returns the errno with this name, or 0. */
int fault_find_errno(const char *code);

/* Tells whether the server's certificate was the cause. */
bool fault_is_distrust(const struct fault *fault);

/* Copies text to buf, truncating it if needed, and appends a NUL. */
void copy_text(struct idem_bytes text, char *buf, size_t cap);

#endif
