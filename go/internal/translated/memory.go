// Package translated is Idem's engine, which the build translates from WebAssembly to Go.
package translated

const minimumSpare = 4 << 20

// resize allocates and grows the engine's memory. It replaces the append in the translated code,
// because append writes zeros to all new memory. With make, the system supplies zeroed pages only as
// they are used, so an empty memory: store of 64 MB costs little.
func resize(memory []byte, size int) []byte {
	if size <= cap(memory) { // The memory never shrinks, so these bytes are still zero.
		return memory[:size]
	}
	grown := make([]byte, size, addSpare(size))
	copy(grown, memory)
	return grown
}

// If the sum overflows a 32-bit int, the outer max falls back to size.
func addSpare(size int) int { return max(size, size+max(size/4, minimumSpare)) }

// grow is like resize, but returns false if the process's limits have no room for the new memory. The
// engine then refuses one request, whereas a failure of make would end the process.
func grow(memory *[]byte, size int) bool {
	if size > cap(*memory) && !fitsLimits(uint64(addSpare(size))) {
		return false
	}
	*memory = resize(*memory, size)
	return true
}
