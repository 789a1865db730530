package idem

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"runtime/debug"

	"idem.invalid/middleware/idem/internal/driver"
)

// A Response is a whole HTTP response, for the functions of [Ask], [Outcome] and [Answers].
type Response struct {
	Status int
	Header http.Header
	Body   []byte
}

func (r *Response) checkStatus() error {
	if r.Status < 200 || r.Status > 599 {
		return fmt.Errorf("the Status is %d, but must be from 200 to 599", r.Status)
	}
	return nil
}

// callSafely turns the panic of an option's function into an error.
func callSafely(call func() error) (err error) {
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("panic: %v\n%s", reason, debug.Stack())
		}
	}()
	return call()
}

// chooseOutcome calls the function of the option Outcome, and returns its result. The result "" lets
// the status decide.
func (r *route) chooseOutcome(response Response) (outcome string) {
	if r.outcome == nil {
		return ""
	}
	err := callSafely(func() error {
		copied := Response{response.Status, response.Header.Clone(), bytes.Clone(response.Body)}
		switch outcome = r.outcome(copied); outcome {
		case "", "executed", "refused", "not-executed", "unknown":
			return nil
		}
		return fmt.Errorf(`it has returned %q instead of "", "executed", "refused", "not-executed" or "unknown"`, outcome)
	})
	if err != nil {
		r.logger.warnByRow("OUTCOME_THREW", "", err)
		return "unknown"
	}
	return outcome
}

// changeAnswer applies the option Answers to one of Idem's own errors. It returns any other reply
// as it is. The functions always get the error as JSON, and a browser keeps its page unless they
// change that body or its type.
func (r *route) changeAnswer(reply *driver.Reply) *driver.Reply {
	if len(r.answers) == 0 || reply.Code == "" {
		return reply
	}
	const problemType = "application/problem+json"
	answer := Response{Status: reply.Status, Header: http.Header{}}
	mergeFields(answer.Header, reply.Fields)
	problem, usualType := reply.Body, answer.Header.Get("Content-Type")
	isPage := len(reply.Problem) > 0
	if isPage {
		problem = reply.Problem
		answer.Header.Set("Content-Type", problemType)
	}
	answer.Body = bytes.Clone(problem)
	err := callSafely(func() (err error) {
		var document map[string]any
		if err = json.Unmarshal(problem, &document); err != nil {
			return err
		}
		detail, _ := document["detail"].(string)
		for _, change := range r.answers {
			change(&Error{Code: reply.Code, Detail: detail, ID: reply.ID}, &answer)
		}
		if isPage && bytes.Equal(answer.Body, problem) && answer.Header.Get("Content-Type") == problemType {
			answer.Body = reply.Body
			answer.Header.Set("Content-Type", usualType)
		} else if answer.Status != reply.Status && bytes.Equal(answer.Body, problem) {
			document["status"] = answer.Status
			if answer.Body, err = json.Marshal(document); err != nil {
				return err
			}
		}
		return answer.checkStatus()
	})
	if err != nil {
		r.logger.warnByRow("ANSWER_FAILED", reply.Code, err)
		return reply
	}
	fields := listResponseFields(answer.Header)
	return &driver.Reply{Status: answer.Status, Fields: fields, Body: answer.Body}
}
