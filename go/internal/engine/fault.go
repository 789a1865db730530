package engine

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io/fs"
	"net"
	"os"
	"syscall"

	"github.com/jackc/pgx/v5/pgconn"

	"idem.invalid/middleware/idem/internal/wire"
)

// errnos maps Go's errors to the errno names that wasm/fault.c knows. The first two entries use package
// fs, so they also match on Windows, which has different error numbers.
var errnos = []struct {
	err  error
	name string
}{
	{fs.ErrNotExist, "ENOENT"},
	{fs.ErrPermission, "EACCES"},
	{context.DeadlineExceeded, "ETIMEDOUT"},
	{os.ErrDeadlineExceeded, "ETIMEDOUT"},
	{syscall.EADDRNOTAVAIL, "EADDRNOTAVAIL"},
	{syscall.EAFNOSUPPORT, "EAFNOSUPPORT"},
	{syscall.EAGAIN, "EAGAIN"},
	{syscall.ECONNREFUSED, "ECONNREFUSED"},
	{syscall.ECONNRESET, "ECONNRESET"},
	{syscall.EHOSTUNREACH, "EHOSTUNREACH"},
	{syscall.EISDIR, "EISDIR"},
	{syscall.EMFILE, "EMFILE"},
	{syscall.ENETUNREACH, "ENETUNREACH"},
	{syscall.ENOTDIR, "ENOTDIR"},
	{syscall.ETIMEDOUT, "ETIMEDOUT"},
}

// nameErrno returns the name of the system's error, or "". Any failure to connect gets a name, so
// that the engine tries the server's next address.
func nameErrno(err error) string {
	for _, known := range errnos {
		if errors.Is(err, known.err) {
			return known.name
		}
	}
	var operation *net.OpError
	if errors.As(err, &operation) && operation.Op == "dial" {
		return "ECONNREFUSED"
	}
	return ""
}

// explain returns a system error's message without the file path or network address, which the engine
// adds itself.
func explain(err error) string {
	var errno syscall.Errno
	if errors.As(err, &errno) {
		return errno.Error()
	}
	return err.Error()
}

// describeFault encodes err as a code and a message. wasm/engine.h calls this pair a fault.
func describeFault(err error) wire.Writer {
	code, words := classify(err)
	return wire.Writer{}.Text(code).Text(words)
}

func classify(err error) (code, words string) {
	var (
		refusal          *pgconn.PgError
		wrongName        x509.HostnameError
		unknownAuthority x509.UnknownAuthorityError
		untrusted        *tls.CertificateVerificationError
	)
	code, words = nameErrno(err), explain(err)
	switch {
	case errors.As(err, &refusal):
		code, words = refusal.Code, refusal.Severity+":  "+refusal.Message
	case errors.As(err, &wrongName):
		code, words = wire.FaultWrongName, wrongName.Error()
	case errors.As(err, &unknownAuthority):
		code, words = wire.FaultUnknownAuthority, unknownAuthority.Error()
	case errors.As(err, &untrusted):
		code, words = wire.FaultUntrusted, untrusted.Err.Error()
	}
	return code, words
}
