package recipe

import (
	"context"
	"crypto/rand"
	"database/sql"
	"io"
	"testing"
	"time"

	"github.com/gin-contrib/timeout"
	"github.com/gin-gonic/gin"

	"idem.invalid/middleware/idem"
	"idem.invalid/middleware/idem/idemgin"
)

// patient never fires. It buffers the response, and leaves its writer in the context.
var patient = timeout.New(timeout.WithTimeout(time.Hour))

func insertRow(c *gin.Context) {
	if _, err := idem.DB(c.Request).Exec("INSERT INTO rows VALUES ('/')"); err != nil {
		c.AbortWithError(500, err)
	}
}

func countRows(t *testing.T, db *sql.DB) (count int) {
	if err := db.QueryRow("SELECT count(*) FROM rows").Scan(&count); err != nil {
		t.Fatal(err)
	}
	return count
}

func TestATimeoutBehindTheGuardChangesNoPromptAnswer(t *testing.T) {
	for name, handler := range map[string]gin.HandlerFunc{
		"an abort":         func(c *gin.Context) { c.AbortWithStatus(403) },
		"a status":         func(c *gin.Context) { c.Status(204) },
		"a redirect":       func(c *gin.Context) { c.Redirect(303, "/orders/7") },
		"a body":           func(c *gin.Context) { c.JSON(201, "paid") },
		"a failed bind":    func(c *gin.Context) { c.BindJSON(&gin.H{}) },
		"an excused error": func(c *gin.Context) { c.Error(io.EOF); c.AbortWithStatus(200) },
		"nothing":          func(*gin.Context) {},
	} {
		t.Run(name, func(t *testing.T) {
			compare(t, nil, func(router *gin.Engine) { router.POST("/", patient, handler) })
		})
	}
}

func TestATimeoutBehindTheGuardMakesNoSuccessOfAnUnknownPath(t *testing.T) {
	router := gin.New()
	router.Use(idemgin.Wrap(openForOneUser(t).Guard, nil), patient)
	if first, retry := post(t.Context(), router, "1"), post(t.Context(), router, "1"); first != 404 || retry != 404 {
		t.Fatal(first, retry)
	}
}

func TestATimeoutBehindGuardTxCommitsOnlyASuccess(t *testing.T) {
	for name, each := range map[string]struct {
		status, rows int
		handler      gin.HandlerFunc
	}{
		"a refusal":             {403, 0, func(c *gin.Context) { c.AbortWithStatus(403) }},
		"an error":              {500, 0, func(c *gin.Context) { c.Error(io.EOF) }},
		"an error and an abort": {500, 0, func(c *gin.Context) { c.Error(io.EOF); c.Abort() }},
		"a success":             {204, 1, func(c *gin.Context) { c.Status(204) }},
	} {
		db, router := openDatabase(t), gin.New()
		router.POST("/", idemgin.Wrap(openForOneUser(t).GuardTx(db), nil), patient, insertRow, each.handler)
		first, retry := post(t.Context(), router, "1"), post(t.Context(), router, "1")
		if rows := countRows(t, db); first != each.status || retry != each.status || rows != each.rows {
			t.Error(name, first, retry, rows)
		}
	}
}

func TestATimeoutBehindTheGuardThatFiresLeavesADoubt(t *testing.T) {
	router, fired := gin.New(), make(chan bool)
	hasty := timeout.New(timeout.WithTimeout(time.Millisecond), timeout.WithResponse(func(c *gin.Context) { c.Status(504); close(fired) }))
	router.POST("/", idemgin.Wrap(openForOneUser(t).Guard, nil), hasty, func(*gin.Context) { <-fired })
	if first, retry := post(t.Context(), router, "1"), post(t.Context(), router, "1"); first != 504 || retry != 409 {
		t.Fatal(first, retry)
	}
}

// A lagging context has a deadline whose timer has not fired yet.
type lagging struct {
	context.Context
	deadline time.Time
}

func (ctx lagging) Deadline() (time.Time, bool) { return ctx.deadline, true }

// postLate adds a route that calls late at the request's deadline. It returns that request's status, and that of a retry without a deadline,
// which gets 201 if it runs.
func postLate(t *testing.T, router *gin.Engine, late gin.HandlerFunc) (first, retry int) {
	hasRun := false
	router.POST("/", func(c *gin.Context) {
		if hasRun {
			c.Status(201)
			return
		}
		hasRun = true
		<-c.Request.Context().Done()
		late(c)
	})
	// On a busy machine, the deadline can pass before the handler begins.
	for limit := 50 * time.Millisecond; limit < time.Minute; limit *= 2 {
		key := rand.Text()
		if first = post(lagging{t.Context(), time.Now().Add(limit)}, router, key); hasRun {
			return first, post(t.Context(), router, key)
		}
	}
	t.Fatal("the handler has not run:", first)
	return 0, 0
}

func TestOnlyAStatedSuccessCountsAfterTheDeadline(t *testing.T) {
	for name, each := range map[string]struct {
		first, retry int
		handler      gin.HandlerFunc
	}{
		"nothing":  {502, 409, func(*gin.Context) {}},
		"an abort": {502, 409, func(c *gin.Context) { c.Abort() }},
		"a status": {200, 200, func(c *gin.Context) { c.Status(200) }},
		"a body":   {200, 200, func(c *gin.Context) { c.Writer.WriteString("paid") }},
	} {
		router := gin.New()
		router.Use(idemgin.Wrap(openForOneUser(t).Guard, nil))
		if first, retry := postLate(t, router, each.handler); first != each.first || retry != each.retry {
			t.Error(name, first, retry)
		}
	}
}

func TestATimeoutBeforeGuardTxRollsBackAndLetsTheRetryRun(t *testing.T) {
	db, router := openDatabase(t), gin.New()
	var outer gin.ResponseWriter
	router.Use(gin.RecoveryWithWriter(io.Discard), func(c *gin.Context) { outer = c.Writer }, idemgin.Wrap(openForOneUser(t).GuardTx(db), nil), insertRow)
	first, retry := postLate(t, router, func(*gin.Context) {
		outer.WriteHeader(408) // as timeout middleware does
		outer.WriteHeaderNow()
	})
	if rows := countRows(t, db); first != 408 || retry != 201 || rows != 1 {
		t.Fatal(first, retry, rows)
	}
}

// mattn's SQLite driver commits even if the context has ended, so it needs Idem's check. modernc's checks the context itself.
func TestAHandlerThatGivesUpAtTheDeadlineCommitsNothing(t *testing.T) {
	deriveMany := func(c *gin.Context) { // Many children delay the end of the transaction's context.
		for n := 0; n < 20_000 && c.Request.Context().Err() == nil; n++ {
			_, cancel := context.WithCancel(c.Request.Context())
			t.Cleanup(cancel)
		}
	}
	for range 5 {
		db, router := openDatabase(t), gin.New()
		router.Use(idemgin.Wrap(openForOneUser(t).GuardTx(db), nil), insertRow, deriveMany)
		first, retry := postLate(t, router, func(*gin.Context) {})
		if rows := countRows(t, db); first != 500 || retry != 201 || rows != 1 {
			t.Fatal(first, retry, rows)
		}
	}
}

func TestAnEmptySuccessIsReplayedAfterATimeoutHasAnsweredAHangUp(t *testing.T) {
	router := gin.New()
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	var outer gin.ResponseWriter
	router.POST("/", func(c *gin.Context) { outer = c.Writer }, idemgin.Wrap(openForOneUser(t).Guard, nil), func(*gin.Context) {
		hangUp()
		outer.WriteHeader(408)
	})
	post(ctx, router, "1")
	if retry := send(t.Context(), router, "1"); retry.StatusCode != 200 || retry.Header.Get("Idempotent-Replayed") == "" {
		t.Fatal(retry)
	}
}

func TestAFailedBindKeepsIts400BehindAnOuterTimeout(t *testing.T) {
	renderErrors := func(c *gin.Context) {
		if c.Next(); len(c.Errors) > 0 && !c.Writer.Written() {
			c.JSON(500, "failed")
		}
	}
	router := gin.New()
	router.Use(patient, renderErrors, idemgin.Wrap(openForOneUser(t).Guard, renderErrors))
	router.POST("/", func(c *gin.Context) { c.BindJSON(new(int)) })
	if first, retry := post(t.Context(), router, "1"), post(t.Context(), router, "1"); first != 400 || retry != 400 {
		t.Fatal(first, retry)
	}
}

func TestATimeoutThatFiresBeforeAllContextsLeavesGuardTxWorking(t *testing.T) {
	ctx, router := &lagging{t.Context(), time.Now().Add(time.Hour)}, gin.New()
	var outer gin.ResponseWriter
	router.Use(gin.RecoveryWithWriter(io.Discard), func(c *gin.Context) { outer = c.Writer })
	router.POST("/", idemgin.Wrap(openForOneUser(t).GuardTx(openDatabase(t)), nil), insertRow, func(c *gin.Context) {
		if c.GetHeader("Idempotency-Key") == "late" {
			ctx.deadline = time.Now() // No context's timer knows of that yet.
			outer.WriteHeader(408)
			outer.WriteHeaderNow()
		}
	})
	if late, next := post(ctx, router, "late"), post(t.Context(), router, "next"); late != 408 || next != 200 {
		t.Fatal(late, next)
	}
}
