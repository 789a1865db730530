package idem_test

import (
	"context"
	"database/sql"
	"errors"
	"net/http"
	"testing"
	"time"
	_ "time/tzdata"

	"idem.invalid/middleware/idem"
)

// These tests have the recipes and the hazards that docs/go.md and docs/guides/jobs.md show for jobs.

func openRepeatable(t *testing.T) *idem.Idem {
	i, _ := openWithoutTTL(t, "memory:")
	jobs := i.With(idem.TTL(30 * 24 * time.Hour))
	repeatable := jobs.With(idem.Repeatable())
	return repeatable
}

func TestEveryReaderGetsOneMail(t *testing.T) {
	repeatable, tried := openRepeatable(t), ""
	sendMail := func(_ context.Context, _, reader string) error {
		if tried += reader; tried == "ab" {
			return errors.New("busy")
		}
		return nil
	}
	mailAll := func(ctx context.Context, issue string, readers ...string) error {
		var failures []error
		for _, reader := range readers {
			job := idem.Job{Queue: "newsletter", Key: issue + " " + reader}
			send := func(ctx context.Context) (any, error) {
				return nil, sendMail(ctx, issue, reader)
			}
			_, err := idem.Once(ctx, repeatable, job, send)
			failures = append(failures, err)
		}
		return errors.Join(failures...)
	}
	expect(t, mailAll(t.Context(), "may", "a", "b", "c"), "busy")
	expect(t, mailAll(t.Context(), "may", "a", "b", "c"), nil)
	expect(t, tried, "abcb")
}

func TestAScheduleRunsOnceForEachHour(t *testing.T) {
	for _, minutes := range []time.Duration{0, 15, 29, -30, -15} {
		checkSchedule(t, minutes*time.Minute)
	}
}

func checkSchedule(t *testing.T, offset time.Duration) {
	repeatable, ctx := openRepeatable(t), t.Context()
	var hours []int
	sendReport := func(_ context.Context, hour time.Time) error {
		hours = append(hours, hour.Hour())
		return nil
	}
	for _, seconds := range []int64{3599, 3600, 3690, 7200} {
		now := time.Unix(seconds, 0).Add(offset)
		hour := now.UTC().Add(-offset).Round(time.Hour)
		job := idem.Job{Queue: "report", Key: hour.Format(time.RFC3339)}
		send := func(ctx context.Context) (any, error) {
			return nil, sendReport(ctx, hour)
		}
		_, err := idem.Once(ctx, repeatable, job, send)
		expect(t, err, nil)
	}
	expect(t, list(offset, hours), list(offset, list(1, 2)))
}

// The keys are those of the daily job in examples/jobs/README.md.
func TestADailyJobRunsOnceWhenTheClocksGoBack(t *testing.T) {
	repeatable, zone := openRepeatable(t), must(time.LoadLocation("Europe/Berlin"))
	for plannedHour, firings := range map[time.Duration][]string{
		2: {"10-31T00:00:00", "10-31T01:00:00", "11-01T01:00:00"}, // In Berlin, the first two are both at 02:00.
		0: {"10-30T21:59:59", "10-30T22:00:01", "10-31T22:59:59"},
	} {
		var days []string
		for _, firing := range firings {
			now := must(time.Parse(time.RFC3339, "2027-"+firing+"Z"))
			day := now.In(zone).Add((12 - plannedHour) * time.Hour).Format(time.DateOnly)
			job := idem.Job{Queue: "digest " + plannedHour.String(), Key: day}
			must(idem.Once(t.Context(), repeatable, job, func(context.Context) (any, error) { days = append(days, day); return nil, nil }))
		}
		expect(t, days, list("2027-10-31", "2027-11-01"))
	}
}

func TestANewFieldWithOmitzeroChangesNoInput(t *testing.T) {
	i, _ := open(t, "memory:")
	job := newJob()
	job.Input = Order{}
	expect(t, run(t, i, job, "first", nil), "first")
	job.Input = struct {
		Order
		Due time.Time `json:",omitzero"`
	}{}
	expect(t, run(t, i, job, "again", nil), "first")
}

func TestAJobInsideExactlyOnceIsWarnedOf(t *testing.T) {
	i, log := open(t, findURI(t, "postgres"), idem.User(userID))
	db := must(sql.Open("pgx", findURI(t, "database")))
	defer db.Close()
	bill := idem.ExactlyOnce(db, func(_ http.ResponseWriter, r *http.Request, _ *sql.Tx) error {
		_, err := idem.Once(r.Context(), i, newJob(), returning("billed", nil))
		return err
	})
	guarded := i.With(idem.Transaction()).Guard(bill)
	s := start(t, setup{outer: func(http.Handler) http.Handler { return guarded }}, nil)
	expect(t, s.post(), 200)
	log.await(t, "job-in-transaction")
}

// This is a known issue, which docs/reference/known-issues.md lists.
func TestAJobStaysDoneAfterItsCallersRollback(t *testing.T) {
	i, _ := open(t, findURI(t, "postgres"))
	db, job := must(sql.Open("pgx", findURI(t, "database"))), newJob()
	defer db.Close()
	must(db.Exec("CREATE TABLE IF NOT EXISTS invoices (sale text)"))
	for _, end := range []func(*sql.Tx) error{(*sql.Tx).Rollback, (*sql.Tx).Commit} {
		tx := must(db.Begin())
		must(idem.Once(t.Context(), i, job, func(context.Context) (any, error) {
			_, err := tx.Exec("INSERT INTO invoices VALUES ($1)", job.Key)
			return nil, err
		}))
		expect(t, end(tx), nil)
	}
	var count int
	expect(t, list(db.QueryRow("SELECT count(*) FROM invoices WHERE sale = $1", job.Key).Scan(&count), count), list(nil, 0))
}
