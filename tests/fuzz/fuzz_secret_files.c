/* Files of encryption keys and of passwords.  Input: the file.  Messages do not depend on its secrets. */
#include <ctype.h>

#include "fuzz.h"
#include "stores/encryption/keyring.h"
#include "stores/server/password.h"

struct reading {
	size_t keys;
	bool has_password;
	char keys_why[512], password_why[512];
};

static struct reading
read_both(const void *data, size_t size)
{
	static char password[PASSWORD_MAX];
	const char *path = file_with(data, size);
	struct idem_keyring *keyring = NULL;
	struct reading reading = {0};

	if (idem_keyring_read(path, &keyring, reading.keys_why, sizeof reading.keys_why) == IDEM_OK) {
		reading.keys = keyring->count;
		require(keyring->count >= 1 && keyring->count <= IDEM_KEYRING_MAX);
		for (size_t i = 0; i < keyring->count; i++)
			require(idem_keyring_find(keyring, keyring->keys[i].name) != NULL);
	}
	require((keyring != NULL) == (reading.keys_why[0] == '\0'));
	idem_keyring_free(keyring);
	reading.has_password = idem_password_read("password_file", path, password, reading.password_why,
	                                          sizeof reading.password_why) == IDEM_OK;
	require(reading.has_password == (password[0] != '\0') && strchr(password, '\n') == NULL);
	return reading;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *other = exact_copy(data, size);
	struct reading first = read_both(data, size), second;

	for (size_t i = 0; i < size; i++)
		if (isdigit(data[i]))
			other[i] = (char)('9' - (data[i] - '0'));
	second = read_both(other, size);
	require(first.keys == second.keys && first.has_password == second.has_password);
	require(strcmp(first.keys_why, second.keys_why) == 0 &&
	        strcmp(first.password_why, second.password_why) == 0);
	free(other);
	return 0;
}
