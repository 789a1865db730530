/* What each cause of doubt means to an operator. */
#include "causes.h"

#include <string.h>

#include "../engine/doubt.h"

#define STILL_RUNNING "The request may still be running. Wait until the backend has finished or stopped it."
#define STILL_QUEUED                                                                                         \
	"The request may still be running or queued behind a proxy. Wait until the backend has finished or " \
	"stopped it."
#define PARTLY_DONE                                                                                          \
	"A part of the work may be done. You need not release the key for a retry to run. A release would "  \
	"also let a request with another body use the key."
#define SAY_OUTCOME "Let the backend send Idempotency-Outcome if it knows whether it has executed a request."
/*
 * This advice begins with "If", because idem.conf may already have a "probe" line from "idem setup".  Idem
 * would refuse a second one.
 */
#define ADD_PROBE                                                                                            \
	"If the file has no \"probe\" yet, add one such as \"probe /health\", so that Idem holds requests "  \
	"during a restart."
#define FAILED_TASK                                                                                          \
	"Do the same if background tasks fail on uvicorn, which then closes the connection. Above 400 "      \
	"requests a second, that needs the sysctl net.ipv4.tcp_tw_reuse=1."

const struct idem_cause idem_causes[] = {
	{IDEM_CAUSE_TIMEOUT,
         .advice = {"The backend did not answer in time.", STILL_RUNNING,
                    "Set or raise idempotency_late, so that Idem records a late response."},
         .file_cure = "Set or raise \"late\", so that Idem records a late response."},
	{IDEM_CAUSE_RESET,
         .advice = {"The backend closed the connection without a response.", STILL_QUEUED,
                    "Restart the backend without closing its socket. Give Idem a probe (a health check), and "
                    "let Idem end its connections early: write \"upstream-idle 50ms\" and \"upstream-age "
                    "2s\" in idem.conf, or set keepalive_timeout and keepalive_time in nginx. If the backend "
                    "keeps no connections open, like uWSGI, write \"upstream-idle 0\" instead, or remove "
                    "nginx's keepalive. " FAILED_TASK},
         .file_cure = "See the backend's log for a crash. Let it finish its requests before it stops, and "
                      "restart it without closing its socket. " ADD_PROBE
                      " If Idem does not yet end its connections early, add \"upstream-idle 50ms\" and "
                      "\"upstream-age 2s\". If the backend keeps no connections open, like uWSGI, write "
                      "\"upstream-idle 0\" instead. " FAILED_TASK},
	{IDEM_CAUSE_REFUSED_STREAM,
         .advice = {"The backend sent HTTP/2's REFUSED_STREAM, which HAProxy also sends after an execution.",
                    STILL_QUEUED,
                    "If no proxy stands between Idem and the server, set \"idempotency_refused_stream "
                    "not-executed\"."},
         .file_cure =
                 "If no proxy stands between Idem and the server, write \"refused-stream not-executed\"."},
	{IDEM_CAUSE_TRUNCATED,
         .advice = {"The response ended before it was complete.", STILL_RUNNING,
                    "Let the backend finish its requests before it stops. If clients leave long streams, "
                    "raise \"linger\" of idempotency_stream."},
         .file_cure = "Let the backend finish its requests before it stops. If clients leave long streams, "
                      "let Idem read on for longer, as in \"stream on linger=30m\"."},
	{IDEM_CAUSE_BAD_RESPONSE,
         .advice = {"The gateway could not read the response.", STILL_RUNNING,
                    "See the error log. For large headers, raise proxy_buffer_size."},
         .file_cure = "See the error log. For large headers, write \"set proxy_buffer_size=128k\"."},
	{"status-502",
         .advice = {"A proxy behind Idem answered 502.", STILL_QUEUED,
                    "Give Idem a probe (a health check), so that Idem holds requests while the backend "
                    "restarts. Or let that proxy send \"Idempotency-Outcome: not-executed\" when it has sent "
                    "nothing to the backend. gateway/backends.md in the manual explains both."},
         .file_cure = "Let that proxy send \"Idempotency-Outcome: not-executed\" when it has sent "
                      "nothing. " ADD_PROBE " A probe must reach the backend through that proxy. "
                      "gateway/backends.md in the manual explains both."},
	{"status-503",
         .advice = {"The backend or a proxy behind Idem answered 503.", STILL_QUEUED,
                    "Give Idem a probe (a health check), so that Idem holds requests while the backend "
                    "restarts. If nothing ran, as when a server sheds load, let it send Retry-After with its "
                    "503. "
                    "gateway/backends.md in the manual explains both."},
         .file_cure = "If nothing ran, as when a server sheds load, let it send Retry-After with its "
                      "503. " ADD_PROBE " gateway/backends.md in the manual explains both."},
	{"status-504",
         .advice = {"A proxy behind Idem stopped waiting.", STILL_QUEUED,
                    "Make that proxy wait longer than Idem's timeout and idempotency_late together."},
         .file_cure = "Make that proxy wait longer than \"upstream-timeout\" and \"late\" together."},
	{"status-", .advice = {"The response's status does not say whether the request was executed.",
                               STILL_QUEUED, SAY_OUTCOME}},
	{"grpc-", .advice = {"The gRPC status does not say whether the call was executed.", STILL_QUEUED,
                             SAY_OUTCOME}},
	{IDEM_CAUSE_NO_RESULT,
         .advice = {"The response to a JSON-RPC call ended without its result.", STILL_RUNNING,
                    "Let the server keep the stream open until it has sent the result. If it answers 202 and "
                    "sends the result elsewhere, let idempotency_outcome count the 202 as \"executed\"."},
         .file_cure = "Let the server keep the stream open until it has sent the result. If it answers 202 "
                      "and sends the result elsewhere, let Idem ask the server for the result with \"ask "
                      "/PATH\"."},
	{IDEM_CAUSE_BACKEND_SAID,
         .advice = {"The backend sent \"Idempotency-Outcome: unknown\".", STILL_RUNNING,
                    "See the backend's log. If it is another gateway, resolve the key there too."}},
	{IDEM_CAUSE_CONFIGURED,
         .advice = {"idempotency_outcome gave \"unknown\" for the response.", STILL_RUNNING, SAY_OUTCOME},
         .file_meaning = "An \"outcome\" line of the configuration gave \"unknown\" for the response."},
	{IDEM_CAUSE_EARLIER_ATTEMPT,
         .advice = {"The last attempt gave no final response, and an earlier one may have been executed.",
                    "The earlier attempt may still be running. Wait until the backend has finished or "
                    "stopped it.",
                    "See the error log: the first \"is in doubt\" line of this key, and the upstream errors "
                    "before it."}},
	{IDEM_CAUSE_GAVE_UP,
         .advice = {"The program that executed the request could not tell whether it had an effect.",
                    STILL_RUNNING, "See that program's log."}},
	{IDEM_CAUSE_THREW,
         .advice =
                 {"The work of a job threw an error.",
                  "It may have had an effect before that, or something that it called may still be running.",
                  "If an error means that nothing was done, name it in the job's option retryOn (in Python, "
                  "retry_on), or in Node use retryUnsent. In Go, wrap idem.ErrNotExecuted. Or resolve the "
                  "job's keys in doubt, and then give the job a transaction, or make it repeatable if it is "
                  "safe to run again."}},
	{IDEM_CAUSE_UNFINISHED, .advice = {"Repeatable work has failed, or a transaction was rolled back. "
                                           "The next retry runs it again.",
                                           PARTLY_DONE,
                                           "Nothing is needed while retries come, or after a rollback. The "
                                           "application's log has the error."}},
	{IDEM_CAUSE_ABANDONED,
         .advice = {"Repeatable work has failed, and no retry has come for an hour, or for half of its ttl.",
                    PARTLY_DONE,
                    "Send the request or the job again with the same key. Or finish or undo the work by "
                    "hand, and resolve the key."}},
	{IDEM_CAUSE_GATEWAY_STOPPED,
         .advice = {"The gateway or program ended the request before it had an outcome.", STILL_RUNNING,
                    "Give a stopping gateway more time than the slowest request: raise "
                    "worker_shutdown_timeout or \"shutdown-timeout\". In Node and Python, let idem.close() "
                    "finish before the process exits. In Go, give Close a context that lasts that long."},
         .file_cure = "Give a stopping gateway more time than the slowest request: raise or remove "
                      "\"shutdown-timeout\"."},
	{IDEM_CAUSE_GATEWAY_DIED,
         .advice =
                 {"The lease expired: the gateway or program was killed, froze or could not reach the store.",
                  "The work may still be running, and a frozen process may still start it. Make sure that "
                  "the process is gone, and wait until whatever it called has finished.",
                  "Stop processes gracefully, and give them enough memory. If the store was down for longer "
                  "than a lease, raise idempotency_lease, or in a package the option lease."},
         .file_cure = "Stop processes gracefully, and give them enough memory. If the store was down for "
                      "longer than a lease, raise \"lease\"."},
	{IDEM_CAUSE_ENCRYPTED, .advice = {"The cause is encrypted.", STILL_QUEUED,
                                          "Add the gateways' key_file to the store's URI."}},
	{IDEM_CAUSE_UNRECORDED, .advice = {"No cause was recorded with this doubt.", STILL_QUEUED,
                                           "See the \"is in doubt\" line of this key in the error log."}},
	{0},
};

static const struct idem_cause *
find_row(const char *cause)
{
	static const struct idem_cause unknown = {
		.advice = {"This version of Idem does not know this cause.", STILL_QUEUED,
	                   "See the log of the gateway or program that left the doubt."}};

	for (const struct idem_cause *row = idem_causes; row->name != NULL; row++) {
		size_t len = strlen(row->name);

		if (strncmp(cause, row->name, row->name[len - 1] == '-' ? len : len + 1) == 0)
			return row;
	}
	return &unknown;
}

const struct idem_cause_advice *
idem_cause_explain(const char *cause)
{
	return &find_row(cause)->advice;
}

struct idem_cause_advice
idem_cause_explain_for(enum idem_host host, const char *cause)
{
	const struct idem_cause *row = find_row(cause);
	struct idem_cause_advice advice = row->advice;

	if (host == IDEM_HOST_SERVE && row->file_meaning != NULL)
		advice.meaning = row->file_meaning;
	if (host == IDEM_HOST_SERVE && row->file_cure != NULL)
		advice.cure = row->file_cure;
	return advice;
}
