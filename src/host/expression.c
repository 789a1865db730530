/* Evaluates the expressions of contracts.  Stored ids depend on these values. */
#include "expression.h"

#include "../http/fields.h"

enum kind { UNKNOWN, LITERAL, HOST, METHOD, TARGET, PATH, HEADER, ARGUMENT, COOKIE };

struct term {
	enum kind kind;
	struct idem_bytes text; /* of a literal, or the name of a header, an argument or a cookie */
};

static bool
is_in_name(char c)
{
	return c == '_' || (c >= '0' && c <= '9') ||
	       (idem_ascii_lower(c) >= 'a' && idem_ascii_lower(c) <= 'z');
}

static struct term
find_variable(struct idem_bytes name)
{
	struct idem_bytes rest = name, family = idem_bytes_split(&rest, '_');

	if (idem_bytes_is(family, "$http") && rest.len > 0)
		return (struct term){HEADER, rest};
	if (idem_bytes_is(family, "$arg") && rest.len > 0)
		return (struct term){ARGUMENT, rest};
	if (idem_bytes_is(family, "$cookie") && rest.len > 0)
		return (struct term){COOKIE, rest};
	if (idem_bytes_is(name, "$uri"))
		return (struct term){.kind = PATH};
	if (idem_bytes_is(name, "$host"))
		return (struct term){.kind = HOST};
	if (idem_bytes_is(name, "$request_method"))
		return (struct term){.kind = METHOD};
	return (struct term){.kind = idem_bytes_is(name, "$request_uri") ? TARGET : UNKNOWN};
}

static struct term
take_term(struct idem_bytes *rest)
{
	const char *text = rest->data;
	size_t len = 1;

	if (text[0] != '$')
		return (struct term){LITERAL, idem_bytes_take(rest, 1)};
	while (len < rest->len && is_in_name(text[len]))
		len++;
	return find_variable(idem_bytes_take(rest, len));
}

bool
idem_expression_is_valid(struct idem_bytes expression)
{
	while (expression.len > 0)
		if (take_term(&expression).kind == UNKNOWN)
			return false;
	return true;
}

bool
idem_expression_can_be_key(struct idem_bytes expression, bool is_cart)
{
	for (struct idem_bytes rest = expression; rest.len > 0;) {
		enum kind kind = take_term(&rest).kind;

		if (kind != HEADER && kind != ARGUMENT && !(is_cart && (kind == COOKIE || kind == PATH)))
			return false;
	}
	return expression.len > 0;
}

static void
add_text(struct idem_writer *out, struct idem_bytes text)
{
	idem_wire_write_raw(out, text.data, text.len);
}

/* In "name", '_' stands for '-', and with takes_underscores also for itself. */
static bool
names_header(struct idem_bytes name, struct idem_bytes header, bool takes_underscores)
{
	const char *wanted = name.data, *sent = header.data;

	if (name.len != header.len)
		return false;
	for (size_t i = 0; i < name.len; i++)
		if (sent[i] == '_' ? !takes_underscores || wanted[i] != '_'
		                   : idem_ascii_lower(wanted[i]) != idem_ascii_lower(sent[i]) &&
		                             !(wanted[i] == '_' && sent[i] == '-'))
			return false;
	return true;
}

/*
 * A gateway drops a header that has underscores, unless it is told to read them.  A program has no such
 * setting, so that header counts here if the request lacks the one with hyphens.
 */
struct idem_bytes
idem_expression_find_header(struct idem_bytes name, struct idem_fields fields,
                            struct idem_key_reading *reading)
{
	struct idem_bytes first = {};
	size_t lines = 0;

	for (int pass = 0; pass < 2 && lines == 0; pass++) {
		for (size_t i = 0; i < fields.count; i++) {
			if (!names_header(name, fields.all[i].name, pass == 1))
				continue;
			if (reading != nullptr)
				idem_key_note_line(reading, lines, fields.all[i].value);
			if (lines++ == 0)
				first = fields.all[i].value;
		}
	}
	return first;
}

/* The value is not decoded. */
static struct idem_bytes
find_argument(struct idem_bytes name, struct idem_bytes target)
{
	(void)idem_bytes_split(&target, '?');
	while (target.len > 0) {
		struct idem_bytes pair = idem_bytes_split(&target, '&');

		if (pair.len > name.len && is_same_name(idem_bytes_split(&pair, '='), name))
			return pair;
	}
	return (struct idem_bytes){0};
}

/* As in nginx, the first cookie with this name counts, in any letter case. */
static struct idem_bytes
find_cookie(struct idem_bytes name, struct idem_fields fields)
{
	for (size_t i = 0; i < fields.count; i++) {
		if (!IS_NAMED(fields.all[i].name, "Cookie"))
			continue;
		for (struct idem_bytes list = fields.all[i].value; list.len > 0;) {
			struct idem_bytes value = idem_bytes_split(&list, ';');

			if (is_same_name(idem_bytes_trim(idem_bytes_split(&value, '=')), name))
				return idem_bytes_trim(value);
		}
	}
	return (struct idem_bytes){};
}

/* The path is not decoded. */
static struct idem_bytes
find_path(struct idem_bytes target)
{
	return idem_bytes_split(&target, '?');
}

/*
 * Adds the value of $host, which is in lower case, without a port or a final dot.  X-Forwarded-Host is
 * ignored.
 */
static void
add_host(struct idem_writer *out, struct idem_fields fields)
{
	struct idem_bytes value = find_field(fields, "Host");
	bool is_in_brackets = false;
	const char *text;
	size_t len = 0;

	if (value.len == 0)
		value = find_field(fields, ":authority");
	for (text = value.data; len < value.len && (is_in_brackets || text[len] != ':'); len++)
		is_in_brackets = text[len] == '[' || (is_in_brackets && text[len] != ']');
	len -= len > 0 && text[len - 1] == '.';
	for (size_t i = 0; i < len; i++)
		add_text(out, (struct idem_bytes){&(char){idem_ascii_lower(text[i])}, 1});
}

/* reading may be NULL. */
static void
expand(struct idem_bytes expression, const struct idem_head *head, struct idem_key_reading *reading,
       struct idem_writer *out)
{
	struct idem_bytes target = head->line, method = idem_bytes_split(&target, ' ');

	while (expression.len > 0) {
		struct term term = take_term(&expression);

		switch (term.kind) {
		case HOST:
			add_host(out, head->fields);
			break;
		case METHOD:
			add_text(out, method);
			break;
		case TARGET:
			add_text(out, target);
			break;
		case PATH:
			add_text(out, find_path(target));
			break;
		case COOKIE:
			add_text(out, find_cookie(term.text, head->fields));
			break;
		case HEADER:
			add_text(out, idem_expression_find_header(term.text, head->fields, reading));
			break;
		case ARGUMENT:
			add_text(out, find_argument(term.text, target));
			break;
		default:
			add_text(out, term.text);
		}
	}
}

void
idem_expression_expand(struct idem_bytes expression, const struct idem_head *head, struct idem_writer *text)
{
	expand(expression, head, nullptr, text);
}

/* An expression that can be a key has no constant text. */
bool
idem_expression_read_key(struct idem_bytes expression, const struct idem_head *head,
                         struct idem_key_reading *reading)
{
	struct idem_writer text = {};
	size_t terms = 0;

	for (struct idem_bytes rest = expression; rest.len > 0; terms++)
		reading->may_hide_header |= take_term(&rest).kind != HEADER;
	reading->is_one_header = terms == 1 && !reading->may_hide_header;
	expand(expression, head, reading, &text);
	reading->memory = text.bytes;
	reading->text = (struct idem_bytes){text.bytes, text.len};
	return !text.failed;
}
