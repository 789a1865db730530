package idem

import (
	"context"
	"io"

	"idem.invalid/middleware/idem/internal/driver"
)

// Settings returns the values that count for the guards of i.
func (i *Idem) Settings() map[string]string { return i.requests.Values }

// JobSettings returns the values that count for the jobs of i.
func (i *Idem) JobSettings() (map[string]string, error) {
	r, err := i.jobs()
	if err != nil {
		return nil, err
	}
	return r.Values, nil
}

// Warn logs a line as the engine does, which itself gives too few in a minute to fill the queue.
func (i *Idem) Warn(message string) { i.requests.logger.Log("store", message, "") }

// ListKeys returns the first page of the admin API's listing, which the package does not offer.
func (i *Idem) ListKeys(ctx context.Context) []byte {
	channel := i.store.enter(ctx)
	defer i.store.leave()
	return (<-channel.Get(i.requests.Route, "keys").Replies).Body
}

// SendFile begins a request whose body is in this temporary file, which a test cannot otherwise damage. It reports whether
// the request has ended without an execution.
func (i *Idem) SendFile(ctx context.Context, file *io.SectionReader) bool {
	channel := i.store.enter(ctx)
	defer i.store.leave()
	request := &driver.Request{Line: "POST /", Key: driver.Name{"1"}, Scope: driver.Name{"alice"}, BodyStart: file}
	return (<-channel.Begin(i.requests.Route, i.requests.logger, request).Replies).IsLast()
}
