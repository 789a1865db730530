package idem

import (
	"bytes"
	"io"
	"net/http"
	"os"
)

// A request's body moves to a temporary file once it exceeds this size.
const heldBodyMax = 256 << 10

// A bodyCopy holds a request's body: its start in a temporary file, and the rest in memory. A small
// body has no file, and whatever finds no room on the disk stays in memory.
type bodyCopy struct {
	file     *os.File
	fileSize int64
	isListed bool // The file still has its name, because Windows cannot remove an open file.
	rest     []byte
}

func (b *bodyCopy) size() int64 { return b.fileSize + int64(len(b.rest)) }

// Write never fails.
func (b *bodyCopy) Write(data []byte) (int, error) {
	b.rest = append(b.rest, data...)
	b.spill()
	return len(data), nil
}

// spill moves b.rest to the file, if it has become too large.
func (b *bodyCopy) spill() {
	if len(b.rest) <= heldBodyMax || !hasRoom(os.TempDir()) {
		return
	}
	if b.file == nil {
		file, err := os.CreateTemp("", "idem-body-")
		if err != nil {
			return
		}
		b.file, b.isListed = file, os.Remove(file.Name()) != nil
	}
	if _, err := b.file.WriteAt(b.rest, b.fileSize); err == nil {
		b.fileSize += int64(len(b.rest))
		b.rest = b.rest[:0]
	}
}

type bodyReader struct{ bytes.Reader }

func (*bodyReader) Close() error { return nil }

// open returns a new reader of the whole body.
func (b *bodyCopy) open() io.ReadCloser {
	if b.size() == 0 {
		return http.NoBody
	}
	rest := &bodyReader{}
	rest.Reset(b.rest)
	if b.file == nil {
		return rest
	}
	return io.NopCloser(io.MultiReader(io.NewSectionReader(b.file, 0, b.fileSize), rest))
}

// drain is like open, for the body's last reader. It frees the file's room as the body is read.
func (b *bodyCopy) drain() io.ReadCloser {
	if b.file == nil {
		return b.open()
	}
	return &drainingReader{ReadCloser: b.open(), file: b.file}
}

type drainingReader struct {
	io.ReadCloser
	file        *os.File
	read, freed int64
}

func (r *drainingReader) Read(data []byte) (int, error) {
	size, err := r.ReadCloser.Read(data)
	if r.read += int64(size); r.read-r.freed >= heldBodyMax {
		freeStart(r.file, r.read)
		r.freed = r.read
	}
	return size, err
}

// close accepts nil, and may be called twice.
func (b *bodyCopy) close() {
	if b == nil || b.file == nil {
		return
	}
	// Nothing needs the file any more, so errors do not matter.
	if b.file.Close() == nil && b.isListed {
		_ = os.Remove(b.file.Name())
	}
}
