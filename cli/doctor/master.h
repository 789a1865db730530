/* What the module leaves for idem doctor in memfds of nginx's master process. */
#ifndef IDEM_CLI_DOCTOR_MASTER_H
#define IDEM_CLI_DOCTOR_MASTER_H

#include "doctor/doctor.h"

/* Calls take with each memfd of this name.  False: there is none, and errno says why. */
bool doctor_read_memfds(struct findings *findings, long pid, const char *name,
                        void (*take)(struct findings *findings, int fd));

#endif
