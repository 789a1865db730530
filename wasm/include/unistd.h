/* Adds what identifies the process. */
#pragma once
#include <imported.h>
#include_next <unistd.h>

#define gethostname host_name
#define getpid host_process
#define geteuid host_user

int IMPORTED(host_name)(char *name, size_t cap);
int IMPORTED(host_process)(void);
unsigned IMPORTED(host_user)(void);
