// Package driver is the Go interface to Idem's engine. The engine implements all rules about keys,
// records and repeated executions.
//
// src/host/channel.h describes the messages, and src/host/driver.h shows the stages of a request or
// job.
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
	// The engine must see the request. If false, the request runs unguarded at once.
	NeedsExchange bool
	IsOptional    bool // A key is not expected, so a missing key is not reported.
}

// A Route is the result of Check: the settings that the engine has merged from several lists of
// options.
type Route struct {
	encoded      wire.Writer
	judgesBodies bool

	// all settings, and the "further values" listed at IDEM_FUNCTION_CHECK in src/host/channel.h
	Values  map[string]string
	Methods map[string]Method // those that are guarded
	// Layers maps each option in effect to the index of the last list given to Check that supplies
	// it.
	Layers map[string]int
	// AnswerLayers has the indexes of the lists given to Check whose "answers" option applies, in
	// order.
	AnswerLayers []int
	Silenced     map[string]bool // codes of warnings
	// IdleOptions has a warning for each option without effect in the last list given to Check.
	IdleOptions []string

	HasContract, AlwaysStreams bool
	IsForForms, IsCheckout     bool // A checkout is for forms too.
	MaxBody, MaxResponse       int64
	Timeout                    time.Duration

	// Ready-made replies for use without the engine. In order: the store is not open, the engine
	// has stopped before wire.ReplyExecute, it has stopped after that reply, and the body exceeds
	// MaxBody.
	Unopened, LostBefore, LostAfter, TooLarge *Reply
}

var routeCount atomic.Uint32

// Check validates lists of options (layers), and merges them into a Route. The most general list, such
// as the defaults, comes first. The error says what is wrong with an option.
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
	r.judgesBodies = r.IsOn("judges_bodies")
	r.IsCheckout = r.Values["double_submit"] == "checkout"
	r.IsForForms = r.IsOn("double_submit") || r.IsCheckout
	r.AlwaysStreams = r.IsOn("stream")
	r.MaxBody, r.MaxResponse = number("max_body"), number("max_response")
	r.Timeout = time.Duration(number("timeout")) * time.Millisecond
	return err
}

// IsOn reports whether the named setting is "on".
func (r *Route) IsOn(name string) bool { return r.Values[name] == "on" }
