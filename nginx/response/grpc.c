
/*
 * A problem as the answer to a call of gRPC, gRPC-Web or Connect.
 */


#include "response.h"


/* All of an answer but its detail, which escaping can make six times longer. */
#define NGX_HTTP_IDEMPOTENCY_RPC_FIXED  128


static u_char *ngx_http_idempotency_rpc_message(u_char *p,
    const struct idem_problem *problem, ngx_uint_t json);
static struct idem_bytes ngx_http_idempotency_rpc_detail(
    const struct idem_problem *problem);


enum idem_rpc
ngx_http_idempotency_rpc(ngx_http_request_t *r)
{
    enum idem_rpc     rpc;
    ngx_table_elt_t  *type;

    static ngx_str_t  version = ngx_string("connect_protocol_version");

    type = r->headers_in.content_type;

    rpc = type ? idem_rpc_of_type(ngx_http_idempotency_bytes(&type->value))
               : IDEM_RPC_NONE;

    return (rpc == IDEM_RPC_NONE
            && ngx_http_idempotency_count_fields(r, &version))
           ? IDEM_RPC_CONNECT_UNARY : rpc;
}


/*
 * Fills r->headers_out with a "Trailers-Only" response, the only kind of
 * failure that a client's retry policy repeats.
 */

ngx_int_t
ngx_http_idempotency_grpc_problem(ngx_http_request_t *r,
    const struct idem_problem *problem)
{
    u_char  *status, *message;

    status = ngx_pnalloc(r->pool, NGX_HTTP_IDEMPOTENCY_RPC_FIXED
                            + 3 * ngx_http_idempotency_rpc_detail(problem).len);
    if (status == NULL) {
        return NGX_ERROR;
    }

    message = ngx_sprintf(status, "%ud%Z", idem_rpc_status_of(problem->code));

    *ngx_http_idempotency_rpc_message(message, problem, 0) = '\0';

    ngx_http_idempotency_set_content(r, NGX_HTTP_OK, "application/grpc", 0);

    if (ngx_http_idempotency_add_field(r, "grpc-status", (char *) status)
        != NGX_OK)
    {
        return NGX_ERROR;
    }

    return ngx_http_idempotency_add_field(r, "grpc-message", (char *) message);
}


/*
 * For gRPC-Web and Connect.  The status is in the body, because CORS may hide
 * a header field from a browser's script.  Returns the type, or NULL.
 */

char *
ngx_http_idempotency_rpc_problem(ngx_http_request_t *r, enum idem_rpc rpc,
    const struct idem_problem *problem, ngx_str_t *body)
{
    u_char      *p;
    uint32_t     len;
    unsigned     status;
    ngx_str_t    frame, *type;
    ngx_uint_t   json, stream;

    frame.data = ngx_pnalloc(r->pool, NGX_HTTP_IDEMPOTENCY_RPC_FIXED
                            + 6 * ngx_http_idempotency_rpc_detail(problem).len);
    if (frame.data == NULL) {
        return NULL;
    }

    status = idem_rpc_status_of(problem->code);
    stream = (rpc == IDEM_RPC_CONNECT_STREAM);

    body->data = frame.data + IDEM_RPC_FRAME_HEAD;

    if (stream || rpc == IDEM_RPC_CONNECT_UNARY) {
        p = ngx_sprintf(body->data, "%s{\"code\":\"%s\",\"message\":\"",
                        stream ? "{\"error\":" : "",
                        idem_rpc_status_name(status));
        p = ngx_http_idempotency_rpc_message(p, problem, 1);
        p = ngx_sprintf(p, "\"}%s", stream ? "}" : "");

    } else {
        p = ngx_sprintf(body->data, "grpc-status: %ud" CRLF "grpc-message: ",
                        status);
        p = ngx_sprintf(ngx_http_idempotency_rpc_message(p, problem, 0), CRLF);
    }

    body->len = p - body->data;

    if (rpc == IDEM_RPC_CONNECT_UNARY) {
        return "application/json";
    }

    len = htonl(body->len);

    frame.data[0] = stream ? IDEM_RPC_CONNECT_END : IDEM_RPC_WEB_END;
    ngx_memcpy(frame.data + 1, &len, sizeof(len));
    frame.len = p - frame.data;

    if (rpc == IDEM_RPC_WEB_TEXT) {
        body->data = ngx_pnalloc(r->pool, ngx_base64_encoded_length(frame.len));
        if (body->data == NULL) {
            return NULL;
        }

        ngx_encode_base64(body, &frame);

        return "application/grpc-web-text+proto";
    }

    *body = frame;

    type = &r->headers_in.content_type->value;
    json = (ngx_strnstr(type->data, "+json", type->len) != NULL);

    if (stream) {
        return json ? "application/connect+json" : "application/connect+proto";
    }

    return json ? "application/grpc-web+json" : "application/grpc-web+proto";
}


/* Writes "CODE: DETAIL", escaped for JSON or for "grpc-message". */

static u_char *
ngx_http_idempotency_rpc_message(u_char *p, const struct idem_problem *problem,
    ngx_uint_t json)
{
    size_t             i;
    u_char            *text;
    struct idem_bytes  detail;

    detail = ngx_http_idempotency_rpc_detail(problem);
    text = (u_char *) detail.data;

    p = ngx_sprintf(p, "%s: ", idem_problem_name(problem->code));

    if (json) {
        return (u_char *) ngx_escape_json(p, text, detail.len);
    }

    for (i = 0; i < detail.len; i++) {

        if (text[i] < ' ' || text[i] > '~' || text[i] == '%') {
            p = ngx_sprintf(p, "%%%02Xd", (int) text[i]);

        } else {
            *p++ = text[i];
        }
    }

    return p;
}


static struct idem_bytes
ngx_http_idempotency_rpc_detail(const struct idem_problem *problem)
{
    const char  *usual;

    usual = idem_problem_detail(problem->code);

    return problem->detail.len
           ? problem->detail : (struct idem_bytes) { usual, ngx_strlen(usual) };
}
