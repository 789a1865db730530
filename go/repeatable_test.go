package idem_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"idem.invalid/middleware/idem"
)

func TestARepeatableJobRunsAgainWithTheSameInputOnly(t *testing.T) {
	plain, _ := open(t, "memory:")
	i, job := plain.With(idem.Repeatable()), newJob()
	other := job
	other.Input = 1
	expect(t, run(t, i, job, "", io.EOF), "error: EOF")
	expect(t, run(t, i, other, "other", nil), "key-reused")
	_, err := idem.Once(t.Context(), plain, job, returning("", nil))
	expect(t, strings.Contains(fmt.Sprint(err), "use the option Repeatable"), true)
	expect(t, list(run(t, i, job, "second", nil), run(t, i, job, "third", nil)), list("second", "second"))
}

func TestARepeatableRouteRunsAgainAfterAPanic(t *testing.T) {
	s := start(t, setup{with: []idem.Option{idem.Repeatable()}}, func(s *service, w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Fail") != "" {
			panic("a bug")
		}
		created(s, w, r)
	})
	s.post("X-Fail", "yes")
	expect(t, list(s.post(), s.post()), list("201", "201 replayed"))
}

func TestOpenRefusesRepeatable(t *testing.T) {
	for _, option := range []idem.Option{idem.Repeatable(), idem.Set("repeatable", "on")} {
		_, err := idem.Open("memory:", option)
		expect(t, strings.Contains(fmt.Sprint(err), "pass the option to With"), true)
	}
}
