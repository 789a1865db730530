// Package idemprometheus exports the metrics that Idem's alert rules need, through Prometheus's
// client_golang 1.17 or later. Call its [Open] instead of [idem.Open]:
//
//	i, err := idemprometheus.Open(uri, idem.User(userID))
//	private.Handle("GET /metrics", promhttp.Handler())
//
// A scrape does not wait for the store, whose failure shows as idempotency_store_up 0.
package idemprometheus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"idem.invalid/middleware/idem"
)

// A scrape waits at most this long for a busy engine, and then reports its store as down.
const patience = 2 * time.Second

// Open is like [idem.Open], and also adds Idem's metrics to Prometheus's default registry.
func Open(uri string, options ...idem.Option) (*idem.Idem, error) {
	return OpenIn(prometheus.DefaultRegisterer, uri, options...)
}

// OpenIn is like [Open], for a registry of your own.
//
// Several Idems can share a registry, as in tests, and their requests add up. If two stores are of the
// same kind, such as Redis, only the one that was opened later is reported. To watch both, give each
// store a different label value with [prometheus.WrapRegistererWith].
func OpenIn(registry prometheus.Registerer, uri string, options ...idem.Option) (*idem.Idem, error) {
	if registry == nil {
		return nil, errors.New("idem: the registry of OpenIn is nil: call Open for the default one")
	}
	m, err := register(registry)
	if err != nil {
		return nil, fmt.Errorf("idem: cannot register the metrics. If your program has its own "+
			"counters and collector for Idem, remove them, because idemprometheus replaces them: %w", err)
	}
	i, err := idem.Open(uri, append(slices.Clip(options), idem.OnResult(m.count))...)
	if err != nil {
		return nil, err
	}
	m.stores.add(i)
	return i, nil
}

// metrics collects the counters of all Idems in one registry.
type metrics struct {
	requests            *prometheus.CounterVec
	unfinished, keyless prometheus.Counter
	stores              stores
}

// register adds Idem's metrics to the registry, and returns them. If the registry already has Idem's
// metrics, register returns those.
func register(registry prometheus.Registerer) (*metrics, error) {
	m := &metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "idempotency_requests_total", Help: "Requests and jobs, by result.",
		}, []string{"result"}),
		unfinished: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "idempotency_unfinished_requests_total", Help: "Failures of repeatable work.",
		}),
		keyless: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "idempotency_keyless_requests_total", Help: "Writes that lack a key.",
		}),
	}
	// Create these series now with the value 0. Otherwise an alert would miss their first event.
	for _, result := range []string{"in_doubt", "store_error", "bypass"} {
		m.requests.WithLabelValues(result)
	}
	err := registry.Register(m)
	if err == nil {
		return m, registry.Register(&m.stores)
	}
	var repeat prometheus.AlreadyRegisteredError
	if errors.As(err, &repeat) {
		if earlier, ok := repeat.ExistingCollector.(*metrics); ok {
			return earlier, nil
		}
	}
	return nil, err
}

func (m *metrics) Describe(out chan<- *prometheus.Desc) { prometheus.DescribeByCollect(m, out) }

func (m *metrics) Collect(out chan<- prometheus.Metric) {
	m.requests.Collect(out)
	m.unfinished.Collect(out)
	m.keyless.Collect(out)
}

func (m *metrics) count(_ context.Context, result idem.Result) {
	m.requests.WithLabelValues(result.Result).Inc()
	if result.Result == "in_doubt" && (result.Repeatable || result.Transaction) {
		m.unfinished.Inc()
	}
	r := result.Request
	needsKey := r != nil && (r.Method == http.MethodPost || r.Method == http.MethodPatch)
	if result.Result == "bypass" && needsKey {
		m.keyless.Inc()
	}
}

// stores collects the stores' samples. It keeps only one Idem for each value of the label "store",
// because a duplicate series would fail the whole scrape.
type stores struct{ byKind sync.Map }

func (s *stores) add(i *idem.Idem) {
	kind := readSamples(i)[0].Labels["store"]
	if _, hasReplaced := s.byKind.Swap(kind, i); hasReplaced && !testing.Testing() {
		slog.Warn("idem: the metrics now show this store instead of an earlier one of its kind. "+
			"To watch both, give OpenIn registries from prometheus.WrapRegistererWith.", "store", kind)
	}
}

// Describe sends no descriptors, because the set of samples depends on the store's state.
func (*stores) Describe(chan<- *prometheus.Desc) {}

func (s *stores) Collect(out chan<- prometheus.Metric) {
	for _, i := range s.byKind.Range {
		for _, sample := range readSamples(i.(*idem.Idem)) {
			about := prometheus.NewDesc(sample.Name, "Idem's store.", nil, sample.Labels)
			metric, err := prometheus.NewConstMetric(about, prometheus.UntypedValue, sample.Value)
			if err != nil {
				metric = prometheus.NewInvalidMetric(about, err)
			}
			out <- metric
		}
	}
}

// readSamples returns the store's samples. The list is never empty, because it always includes
// idempotency_store_up.
func readSamples(i *idem.Idem) []idem.Sample {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return i.Metrics(ctx)
}
