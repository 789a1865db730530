/* The cookies of a request, as far as they can tell one visitor from another.  Nothing here allocates. */
#ifndef IDEM_HTTP_JAR_H
#define IDEM_HTTP_JAR_H

#include "rules.h"

/* Browsers keep at most 180 cookies for a site. */
#define IDEM_JAR_MAX 200

/* The cookies point into the fields that were read, and are sorted. */
struct idem_jar {
	struct idem_field cookies[IDEM_JAR_MAX];
	size_t count;
	bool is_overfull;
};

/* Reads a request's cookies, but not those of analytics, consent and balancers. */
void idem_jar_read(struct idem_jar *jar, struct idem_fields request);

/* Changes the jar to what a browser sends to this path after it has got the response. */
void idem_jar_update(struct idem_jar *jar, struct idem_fields response, struct idem_bytes path);

/* Tells whether a cookie looks like a session.  Others, such as a language, are equal for many visitors. */
bool idem_jar_names_visitor(const struct idem_jar *jar);

/* Returns the value of a cookie, which has no data if the jar lacks it. */
struct idem_bytes idem_jar_find(const struct idem_jar *jar, struct idem_bytes name);

#endif
