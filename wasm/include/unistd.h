/* Adds the functions that identify the process.  They are implemented in process.c. */
#pragma once
#include_next <unistd.h>

#define gethostname read_machine_name
#define getpid read_process_id
#define geteuid read_user_id

int gethostname(char *name, size_t cap);
int getpid(void);
unsigned geteuid(void);
