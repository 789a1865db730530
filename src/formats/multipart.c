/*
 * Parses and hashes multipart bodies (RFC 2046, section 5.1.1).  In the hash, each part's header and each
 * part's content is followed by its length.
 */
#include "multipart.h"

#include <stdlib.h>
#include <string.h>

#include "../base/ascii.h"
#include "../base/bytes.h"
#include "../base/sha256.h"

#define BOUNDARY_MAX 200 /* the RFC allows 70; servers take more */
#define HEAD_MAX 8192    /* bytes of a part's header */
#define ITEMS_MAX 16     /* fields and parameters in a part's header */

struct idem_multipart {
	enum { CONTENT, HEAD, EPILOGUE } in;
	int status;
	struct idem_sha256 sha;
	uint64_t piece_len;
	char delimiter[sizeof "\r\n--" + BOUNDARY_MAX];
	size_t delimiter_len;
	size_t matched;   /* how many bytes of the delimiter have matched so far; they are not hashed yet */
	const char *name; /* of the current part, within head; NULL: it has none, or is a file */
	size_t head_len;
	char head[HEAD_MAX + 1]; /* from behind a delimiter to the empty line */
};

static void
hash(struct idem_multipart *multipart, const void *data, size_t len)
{
	if (multipart->status == IDEM_OK)
		multipart->status = idem_sha256_add(&multipart->sha, data, len);
	multipart->piece_len += len;
}

static void
end_piece(struct idem_multipart *multipart, char kind)
{
	uint8_t end[9] = {(uint8_t)kind};

	for (size_t i = 0; i < 8; i++)
		end[1 + i] = (uint8_t)(multipart->piece_len >> 8 * i);
	hash(multipart, end, sizeof end);
	multipart->piece_len = 0;
}

/* ---- header fields, taken apart in place ---- */

struct item {
	const char *field, *parameter, *value; /* parameter: "" for the field's own value */
};

struct items {
	size_t count;
	struct item each[ITEMS_MAX];
};

static char *
trim(char *text)
{
	size_t len;

	text += strspn(text, " \t");
	for (len = strlen(text); len > 0 && (text[len - 1] == ' ' || text[len - 1] == '\t');)
		text[--len] = '\0';
	return text;
}

static char *
lower(char *text)
{
	for (char *p = text; *p != '\0'; p++)
		*p = idem_ascii_lower(*p);
	return text;
}

/* Cuts text at the first separator outside of quotes.  Returns the rest, or NULL if there is no separator. */
static char *
split(char *text, char separator)
{
	for (bool quoted = false; *text != '\0'; text++) {
		if (*text == separator && !quoted) {
			*text = '\0';
			return text + 1;
		}
		quoted ^= *text == '"';
		text += quoted && text[0] == '\\' && text[1] != '\0';
	}
	return NULL;
}

static char *
unquote(char *text)
{
	size_t len = strlen(text);

	if (len < 2 || text[0] != '"' || text[len - 1] != '"')
		return text;
	text[len - 1] = '\0';
	return text + 1;
}

/* Inserts the item in sorted order.  Returns false if the list is full, or has an item of the same name. */
static bool
insert(struct items *items, struct item item)
{
	size_t at = items->count;

	if (at == ITEMS_MAX)
		return false;
	for (; at > 0; at--) {
		int order = strcmp(items->each[at - 1].field, item.field);

		order = order != 0 ? order : strcmp(items->each[at - 1].parameter, item.parameter);
		if (order == 0)
			return false;
		if (order < 0)
			break;
		items->each[at] = items->each[at - 1];
	}
	items->each[at] = item;
	items->count++;
	return true;
}

/* "form-data; name=a" */
static bool
read_parameters(struct items *items, const char *field, char *text)
{
	char *next = split(text, ';');
	bool ok = insert(items, (struct item){field, "", lower(trim(text))});

	while (ok && next != NULL) {
		char *name = next, *value;

		next = split(name, ';');
		value = split(name, '=');
		name = lower(trim(name));
		if (value == NULL) {
			ok = *name == '\0';
			continue;
		}
		value = unquote(trim(value));
		ok = insert(items,
		            (struct item){field, name, strcmp(name, "charset") == 0 ? lower(value) : value});
	}
	return ok;
}

static bool
read_field(struct items *items, char *line)
{
	char *value = split(line, ':');

	if (value == NULL || strpbrk(lower(line), " \t\r\n") != NULL || strpbrk(value, "\r\n") != NULL)
		return false;
	if (strcmp(line, "content-disposition") == 0 || strcmp(line, "content-type") == 0)
		return read_parameters(items, line, value);
	if (strcmp(line, "content-transfer-encoding") == 0)
		(void)lower(value);
	return insert(items, (struct item){line, "", trim(value)});
}

/* RFC 7578, section 4.2. */
static const char *
field_name(const struct items *items)
{
	const char *name = NULL;

	for (const struct item *item = items->each; item < items->each + items->count; item++) {
		if (strcmp(item->field, "content-disposition") != 0)
			continue;
		if (strcmp(item->parameter, "filename") == 0 || strcmp(item->parameter, "filename*") == 0)
			return NULL;
		if (strcmp(item->parameter, "name") == 0)
			name = item->value;
	}
	return name;
}

/* Hashes a part's header.  Returns false if the header is malformed. */
static bool
hash_head(struct idem_multipart *multipart)
{
	char *line = multipart->head + strspn(multipart->head, " \t"), *end;
	struct items items;

	items.count = 0;
	if (strncmp(line, "\r\n", 2) != 0)
		return false;
	for (line += 2; (end = strstr(line, "\r\n")) != line; line = end + 2) {
		if (end == NULL)
			return false; /* the header contains a NUL */
		*end = '\0';
		if (!read_field(&items, line))
			return false;
	}
	for (const struct item *item = items.each; item < items.each + items.count; item++) {
		hash(multipart, item->field, strlen(item->field) + 1);
		hash(multipart, item->parameter, strlen(item->parameter) + 1);
		hash(multipart, item->value, strlen(item->value) + 1);
	}
	end_piece(multipart, 'h');
	multipart->name = field_name(&items);
	return true;
}

/* ---- the body ---- */

/*
 * Acts as if the delimiter's leading CRLF had already matched.  That CRLF may be missing at the start of the
 * body, and in a part without content.
 */
static void
begin_content(struct idem_multipart *multipart)
{
	multipart->in = CONTENT;
	multipart->matched = 2;
}

static void
add_to_head(struct idem_multipart *multipart, char c)
{
	size_t len = ++multipart->head_len;

	multipart->head[len - 1] = c;
	multipart->head[len] = '\0';
	if (len == 2 && strcmp(multipart->head, "--") == 0)
		multipart->in = EPILOGUE;
	else if (len < HEAD_MAX && (len < 4 || memcmp(multipart->head + len - 4, "\r\n\r\n", 4) != 0))
		return;
	else if (len < HEAD_MAX && hash_head(multipart))
		begin_content(multipart);
	else
		multipart->status = IDEM_E_INVALID;
}

/*
 * Returns the number of bytes before the first place where a delimiter may begin.  The caller hashes them in
 * one call, because a file has many CRs, and in WebAssembly each call goes to the host.
 */
static size_t
measure_content(const struct idem_multipart *multipart, const char *data, size_t len)
{
	const char *end = data + len, *cr = memchr(data, '\r', len);

	for (; cr != NULL; cr = memchr(cr + 1, '\r', (size_t)(end - cr) - 1)) {
		size_t left = (size_t)(end - cr);

		if (memcmp(cr, multipart->delimiter,
		           left < multipart->delimiter_len ? left : multipart->delimiter_len) == 0)
			return (size_t)(cr - data);
	}
	return len;
}

/*
 * Returns the number of bytes consumed.  A delimiter contains a CR only as its first byte, so a failed match
 * needs no backtracking.
 */
static size_t
add_to_content(struct idem_multipart *multipart, const char *data, size_t len)
{
	if (*data == multipart->delimiter[multipart->matched]) {
		if (++multipart->matched == multipart->delimiter_len) {
			end_piece(multipart, 'c');
			multipart->in = HEAD;
			multipart->head_len = 0;
		}
		return 1;
	}
	hash(multipart, multipart->delimiter, multipart->matched);
	multipart->matched = 0;
	len = measure_content(multipart, data, len);
	hash(multipart, data, len);
	return len;
}

/* Returns the number of bytes consumed, which never span more than one part's header or content. */
static size_t
add_some(struct idem_multipart *multipart, const char *data, size_t len)
{
	if (multipart->in == CONTENT)
		return add_to_content(multipart, data, len);
	if (multipart->in == HEAD)
		add_to_head(multipart, *data);
	else if (*data != '\r' && *data != '\n' && *data != ' ' && *data != '\t')
		multipart->status = IDEM_E_INVALID; /* a server might parse text after the last part */
	return 1;
}

void
idem_multipart_add(struct idem_multipart *multipart, const char *data, size_t len)
{
	for (const char *end = data + len; data < end && multipart->status == IDEM_OK;)
		data += add_some(multipart, data, (size_t)(end - data));
}

bool
idem_multipart_next_part(struct idem_multipart *multipart, struct idem_bytes *rest,
                         struct idem_part *ret_part)
{
	const struct idem_bytes all = *rest;

	while (rest->len > 0 && multipart->status == IDEM_OK) {
		bool in_content = multipart->in == CONTENT;
		/* Subtract 2, because piece_len also counts the CRLF that ended the part's header. */
		size_t len = multipart->piece_len > 2 ? (size_t)multipart->piece_len - 2 : 0, taken;

		(void)idem_bytes_take(rest, add_some(multipart, rest->data, rest->len));
		if (!in_content || multipart->in != HEAD)
			continue;
		/*
		 * Subtract the delimiter, but stop at 0: the first delimiter may be shorter, because it needs
		 * no CRLF.
		 */
		taken = all.len - rest->len;
		taken = taken > multipart->delimiter_len ? taken - multipart->delimiter_len : 0;
		*ret_part = (struct idem_part){.name = multipart->name, .whole = {all.data, taken}};
		if (multipart->name != NULL)
			ret_part->value = (struct idem_bytes){(const char *)all.data + taken - len, len};
		return true;
	}
	return false;
}

int
idem_multipart_end(struct idem_multipart *multipart, uint8_t digest[IDEM_SHA256_LEN])
{
	end_piece(multipart, 'e');
	if (multipart->status != IDEM_OK)
		return multipart->status;
	return multipart->in == EPILOGUE ? idem_sha256_end(&multipart->sha, digest) : IDEM_E_INVALID;
}

/* Reads the boundary from the Content-Type value in multipart->head. */
static bool
read_boundary(struct idem_multipart *multipart)
{
	struct items items = {0};

	if (!read_parameters(&items, "", multipart->head))
		return false;
	for (const struct item *item = items.each; item < items.each + items.count; item++) {
		size_t len = strlen(item->value);

		if (strcmp(item->parameter, "boundary") != 0 || len == 0 || len > BOUNDARY_MAX ||
		    strchr(item->value, '\r') != NULL)
			continue;
		memcpy(multipart->delimiter, "\r\n--", 5);
		memcpy(multipart->delimiter + 4, item->value, len + 1);
		multipart->delimiter_len = 4 + len;
	}
	return multipart->delimiter_len > 0;
}

int
idem_multipart_new(struct idem_bytes content_type, struct idem_multipart **ret_multipart)
{
	static const char type[] = "multipart/";
	struct idem_multipart *multipart;

	if (content_type.len < sizeof type || content_type.len > HEAD_MAX ||
	    !idem_ascii_is((struct idem_bytes){content_type.data, sizeof type - 1}, type))
		return IDEM_OK;
	multipart = calloc(1, sizeof *multipart);
	if (multipart == NULL)
		return IDEM_E_NOMEM;
	memcpy(multipart->head, content_type.data, content_type.len);
	multipart->status = read_boundary(multipart) ? idem_sha256_init(&multipart->sha) : IDEM_E_INVALID;
	begin_content(multipart);
	*ret_multipart = multipart;
	return IDEM_OK;
}
