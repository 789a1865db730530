package idem

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"unicode/utf8"
)

// Version is the version of this module.
const Version = "0.15.0"

// Options changes the defaults of [ExactlyOnce] and [Finish]. Its zero value is ready to use.
type Options struct {
	Schema    string         // the name of Idem's schema; if empty, that of the middleware's store, or else "idem"
	TxOptions *sql.TxOptions // for the transactions that ExactlyOnce begins

	// Guard makes a commit fail if a handler of ExactlyOnce attempts one. With Guard, the
	// transaction takes its snapshot before the handler runs. So the handler cannot use SET
	// TRANSACTION, and must not rely on LOCK TABLE at an isolation level above read committed.
	Guard bool
}

const (
	claimHeader   = "Idempotency-Claim"
	defaultSchema = "idem"
)

// A host describes the gateway or the middleware that has passed a request to the handler.
type host struct {
	claim, rules string // as in the headers Idempotency-Claim and Idempotency-Rollback
	schema       string
	maxBody      int64 // the most bytes of an upload to read ahead

	// isOrdinary is true if Idem expects no record, as with the in-memory store. The database then
	// need not be PostgreSQL.
	isOrdinary bool

	// noteRecord, if set, is called with the body that the transaction commits.
	noteRecord func(body []byte)

	// chooseOutcome, if set, returns the outcome that the application chooses for a response, or
	// "".
	chooseOutcome func(held *heldResponse) string

	// isEarlier, if set, reports whether the record of a response can omit one of its header lines,
	// because outer middleware will set that line again for a replay.
	isEarlier func(header http.Header, body []byte, name, value string) bool
}

func describeGateway(r *http.Request) host {
	return host{claim: r.Header.Get(claimHeader), rules: r.Header.Get("Idempotency-Rollback"), schema: defaultSchema, maxBody: defaultMaxBody}
}

var schemaName = regexp.MustCompile(`^\w+$`)

// statement records a response. The WHERE clause skips the call if the claim is empty, because the
// SQL function finish() would only add its own warning.
const statement = `SELECT "%s".finish($1::text, $2::integer, $3::jsonb, $4::bytea) WHERE $1::text <> ''`

// Finish writes the response for r into Idem's store, within tx. Then commit tx, and only then send the
// response. If Finish returns an error, roll back.
//
// If r has no claim, nothing is recorded. Finish omits a Content-Encoding if body is clearly not
// encoded that way, so you can pass w.Header() even behind compression middleware.
func Finish(tx *sql.Tx, r *http.Request, status int, header http.Header, body []byte) (recorded bool, err error) {
	return Options{}.Finish(tx, r, status, header, body)
}

// Finish is like the function [Finish].
func (o Options) Finish(tx *sql.Tx, r *http.Request, status int, header http.Header, body []byte) (recorded bool, err error) {
	from, err := o.findHost(r)
	if err != nil {
		return false, err
	}
	if from.noteRecord != nil {
		from.noteRecord(body)
	}
	if from.isOrdinary {
		return false, nil
	}
	fields, err := from.encodeHeader(header, body)
	if err != nil {
		return false, err
	}
	if _, err := tx.ExecContext(r.Context(), fmt.Sprintf(statement, from.schema), from.claim, status, string(fields), body); err != nil {
		return false, fmt.Errorf("recording the response: %w", err)
	}
	if from.claim == "" {
		logFailure(r, "the request has no claim from Idem, so a retry would repeat its work: "+
			"check that the request has a key, and that Idem sends the header Idempotency-Claim (a dry run does not)")
	}
	return from.claim != "", nil
}

// confirm fails if the database finds that the request's claim is forged. This keeps a client from
// causing a rollback with a forged Idempotency-Rollback header.
func (o Options) confirm(tx *sql.Tx, r *http.Request) error {
	from, err := o.findHost(r)
	if err == nil && !from.isOrdinary {
		_, err = tx.ExecContext(r.Context(), fmt.Sprintf(`SELECT "%s".confirm($1::text) WHERE $1::text <> ''`, from.schema), from.claim)
	}
	return err
}

func (o Options) findHost(r *http.Request) (host, error) {
	from, err := findHost(r)
	if err != nil || o.Schema == "" {
		return from, err
	}
	if !schemaName.MatchString(o.Schema) {
		return host{}, fmt.Errorf("%q is not a schema name: use letters, digits and underscores", o.Schema)
	}
	from.schema = o.Schema
	return from, nil
}

func (h host) encodeHeader(header http.Header, body []byte) ([]byte, error) {
	fields := [][2]string{}
	for name, values := range header {
		for _, value := range values {
			if strings.EqualFold(name, contentEncoding) && lacksEncoding(body, value) {
				continue
			}
			if h.isEarlier != nil && h.isEarlier(header, body, name, value) {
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
