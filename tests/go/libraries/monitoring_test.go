package idem_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/attribute"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"idem.invalid/middleware/idem"
)

// Users of 0.9.0 have pasted these counters and their collector.
var (
	requests   = promauto.NewCounterVec(prometheus.CounterOpts{Name: "idempotency_requests_total"}, []string{"result"})
	keyless    = promauto.NewCounter(prometheus.CounterOpts{Name: "idempotency_keyless_requests_total"})
	unfinished = promauto.NewCounter(prometheus.CounterOpts{Name: "idempotency_unfinished_requests_total"})
)

// Give idem.OnResult(count) to Open.
func count(_ context.Context, result idem.Result) {
	requests.WithLabelValues(result.Result).Inc()
	if result.Result == "in_doubt" && (result.Repeatable || result.Transaction) {
		unfinished.Inc()
	}
	if r := result.Request; result.Result == "bypass" && r != nil && (r.Method == "POST" || r.Method == "PATCH") {
		keyless.Inc()
	}
}

// Call this once, after Open.
func registerMetrics(i *idem.Idem) {
	for _, result := range []string{"in_doubt", "store_error", "bypass"} {
		requests.WithLabelValues(result) // An alert sees the first one only after a 0.
	}
	prometheus.MustRegister(collector{i})
}

type collector struct{ *idem.Idem }

func (collector) Describe(chan<- *prometheus.Desc) {}

func (c collector) Collect(out chan<- prometheus.Metric) {
	for _, sample := range c.Metrics(context.Background()) {
		about := prometheus.NewDesc(sample.Name, "", nil, sample.Labels)
		out <- prometheus.MustNewConstMetric(about, prometheus.UntypedValue, sample.Value)
	}
}

func TestPrometheusGetsTheMetricsOfTheAlerts(t *testing.T) {
	i, _ := open(t, "memory:", idem.OnResult(count))
	run(t, i, newJob(), "", io.EOF)
	run(t, i.With(idem.Repeatable()), newJob(), "", io.EOF)
	optional := i.With(idem.User(userID), idem.Required(false)).Guard(http.NotFoundHandler())
	for _, method := range []string{"POST", "PUT"} {
		optional.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(method, "/", nil))
	}
	registerMetrics(i)
	for _, line := range []string{
		`idempotency_requests_total{result="in_doubt"} 2`,
		`idempotency_requests_total{result="store_error"} 0`,
		`idempotency_unfinished_requests_total 1`,
		`idempotency_keyless_requests_total 1`,
		`idempotency_store_up{store="memory"} 1`,
	} {
		await(t, line, func() bool { return strings.Contains(post(promhttp.Handler(), "/metrics", "").body, line) })
	}
}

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
