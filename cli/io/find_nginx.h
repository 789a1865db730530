/* Finds the nginx to run when --nginx is not given. */
#ifndef IDEM_CLI_FIND_NGINX_H
#define IDEM_CLI_FIND_NGINX_H

/*
 * Returns a name for execvp(3): the full path if nginx is not in PATH but in a usual directory, and otherwise
 * "nginx".
 */
const char *find_nginx(void);

#endif
