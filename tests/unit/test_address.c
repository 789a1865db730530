/* A store's address as messages print it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "../../src/stores/kinds.h"
#include "../support/test.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

TEST(a_printed_address_still_names_its_store)
{
	static const char *const cases[][2] = {
		{"", ""},
		{"memory:?size=8m", "memory:"},
		{"lmdb:/home/me@corp/keys?size=1g", "lmdb:/home/me@corp/keys"},
		{"unix:///run/user@1/redis?password=p", "unix:///run/user@1/redis"},
		{"redis://u:p@q@[::1]:7/2", "redis://[::1]:7/2"},
		{"redis+cluster://[::a]:1,b:2", "redis+cluster://[::a]:1,b:2"},
		{"redis://p@h", "redis://h"},
		{"redis://u:cut", "redis://u:***"},
		{"postgres://u@h:p/d", "postgres://u@h:***"},
		{"redis://u:p?q@h", "redis://***"},
		{"u:p@h:1", "***@h:1"},
		{"host=h password = 'p q'", "host=h password =***"},
	};

	for (size_t i = 0; i < COUNT(cases); i++)
		assert_string_equal(PUBLIC_ADDRESS(cases[i][0]), cases[i][1]);
}

TEST(unusual_addresses_that_work_are_no_mistake)
{
	static const char *const cases[] = {
		"redis://h?user=a@b&password=p",
		"redis://:password=p@h",
		"redis://h?prefix=secret=",
		"unix:/a:b?password=p?password=q",
		"postgres://u:p?q@h/d?sslpassword=r",
		"postgres://h:/d",
		"postgres://u:p@h:1\n",
		"redis://h?prefix=a@b:c",
		"postgres://?password=p",
		"postgres://[::a]:1,h:%32/d",
	};

	for (size_t i = 0; i < COUNT(cases); i++)
		if (idem_address_mistake(idem_kind_find(cases[i])->options, cases[i]) != NULL)
			fail_msg("%s is refused", cases[i]);
}

/* Only passwords have a "Z". */
TEST(no_part_of_any_password_is_printed)
{
	static const char *const frames[][2] = {
		{"redis://:", "@h:1/0"},
		{"POSTGRES://u:", "@h/d?user=a@b"},
		{"redis:/u:", "@h"},
		{"u:", "@h"},
		{"unix://:", "@/s"},
		{"unix:/s?password=", "&db=1"},
		{"unix:/s&Password=", ""},
		{"postgres://u@h:1?sslpassword=", ""},
		{"postgres://h?p%61ssword=", ""},
		{"host=h password=", " port=1"},
	};
	static const char *const pieces[] = {"Z", "Z", "Z", "@", "/",   "?",     "#",
	                                     "%", ":", "&", " ", "\"",  "'",     "=",
	                                     "1", "[", "]", ",", "://", "unix:", "password="};
	unsigned seed = 1;

	for (size_t round = 0; round < 200000; round++) {
		const char *const *frame = frames[round % COUNT(frames)];
		char text[256], *end = stpcpy(text, frame[0]);

		for (int count = 1 + rand_r(&seed) % 8; count > 0; count--)
			end = stpcpy(end, pieces[(size_t)rand_r(&seed) % COUNT(pieces)]);
		(void)stpcpy(end, frame[1]);
		if (strchr(PUBLIC_ADDRESS(text), 'Z') != NULL)
			fail_msg("%s is printed as %s", text, PUBLIC_ADDRESS(text));
		/* "u://Z:@h" reads as a user with an empty password. */
		if (strchr(text, 'Z') != NULL && strstr(text, ":@") == NULL && !idem_address_has_secret(text))
			fail_msg("no secret is found in %s", text);
	}
}
