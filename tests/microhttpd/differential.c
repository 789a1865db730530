/* The handler and the ask() that tests/packages/all_hosts.py describes. */
#include "differential.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct message {
	char data[8192];
	unsigned status;
	char *fields; /* lines of NAME:VALUE, or nullptr */
	struct idem_bytes body;
};

static bool
read_message(const char *path, struct message *message)
{
	FILE *file = fopen(path, "rbe");
	size_t len;
	char *end;

	if (file == nullptr)
		return false;
	len = fread(message->data, 1, sizeof message->data - 1, file);
	message->data[len] = '\0';
	end = strstr(message->data, "\n\n");
	if (fclose(file) != 0 || len == sizeof message->data - 1 || end == nullptr)
		return false;
	*end = '\0';
	message->body = (struct idem_bytes){end + 2, len - (size_t)(end + 2 - message->data)};
	message->fields = message->data;
	message->status = (unsigned)strtoul(strsep(&message->fields, "\n"), nullptr, 10);
	return true;
}

static enum MHD_Result
queue_message(struct idem_mhd_reply *reply, struct message *message)
{
	while (message->fields != nullptr) {
		char *value = strsep(&message->fields, "\n");
		const char *name = strsep(&value, ":");

		if (value == nullptr || idem_mhd_header(reply, name, value) != MHD_YES)
			return MHD_NO;
	}
	return idem_mhd_queue(reply, message->status, message->body.data, message->body.len);
}

static bool
note_execution(void)
{
	FILE *ledger = fopen("ledger", "ae");
	bool is_written;

	if (ledger == nullptr)
		return false;
	is_written = fputs("1\n", ledger) >= 0;
	return fclose(ledger) == 0 && is_written;
}

static enum MHD_Result
handle(void *, struct MHD_Connection *, const char *, const char *, const char *, const char *,
       size_t *upload_data_size, void **req_cls, struct idem_mhd_reply *reply)
{
	static char has_head;
	struct message response;

	if (*req_cls == nullptr || *upload_data_size > 0) {
		*req_cls = &has_head;
		*upload_data_size = 0;
		return MHD_YES;
	}
	if (!note_execution() || !read_message("response", &response))
		return MHD_NO;
	return queue_message(reply, &response);
}

/* The adapter's ask() returns an outcome, so it must itself tell a failed lookup from a found response. */
static enum idem_outcome
ask(void *, struct MHD_Connection *, struct idem_mhd_reply *reply)
{
	struct message lookup;

	if (!read_message("lookup", &lookup))
		return IDEM_OUTCOME_DOUBT;
	if (strstr(lookup.fields, IDEM_OUTCOME_FIELD ":not-executed") != nullptr)
		return IDEM_OUTCOME_RELEASE;
	if (lookup.status / 100 != 2 || queue_message(reply, &lookup) != MHD_YES)
		return IDEM_OUTCOME_DOUBT;
	return IDEM_OUTCOME_KEEP;
}

bool
differential_use(struct idem_mhd_settings *settings, const char *directory)
{
	settings->handler = handle;
	settings->completed = nullptr;
	if (settings->ask != nullptr)
		settings->ask = ask;
	return chdir(directory) == 0;
}
