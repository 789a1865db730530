// Package idem records an HTTP response for Idem in the PostgreSQL transaction of the work.
package idem

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"regexp"
	"strings"
	"unicode/utf8"
)

// Version is the version of this module.
const Version = "0.6.0"

// Options changes the defaults. Its zero value is ready to use.
type Options struct {
	Schema    string         // the name of Idem's schema; "idem" if empty
	TxOptions *sql.TxOptions // for the transactions that ExactlyOnce begins

	// Guard makes a commit in a handler of ExactlyOnce fail. It takes the transaction's snapshot before the handler runs, so the
	// handler cannot use SET TRANSACTION, and above read committed it must not rely on LOCK TABLE.
	Guard bool
}

const claimHeader = "Idempotency-Claim"

var schemaName = regexp.MustCompile(`^\w+$`)

// In version 2 of the schema, finish() has no result and refuses an empty claim.
const statement = `SELECT "%s".finish($1::text, $2::integer, $3::jsonb, $4::bytea) WHERE $1::text <> ''`

// Finish records the response to r in tx. Commit next, and answer after that. After an error, roll back.
// If r has no claim, nothing is recorded. A Content-Encoding that body visibly lacks is left out, so header may be w.Header()
// behind compressing middleware.
func Finish(tx *sql.Tx, r *http.Request, status int, header http.Header, body []byte) (recorded bool, err error) {
	return Options{}.Finish(tx, r, status, header, body)
}

// Finish is like the function [Finish].
func (o Options) Finish(tx *sql.Tx, r *http.Request, status int, header http.Header, body []byte) (recorded bool, err error) {
	schema, err := o.schema()
	if err != nil {
		return false, err
	}
	fields, err := encodeHeader(header, body)
	if err != nil {
		return false, err
	}
	claim := r.Header.Get(claimHeader)
	if _, err := tx.ExecContext(r.Context(), fmt.Sprintf(statement, schema), claim, status, string(fields), body); err != nil {
		return false, fmt.Errorf("recording the response: %w", err)
	}
	if claim == "" {
		log.Print("idem: the request has no claim, so a retry would repeat its work")
	}
	return claim != "", nil
}

// confirm fails for a forged claim, whose rules must not roll work back.
func (o Options) confirm(tx *sql.Tx, r *http.Request) error {
	schema, err := o.schema()
	if err == nil {
		_, err = tx.ExecContext(r.Context(), fmt.Sprintf(`SELECT "%s".confirm($1::text) WHERE $1::text <> ''`, schema), r.Header.Get(claimHeader))
	}
	return err
}

func (o Options) schema() (string, error) {
	if o.Schema == "" {
		return "idem", nil
	}
	if !schemaName.MatchString(o.Schema) {
		return "", fmt.Errorf("%q is not a schema name: use letters, digits and underscores", o.Schema)
	}
	return o.Schema, nil
}

func encodeHeader(header http.Header, body []byte) ([]byte, error) {
	fields := [][2]string{}
	for name, values := range header {
		for _, value := range values {
			if strings.EqualFold(name, contentEncoding) && lacksEncoding(body, value) {
				continue
			}
			if !utf8.ValidString(value) { // json.Marshal would replace its bytes.
				return nil, fmt.Errorf("the header field %q is not in UTF-8", name)
			}
			fields = append(fields, [2]string{name, value})
		}
	}
	return json.Marshal(fields)
}
