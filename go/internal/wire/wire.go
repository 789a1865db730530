// Package wire encodes the values that Idem's engine takes and gives. src/host/channel.h describes
// them.
//
// The build adds protocol.go, which has the members of the C headers' enums as constants.
package wire

import (
	"encoding/binary"
	"strings"
)

// none is the special length that encodes a nil byte slice.
const none = 0xffff_ffff

// A Field is a line of a header, or an option.
type Field struct{ Name, Value string }

// Find returns the value of the first field with this name, in any letter case, or "".
func Find(fields []Field, name string) string {
	for _, field := range fields {
		if strings.EqualFold(field.Name, name) {
			return field.Value
		}
	}
	return ""
}

// A Writer collects values. Like append, each method returns the longer slice.
type Writer []byte

// Number adds 32 bits.
func (w Writer) Number(n uint32) Writer { return binary.LittleEndian.AppendUint32(w, n) }

// Count adds a length or a count.
func (w Writer) Count(n int) Writer { return w.Number(uint32(n)) }

// Flag adds 0 or 1.
func (w Writer) Flag(isSet bool) Writer {
	if isSet {
		return w.Number(1)
	}
	return w.Number(0)
}

// Text adds a string after its length.
func (w Writer) Text(text string) Writer { return append(w.Count(len(text)), text...) }

// Bytes adds data after its length. A nil slice is encoded as absent, which differs from empty.
func (w Writer) Bytes(data []byte) Writer {
	if data == nil {
		return w.Number(none)
	}
	return append(w.Count(len(data)), data...)
}

// Fields adds a list of fields: first the number of fields, then the lengths of all names and values,
// and then their bytes.
func (w Writer) Fields(fields []Field) Writer {
	w = w.Count(len(fields))
	for _, field := range fields {
		w = w.Count(len(field.Name)).Count(len(field.Value))
	}
	for _, field := range fields {
		w = append(append(w, field.Name...), field.Value...)
	}
	return w
}

// Patch replaces the number at an offset.
func (w Writer) Patch(offset int, n uint32) { binary.LittleEndian.PutUint32(w[offset:], n) }

// A Reader takes values from the front of a message. Values that are missing at the end are 0 or
// empty.
type Reader []byte

func (r *Reader) take(n uint32) []byte {
	end := min(uint64(n), uint64(len(*r)))
	taken := (*r)[:end:end]
	*r = (*r)[end:]
	return taken
}

// Number reads a 32-bit number.
func (r *Reader) Number() uint32 {
	if taken := r.take(4); len(taken) == 4 {
		return binary.LittleEndian.Uint32(taken)
	}
	return 0
}

// Flag reads a number, and reports whether it is not 0.
func (r *Reader) Flag() bool { return r.Number() != 0 }

// Bytes reads a byte slice, which shares the message's memory. It returns nil if the slice was encoded
// as absent.
func (r *Reader) Bytes() []byte {
	if length := r.Number(); length != none {
		return r.take(length)
	}
	return nil
}

// Text reads a string, and returns a copy.
func (r *Reader) Text() string { return string(r.Bytes()) }

// Texts reads strings until the message ends.
func (r *Reader) Texts() []string {
	var texts []string
	for len(*r) > 0 {
		texts = append(texts, r.Text())
	}
	return texts
}

// Fields reads a list of fields, and returns a copy.
func (r *Reader) Fields() []Field {
	lengths := Reader(r.take(8 * r.Number()))
	fields := make([]Field, len(lengths)/8)
	for i := range fields {
		fields[i].Name = string(r.take(lengths.Number()))
		fields[i].Value = string(r.take(lengths.Number()))
	}
	return fields
}
