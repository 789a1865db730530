/* A redirect's Location leads where a client would go. */
#include "../../src/base/bytes.h"
#include "../../src/formats/target.h"
#include "test.h"

static bool
leads_to(const char *base, const char *location, const char *target)
{
	return idem_target_hash(idem_bytes_of(base), idem_bytes_of(location)) ==
	       idem_target_hash(idem_bytes_of(target), idem_bytes_of(NULL));
}

TEST(a_location_is_resolved_against_the_target)
{
	static const char *const cases[][2] = {
		{"/done", "/done"},
		{"done", "/shop/done"},
		{"./done/", "/shop/done"},
		{"../../done", "/done"},
		{"?paid=1", "/shop/pay?paid=1"},
		{"/shop/pay", "/shop/pay"},
		{"https://b.example", "/"},
		{"//b.example/done#top", "/done"},
		{"/a b?c=d+e", "/a%20b?c=d%20e"},
		{"/in?to=http://a/shop/pay", "/in?to=http://a/shop/pay"},
	};

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		assert_true(leads_to("/shop/pay?id=7", cases[i][0], cases[i][1]));
		assert_false(leads_to("/shop/pay?id=7", cases[i][0], "/shop/pay?id=7"));
	}
}

TEST(a_slash_a_scheme_or_a_host_makes_no_other_resource)
{
	assert_true(leads_to("/pay?id=7", "https://b.example:8443/pay/?id=7", "/pay?id=7"));
	assert_true(leads_to("/pay/", "../pay", "/pay/"));
	assert_true(leads_to("//shop/pay", "/shop/pay", "//shop/pay"));
}
