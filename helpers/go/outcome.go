package idem

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

const outcomeHeader = "Idempotency-Outcome"

var locationParts = regexp.MustCompile(`^(?:(?i:https?:)?//([^/:?#]*)[^/?#]*|/)([^?#]*)\??([^#]*)`)

// An answer is a response that is being checked against the route's rollback rules.
type answer struct {
	*heldResponse
	request  *http.Request
	document any // the body as JSON, once parsed is set
	parsed   bool

	leadsToLogin bool
}

// findRollback returns the outcome if a response below 500 must be rolled back, and otherwise "". It
// checks the handler's Idempotency-Outcome first, and then the route's rules, which src/http/rollback.h
// describes. If the response redirects to a login page, the outcome applies only if the transaction has
// written nothing.
func (h host) findRollback(r *http.Request, held *heldResponse) (outcome string, leadsToLogin bool) {
	judged := answer{heldResponse: held, request: r}
	outcome = strings.ToLower(strings.TrimSpace(held.header.Get(outcomeHeader)))
	if outcome == "" && h.claim != "" && h.chooseOutcome != nil {
		outcome = h.chooseOutcome(held)
	}
	isCommitted := outcome == "executed" || (outcome == "unknown" && held.status < http.StatusMultipleChoices)
	if !isCommitted && !isRolledBack(outcome) {
		outcome = judged.judge(h)
	}
	if !isRolledBack(outcome) {
		return "", false
	}
	return outcome, judged.leadsToLogin
}

func isRolledBack(outcome string) bool {
	return outcome == "not-executed" || outcome == "refused"
}

// judge returns the outcome of the first rule that matches. An unknown condition ends the search.
func (a *answer) judge(from host) string {
	claim, rules := from.claim, strings.Split(from.rules, ",")
	// An older gateway passes on a client's Idempotency-Rollback header. So trust the rules only if
	// they begin with the claim's hash, which no client can know.
	if claim == "" || rules[0] != fmt.Sprintf("%x", sha256.Sum256([]byte(claim))) {
		return ""
	}
	for _, rule := range rules[1:] {
		words := strings.Split(strings.TrimSpace(rule), " ")
		matches, known := true, true
		for i := 1; matches && i < len(words); i++ {
			matches, known = a.holds(words[i])
		}
		if !known {
			return ""
		}
		if matches {
			return words[0]
		}
	}
	return ""
}

func (a *answer) holds(condition string) (holds, known bool) {
	words := strings.Split(condition, ":")
	for i, word := range words {
		var err error
		if words[i], err = url.PathUnescape(word); err != nil {
			return false, false
		}
	}
	switch name, arguments := words[0], words[1:]; {
	case name == "status" && len(arguments) == 2:
		// The status and both bounds have three digits, so they compare as strings.
		status := strconv.Itoa(a.status)
		return arguments[0] <= status && status <= arguments[1], true
	case name == "login" && len(arguments) == 3:
		a.leadsToLogin = a.leadsTo(arguments[0], arguments[1], arguments[2])
		return a.leadsToLogin, true
	case name == "text" && len(arguments) == 1:
		return string(bytes.Trim(a.body, " \t\r\n")) == arguments[0], true
	case name == "equals" && len(arguments) > 0:
		value, found := a.find(arguments[1:])
		if value == nil {
			value = "null"
		}
		return found && !isContainer(value) && fmt.Sprint(value) == arguments[0], true
	case name == "present":
		value, _ := a.find(arguments)
		return value != nil, true
	case name == "absent":
		_, found := a.find(arguments)
		return !found && isContainer(a.document), true
	case name == "truthy":
		value, _ := a.find(arguments)
		return isTruthy(value), true
	case name == "string":
		value, _ := a.find(arguments)
		text, _ := value.(string)
		return text != "", true
	}
	return false, false
}

func (a *answer) leadsTo(host, path, parameter string) bool {
	location := locationParts.FindStringSubmatch(a.header.Get("Location"))
	if location == nil {
		return false
	}
	target := location[1]
	if own, _, _ := strings.Cut(a.request.Host, ":"); strings.EqualFold(target, own) {
		target = ""
	}
	return strings.EqualFold(target, host) && strings.Trim(location[2], "/") == path && strings.Contains("&"+location[3], "&"+parameter)
}

// find returns a member of a body that is a JSON object or array.
func (a *answer) find(names []string) (value any, found bool) {
	if !a.parsed {
		a.parsed = true
		decoder := json.NewDecoder(bytes.NewReader(a.body))
		decoder.UseNumber()
		if !json.Valid(a.body) || decoder.Decode(&a.document) != nil || !isContainer(a.document) {
			a.document = nil
		}
	}
	value, found = a.document, a.document != nil
	for _, name := range names {
		parent := value
		value, found = nil, false
		if object, ok := parent.(map[string]any); ok {
			value, found = object[name]
		} else if array, ok := parent.([]any); ok {
			if index, err := strconv.Atoi(name); err == nil && index >= 0 && index < len(array) && strconv.Itoa(index) == name {
				value, found = array[index], true
			}
		}
	}
	return value, found
}

func isContainer(value any) bool {
	switch value.(type) {
	case map[string]any, []any:
		return true
	}
	return false
}

func isTruthy(value any) bool {
	if number, ok := value.(json.Number); ok {
		float, _ := number.Float64() // A number that is out of range gives an infinity.
		return float != 0
	}
	return isContainer(value) || (value != nil && value != false && value != "")
}
