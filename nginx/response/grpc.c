
/*
 * A problem as the answer to a gRPC call.
 */


#include "response.h"


#define NGX_HTTP_IDEMPOTENCY_GRPC_TYPE  "application/grpc"


static char *ngx_http_idempotency_grpc_status(enum idem_problem_code code);


/* "application/grpc", "application/grpc+proto" */

ngx_uint_t
ngx_http_idempotency_is_grpc(ngx_http_request_t *r)
{
    size_t      len;
    ngx_str_t  *type;

    if (r->headers_in.content_type == NULL) {
        return 0;
    }

    type = &r->headers_in.content_type->value;
    len = sizeof(NGX_HTTP_IDEMPOTENCY_GRPC_TYPE) - 1;

    return type->len >= len
           && ngx_strncasecmp(type->data,
                              (u_char *) NGX_HTTP_IDEMPOTENCY_GRPC_TYPE, len)
              == 0
           && (type->len == len || type->data[len] == '+'
               || type->data[len] == ';');
}


/*
 * Fills r->headers_out with a "Trailers-Only" response, the only kind of
 * failure that a client's retry policy repeats.
 */

ngx_int_t
ngx_http_idempotency_grpc_problem(ngx_http_request_t *r,
    const struct idem_problem *problem)
{
    size_t         i, len;
    u_char        *message, *p;
    const char    *name;
    const u_char  *detail;

    name = idem_problem_name(problem->code);
    detail = problem->detail.data;
    len = problem->detail.len;

    if (len == 0) {
        detail = (const u_char *) idem_problem_detail(problem->code);
        len = ngx_strlen(detail);
    }

    message = ngx_pnalloc(r->pool, ngx_strlen(name) + sizeof(": ") + 3 * len);
    if (message == NULL) {
        return NGX_ERROR;
    }

    p = ngx_sprintf(message, "%s: ", name);

    for (i = 0; i < len; i++) {

        if (detail[i] < ' ' || detail[i] > '~' || detail[i] == '%') {
            p = ngx_sprintf(p, "%%%02Xd", (int) detail[i]);

        } else {
            *p++ = detail[i];
        }
    }

    *p = '\0';

    ngx_http_idempotency_set_content(r, NGX_HTTP_OK,
                                     NGX_HTTP_IDEMPOTENCY_GRPC_TYPE, 0);

    if (ngx_http_idempotency_add_field(r, "grpc-status",
                              ngx_http_idempotency_grpc_status(problem->code))
        != NGX_OK)
    {
        return NGX_ERROR;
    }

    return ngx_http_idempotency_add_field(r, "grpc-message", (char *) message);
}


static char *
ngx_http_idempotency_grpc_status(enum idem_problem_code code)
{
    switch (code) {

    case IDEM_PROBLEM_IN_PROGRESS:
    case IDEM_PROBLEM_STORE_UNAVAILABLE:
    case IDEM_PROBLEM_TOKEN_KEY_UNKNOWN:
        return "14";  /* UNAVAILABLE: what retry policies repeat */

    case IDEM_PROBLEM_OUTCOME_UNKNOWN:
    case IDEM_PROBLEM_KEY_EXPIRED:
        return "9";   /* FAILED_PRECONDITION */

    case IDEM_PROBLEM_RESPONSE_NOT_KEPT:
        return "6";   /* ALREADY_EXISTS */

    case IDEM_PROBLEM_SCOPE_MISSING:
    case IDEM_PROBLEM_TOKEN_INVALID:
        return "16";  /* UNAUTHENTICATED */

    default:
        return "3";   /* INVALID_ARGUMENT */
    }
}
