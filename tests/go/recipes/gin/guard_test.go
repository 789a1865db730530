package recipe

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"idem.invalid/middleware/idem"
	"idem.invalid/middleware/idem/idemgin"
	"idem.invalid/tests/recipes/checks"
)

var userID = idemgin.From(func(c *gin.Context) string { return c.GetString("user") })

func TestTheRecipe(t *testing.T) {
	i := checks.Open(t, userID)
	checks.Run(t, func(gate <-chan bool) http.Handler {
		router := gin.New()
		router.Use(func(c *gin.Context) { // Gin itself answers an unguarded error with 200.
			if c.Next(); len(c.Errors) > 0 && c.Request.Method == "PUT" {
				c.Status(500)
			}
		})
		router.Use(gin.RecoveryWithWriter(io.Discard), func(c *gin.Context) { c.Set("user", c.GetHeader("X-User")) }, idemgin.Wrap(i.Guard, nil))
		router.POST("/created", func(c *gin.Context) { c.JSON(201, gin.H{"id": rand.Text()}) })
		router.POST("/empty", func(c *gin.Context) { c.Status(202) })
		router.POST("/refused", func(c *gin.Context) { c.AbortWithStatusJSON(402, gin.H{"id": rand.Text()}) })
		router.Any("/error", func(c *gin.Context) { c.Error(io.EOF) })
		router.POST("/told", func(c *gin.Context) { c.AbortWithStatusJSON(201, rand.Text()); c.Error(io.EOF) })
		router.POST("/panic", func(*gin.Context) { panic("as the test says") })
		router.POST("/stream", func(c *gin.Context) {
			c.Stream(func(w io.Writer) bool {
				if !c.Writer.Written() {
					io.WriteString(w, "first\n")
					return true
				}
				<-gate
				fmt.Fprint(w, c.Request.Context().Err())
				return false
			})
		})
		return router
	})
}

func TestMistakesInGinAreLoud(t *testing.T) {
	for _, hasLeft := range []bool{false, true} {
		var said bytes.Buffer
		i, err := idem.Open("memory:", idem.User(func(*http.Request) string { return "7" }), idem.Logger(slog.New(slog.NewTextHandler(&said, nil))))
		if err != nil {
			t.Fatal(err)
		}
		charges, router := 0, gin.New()
		ctx, hangUp := context.WithCancel(t.Context())
		defer hangUp()
		charge := func(c *gin.Context) {
			if charges++; hasLeft {
				hangUp()
			}
			c.JSON(201, charges)
		}
		obvious := func(c *gin.Context) {
			i.Guard(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { c.Request = r; c.Next() })).ServeHTTP(c.Writer, c.Request)
		}
		silent := gin.WrapH(i.Guard(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
		router.Use(gin.RecoveryWithWriter(io.Discard))
		router.NoRoute(silent) // Gin presets 404 there.
		router.POST("/wrapped", silent)
		router.POST("/last", func(c *gin.Context) { c.String(201, "done") }, idemgin.Wrap(i.Guard, nil))
		router.POST("/obvious", obvious, charge)
		var statuses []int
		for _, path := range []string{"/other", "/wrapped", "/wrapped", "/last", "/obvious", "/obvious"} {
			request, response := httptest.NewRequestWithContext(ctx, "POST", path, nil), httptest.NewRecorder()
			request.Header.Set("Idempotency-Key", path)
			router.ServeHTTP(response, request)
			statuses = append(statuses, response.Code)
		}
		i.Close(t.Context())
		if fmt.Sprint(statuses, charges) != "[200 200 200 201 201 500] 1" || !strings.Contains(said.String(), "code=sent-past") || !strings.Contains(said.String(), "put the guard before the code that writes") {
			t.Error(hasLeft, statuses, charges, said.String())
		}
	}
}

func openForOneUser(t *testing.T) *idem.Idem {
	return checks.Open(t, func(*http.Request) string { return "7" })
}

func send(ctx context.Context, router *gin.Engine, key string) *http.Response {
	request, response := httptest.NewRequestWithContext(ctx, "POST", "/", nil), httptest.NewRecorder()
	request.Header.Set("Idempotency-Key", key)
	router.ServeHTTP(response, request)
	return response.Result()
}

func post(ctx context.Context, router *gin.Engine, key string) int {
	return send(ctx, router, key).StatusCode
}

func TestOuterMiddlewareCannotMakeTheFirstResponseDifferFromItsReplay(t *testing.T) {
	router := gin.New()
	translate := func(c *gin.Context) {
		if c.Next(); len(c.Errors) > 0 {
			c.Status(422)
		}
	}
	router.POST("/", translate, idemgin.Wrap(openForOneUser(t).Guard, nil), func(c *gin.Context) { c.AbortWithError(402, io.EOF) })
	if first, retry := post(t.Context(), router, "1"), post(t.Context(), router, "1"); first != 402 || retry != 402 {
		t.Fatal(first, retry)
	}
}

func TestAnErrorOfOuterMiddlewareAtAHangUpIsNoBypass(t *testing.T) {
	router := gin.New()
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	var outer gin.ResponseWriter
	silent := func(_ http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Idempotency-Key") == "leaves" {
			hangUp()
			outer.WriteHeader(408) // as timeout middleware does
		}
	}
	router.POST("/", gin.RecoveryWithWriter(io.Discard), func(c *gin.Context) { outer = c.Writer }, gin.WrapH(openForOneUser(t).Guard(http.HandlerFunc(silent))))
	post(ctx, router, "leaves")
	if status := post(t.Context(), router, "next"); status != 200 {
		t.Fatal(status)
	}
}

// A heldWriter keeps the body back, as compression does until it knows the size.
type heldWriter struct {
	gin.ResponseWriter
	body bytes.Buffer
}

func (w *heldWriter) Write(data []byte) (int, error) { return w.body.Write(data) }

func TestOuterMiddlewareThatHoldsTheBodyCanStillSetAHeader(t *testing.T) {
	router := gin.New()
	sign := func(c *gin.Context) {
		held := &heldWriter{ResponseWriter: c.Writer}
		c.Writer = held
		c.Next()
		c.Header("Signature", held.body.String())
		held.ResponseWriter.Write(held.body.Bytes())
	}
	router.POST("/", sign, idemgin.Wrap(openForOneUser(t).Guard, nil), func(c *gin.Context) { c.String(201, "paid") })
	if response := send(t.Context(), router, "1"); response.Header.Get("Signature") != "paid" {
		t.Fatal(response.Header)
	}
}

func TestAnErrorThatBypassesTheGuardAfterAHangUpIsNotReplayedAsASuccess(t *testing.T) {
	router, i := gin.New(), openForOneUser(t)
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	router.POST("/", func(c *gin.Context) {
		i.Guard(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { hangUp(); c.String(402, "declined") })).ServeHTTP(c.Writer, c.Request)
	})
	if first, retry := post(ctx, router, "1"), post(t.Context(), router, "1"); first != 402 || retry != 409 {
		t.Fatal(first, retry)
	}
}

func TestErrorMiddlewareAnswersAsWithoutTheGuard(t *testing.T) {
	renderErrors := func(c *gin.Context) {
		if c.Next(); len(c.Errors) == 0 {
			return
		}
		switch c.Errors.Last().Err {
		case checks.Errors["/mapped"]:
			c.Status(422)
		case checks.Errors["/rendered"]:
			c.JSON(404, "no such order")
		default:
			c.String(500, "failed")
		}
	}
	logErrors := func(c *gin.Context) {
		c.Set("user", c.GetHeader("X-User"))
		if c.Next(); len(c.Errors) != 1 && c.Writer.Header().Get("Idempotent-Replayed") == "" {
			t.Error("the log has got", c.Errors)
		}
	}
	checks.CompareErrors(t, userID, func(wrap func(http.Handler) http.Handler) http.Handler {
		router := gin.New()
		if router.Use(logErrors, renderErrors); wrap != nil {
			router.Use(idemgin.Wrap(wrap, renderErrors))
		}
		router.Any("/:error", func(c *gin.Context) { c.Error(checks.Errors[c.Request.URL.Path]) })
		return router
	})
}

func TestAUserHasPartsThatMayReadTheForm(t *testing.T) {
	user := idemgin.User(func(c *gin.Context) string { return c.PostForm("user") }, func(c *gin.Context) string { return c.PostForm("tenant") })
	router := gin.New()
	router.POST("/", idemgin.Wrap(openForOneUser(t).With(user).Guard, nil), func(c *gin.Context) {
		c.String(201, c.Request.FormValue("item")+rand.Text())
	})
	checks.CompareTenants(t, router)
}

// Go panics if it compares two of these.
type taggedWriter struct {
	gin.ResponseWriter
	tags []string
}

func TestOuterMiddlewareSeesAnAbortOnlyIfTheHandlerWasSkipped(t *testing.T) {
	var aborts []bool
	router := gin.New()
	watch := func(c *gin.Context) {
		c.Writer = taggedWriter{c.Writer, []string{"watched"}}
		c.Next()
		aborts = append(aborts, c.IsAborted())
	}
	router.Any("/", watch, idemgin.Wrap(openForOneUser(t).Guard, nil), func(c *gin.Context) { c.Status(201) })
	router.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
	post(t.Context(), router, "1")
	post(t.Context(), router, "1")
	if fmt.Sprint(aborts) != "[false false true]" {
		t.Fatal(aborts)
	}
}

func TestErrorMiddlewareNeedNotCallNext(t *testing.T) {
	router := gin.New()
	router.POST("/", idemgin.Wrap(openForOneUser(t).Guard, func(*gin.Context) {}), func(c *gin.Context) { c.Status(201) })
	if first, retry := post(t.Context(), router, "1"), post(t.Context(), router, "1"); first != 201 || retry != 201 {
		t.Fatal(first, retry)
	}
}

func TestAnErrorFromBeforeTheGuardFailsNoEmptySuccess(t *testing.T) {
	router := gin.New()
	router.POST("/", func(c *gin.Context) { c.Error(io.EOF) }, idemgin.Wrap(openForOneUser(t).Guard, nil), func(*gin.Context) {})
	if status := post(t.Context(), router, "1"); status != 200 {
		t.Fatal(status)
	}
}

func TestAskGetsGinsContext(t *testing.T) {
	ask := idem.Ask(func(r *http.Request, _ idem.Attempt) (*idem.Response, error) {
		return &idem.Response{Status: idemgin.Context(r).GetInt("status")}, nil
	})
	router := gin.New()
	router.POST("/", func(c *gin.Context) { c.Set("status", 201) }, idemgin.Wrap(openForOneUser(t).With(ask).Guard, nil), func(c *gin.Context) { c.Status(504) })
	if first, retry := post(t.Context(), router, "1"), post(t.Context(), router, "1"); first != 504 || retry != 201 {
		t.Fatal(first, retry)
	}
}

func TestAUserWithoutWrapIsRefusedAndExplained(t *testing.T) {
	var said bytes.Buffer
	defer log.SetOutput(log.Writer())
	log.SetOutput(&said)
	router, i := gin.New(), checks.Open(t, idemgin.From(func(*gin.Context) string { return "7" }))
	router.POST("/", gin.WrapH(i.Guard(http.NotFoundHandler())))
	status := post(t.Context(), router, "1")
	if i.Close(t.Context()); status != 400 || !strings.Contains(said.String(), "has not gone through idemgin.Wrap") {
		t.Fatal(status, said.String())
	}
}

func TestAMissingUserStopsTheStart(t *testing.T) {
	i, err := idem.Open("memory:")
	if err != nil {
		t.Fatal(err)
	}
	defer i.Close(t.Context())
	defer func() {
		if said := fmt.Sprint(recover()); !strings.Contains(said, "the option User") {
			t.Fatal(said)
		}
	}()
	idemgin.Wrap(i.Guard, nil)
}

// HandleContext gives the next handler Gin's own writer.
func TestAForwardBehindTheGuardStopsNoOtherRoute(t *testing.T) {
	var said bytes.Buffer
	logger := idem.Logger(slog.New(slog.NewTextHandler(&said, nil)))
	i, err := idem.Open("memory:", idem.User(func(*http.Request) string { return "7" }), logger)
	if err != nil {
		t.Fatal(err)
	}
	router, guard, runs := gin.New(), idemgin.Wrap(i.Guard, nil), 0
	charge := func(c *gin.Context) { runs++; c.Status(201) }
	router.Use(gin.RecoveryWithWriter(io.Discard))
	router.POST("/guarded", guard, charge)
	router.POST("/plain", charge)
	router.POST("/behind", guard, func(c *gin.Context) { c.Request.URL.Path = "/plain"; router.HandleContext(c) })
	router.POST("/before", func(c *gin.Context) { c.Request.URL.Path = "/guarded"; router.HandleContext(c); c.Abort() })

	var successes []bool
	for _, path := range []string{"/behind", "/behind", "/guarded", "/guarded", "/before", "/before"} {
		response, request := httptest.NewRecorder(), httptest.NewRequest("POST", path, nil)
		request.Header.Set("Idempotency-Key", "order"+path)
		router.ServeHTTP(response, request)
		successes = append(successes, response.Code == 201)
	}
	if err := i.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if fmt.Sprint(successes) != "[true false true true true true]" || runs != 3 || !strings.Contains(said.String(), "HandleContext") {
		t.Fatal(successes, runs, &said)
	}
}

func TestARequestWithoutARouteIsAnsweredAsWithoutTheGuard(t *testing.T) {
	for name, prepare := range map[string]func(*gin.Engine){
		"Gin's 404": func(*gin.Engine) {},
		"Gin's 405": func(router *gin.Engine) {
			router.HandleMethodNotAllowed = true
			router.DELETE("/", func(*gin.Context) {})
		},
		"an empty 404": func(router *gin.Engine) { router.NoRoute(func(c *gin.Context) { c.AbortWithStatus(404) }) },
		"a page":       func(router *gin.Engine) { router.NoRoute(func(c *gin.Context) { c.JSON(404, "lost") }) },
		"a status":     func(router *gin.Engine) { router.NoRoute(func(c *gin.Context) { c.Status(410) }) },
		"outer middleware": func(router *gin.Engine) {
			router.Use(func(c *gin.Context) { c.Next(); c.JSON(404, "lost") })
		},
	} {
		t.Run(name, func(t *testing.T) {
			answer := func(router *gin.Engine) string {
				response := send(t.Context(), router, "1")
				body, _ := io.ReadAll(response.Body)
				if response.ContentLength >= 0 && response.ContentLength != int64(len(body)) || response.Header["Idem-Unanswered"] != nil {
					t.Error(response.Header)
				}
				return fmt.Sprint(response.StatusCode, response.Header["Content-Type"], response.Header["Allow"], string(body))
			}
			plain, guarded := gin.New(), gin.New()
			prepare(plain)
			prepare(guarded)
			guarded.Use(idemgin.Wrap(openForOneUser(t).Guard, nil))
			if wanted, first, retry := answer(plain), answer(guarded), answer(guarded); first != wanted || retry != wanted {
				t.Errorf("%q and %q instead of %q", first, retry, wanted)
			}
		})
	}
}

func TestAnErrorWithoutARouteIsReplayedAsItWasAnswered(t *testing.T) {
	router := gin.New()
	router.Use(func(c *gin.Context) {
		if c.Next(); len(c.Errors) > 0 {
			c.JSON(502, "failed")
		}
	}, idemgin.Wrap(openForOneUser(t).Guard, nil))
	router.NoRoute(func(c *gin.Context) { c.Error(io.EOF) })
	if first, retry := post(t.Context(), router, "1"), post(t.Context(), router, "1"); first != retry {
		t.Fatal(first, retry)
	}
}

func TestAReplicaThatHasTheRouteSendsNoMarkOfAnothers404(t *testing.T) {
	guard, older, newer := idemgin.Wrap(openForOneUser(t).Guard, nil), gin.New(), gin.New()
	older.Use(guard)
	newer.POST("/", guard, func(c *gin.Context) { c.Status(201) })
	post(t.Context(), older, "1")
	if retry := send(t.Context(), newer, "1"); retry.StatusCode != 404 || retry.Header["Idem-Unanswered"] != nil {
		t.Fatal(retry)
	}
}

func TestAnEmpty200AnswersAnErrorOnlyIfItIsWritten(t *testing.T) {
	for name, each := range map[string]struct {
		status  int
		handler gin.HandlerFunc
	}{
		"written": {200, func(c *gin.Context) { c.Error(io.EOF); c.AbortWithStatus(200) }},
		// Middleware that buffers the response does this after any handler.
		"only set":        {500, func(c *gin.Context) { c.Error(io.EOF); c.Writer.WriteHeader(200) }},
		"a failed render": {500, func(c *gin.Context) { c.JSON(200, func() {}) }},
	} {
		router := gin.New()
		router.POST("/", gin.RecoveryWithWriter(io.Discard), idemgin.Wrap(openForOneUser(t).Guard, nil), each.handler)
		if first, retry := post(t.Context(), router, "1"), post(t.Context(), router, "1"); first != each.status || retry != each.status {
			t.Error(name, first, retry)
		}
	}
}

func TestAHandlerLiftsItsDeadlineAsWithoutTheGuard(t *testing.T) {
	lift := func(c *gin.Context) {
		c.JSON(200, http.NewResponseController(c.Writer).SetWriteDeadline(time.Time{}) == nil)
	}
	router := gin.New()
	router.POST("/plain", lift)
	router.NoRoute(idemgin.Wrap(openForOneUser(t).Guard, nil), lift)
	server := httptest.NewServer(router)
	defer server.Close()
	answer := func(path string) string {
		request, _ := http.NewRequest("POST", server.URL+path, nil)
		request.Header.Set("Idempotency-Key", "1")
		response, err := server.Client().Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		return string(body)
	}
	if plain, guarded := answer("/plain"), answer("/guarded"); plain != guarded {
		t.Fatal(plain, guarded)
	}
}

// compare expects the same answer without the guard, without a key, with one, and in a retry. The guard follows render, which may be nil.
func compare(t *testing.T, render gin.HandlerFunc, addRoutes func(*gin.Engine)) {
	t.Helper()
	plain, guarded := gin.New(), gin.New()
	if render != nil {
		plain.Use(render)
		guarded.Use(render)
	}
	guarded.Use(idemgin.Wrap(openForOneUser(t).With(idem.Required(false)).Guard, render))
	addRoutes(plain)
	addRoutes(guarded)
	answer := func(router *gin.Engine, key string) string {
		request, response := httptest.NewRequest("POST", "/", strings.NewReader("{")), httptest.NewRecorder()
		if key != "" {
			request.Header.Set("Idempotency-Key", key)
		}
		router.ServeHTTP(response, request)
		return fmt.Sprint(response.Code, response.Result().Header["Location"], response.Body)
	}
	for _, key := range []string{"", "1", "1"} {
		if seen, wanted := answer(guarded, key), answer(plain, key); seen != wanted {
			t.Errorf("with the key %q: %q instead of %q", key, seen, wanted)
		}
	}
}

func TestAFailedBindKeepsIts400(t *testing.T) {
	renderErrors := func(c *gin.Context) {
		if c.Next(); len(c.Errors) > 0 && !c.Writer.Written() {
			c.JSON(500, "failed")
		}
	}
	compare(t, renderErrors, func(router *gin.Engine) {
		router.POST("/", func(c *gin.Context) { c.BindJSON(&gin.H{}) })
	})
}

func TestAnEnvelopeAnswersAsWithoutTheGuard(t *testing.T) {
	envelope := func(c *gin.Context) {
		if c.Next(); !c.Writer.Written() {
			c.JSON(200, gin.H{"data": c.GetString("data")})
		}
	}
	compare(t, envelope, func(router *gin.Engine) { router.POST("/", func(c *gin.Context) { c.Set("data", "paid") }) })
	compare(t, envelope, func(router *gin.Engine) { router.POST("/", func(c *gin.Context) { c.AbortWithStatus(403) }) })
}

// This is a known issue. The test above has the way around.
func TestAnEnvelopeThatWrapHasNotGotIsReplayedAsAnEmpty200(t *testing.T) {
	router := gin.New()
	router.Use(func(c *gin.Context) {
		if c.Next(); c.GetString("data") != "" {
			c.String(200, c.GetString("data"))
		}
	})
	router.POST("/", idemgin.Wrap(openForOneUser(t).Guard, nil), func(c *gin.Context) { c.Set("data", "paid") })
	for _, wanted := range []string{"paid", ""} {
		request, response := httptest.NewRequest("POST", "/", nil), httptest.NewRecorder()
		request.Header.Set("Idempotency-Key", "1")
		if router.ServeHTTP(response, request); response.Code != 200 || response.Body.String() != wanted {
			t.Fatal(response.Code, response.Body)
		}
	}
}

func TestAForwardFromAnUnknownPathIsNotReplayedAs404(t *testing.T) {
	router := gin.New()
	router.POST("/target", func(c *gin.Context) { c.Status(201) })
	router.NoRoute(idemgin.Wrap(openForOneUser(t).Guard, nil), func(c *gin.Context) { c.Request.URL.Path = "/target"; router.HandleContext(c) })
	if first, retry := post(t.Context(), router, "1"), post(t.Context(), router, "1"); first != 201 || retry != 409 {
		t.Fatal(first, retry)
	}
}

func TestAClientWithoutAKeyGetsNoOutcome(t *testing.T) {
	checks.ExpectNoOutcome(t, userID, func(wrap func(http.Handler) http.Handler) http.Handler {
		router := gin.New()
		router.Use(idemgin.Wrap(wrap, nil))
		router.Any("/*path", func(c *gin.Context) {
			c.Header("Idempotency-Outcome", "executed")
			if c.Request.URL.Path == "/body" {
				c.String(201, "paid")
			} else if c.Request.URL.Path == "/error" {
				c.AbortWithError(402, io.EOF)
			}
		})
		return router
	})
}
