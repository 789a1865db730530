package idem

import (
	"bytes"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"idem.invalid/middleware/idem/internal/wire"
)

// Outer middleware may give each response a Content-Security-Policy with a new nonce. A replayed page
// has the old nonce, so the browser runs its scripts only under the old policy.

var (
	nonceInPolicy = regexp.MustCompile(`(?i)'nonce-([^']+)'`)

	// A template may escape the other characters of a nonce, as html/template does with "+".
	lettersAndDigits = regexp.MustCompile(`[A-Za-z0-9]+`)
)

// listRenewed returns those headers of outer middleware that a record can omit, because a replay
// gets them anew. It leaves out each policy whose nonce may be in the response's body.
func listRenewed(earlier []wire.Field, header http.Header, body []byte) []wire.Field {
	renewed := earlier
	for _, field := range earlier {
		if !isPolicy(field.Name) {
			continue
		}
		// A body that the handler has encoded cannot be searched.
		isEncoded := header.Get(contentEncoding) != wire.Find(earlier, contentEncoding)
		for _, nonce := range nonceInPolicy.FindAllStringSubmatch(field.Value, -1) {
			if isEncoded || containsNonce(body, nonce[1]) {
				renewed = slices.DeleteFunc(slices.Clone(renewed), func(other wire.Field) bool {
					return other.Name == field.Name
				})
			}
		}
	}
	return renewed
}

func isPolicy(name string) bool {
	return strings.EqualFold(name, "Content-Security-Policy") ||
		strings.EqualFold(name, "Content-Security-Policy-Report-Only")
}

func containsNonce(body []byte, nonce string) bool {
	isMissing := func(piece string) bool { return !bytes.Contains(body, []byte(piece)) }
	return !slices.ContainsFunc(lettersAndDigits.FindAllString(nonce, -1), isMissing)
}
