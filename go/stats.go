package idem

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"

	"idem.invalid/middleware/idem/internal/driver"
	"idem.invalid/middleware/idem/internal/wire"
)

// Stats has what this process has counted since [Open]. Its JSON has the same names as that of
// Node's stats().
type Stats struct {
	// Requests counts finished requests and jobs, by their [Result].
	Requests map[string]int64 `json:"requests"`
	// Executions counts the runs of a key: "first" or "again".
	Executions map[string]int64 `json:"executions"`
	// Asks counts the answers of [Ask]: "executed", "not_executed" or "unknown".
	Asks map[string]int64 `json:"asks"`

	LateExecutions   int64 `json:"lateExecutions"` // Handlers that have exceeded [Timeout].
	RequestsInFlight int64 `json:"requestsInFlight"`
	Waiters          int64 `json:"waiters"`    // Duplicates that wait for a first response.
	LeasesLost       int64 `json:"leasesLost"` // Executions that have lost their key's claim.

	Store  StoreStats `json:"store"`
	Doubts *Doubts    `json:"doubts,omitempty"` // Nil before the first count.
}

// StoreStats describes the store in [Stats].
type StoreStats struct {
	Kind  string `json:"kind"`
	Up    bool   `json:"up"`
	Error string `json:"error,omitempty"` // Why the store is not up.

	// Full says that the store has refused a write for lack of room, and taken no key since.
	Full bool `json:"full"`

	UsedBytes        int64   `json:"usedBytes,omitempty"`  // 0 if unknown.
	LimitBytes       int64   `json:"limitBytes,omitempty"` // 0 if unknown.
	Operations       int64   `json:"operations"`
	FailedOperations int64   `json:"failedOperations"`
	OperationSeconds float64 `json:"operationSeconds"`
}

// Doubts is the latest count of the keys in doubt, of all processes on the store.
type Doubts struct {
	Count int64 `json:"count"`
	Exact bool  `json:"exact"`
}

// Stats probes the store as [Idem.Ready] does, and returns the counters. A failure shows in the
// field Store.
func (i *Idem) Stats(ctx context.Context) Stats {
	counters := &i.store.counters
	stats := Stats{
		Requests: map[string]int64{},
		Executions: map[string]int64{
			"first": counters.FirstRuns.Load(),
			"again": counters.LaterRuns.Load(),
		},
		Asks: map[string]int64{
			"executed":     counters.AsksExecuted.Load(),
			"not_executed": counters.AsksNotExecuted.Load(),
			"unknown":      counters.AsksUnknown.Load(),
		},
		LateExecutions:   counters.LateRuns.Load(),
		RequestsInFlight: counters.InFlight.Load(),
		Store:            StoreStats{Kind: i.requests.Values["store"], Up: true},
	}
	for result, name := range driver.Results {
		if name != "none" {
			stats.Requests[name] = i.store.results[result].Load()
		}
	}
	if err := cmp.Or(i.Ready(ctx), i.query(ctx, wire.MessageStats, &stats)); err != nil {
		stats.Store.Up, stats.Store.Error = false, err.Error()
	}
	return stats
}

// A Sample is one value of a metric, under the name and the labels that the gateway gives it.
type Sample struct {
	Name   string            `json:"name"`
	Labels map[string]string `json:"labels"`
	Value  float64           `json:"value"`
}

// Metrics returns the samples on doubts and on the store that Idem's alert rules need. It does not
// wait for the store, so call it for each scrape. If Idem is closed or ctx ends first, the only
// sample is idempotency_store_up with the value 0.
func (i *Idem) Metrics(ctx context.Context) []Sample {
	var samples []Sample
	if i.query(ctx, wire.MessageMetrics, &samples) != nil {
		labels := map[string]string{"store": i.requests.Values["store"]}
		return []Sample{{Name: "idempotency_store_up", Labels: labels}}
	}
	return samples
}

// query sends the engine a message that has no payload, and decodes the JSON reply into answer.
func (i *Idem) query(ctx context.Context, message uint32, answer any) error {
	send := func(channel *driver.Channel) *driver.Exchange {
		return channel.Query(i.requests.Route, message)
	}
	reply, _, err := i.store.awaitReply(ctx, "the engine", send)
	if err != nil {
		return err
	}
	if reply.Status != http.StatusOK {
		return &Error{Code: codeUnavailable, Detail: "Idem was closed, ran out of memory or crashed."}
	}
	return json.Unmarshal(reply.Body, answer)
}
