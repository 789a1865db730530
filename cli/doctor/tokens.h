/* Whether a running nginx has the keys that its callers' tokens need. */
#ifndef IDEM_CLI_DOCTOR_TOKENS_H
#define IDEM_CLI_DOCTOR_TOKENS_H

#include <jansson.h>

#include "doctor/doctor.h"

void doctor_tokens_of_master(struct findings *findings, long pid);
void doctor_tokens_of_status(struct findings *findings, const json_t *status);

#endif
