package idem_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"idem.invalid/middleware/idem"
)

// A results is a hook for tests that use one goroutine.
type results []idem.Result

func (all *results) add(_ context.Context, result idem.Result) { *all = append(*all, result) }

// take returns the results since its last call, each with its code.
func (all *results) take() string {
	var words []string
	for _, result := range *all {
		words = append(words, strings.TrimSpace(result.Result+" "+result.Code))
	}
	*all = nil
	return strings.Join(words, ", ")
}

// statusOfKey answers with the status that the key names. It panics for any other key.
var statusOfKey = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
	if key := r.Header.Get("Idempotency-Key"); key != "" {
		w.WriteHeader(must(strconv.Atoi(key)))
	}
})

func TestTheHookGetsOneResultForEachRequest(t *testing.T) {
	var seen results
	i, _ := open(t, "memory:", idem.User(userID), idem.OnResult(seen.add))
	down, _ := open(t, nameAbsentStore(t), idem.User(userID), idem.OnResult(seen.add))
	optional := i.With(idem.Required(false))
	computed := i.With(idem.Key(func(*http.Request) string { return "computed" }))
	for _, each := range []struct {
		guarded     http.Handler
		key, result string
	}{
		{i.Guard(statusOfKey), "201", "executed"},
		{i.Guard(statusOfKey), "201", "replayed"},
		{i.Guard(statusOfKey), "429", "released"},
		{i.Guard(statusOfKey), "502", "in_doubt"},
		{i.Guard(statusOfKey), "502", "in_doubt outcome-unknown"},
		{i.Guard(statusOfKey), "panic", "executed"},
		{i.Guard(statusOfKey), "", "missing key-missing"},
		{optional.Guard(statusOfKey), "", "bypass"},
		{optional.Guard(optional.Guard(statusOfKey)), "", "bypass"},
		{computed.Guard(optional.Guard(statusOfKey)), "", "executed"},
		{optional.Guard(computed.Guard(statusOfKey)), "", "replayed"},
		{i.Guard(i.Guard(statusOfKey)), "202", "executed"},
		{i.With(idem.MaxBody(1)).Guard(statusOfKey), "201", "none"},
		{down.Guard(statusOfKey), "201", "store_error store-unavailable"},
		{down.With(idem.Set("store-error", "pass")).Guard(statusOfKey), "201", "store_error"},
	} {
		func() {
			defer func() { expect(t, recover() != nil, each.key == "panic") }()
			serveDirectly(each.guarded, "Idempotency-Key", each.key)
		}()
		expect(t, seen.take(), each.result)
	}
	i.Guard(statusOfKey).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
	expect(t, list(i.Close(t.Context()), serveDirectly(i.Guard(statusOfKey)).StatusCode), list(nil, 503))
	expect(t, seen.take(), "store_error store-unavailable")
}

func TestTheHookGetsEachJobInItsContext(t *testing.T) {
	var seen results
	i, _ := open(t, "memory:", idem.OnResult(seen.add), idem.OnResult(func(ctx context.Context, _ idem.Result) { expect(t, ctx == t.Context(), true) }))
	job := newJob()
	for _, err := range []error{io.EOF, nil, nil} {
		run(t, i.With(idem.Repeatable()), job, "", err)
	}
	expect(t, list(seen[1].Job, seen[1].Attempt, len(seen[1].ID), seen[1].Repeatable, seen[1].Request), list("ship", 2, 64, true, nil))
	var words []string
	for _, result := range seen {
		words = append(words, result.Result)
	}
	expect(t, words, "[in_doubt executed replayed]")
}

func TestAHookThatPanicsChangesNoResponse(t *testing.T) {
	hook := idem.OnResult(func(_ context.Context, result idem.Result) { panic(result.Request.URL.Path) })
	s := start(t, setup{options: []idem.Option{hook}}, created)
	expect(t, list(s.post(), s.post(), run(t, s.idem.With(forADay), newJob(), "done", nil)), list(201, "201 replayed", "done"))
	s.log.await(t, `code=hook-failed error="panic: /charges`)
}

func TestOptionsInTheWrongPlaceAreRefused(t *testing.T) {
	_, err := idem.Open("memory:", idem.AskJob(func(context.Context, idem.Job, idem.Attempt) (any, error) { return nil, nil }))
	expect(t, strings.Contains(fmt.Sprint(err), "pass the option to With"), true)
	_, err = idem.Open("memory:", idem.Ask(func(*http.Request, idem.Attempt) (*idem.Response, error) { return nil, nil }))
	expect(t, strings.Contains(fmt.Sprint(err), "pass the option to With"), true)
	i, _ := open(t, "memory:")
	defer func() { expect(t, strings.Contains(fmt.Sprint(recover()), "pass the option to Open"), true) }()
	i.With(idem.OnResult(new(results).add))
}

func TestStatsCountWhatTheProcessHasDone(t *testing.T) {
	i, _ := open(t, "memory:")
	asking := i.With(idem.AskJob(func(context.Context, idem.Job, idem.Attempt) (any, error) { return nil, idem.ErrNotExecuted }))
	job := newJob()
	for _, err := range []error{io.EOF, nil, nil} {
		run(t, asking, job, "", err)
	}
	release, ended := hold(t, i, newJob())
	stats := i.Stats(t.Context())
	release()
	receive(t, ended)
	expect(t, list(stats.Requests["in_doubt"], stats.Requests["executed"], stats.Requests["replayed"], len(stats.Requests)), list(1, 1, 1, 11))
	expect(t, list(stats.Executions, stats.Asks, stats.RequestsInFlight), "[map[again:1 first:2] map[executed:0 not_executed:1 unknown:0] 1]")
	expect(t, list(stats.Store.Kind, stats.Store.Up, stats.Store.Operations > 0, stats.Store.LimitBytes > 0), list("memory", true, true, true))

	_, ended = hold(t, i.With(idem.Timeout(100*time.Millisecond)), newJob())
	receive(t, ended)
	stats = i.Stats(t.Context())
	expect(t, list(stats.LateExecutions, stats.RequestsInFlight), list(1, 0))
}

func TestStatsAndMetricsShowAStoreThatIsDownOrClosed(t *testing.T) {
	i, _ := open(t, nameAbsentStore(t))
	for range 2 {
		store := i.Stats(t.Context()).Store
		expect(t, list(store.Up, store.Error != ""), list(false, true))
		run(t, i, newJob(), "", nil)
		samples := i.Metrics(t.Context())
		up := samples[slices.IndexFunc(samples, func(sample idem.Sample) bool { return sample.Name == "idempotency_store_up" })]
		expect(t, list(up.Labels["store"], up.Value, i.Close(t.Context())), list(store.Kind, 0, nil))
	}
}
