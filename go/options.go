package idem

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"idem.invalid/middleware/idem/internal/wire"
)

// An Option is given to [Open] or [Idem.With]. The type [Options] is only for [ExactlyOnce].
type Option func(*layer) error

// User names the caller of a request by the id that your login has checked. Each caller has its own
// keys, so nobody gets another's response. Put the guard after the login.
//
// id returns "" for a guest, whose request gets 400. Do not return a token, which can change before
// a retry. If an id is unique only within a tenant, give a function for each part, as in
// User(tenantID, userID).
func User(id func(*http.Request) string, more ...func(*http.Request) string) Option {
	return makeCaller(id, more, true).asCurrent
}

// Scope is like [User], for a name that no login has checked, such as an API key in a header. Each name
// has its own keys, even if one caller sends several names. The contract "double-submit" guards such a
// caller's request only if it has a key.
func Scope(name func(*http.Request) string, more ...func(*http.Request) string) Option {
	return makeCaller(name, more, false).asCurrent
}

// FormerUser takes the functions that [User] had before you changed your callers' ids. Without it,
// the retry of an earlier request misses its response and runs again. Remove it once the [TTL] has
// passed.
//
// Give the new ids a prefix, as in "account:7", unless no new id can equal another user's old id.
// Otherwise one user can get the other's response.
func FormerUser(id func(*http.Request) string, more ...func(*http.Request) string) Option {
	return makeCaller(id, more, true).asFormer
}

// FormerScope is like [FormerUser], for the functions that [Scope] had.
func FormerScope(name func(*http.Request) string, more ...func(*http.Request) string) Option {
	return makeCaller(name, more, false).asFormer
}

// A caller has the functions that name the sender of a request.
type caller struct {
	parts      []func(*http.Request) string
	isVerified bool
}

func makeCaller(
	first func(*http.Request) string, more []func(*http.Request) string, isVerified bool,
) *caller {
	return &caller{append([]func(*http.Request) string{first}, more...), isVerified}
}

func (c *caller) asCurrent(l *layer) error {
	if err := c.check("User or Scope", l.caller); err != nil {
		return err
	}
	l.caller = c
	return l.add("scope", "on")
}

func (c *caller) asFormer(l *layer) error {
	if err := c.check("FormerUser or FormerScope", l.formerCaller); err != nil {
		return err
	}
	l.formerCaller = c
	return l.add("former_scope", "on")
}

func (c *caller) check(options string, earlier *caller) error {
	if earlier != nil {
		return fmt.Errorf("give only one option %s: for a name of several parts, "+
			"pass several functions, as in User(tenantID, userID)", options)
	}
	isNil := func(part func(*http.Request) string) bool { return part == nil }
	if slices.ContainsFunc(c.parts, isNil) {
		return fmt.Errorf("the function of %s is nil", options)
	}
	return nil
}

// Key takes the key from a function, instead of the header Idempotency-Key. The function returns ""
// if the request has no key. It may read the body, which the handler still gets whole.
func Key(find func(*http.Request) string) Option {
	return func(l *layer) error {
		if find == nil {
			return errors.New("the function of Key is nil")
		}
		l.key = find
		return l.add("computed_key", "on")
	}
}

// Required says whether a POST or a PATCH without a key gets 400, which is the default. If live
// clients send no keys yet, give Required(false), and their requests pass unguarded.
func Required(isRequired bool) Option {
	if isRequired {
		return Set("required", "on")
	}
	return Set("required", "off")
}

// Contract applies a preset that recognizes duplicates without a key.
//
// "stripe-webhooks", "github-webhooks" and the like run each event once. They need no [User]. Check
// the sender's signature before the guard, or answer a wrong signature with 400 before any work.
//
// "checkout" runs one request at a time for each cart, and gives a second click the first one's
// response. It needs [Key], which returns the cart's id, and [NoteArrival] or [Sessions].
//
// "double-submit" treats equal requests from one [User] within a [Window] as one, even if both were
// intended. A guest's form needs a key. Put that guard after your login, and give the middleware that
// saves your sessions to [Sessions].
func Contract(name string) Option { return Set("contract", name) }

// Transaction is the option for a handler that uses [ExactlyOnce] or [Finish]. In new code, use
// [Idem.GuardTx], which replaces Transaction, ExactlyOnce and Finish.
//
// With this option, the retry runs after an error or a crash. A handler that uses neither ExactlyOnce
// nor Finish can then do its work twice, so only [Idem.With] accepts the option. The store must be the
// PostgreSQL database of the work, or memory: in tests.
func Transaction() Option {
	return func(l *layer) error {
		l.hasTransaction = true
		return nil
	}
}

// Repeatable says that running the work again is better than leaving it unfinished. After a 5xx, a
// job's error, a panic or a crash, the next retry runs. A retry with a different body or input is still
// refused.
//
// Each effect of the work must be safe to repeat, like a call to another API that has its own
// idempotency key. So only [Idem.With] accepts this option. It applies to all routes and jobs of the
// Idem that With returns.
func Repeatable() Option { return Set("repeatable", "on") }

// Ask sets a function that Idem calls when the retry of a request finds its key in doubt. The function
// gets that retry, and checks in your data whether the earlier attempt did its work:
//
//   - If so, return the 2xx response that all retries should get. To give them another status, put it
//     in that response's header Idempotency-Status.
//   - If the attempt had no effect and can have none later, return [ErrNotExecuted]. The retry
//     then runs.
//   - If you cannot tell, return nil or another error. The key stays in doubt, and the next retry
//     asks again.
//
// The request's context ends after [Timeout]. Only [Idem.With] takes this option, because each
// route needs its own lookup.
func Ask(ask func(*http.Request, Attempt) (*Response, error)) Option {
	return func(l *layer) error {
		if ask == nil {
			return errors.New("the function of Ask is nil")
		}
		l.ask = ask
		return l.add("ask", "on")
	}
}

// AskJob is like [Ask], for [Once]. If the work was done, return its result, which must not be nil.
func AskJob(ask func(context.Context, Job, Attempt) (any, error)) Option {
	return func(l *layer) error {
		if ask == nil {
			return errors.New("the function of AskJob is nil")
		}
		l.askJob = ask
		return nil
	}
}

// Outcome sets a function that decides the outcome of each complete response from a handler or from
// [Ask]. The function returns "executed" to replay the response, "not-executed" to let the retry run,
// "refused", "unknown", or "" to let the status decide. docs/reference/outcomes.md explains these
// words. Any other word, or a panic, leaves the key in doubt. The response's Body is nil if it exceeds
// [MaxResponse].
func Outcome(choose func(Response) string) Option {
	return func(l *layer) error {
		if choose == nil {
			return errors.New("the function of Outcome is nil")
		}
		l.outcome = choose
		return l.add("outcome", "on")
	}
}

// Answers sets a function that can change the status, the header and the body of Idem's own errors,
// such as "key-reused". A function given to [Open] runs before one given to [Idem.With]. If the
// function panics, Idem sends its usual answer.
func Answers(change func(problem *Error, answer *Response)) Option {
	return func(l *layer) error {
		if change == nil || l.answers != nil {
			return errors.New("give Answers once, with a function that is not nil")
		}
		l.answers = change
		return l.add("answers", "on")
	}
}

// TTL sets how long a response or a job's result is kept. After that time, the same key runs again. If
// the ttl is a day or more, an unresolved doubt lasts seven days, or its ttl if that is longer.
//
// The default for requests is 24 hours. Jobs have no default: choose a longer time than their queue or
// sender can redeliver.
func TTL(d time.Duration) Option { return setTime("ttl", d) }

// Lease sets how long the keys of a dead process stay in progress. The default is a minute. A live
// process renews its leases, so this does not limit the time of a handler.
func Lease(d time.Duration) Option { return setTime("lease", d) }

// Wait sets how long a duplicate waits for the first result, before it is refused with in-progress.
// The default is 20 seconds.
func Wait(d time.Duration) Option { return setTime("wait", d) }

// Timeout sets how long a handler may write nothing before its client gets 504. The default is a
// minute. The handler keeps running, and its response is still recorded if it comes within ten more
// minutes. After those ten minutes, the handler's context is canceled.
//
// Over HTTP/2, the client gets the 504 in time, but the HTTP/2 stream stays open until the handler
// returns. The 504 is written from another goroutine, so a handler that can time out must use only the
// writer that the guard gives it. gin-contrib/sessions breaks this rule, because it saves a session
// through an outer writer.
//
// A job takes this option only from [Idem.With], not from [Open]. The job's context is canceled when
// the time is up. The default for jobs is a day.
func Timeout(d time.Duration) Option { return setTime("timeout", d) }

// Window sets for how long after a response an equal request is its duplicate, with the contract
// "checkout" or "double-submit". By default, that is two seconds for a checkout. With "double-submit",
// it is five seconds for a [User], and half a second for anybody else.
func Window(d time.Duration) Option { return setTime("window", d) }

func setTime(name string, d time.Duration) Option {
	if d != 0 && d.Abs() < time.Millisecond {
		return func(*layer) error {
			return fmt.Errorf("the option %s is %v: give it a unit, as in %d*time.Second", name, d, d)
		}
	}
	return Set(name, strconv.FormatInt(d.Milliseconds(), 10)+"ms")
}

// MaxBody limits the bytes of a request's body, which Idem reads before the handler runs. A larger body gets 413.
// The default is 16 MB.
func MaxBody(bytes int64) Option { return Set("max_body", strconv.FormatInt(bytes, 10)) }

// MaxResponse limits the bytes of a response or result that is recorded. A larger one reaches only
// the first caller, and retries are refused with response-not-kept. The default is 1 MB.
func MaxResponse(bytes int64) Option { return Set("max_response", strconv.FormatInt(bytes, 10)) }

// Logger sends Idem's warnings to the given logger instead of [slog.Default]. Each warning has the
// attribute "code", which docs/reference/warnings.md explains.
func Logger(logger *slog.Logger) Option {
	return func(l *layer) error {
		l.logger = logger
		return nil
	}
}

// OnResult adds a hook that Idem calls once for each job, and for each request with a guarded method,
// even without a key. The hook runs in the caller's goroutine and context, just before the guard or
// [Once] returns, so keep it quick. A panic in it is logged, and changes no response. Only [Open]
// accepts this option, which you may give several times.
func OnResult(hook func(context.Context, Result)) Option {
	return func(l *layer) error {
		if hook == nil {
			return errors.New("the function of OnResult is nil")
		}
		l.hooks = append(l.hooks, hook)
		return nil
	}
}

// functionSettings lists settings that the engine knows, but Set refuses, because they stand for
// functions. Each name maps to the option to use instead, or to "" if Go has none.
var functionSettings = map[string]string{
	"scope": "User or Scope", "computed_key": "Key", "key": "Key", "transaction": "Transaction",
	"answers":      "Answers",
	"ask":          "Ask",
	"former_scope": "FormerUser or FormerScope",
	"outcome":      "Outcome",
	"fingerprint":  "", "label": "", "sources": "",
}

// Set changes a setting by its name, for settings that have no option function of their own.
// docs/packages/options.md lists these settings. For example:
//
//	idem.Set("fingerprint-body", "raw")    // A retry must repeat even JSON byte for byte.
//	idem.Set("ignore", "/sent_at")         // A retry may change this member of its body.
//	idem.Set("store-error", "pass")        // Requests run unguarded while the store is down.
//	idem.Set("hide-headers", "X-A X-B")    // Only the first client gets these headers.
func Set(name, value string) Option {
	return func(l *layer) error {
		setting := strings.ReplaceAll(name, "-", "_")
		switch replacement, isFunction := functionSettings[setting]; {
		case replacement != "":
			return fmt.Errorf("there is no setting %q: use the option %s", name, replacement)
		case isFunction:
			return fmt.Errorf("there is no setting %q in Go", name)
		}
		return l.add(setting, value)
	}
}

// A layer holds the options that were given to one call of Open or With. If several layers set the same
// option, the engine decides which value applies.
type layer struct {
	hooks                []func(context.Context, Result)
	settings             []wire.Field
	caller, formerCaller *caller
	ask                  func(*http.Request, Attempt) (*Response, error)
	askJob               func(context.Context, Job, Attempt) (any, error)
	outcome              func(Response) string
	answers              func(*Error, *Response)
	key                  func(*http.Request) string
	hasTransaction       bool
	logger               *slog.Logger
}

func makeLayer(options []Option) (*layer, error) {
	l := &layer{}
	for _, apply := range options {
		if apply == nil {
			return nil, errors.New("an option is nil")
		}
		if err := apply(l); err != nil {
			return nil, err
		}
	}
	return l, nil
}

func (l *layer) add(name, value string) error {
	l.settings = append(l.settings, wire.Field{Name: name, Value: value})
	return nil
}
