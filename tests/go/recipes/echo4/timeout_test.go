package recipe

import (
	"crypto/rand"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/labstack/echo/v4"
	"github.com/labstack/echo/v4/middleware"

	"idem.invalid/middleware/idem"
	"idem.invalid/middleware/idem/idemecho4"
	"idem.invalid/tests/recipes/checks"
)

// This is a known issue, which docs/reference/known-issues.md lists.
func TestTheDeprecatedTimeoutTurnsAnErrorInto200(t *testing.T) {
	guard := idemecho4.Wrap(checks.Open(t, userID).With(idem.Required(false)).Guard, nil)
	//lint:ignore SA1019 The deprecated middleware is the subject.
	deprecated := middleware.TimeoutWithConfig(middleware.TimeoutConfig{Timeout: time.Minute})
	for name, each := range map[string]struct {
		chain  []echo.MiddlewareFunc
		status int
	}{
		"without Idem":   {[]echo.MiddlewareFunc{deprecated, login}, 402},
		"the fault":      {[]echo.MiddlewareFunc{deprecated, login, guard}, 200},
		"the way around": {[]echo.MiddlewareFunc{login, guard, middleware.ContextTimeout(time.Minute)}, 402},
	} {
		e := echo.New()
		e.Use(each.chain...)
		e.POST("/", func(echo.Context) error { return echo.NewHTTPError(402, "declined") })
		for _, header := range []http.Header{{"X-User": {"alice"}}, {"X-User": {"alice"}, "Idempotency-Key": {rand.Text()}}} {
			request, response := httptest.NewRequest("POST", "/", nil), httptest.NewRecorder()
			request.Header = header
			if e.ServeHTTP(response, request); response.Code != each.status {
				t.Errorf("%s, %v: %d", name, header, response.Code)
			}
		}
	}
}
