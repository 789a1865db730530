package idem_test

import (
	"context"
	"net/http"
	"testing"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/attribute"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"idem.invalid/middleware/idem"
)

// Give idem.OnResult(annotate) to Open.
func annotate(ctx context.Context, result idem.Result) {
	trace.SpanFromContext(ctx).SetAttributes(
		attribute.String("idempotency.result", result.Result),
		attribute.String("idempotency.code", result.Code),
		attribute.String("idempotency.id", result.ID),
		attribute.Int("idempotency.attempt", result.Attempt),
	)
}

func TestASpanHasTheResultAndTheRoute(t *testing.T) {
	i, _ := open(t, "memory:", idem.User(userID), idem.OnResult(annotate))
	spans, mux := tracetest.NewSpanRecorder(), http.NewServeMux()
	mux.HandleFunc("POST /orders/{id}", func(http.ResponseWriter, *http.Request) {})
	traced := otelhttp.NewHandler(i.Guard(mux), "", otelhttp.WithTracerProvider(sdk.NewTracerProvider(sdk.WithSpanProcessor(spans))),
		otelhttp.WithSpanNameFormatter(func(_ string, r *http.Request) string { return r.Pattern }))
	for index, each := range []struct{ body, result, code string }{{"1", "executed", ""}, {"1", "replayed", ""}, {"2", "mismatch", "key-reused"}} {
		post(traced, "/orders/7", each.body)
		span, values := spans.Ended()[index], map[attribute.Key]string{}
		for _, pair := range span.Attributes() {
			values[pair.Key] = pair.Value.AsString()
		}
		expect(t, list(span.Name(), values["idempotency.result"], values["idempotency.code"], len(values["idempotency.id"])),
			list("POST /orders/{id}", each.result, each.code, 64))
	}
}
