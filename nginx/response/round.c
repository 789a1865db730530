
/*
 * An MCP call can take several rounds of request and answer, all with one key.
 * As soon as any round may have had an effect, the latest round's answer is
 * kept as the record.  After that, only the follow-up request that the record
 * asks for is executed (see jsonrpc.c), and its answer replaces the record.
 * Any other request gets a replay.  So a client that repeats an earlier round
 * continues from the latest one.
 */


#include "response.h"
#include "../../src/engine/guard_replace.h"


/*
 * Adjusts the outcome if the complete response body asks the client to continue
 * its MCP call with another request.  Never changes "unknown".  Also keeps
 * "not-executed" if the response asks the client a question, unless this
 * request has taken over the key from an earlier request of the call.
 */

enum idem_judgement
ngx_http_idempotency_judge_round(ngx_http_idempotency_exec_t *ex,
    enum idem_judgement outcome)
{
    enum idem_mcp_answer  answer;

    answer = ngx_http_idempotency_read_round(ex);

    if (answer == IDEM_MCP_FINAL || outcome == IDEM_JUDGED_UNKNOWN
        || (answer == IDEM_MCP_QUESTION && !ex->ctx->continued
            && outcome == IDEM_JUDGED_NOT_EXECUTED))
    {
        return outcome;
    }

    ex->is_round = 1;

    if (ex->ctx->guard) {
        idem_guard_mark_interim(ex->ctx->guard);
    }

    /*
     * if the requests of one MCP call differ in their fingerprints, return
     * "refused", so that the call's next request can take over the key
     */

    return ex->conf->compares_rounds ? IDEM_JUDGED_REFUSED
                                     : IDEM_JUDGED_EXECUTED;
}


/* Returns the kind of MCP answer in the body that has arrived so far. */

enum idem_mcp_answer
ngx_http_idempotency_read_round(ngx_http_idempotency_exec_t *ex)
{
    const struct idem_json  *last;

    last = (ex->ctx->call_id.len && ex->response.status == NGX_HTTP_OK)
           ? idem_content_last(ex->content) : NULL;

    return last ? idem_jsonrpc_read_answer(last) : IDEM_MCP_FINAL;
}
