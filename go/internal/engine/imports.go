//lint:file-ignore ST1003 The translator makes these names from those of the engine's imports.

package engine

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"io"
	"os"
	"slices"
	"syscall"

	"idem.invalid/middleware/idem/internal/wire"
)

// The end offsets of the fields of struct gcm_secrets in wasm/engine.h.
const (
	keyEnd   = 32
	nonceEnd = 44
	tagEnd   = 60
)

// S_IFREG, in the engine's C library.
const regularFile = 0o100000

// imports has the functions that the engine calls during a step. Their pointer arguments are offsets
// into the engine's memory.
type imports struct {
	memory *[]byte
	// the unfinished hashes of long inputs, keyed by Xdigest's parameter "context"
	hashes map[int32]hash.Hash
}

func newImports() *imports { return &imports{hashes: map[int32]hash.Hash{}} }

// view returns a slice of the engine's memory. Do not keep the slice, because the memory moves when it
// grows. A wrong address panics, which aborts the call into the engine like a WebAssembly trap.
func (i *imports) view(address, size int32) []byte { return (*i.memory)[address:][:size:size] }

// Xdigest computes a digest, or writes random bytes.
func (i *imports) Xdigest(kind, context, data, size, out int32) int32 {
	switch kind {
	case wire.DigestSha256:
		*(*[sha256.Size]byte)(i.view(out, sha256.Size)) = sha256.Sum256(i.view(data, size))
	case wire.DigestSha1:
		*(*[sha1.Size]byte)(i.view(out, sha1.Size)) = sha1.Sum(i.view(data, size))
	case wire.DigestHmac:
		mac := hmac.New(sha256.New, i.view(context, sha256.Size))
		mac.Write(i.view(data, size))
		mac.Sum(i.view(out, sha256.Size)[:0])
	case wire.DigestBegin:
		i.hashes[context] = sha256.New()
		fallthrough
	case wire.DigestAdd:
		i.hashes[context].Write(i.view(data, size))
	case wire.DigestEnd:
		i.hashes[context].Sum(i.view(out, sha256.Size)[:0])
		delete(i.hashes, context)
	case wire.DigestRandom:
		rand.Read(i.view(out, size)) // Read never fails.
	default:
		return 0
	}
	return 1
}

// Xread_file reads a file that holds a password or encryption keys.
func (i *imports) Xread_file(path, pathSize, buffer, capacity, modeAddress int32) int32 {
	size, mode, err := readFile(string(i.view(path, pathSize)), i.view(buffer, capacity))
	if err != nil {
		copy(i.view(buffer, capacity), nameErrno(err)+"\x00")
		return -1
	}
	binary.LittleEndian.PutUint32(i.view(modeAddress, 4), mode)
	return int32(size)
}

func readFile(path string, buffer []byte) (size int, mode uint32, err error) {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return 0, 0, err
	}
	defer file.Close()
	about, err := file.Stat()
	if err != nil {
		return 0, 0, err
	}
	if about.IsDir() {
		return 0, 0, syscall.EISDIR
	}
	if !about.Mode().IsRegular() { // Do not read: for a pipe, Go would wait for a writer.
		return 0, uint32(about.Mode().Perm()), nil
	}
	size, err = io.ReadFull(file, buffer)
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		err = nil
	}
	return size, regularFile | uint32(about.Mode().Perm()), err
}

// Xaes_gcm encrypts or decrypts a record in place. It returns 0 if the tag is wrong.
func (i *imports) Xaes_gcm(
	encrypts, secretsAddress, associatedAddress, associatedSize, dataAddress, dataSize int32,
) int32 {
	secrets := i.view(secretsAddress, tagEnd)
	associated := i.view(associatedAddress, associatedSize)
	data := i.view(dataAddress, dataSize)
	nonce, tag := secrets[keyEnd:nonceEnd], secrets[nonceEnd:]
	block, err := aes.NewCipher(secrets[:keyEnd])
	if err != nil {
		panic(err)
	}
	gcm, err := cipher.NewGCM(block)
	if err != nil {
		panic(err)
	}
	if encrypts != 0 {
		sealed := gcm.Seal(nil, nonce, data, associated)
		copy(data, sealed)
		copy(tag, sealed[len(data):])
	} else if _, err := gcm.Open(data[:0], nonce, slices.Concat(data, tag), associated); err != nil {
		return 0
	}
	return 1
}
