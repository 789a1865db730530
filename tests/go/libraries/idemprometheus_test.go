package idem_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"idem.invalid/middleware/idem"
	"idem.invalid/middleware/idem/idemprometheus"
)

func openIn(t *testing.T, registry prometheus.Registerer, uri string, options ...idem.Option) *idem.Idem {
	i := must(idemprometheus.OpenIn(registry, uri, append(options, forADay)...))
	t.Cleanup(func() { i.Close(t.Context()) })
	return i
}

// awaitLines fails at the first scrape that fails or stalls.
func awaitLines(t *testing.T, registry prometheus.Gatherer, lines ...string) {
	t.Helper()
	for _, line := range lines {
		await(t, line, func() bool {
			page := post(promhttp.HandlerFor(registry, promhttp.HandlerOpts{Timeout: patience}), "/metrics", "")
			expect(t, page, 200)
			return strings.Contains(page.body, line)
		})
	}
}

func TestMetricsArriveBesideTheUsersHook(t *testing.T) {
	registry, results := prometheus.NewPedanticRegistry(), 0
	i := openIn(t, registry, "memory:", idem.OnResult(func(context.Context, idem.Result) { results++ }))
	run(t, i, newJob(), "", io.EOF)
	run(t, i.With(idem.Repeatable()), newJob(), "", io.EOF)
	optional := i.With(idem.User(userID), idem.Required(false)).Guard(http.NotFoundHandler())
	for _, method := range []string{"POST", "PUT"} {
		optional.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(method, "/", nil))
	}
	awaitLines(t, registry, `idempotency_requests_total{result="in_doubt"} 2`, `idempotency_requests_total{result="store_error"} 0`,
		"idempotency_unfinished_requests_total 1", "idempotency_keyless_requests_total 1")
	for _, sample := range i.Metrics(t.Context()) {
		awaitLines(t, registry, sample.Name+"{")
	}
	expect(t, results, 4)
}

func TestMetricsOfSeveralIdemsShareARegistry(t *testing.T) {
	registry := prometheus.NewRegistry()
	for _, zone := range []string{"a", "a", "b"} {
		run(t, openIn(t, prometheus.WrapRegistererWith(prometheus.Labels{"zone": zone}, registry), "memory:"), newJob(), "", nil)
	}
	awaitLines(t, registry, `{result="executed",zone="a"} 2`, `{result="executed",zone="b"} 1`,
		`idempotency_store_up{store="memory",zone="a"} 1`, `idempotency_store_up{store="memory",zone="b"} 1`)
}

func TestMetricsFollowAnIdemThatIsOpenedAgain(t *testing.T) {
	registry := prometheus.NewRegistry()
	openIn(t, registry, "memory:").Close(t.Context())
	awaitLines(t, registry, `idempotency_store_up{store="memory"} 0`)
	openIn(t, registry, "memory:")
	awaitLines(t, registry, `idempotency_store_up{store="memory"} 1`)
}

func TestMetricsOutliveASilentAndARefusingStore(t *testing.T) {
	for kind, uri := range map[string]string{"redis": "redis://%s?timeout=60s", "postgres": "postgres://shop@%s/shop?timeout=60s&connect_timeout=60"} {
		registry, server := prometheus.NewRegistry(), must(net.Listen("tcp", "127.0.0.1:0"))
		i, ended := openIn(t, registry, fmt.Sprintf(uri, server.Addr())), make(chan string, 1)
		go func() { ended <- run(t, i, newJob(), "", nil) }()
		silent := must(server.Accept())
		awaitLines(t, registry, "idempotency_store_full{") // Only an engine that answers has this sample.
		server.Close()
		silent.Close()
		expect(t, receive(t, ended), "store-unavailable")
		awaitLines(t, registry, `idempotency_store_up{store="`+kind+`"} 0`, `{result="store_error"} 1`)
	}
}

func TestMetricsThatTheProgramHasRegisteredAreNamedAtTheStart(t *testing.T) {
	prometheus.MustRegister(prometheus.NewCounter(prometheus.CounterOpts{Name: "idempotency_keyless_requests_total"}))
	_, err := idemprometheus.Open("memory:")
	expect(t, strings.Contains(fmt.Sprint(err), "remove them"), true)
	awaitLines(t, prometheus.DefaultGatherer, "idempotency_keyless_requests_total")
}
