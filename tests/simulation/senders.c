/* The keys, scopes, headers and bodies of the senders. */
#include "simulation.h"

#define PLAIN "invoice-1"
#define UUID "6ac50b84-b7cf-4c53-ac49-cac9a01a84ed"
#define ULID "01JGZ8X4N7Q2M5T9VKB3RDWYHC"

static const struct style styles[] = {
	{"credentials", CREDENTIALS, UUID, OPAQUE, ONE_HOST, NO_TENANT, ANY_RELEASE},
	{"credentials of one tenant", CREDENTIALS, UUID, OPAQUE, ONE_HOST, ONE_TENANT, ANY_RELEASE},
	{"JWTs with a ULID", CREDENTIALS, ULID, JWT, ONE_HOST, NO_TENANT, ANY_RELEASE},
	{"JWTs of one login, with a ULID", CREDENTIALS, ULID, ONE_LOGIN, ONE_HOST, NO_TENANT, ANY_RELEASE},
	{"JWTs of new logins, with a ULID", CREDENTIALS, ULID, NEW_LOGINS, ONE_HOST, NO_TENANT, ONLY_TODAY},
	{"deliveries of an event", CREDENTIALS, PLAIN, EVENT_JWT, ONE_HOST, NO_TENANT, ONLY_TODAY},
	{"hosts", HOSTS, PLAIN, VERIFIED, OWN_HOST, NO_TENANT, ANY_RELEASE},
	{"tenants on one host", HOSTS, PLAIN, VERIFIED, ONE_HOST, OPTIONAL_HEADER, ANY_RELEASE},
	{"tenants without a host", HOSTS, PLAIN, VERIFIED, NO_HOST, OWN_HEADER, ANY_RELEASE},
	{"tenants in a claim, with a UUID", HOSTS, UUID, VERIFIED, ONE_HOST, OWN_CLAIM, ANY_RELEASE},
	{"tenants of one credential, with a UUID", HOSTS, UUID, OPAQUE, ONE_HOST, OWN_HEADER, ANY_RELEASE},
	{"hosts of one JWT, with a ULID", HOSTS, ULID, JWT, OWN_HOST, NO_TENANT, ANY_RELEASE},
	{"hosts of one login, with a ULID", HOSTS, ULID, ONE_LOGIN, OWN_HOST, NO_TENANT, ANY_RELEASE},
	{"tenants or none, without a host", HOSTS, PLAIN, VERIFIED, NO_HOST, OPTIONAL_HEADER, ONLY_TODAY},
	{"tenants or none, with a UUID", HOSTS, UUID, VERIFIED, ONE_HOST, OPTIONAL_HEADER, ONLY_TODAY},
	{"tenants or none, of one credential", HOSTS, UUID, OPAQUE, ONE_HOST, OPTIONAL_HEADER, ONLY_TODAY},
	{"tenants or none, of one login", HOSTS, ULID, ONE_LOGIN, NO_HOST, OPTIONAL_HEADER, ONLY_TODAY},
	{"accounts or none", HOSTS, PLAIN, VERIFIED, ONE_HOST, OPTIONAL_RECENT_CLAIM, ONLY_TODAY},
	{"accounts or none, with a UUID", HOSTS, UUID, VERIFIED, ONE_HOST, OPTIONAL_RECENT_CLAIM, ONLY_TODAY},
	{"users", USERS, PLAIN, VERIFIED, ONE_HOST, NO_TENANT, ANY_RELEASE},
	{"users with their own tenants", USERS, UUID, VERIFIED, NO_HOST, OWN_HEADER, ANY_RELEASE},
	{"jobs", JOBS, PLAIN, VERIFIED, NO_HOST, NO_TENANT, ANY_RELEASE},
};

const struct style *
choose_style(unsigned number)
{
	const struct style *first = styles, *end = styles + sizeof styles / sizeof *styles;
	unsigned count = 1;

	while (first->cast != life.cast)
		first++;
	while (first + count < end && first[count].cast == life.cast)
		count++;
	return first + number % count;
}

unsigned
choose_sender(void)
{
	return life.lone_sender < SENDERS ? life.lone_sender : draw(SENDERS);
}

struct idem_bytes
name_key(void)
{
	return bytes_of(life.style->key);
}

struct idem_scope
name_scope(unsigned sender, bool is_new)
{
	static const char *const names[2][SENDERS] = {{"one", "two", "three"},
	                                              {"new one", "new two", "new three"}};
	/* They have the subject "alice", and differ in "exp". */
	static const char *const tokens[2][SENDERS] = {
		{"eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbGljZSIsImV4cCI6MX0.c2ln",
	         "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbGljZSIsImV4cCI6Mn0.c2ln",
	         "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbGljZSIsImV4cCI6M30.c2ln"},
		{"eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbGljZSIsImV4cCI6NH0.c2ln",
	         "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbGljZSIsImV4cCI6NX0.c2ln",
	         "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbGljZSIsImV4cCI6Nn0.c2ln"}};
	/* These also have the same "sid". */
	static const char *const of_one_login[2][SENDERS] = {
		{"eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbGljZSIsInNpZCI6MSwiZXhwIjoxfQ.c2ln",
	         "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbGljZSIsInNpZCI6MSwiZXhwIjoyfQ.c2ln",
	         "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbGljZSIsInNpZCI6MSwiZXhwIjozfQ.c2ln"},
		{"eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbGljZSIsInNpZCI6MSwiZXhwIjo0fQ.c2ln",
	         "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbGljZSIsInNpZCI6MSwiZXhwIjo1fQ.c2ln",
	         "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbGljZSIsInNpZCI6MSwiZXhwIjo2fQ.c2ln"}};
	/* These differ in "sid". */
	static const char *const of_new_logins[2][SENDERS] = {
		{"eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbGljZSIsInNpZCI6MX0.c2ln",
	         "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbGljZSIsInNpZCI6Mn0.c2ln",
	         "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbGljZSIsInNpZCI6M30.c2ln"},
		{"eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbGljZSIsInNpZCI6NH0.c2ln",
	         "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbGljZSIsInNpZCI6NX0.c2ln",
	         "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbGljZSIsInNpZCI6Nn0.c2ln"}};
	static const char *const(*const scopes[])[SENDERS] = {
		[VERIFIED] = names,           [OPAQUE] = names,    [JWT] = tokens, [ONE_LOGIN] = of_one_login,
		[NEW_LOGINS] = of_new_logins, [EVENT_JWT] = tokens};
	const unsigned caller = life.cast == HOSTS ? 0 : sender;

	return (struct idem_scope){.bytes = bytes_of(scopes[life.style->scope][is_new][caller]),
	                           .trust = life.style->scope == VERIFIED ? IDEM_TRUSTS_VERIFIED
	                                                                  : IDEM_TRUSTS_UNVERIFIED};
}

struct idem_bytes
choose_body(void)
{
	static const char *const spellings[] = {"{\"amount\":10,\"to\":\"a\"}",
	                                        "{\"to\": \"a\", \"amount\": 10}",
	                                        "{\"amount\":10.0,\"to\":\"\\u0061\"}"};
	const unsigned number = life.respells ? draw(sizeof spellings / sizeof *spellings) : 0;

	if (life.respells)
		tell("its body is %s", spellings[number]);
	return bytes_of(spellings[number]);
}

static struct idem_field
make_field(const char *name, const char *value)
{
	return (struct idem_field){bytes_of(name), bytes_of(value)};
}

struct idem_fields
name_fields(unsigned sender, struct idem_field room[FIELDS])
{
	static const char *const hosts[SENDERS] = {"a.example", "b.example", "c.example"};
	static const char *const tenants[SENDERS] = {"a", "b", "c"};
	/* They have those tenants in the claim "org_id". */
	static const char *const tokens[SENDERS] = {"eyJhbGciOiJIUzI1NiJ9.eyJvcmdfaWQiOiJhIn0.c2ln",
	                                            "eyJhbGciOiJIUzI1NiJ9.eyJvcmdfaWQiOiJiIn0.c2ln",
	                                            "eyJhbGciOiJIUzI1NiJ9.eyJvcmdfaWQiOiJjIn0.c2ln"};
	/* The first has no tenant, the second has "account_id", and the third Keycloak's "organization". */
	static const char *const recent_tokens[SENDERS] = {
		"eyJhbGciOiJIUzI1NiJ9.eyJleHAiOjF9.c2ln",
		"eyJhbGciOiJIUzI1NiJ9.eyJhY2NvdW50X2lkIjoiYiJ9.c2ln",
		"eyJhbGciOiJIUzI1NiJ9.eyJvcmdhbml6YXRpb24iOnsiYyI6e319fQ.c2ln"};
	const struct style *style = life.style;
	size_t count = 0;

	room[count++] = make_field("Idempotency-Key", style->key);
	room[count++] = make_field("Content-Type", "application/json");
	if (style->host != NO_HOST)
		room[count++] = make_field("Host", hosts[style->host == OWN_HOST ? sender : 0]);
	if (style->tenant == OWN_CLAIM)
		room[count++] = make_field("Authorization", tokens[sender]);
	else if (style->tenant == OPTIONAL_RECENT_CLAIM)
		room[count++] = make_field("Authorization", recent_tokens[sender]);
	else if (style->tenant == ONE_TENANT)
		room[count++] = make_field("X-Tenant-Id", tenants[0]);
	else if (style->tenant == OWN_HEADER || (style->tenant == OPTIONAL_HEADER && sender > 0))
		room[count++] = make_field("X-Tenant-Id", tenants[sender]);
	return (struct idem_fields){room, count};
}
