package idem

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync/atomic"

	"idem.invalid/middleware/idem/internal/driver"
	"idem.invalid/middleware/idem/internal/wire"
)

// In Idem.layers, the options of With calls begin at this index. The first two entries are an
// empty layer, which stands for the engine's defaults, and the options of Open.
const firstLayerOfWith = 2

// jobDefaults has a long timeout, because the caller can set a shorter deadline in the job's context.
// It turns the contract off, because a contract given to Open is meant for requests.
var jobDefaults = []wire.Field{{Name: "timeout", Value: "1d"}, {Name: "contract", Value: "off"}}

// These options concern only requests, so a job leaves them out.
var requestFunctions = []string{"scope", "former_scope", "computed_key", "ask", "outcome", "answers"}

// A route has the effective options for either the guards or the jobs of an Idem.
type route struct {
	*driver.Route
	logger *logger

	hasTransaction bool
	isOrdinary     bool // The transactions write no record, because the store is memory:.

	// Only for guards.
	keyHeader            string
	caller, formerCaller *caller
	key                  func(*http.Request) string
	ask                  func(*http.Request, Attempt) (*Response, error)
	outcome              func(Response) string
	answers              []func(*Error, *Response)

	// Only for jobs.
	askJob func(context.Context, Job, Attempt) (any, error)

	// hasSeenCaller is true once User or Scope has found a caller for any request. isBypassed is
	// set by noteBypass, and makes checkGin panic.
	hasSeenCaller, isBypassed atomic.Bool
}

func (s *store) makeRequestRoute(layers []*layer) (*route, error) {
	var settings [][]wire.Field
	for _, each := range layers {
		own := each.settings
		if each.hasTransaction {
			own = append(slices.Clip(own), wire.Field{Name: "transaction", Value: "on"})
		}
		settings = append(settings, own)
	}
	// The engine warns of options without effect, but only in the last list of settings. Append an
	// empty list to exempt the options of Open, which may take effect only after a later With.
	if len(layers) == firstLayerOfWith {
		settings = append(settings, nil)
	}
	r, err := s.makeRoute(wire.UseRequests, layers, settings)
	if err != nil {
		return nil, err
	}
	// Take each function from the layer that supplies its option. For an option that is not in
	// effect, r.Layers gives 0. The function is then nil, because layers[0] has no functions.
	r.caller = layers[r.Layers["scope"]].caller
	r.formerCaller = layers[r.Layers["former_scope"]].formerCaller
	r.key = layers[r.Layers["computed_key"]].key
	r.ask = layers[r.Layers["ask"]].ask
	r.outcome = layers[r.Layers["outcome"]].outcome
	for _, at := range r.AnswerLayers {
		r.answers = append(r.answers, layers[at].answers)
	}
	r.keyHeader = http.CanonicalHeaderKey(r.Values["key_header"])
	return r, nil
}

// makeJobRoute builds the route for jobs from the options of all With calls. Of the options given to
// Open, it keeps only those that cannot make a job run twice (see inherited_by_jobs in
// src/host/channel/layers.c).
func (s *store) makeJobRoute(layers []*layer, hasTransaction bool) (*route, error) {
	own := slices.Clone(jobDefaults)
	var ask func(context.Context, Job, Attempt) (any, error)
	for _, each := range layers[firstLayerOfWith:] {
		if each.hasTransaction {
			return nil, errors.New("the option Transaction is only for HTTP guards: " +
				"give Once an Idem without that option")
		}
		own = append(own, each.settings...)
		if each.askJob != nil {
			ask = each.askJob
		}
	}
	if hasTransaction {
		own = append(own, wire.Field{Name: "transaction", Value: "on"})
	}
	own = slices.DeleteFunc(own, func(setting wire.Field) bool {
		return slices.Contains(requestFunctions, setting.Name)
	})
	if ask != nil {
		own = append(own, wire.Field{Name: "ask", Value: "on"})
	}
	settings := [][]wire.Field{layers[0].settings, layers[1].settings, own}
	r, err := s.makeRoute(wire.UseJobs, layers, settings)
	if err != nil {
		return nil, err
	}
	r.askJob = ask
	return r, nil
}

func (s *store) makeRoute(use uint32, layers []*layer, settings [][]wire.Field) (*route, error) {
	checked, err := driver.Check(use, s.uri, settings)
	if err != nil {
		return nil, err
	}
	r := &route{Route: checked, logger: &logger{warnings: s.warnings, silenced: checked.Silenced}}
	for _, each := range layers {
		if each.logger != nil {
			r.logger.destination = each.logger
		}
	}
	for _, message := range r.IdleOptions {
		r.logger.Warn("option-ignored", message, nil)
	}
	return r, r.readTransaction()
}

// refuse returns the message in r.Values[name] as an error, or nil if there is none. The engine reports
// problems with the options there, under names such as "store_fault".
func (r *route) refuse(name string) error {
	if fault := r.Values[name]; fault != "" {
		return errors.New(fault)
	}
	return nil
}
