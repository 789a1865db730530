package idem_test

import (
	"context"
	"database/sql"
	"errors"
	"net/http"
	"strings"
	"testing"

	"idem.invalid/middleware/idem"
)

func TestTheRecipeForAsk(t *testing.T) {
	findReceipt := func(_ context.Context, _, key string) ([]byte, error) {
		return []byte("{}"), map[string]error{"absent": sql.ErrNoRows, "down": sql.ErrConnDone}[key]
	}
	ask := idem.Ask(func(r *http.Request, _ idem.Attempt) (*idem.Response, error) {
		// Trim the key in the handler too.
		key := strings.Trim(r.Header.Get("Idempotency-Key"), `"`)
		receipt, err := findReceipt(r.Context(), userID(r), key)
		if errors.Is(err, sql.ErrNoRows) {
			return nil, idem.ErrNotExecuted // The retry runs.
		} else if err != nil {
			return nil, err // The key stays in doubt.
		}
		header := http.Header{"Content-Type": {"application/json"}}
		return &idem.Response{Status: 201, Header: header, Body: receipt}, nil
	})
	s := start(t, setup{with: []idem.Option{ask}}, func(_ *service, w http.ResponseWriter, _ *http.Request) { w.WriteHeader(502) })
	for key, retry := range map[string]string{"found": "201 replayed", "absent": "502", "down": doubt} {
		s.key = key
		expect(t, list(s.post(), s.post("Idempotency-Key", `"`+key+`"`)), list(502, retry))
	}
}
