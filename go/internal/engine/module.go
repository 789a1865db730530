package engine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"idem.invalid/middleware/idem/internal/translated"
	"idem.invalid/middleware/idem/internal/wire"
)

// The sizes of struct input_head and struct output_head in wasm/engine.h.
const (
	inputHeadSize  = 16
	outputHeadSize = 8
)

var errNoMemory = errors.New("the engine is out of memory")

// A module is one copy of the engine, translated from WebAssembly to Go, with its own memory. One
// goroutine at a time may use it.
type module struct {
	code    *translated.Module
	imports *imports
	origin  time.Time // the start of the engine's monotonic clock
}

func newModule() *module {
	m := &module{imports: newImports(), origin: time.Now()}
	m.code = translated.New(m.imports)
	m.imports.memory = m.code.Xmemory().Slice()
	m.code.X_initialize()
	return m
}

// step gives messages to the engine. It returns the engine's output, which is valid until the next
// step, and the longest time to wait before that step. After an error, the module must not be used
// again.
func (m *module) step(
	now time.Time, messages []byte,
) (output wire.Reader, wait time.Duration, err error) {
	defer func() {
		if trap := recover(); trap != nil {
			err = fmt.Errorf("the engine has crashed: %v", trap)
		}
	}()
	size := int32(inputHeadSize + len(messages))
	address := m.code.Xreserve(size)
	if address == 0 {
		return nil, 0, errNoMemory
	}
	input := m.imports.view(address, size)
	elapsed := now.Sub(m.origin)
	binary.LittleEndian.PutUint64(input, math.Float64bits(float64(elapsed.Microseconds())/1e3))
	binary.LittleEndian.PutUint64(input[8:], math.Float64bits(float64(now.UnixMicro())/1e3))
	copy(input[inputHeadSize:], messages)
	if address = m.code.Xstep(); address == 0 {
		return nil, 0, errNoMemory
	}
	head := wire.Reader(m.imports.view(address, outputHeadSize))
	output = m.imports.view(address+outputHeadSize, int32(head.Number()))
	return output, time.Duration(head.Number()) * time.Millisecond, nil
}

// calculator is the module that Compute uses. It has no store, so it also works before a store opens
// and after it closes.
var calculator struct {
	sync.Mutex
	module *module
}

// Compute calls one of the engine's functions that need no store.
func Compute(function uint32, arguments []byte) (wire.Reader, error) {
	calculator.Lock()
	defer calculator.Unlock()
	if calculator.module == nil {
		calculator.module = newModule()
	}
	call := append(wire.Writer{}.Number(function).Number(wire.LanguageGo), arguments...)
	message := wire.Writer{}.Number(wire.InCompute).Number(0).Bytes(call)
	output, _, err := calculator.module.step(time.Now(), message)
	if err != nil {
		calculator.module = nil
		return nil, err
	}
	kind, _, result := output.Number(), output.Number(), output.Bytes()
	if kind != wire.OutDone {
		return nil, errors.New(string(result))
	}
	return append(wire.Reader{}, result...), nil
}
