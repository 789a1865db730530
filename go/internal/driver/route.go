// Package driver talks to the driver in Idem's engine, which has every rule on keys, records and
// second executions.
//
// src/host/channel.h describes the messages, and src/host/driver.h draws the stages of an exchange.
package driver

import (
	"errors"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"idem.invalid/middleware/idem/internal/engine"
	"idem.invalid/middleware/idem/internal/wire"
)

// A Method says what happens to a request that has this HTTP method and no key.
type Method struct {
	NeedsExchange bool // Otherwise it passes at once.
	IsOptional    bool // A key is not expected, so a missing key is not reported.
}

// A Route is the result of Check: the settings that the driver has merged from layers of options.
type Route struct {
	encoded wire.Writer

	// all settings, and the "further values" listed at IDEM_FUNCTION_CHECK in src/host/channel.h
	Values  map[string]string
	Methods map[string]Method // those that are guarded
	// for each option in effect, the index of the innermost layer that it comes from
	Layers       map[string]int
	AnswerLayers []int           // the layers whose option "answers" applies, the outermost first
	Silenced     map[string]bool // codes of warnings
	IdleOptions  []string        // a warning for each option of the last layer that has no effect

	HasContract, IsForForms, AlwaysStreams bool
	MaxBody, MaxResponse                   int64
	Timeout                                time.Duration

	// Prepared replies for cases in which the driver cannot reply: the store is not open, the
	// engine was lost before or after wire.ReplyExecute, or the body exceeds MaxBody.
	Unopened, LostBefore, LostAfter, TooLarge *Reply
}

var routeCount atomic.Uint32

// Check validates layers of options, the outermost first, and merges them into a Route. Its error says
// what is wrong with an option.
func Check(use uint32, uri string, layers [][]wire.Field) (*Route, error) {
	arguments := wire.Writer{}.Number(use).Text(uri).Count(len(layers))
	for _, layer := range layers {
		arguments = arguments.Fields(layer)
	}
	result, err := engine.Compute(wire.FunctionCheck, arguments)
	if err != nil {
		return nil, err
	}
	if fault := result.Text(); fault != "" {
		return nil, errors.New(fault)
	}
	r := &Route{
		encoded:  wire.Writer{}.Number(routeCount.Add(1)).Bytes(result.Bytes()),
		Values:   map[string]string{},
		Methods:  map[string]Method{},
		Layers:   map[string]int{},
		Silenced: map[string]bool{},
	}
	for _, field := range result.Fields() {
		r.Values[field.Name] = field.Value
	}
	for range result.Number() {
		name := result.Text()
		r.Methods[name] = Method{NeedsExchange: result.Flag(), IsOptional: result.Flag()}
	}
	for range result.Number() {
		name, layer := result.Text(), int(result.Number())
		r.Layers[name] = layer
		switch name {
		case "silence":
			r.addSilences(layers[layer])
		case "answers":
			r.AnswerLayers = append(r.AnswerLayers, layer)
		}
	}
	for range result.Number() {
		r.IdleOptions = append(r.IdleOptions, result.Text())
	}
	for _, standIn := range []**Reply{&r.Unopened, &r.LostBefore, &r.LostAfter, &r.TooLarge} {
		kind, _ := result.Number(), result.Number()
		*standIn = readReply(kind, result.Bytes())
	}
	return r, r.readValues()
}

func (r *Route) addSilences(layer []wire.Field) {
	for _, option := range layer {
		if option.Name != "silence" {
			continue
		}
		for code := range strings.FieldsSeq(option.Value) {
			r.Silenced[code] = true
		}
	}
}

func (r *Route) readValues() (err error) {
	number := func(name string) int64 {
		value, failure := strconv.ParseInt(r.Values[name], 10, 64)
		err = errors.Join(err, failure)
		return value
	}
	r.HasContract = r.IsOn("has_contract")
	r.IsForForms = r.IsOn("double_submit")
	r.AlwaysStreams = r.IsOn("stream")
	r.MaxBody, r.MaxResponse = number("max_body"), number("max_response")
	r.Timeout = time.Duration(number("timeout")) * time.Millisecond
	return err
}

// IsOn reports whether the named setting is "on".
func (r *Route) IsOn(name string) bool { return r.Values[name] == "on" }
