package idem

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"idem.invalid/middleware/idem/internal/driver"
	"idem.invalid/middleware/idem/internal/wire"
)

// The gateway has the same limits, but it only warns about a token shorter than adminTokenMin.
const (
	adminTokenMin = 16
	adminTokenMax = 4096
	adminBodyMax  = 2 << 20
	adminWhoMax   = 128
	adminWhyMax   = 512
)

// The handler can be mounted below any path.
var adminPath = regexp.MustCompile(`(?:^|/)(keys(?:/lookup|/[[:xdigit:]]+)?)$`)

// Admin returns a handler with the admin API, which lists keys and resolves their doubts.
// docs/operate/doubts.md describes it.
//
//	private.Handle("/idem/", i.Admin(os.Getenv("IDEM_ADMIN_TOKEN")))
//
// Each request needs "Authorization: Bearer TOKEN". That token can read every caller's responses,
// and have any request executed again, so serve the handler on a private address. Admin panics
// unless the token is one word of at least 16 ASCII characters.
func (i *Idem) Admin(token string) http.Handler {
	token = strings.TrimSpace(token) // A token from a file ends with a line break.
	isInvisible := func(c rune) bool { return c <= ' ' || c > '~' }
	hasWrongSize := len(token) < adminTokenMin || len(token) > adminTokenMax
	if hasWrongSize || strings.ContainsFunc(token, isInvisible) ||
		strings.ContainsAny(token[:1], `"'`) {
		panic(fmt.Sprintf(`idem: the token of Admin must be one word of %d to %d ASCII `+
			`characters, without quotes or "Bearer". `+
			"Make one with: openssl rand -hex 32", adminTokenMin, adminTokenMax))
	}
	return &admin{store: i.store, route: i.requests, tokenHash: sha256.Sum256([]byte(token))}
}

type admin struct {
	store     *store
	route     *route
	tokenHash [sha256.Size]byte
}

// An adminProblem is an error in the form of the admin API.
type adminProblem struct {
	Status int    `json:"status"`
	Code   string `json:"code"`
	Detail string `json:"detail"`
}

func invalidForAdmin(detail string) *adminProblem {
	return &adminProblem{http.StatusBadRequest, "invalid", detail}
}

func (a *admin) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if problem := a.serve(w, r); problem != nil {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(problem.Status)
		_ = json.NewEncoder(w).Encode(problem) // The client may have left.
	}
}

func (a *admin) serve(w http.ResponseWriter, r *http.Request) *adminProblem {
	if !a.hasToken(r) {
		w.Header().Set("WWW-Authenticate", "Bearer")
		detail := `The admin token is missing or wrong. Send it as "Authorization: Bearer TOKEN".`
		return &adminProblem{http.StatusUnauthorized, "unauthorized", detail}
	}
	request, problem := a.read(r)
	if problem != nil {
		return problem
	}
	channel := a.store.enter(r.Context())
	if channel == nil {
		const detail = "Idem is closed. Nothing was changed."
		return &adminProblem{http.StatusServiceUnavailable, codeUnavailable, detail}
	}
	defer a.store.leave()

	// An admin request takes little time, so it is not canceled if the client leaves.
	reply := channel.Administer(a.route.Route, request)
	if reply.Kind != wire.ReplyReplace {
		a.audit(r, request.Path, http.StatusGatewayTimeout)
		const detail = "Idem has stopped. A change may have taken effect."
		return &adminProblem{http.StatusGatewayTimeout, "unconfirmed", detail}
	}
	a.audit(r, request.Path, reply.Status)
	a.send(w, request.Path, reply)
	return nil
}

// hasToken compares hashes instead of tokens, so that timing does not reveal the token's length.
func (a *admin) hasToken(r *http.Request) bool {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return false
	}
	hash := sha256.Sum256([]byte(strings.TrimSpace(token)))
	if hmac.Equal(hash[:], a.tokenHash[:]) {
		return true
	}
	message := "a request to the admin API has a wrong token"
	if !a.store.warnings.isRepeat(message) {
		a.route.logger.write(message)
	}
	return false
}

func (a *admin) read(r *http.Request) (*driver.AdminRequest, *adminProblem) {
	path := adminPath.FindStringSubmatch(r.URL.Path)
	if path == nil {
		const detail = "The routes are keys, keys/lookup and keys/ID."
		return nil, &adminProblem{http.StatusNotFound, "not-found", detail}
	}
	query, ok := a.openCursor(r.URL.RawQuery)
	if !ok {
		return nil, invalidForAdmin(`The cursor must be the member "next" of a page. Start again without one.`)
	}
	if len(readRemark(r, "Who")) > adminWhoMax || len(readRemark(r, "Why")) > adminWhyMax {
		const limits = "Idempotency-Who takes %d bytes, and Idempotency-Why %d."
		return nil, invalidForAdmin(fmt.Sprintf(limits, adminWhoMax, adminWhyMax))
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, adminBodyMax+1))
	if len(body) > adminBodyMax {
		return nil, &adminProblem{http.StatusRequestEntityTooLarge, "invalid", "The body exceeds 2 MB."}
	} else if err != nil {
		return nil, invalidForAdmin("The body cannot be read.")
	}
	return &driver.AdminRequest{
		Method:  r.Method,
		Path:    path[1],
		Query:   query,
		IfMatch: r.Header.Get("If-Match"),
		Body:    body,
	}, nil
}

func readRemark(r *http.Request, name string) string {
	remark := r.Header.Get("Idempotency-" + name)
	if decoded, err := url.PathUnescape(remark); err == nil {
		return decoded
	}
	return remark
}

// audit logs a change, even one that the store has not confirmed.
func (a *admin) audit(r *http.Request, path string, status int) {
	deed := map[string]string{
		http.MethodPut:    "given a response",
		http.MethodDelete: "released",
	}[r.Method]
	switch {
	case deed != "" && status < http.StatusMultipleChoices:
		deed = "was " + deed
	case deed != "" && status == http.StatusGatewayTimeout:
		deed = "may have been " + deed
	default:
		return
	}
	a.route.logger.writeNow(r.Context(), slog.LevelWarn, "a key "+deed+" through the admin API",
		"id", strings.TrimPrefix(path, "keys/"), "peer", r.RemoteAddr,
		"who", readRemark(r, "Who"), "why", readRemark(r, "Why"))
}

func (a *admin) send(w http.ResponseWriter, path string, reply *driver.Reply) {
	if reply.Status == http.StatusNoContent {
		w.WriteHeader(reply.Status)
		return
	}
	body, kind := string(reply.Body), "application/problem+json"
	var found struct{ ETag, Next string }
	if reply.Status == http.StatusOK && json.Unmarshal(reply.Body, &found) == nil {
		kind = "application/json"
	}
	if found.ETag != "" {
		w.Header().Set("ETag", found.ETag)
	}
	if found.Next != "" {
		body = strings.Replace(body, `"next":"`+found.Next, `"next":"`+a.signCursor(found.Next), 1)
	}
	if reply.Status == http.StatusMethodNotAllowed {
		w.Header().Set("Allow", listAdminMethods(path))
	}
	w.Header().Set("Content-Type", kind)
	w.WriteHeader(reply.Status)
	_, _ = io.WriteString(w, body+"\n") // The client may have left.
}

func listAdminMethods(path string) string {
	switch path {
	case "keys":
		return "GET, HEAD"
	case "keys/lookup":
		return "POST"
	}
	return "GET, HEAD, PUT, DELETE"
}

// ---- cursors, which the engine trusts ----

func (a *admin) signCursor(cursor string) string {
	signature := hmac.New(sha256.New, a.tokenHash[:])
	signature.Write([]byte(cursor))
	return cursor + "." + hex.EncodeToString(signature.Sum(nil))
}

// openCursor removes the signature from the query's cursor. It returns false if the signature is wrong.
func (a *admin) openCursor(query string) (string, bool) {
	parameters := strings.Split(query, "&")
	for n, parameter := range parameters {
		name, signed, _ := strings.Cut(parameter, "=")
		if name != "cursor" || signed == "" {
			continue
		}
		cursor, _, _ := strings.Cut(signed, ".")
		if !hmac.Equal([]byte(signed), []byte(a.signCursor(cursor))) {
			return "", false
		}
		parameters[n] = "cursor=" + cursor
	}
	return strings.Join(parameters, "&"), true
}
