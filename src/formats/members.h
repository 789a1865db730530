/* The order of the members of a JSON object: RFC 8785, section 3.2.3. */
#ifndef IDEM_MEMBERS_H
#define IDEM_MEMBERS_H

#include "json.h"

struct member {
	uint64_t prefix; /* the first bytes of its name, as they sort; set by the sort */
	struct idem_json_value *name;
};

/* Members with the same name keep their order.  "spare" is scratch space for "count" members. */
void idem_members_sort(const char *text, struct member *members, size_t count, struct member *spare);

#endif
