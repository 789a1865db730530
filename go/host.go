package idem

import (
	"errors"
	"log/slog"
	"net/http"
	"slices"
)

// The build copies the files of helpers/go, which define ExactlyOnce and Finish, into this package.
// This file replaces helpers/go/host.go.

// findHost returns the claim and the settings that ExactlyOnce and Finish need for r. If r has not
// passed a guard, it may come from a gateway, so findHost reads r's headers.
func findHost(r *http.Request) (host, error) {
	switch w := findWork(r.Context()); {
	case w == nil || w.route == nil:
		return describeGateway(r), nil
	case !w.route.hasTransaction:
		return host{}, errors.New("ExactlyOnce and Finish need a guard with the option " +
			"Transaction, as in i.With(idem.Transaction())")
	default:
		w.usesHelper.Store(true)
		return w.describeHost(w.route), nil
	}
}

func (w *work) describeHost(r *route) host {
	return host{
		claim:      w.secret,
		rules:      w.rules,
		schema:     w.schema,
		maxBody:    r.MaxBody,
		isOrdinary: w.schema == "",
		noteRecord: w.noteRecord,
		isEarlier:  w.isEarlier,
		chooseOutcome: func(held *heldResponse) string {
			return r.chooseOutcome(Response{held.status, held.header, held.body})
		},
	}
}

// isEarlier reports whether the record can omit this header line, because outer middleware has set it
// and will set it again for a replay. If the handler has changed a header, the record needs all lines
// of that header. Only Set-Cookie is judged line by line.
func (w *work) isEarlier(header http.Header, body []byte, name, value string) bool {
	earlier := w.earlier
	if isPolicy(name) {
		earlier = listRenewed(earlier, header, body)
	}
	var lines []string
	for _, field := range earlier {
		if field.Name == name {
			lines = append(lines, field.Value)
		}
	}
	if name == "Set-Cookie" {
		return slices.Contains(lines, value)
	}
	return name != "Content-Type" && slices.Equal(lines, header[name])
}

func logFailure(r *http.Request, message string) {
	destination := &logger{} // slog's default
	if w := findWork(r.Context()); w != nil && w.route != nil {
		destination = w.route.logger
	}
	destination.writeNow(r.Context(), slog.LevelError, message, "pattern", r.Pattern)
}
