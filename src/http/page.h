/* Idem's error response as an HTML page, for a person who has sent a form.  This header is not installed. */
#ifndef IDEM_HTTP_PAGE_H
#define IDEM_HTTP_PAGE_H

#include <idem/problem.h>

#define IDEM_PAGE_MEDIA_TYPE "text/html"
#define IDEM_PAGE_SIZE 1024

/* Writes the page, and returns its length. */
size_t idem_http_write_page(enum idem_problem_code code, char ret_page[IDEM_PAGE_SIZE]);

#endif
