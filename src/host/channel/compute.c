/* The functions that a package can call without a store. */
#include "../../stores/report.h"
#include "parts.h"

static void
make_name(enum idem_language language, struct idem_bytes in, struct idem_writer *out)
{
	struct name_rules rules = {.language = language, .is_scope = idem_wire_read_number(&in) != 0};
	char why[NAME_FAULT_SIZE] = "";
	struct name name = {0};

	rules.what = idem_wire_read_text(&in);
	if (idem_channel_read_name(&in, &rules, &name, why) == IDEM_E_NOMEM)
		out->failed = true;
	idem_wire_write_bytes(out, idem_bytes_of(why));
	idem_wire_write_bytes(out, name.bytes);
	free(name.joined.bytes);
}

static void
describe_record(struct idem_bytes in, struct idem_writer *out)
{
	const struct idem_recording recording = idem_job_record(
		idem_wire_read_number(&in) != 0 ? IDEM_JOB_BYTES : IDEM_JOB_JSON, idem_bytes_of(""));

	idem_wire_write_number(out, recording.status);
	idem_wire_write_fields(out, recording.fields);
}

static void
word_warning(enum idem_language language, struct idem_bytes in, struct idem_writer *out)
{
	struct idem_bytes name = idem_wire_read_text(&in);
	struct idem_particulars about = {.subject = idem_wire_read_text(&in), .language = language};
	char message[IDEM_MESSAGE_SIZE];
	struct idem_wording wording;

	about.detail = idem_wire_read_text(&in);
	for (enum idem_warning warning = 0; warning < IDEM_WARN_COUNT; warning++) {
		if (!idem_bytes_is(name, idem_warnings[warning].name))
			continue;
		idem_warning_word_at(warning, IDEM_HOST_NODE, &about, &wording);
		idem_warning_compose(&wording, message);
		idem_wire_write_bytes(out, idem_bytes_of(wording.code));
		idem_wire_write_bytes(out, idem_bytes_of(message));
		return;
	}
	out->failed = true;
}

/* Replaces "idem" in the store's advice with the package's own command. */
static void
word_report(enum idem_language language, struct idem_bytes in, struct idem_writer *out)
{
	struct idem_bytes report = idem_wire_read_text(&in);
	char *text = strndup(report.data, report.len);
	const char *rest = text, *command;
	size_t start = idem_wire_begin_list(out);

	if (text == NULL) {
		out->failed = true;
		return;
	}
	if (strstr(text, IDEM_REPORT_NEW_STORE) != NULL)
		rest = "";
	command = strstr(rest, "idem init");
	if (command != NULL) {
		idem_wire_write_raw(out, rest, (size_t)(command - rest));
		idem_wire_write_raw(out, idem_languages[language].command,
		                    strlen(idem_languages[language].command));
		rest = command + strlen("idem");
	}
	idem_wire_write_raw(out, rest, strlen(rest));
	idem_wire_end_list(out, start, out->len - start);
	free(text);
}

static void
skip_events(struct idem_bytes in, struct idem_writer *out)
{
	struct idem_bytes last_event = idem_wire_read_text(&in);

	idem_wire_write_number(out, idem_http_skip_events(idem_wire_read_text(&in), last_event));
}

void
idem_channel_compute(struct idem_bytes in, struct idem_writer *out)
{
	uint32_t function = idem_wire_read_number(&in), number = idem_wire_read_number(&in);
	enum idem_language language;

	if (number >= IDEM_LANGUAGE_COUNT) {
		out->failed = true;
		return;
	}
	language = (enum idem_language)number;
	switch (function) {
	case IDEM_FUNCTION_CHECK:
		idem_channel_check(language, in, out);
		break;
	case IDEM_FUNCTION_NAME:
		make_name(language, in, out);
		break;
	case IDEM_FUNCTION_RECORD:
		describe_record(in, out);
		break;
	case IDEM_FUNCTION_WARNING:
		word_warning(language, in, out);
		break;
	case IDEM_FUNCTION_REPORT:
		word_report(language, in, out);
		break;
	case IDEM_FUNCTION_PLATFORM:
		idem_channel_check_platform(language, in, out);
		break;
	case IDEM_FUNCTION_EVENTS:
		skip_events(in, out);
		break;
	default:
		out->failed = true;
	}
}
