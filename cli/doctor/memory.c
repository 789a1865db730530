/* idem doctor: a memory store, of which nothing but its line in the configuration can be seen from here. */
#include <idem/memory.h>

#include "doctor/doctor.h"

static void
check_key_file(struct findings *findings, const struct store_uri *uri)
{
	struct idem_keyring *keyring = NULL;

	if (client_read_keyring(uri, &keyring)) {
		doctor_keyring(findings, keyring);
	} else {
		findings->unusable++;
		found_problem(findings, NULL, "cannot use key_file; the reason is above");
	}
	idem_keyring_free(keyring);
}

void
doctor_memory(struct findings *findings, const struct store_uri *uri, uint64_t timeout_ms)
{
	char wants[SIZE_TEXT_LEN], has[SIZE_TEXT_LEN];
	struct idem_memory_room room;
	size_t bytes = idem_uri_size(uri);

	(void)timeout_ms;
	check_key_file(findings, uri);
	idem_memory_room(&room);
	size_text(room.bytes_total, has);
	size_text(bytes, wants);
	if (bytes > room.bytes_total)
		found_problem(findings, "nginx will not start: set a smaller size",
		              "the memory store needs %s, and the machine has %s", wants, has);
	else if (bytes > room.bytes_total / 2)
		found_warning(findings, "it is allocated at startup: leave room for other processes",
		              "the memory store needs %s, and the machine has %s", wants, has);
	else
		found_ok(findings,
		         "the machine has enough memory for the store; the status page shows how full it is");
}
