package idem

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"

	"idem.invalid/middleware/idem/internal/driver"
)

// OnceTx is like [Once], and runs work in a transaction of db. The writes and the result commit
// together, so after an error or a crash, the next call either gets that result or runs work again.
// An operator never has to resolve the key. Effects outside the transaction, such as a mail, can happen
// twice.
//
// With a pgxpool, work takes a pgx.Tx like that of [Tx]. With database/sql or GORM, it takes a
// *sql.DB like that of [DB].
//
// The store must be the PostgreSQL database of db. Tests can use the store "memory:" instead, and a
// *sql.DB can then be SQLite.
func OnceTx[T, Handle any](
	ctx context.Context, i *Idem, db Database, job Job,
	work func(context.Context, Handle) (T, error),
) (T, error) {
	var zero T
	source, err := findPool(db)
	if err != nil {
		return zero, fmt.Errorf("idem: %w", err)
	}
	if outer := findTransaction(ctx); outer != nil && !outer.isOver.Load() {
		return zero, errors.New("idem: OnceTx must not run within the transaction of GuardTx or of " +
			"another job, because it would commit separately: write in that transaction, " +
			"or use Guard or Once for the outer work, with the option Repeatable")
	}
	if given, taken := source.handleType(), reflect.TypeFor[Handle](); !given.AssignableTo(taken) {
		return zero, fmt.Errorf("idem: with this database, "+
			"the work of OnceTx must take a %v, not a %v", given, taken)
	}
	// Only ExactlyOnce can have begun an outer transaction here. One from GuardTx or OnceTx has
	// already caused an error above.
	source.isNested = isInTransaction(ctx)
	return runJob(ctx, i, i.txJobs, job, func(ctx context.Context, run *jobRun) (T, driver.Result, error) {
		if source.isNested {
			run.route.logger.warnByRow("JOB_IN_TRANSACTION", "", nil)
		}
		source.warnOfResolver(run.route)
		t, err := source.begin(ctx, run.route)
		if err != nil {
			return zero, driver.Result{}, fmt.Errorf("idem: %w", err)
		}
		defer t.end(ctx)
		running := findWork(ctx)
		running.readVerdict(run.route, run.verdict)
		running.usesHelper.Store(true)

		result, err := work(context.WithValue(ctx, transactionKey{}, t), t.makeHandle().(Handle))
		if err != nil {
			return zero, driver.Result{}, err
		}
		result, ending, err := encodeResult(result)
		if err == nil {
			err = t.finishJob(ctx, running.describeHost(run.route), ending, run.route.MaxResponse)
		}
		if err != nil {
			return zero, driver.Result{}, fmt.Errorf("idem: %w", err)
		}
		return result, ending, nil
	})
}

func (t *transaction) finishJob(
	ctx context.Context, from host, ending driver.Result, limit int64,
) error {
	if int64(len(ending.Value)) > limit {
		return errors.New("the job's result exceeds MaxResponse, so its work is rolled back")
	}
	status, fields, err := driver.DescribeRecord(ending.IsBytes)
	if err != nil {
		return err
	}
	header := http.Header{}
	mergeFields(header, fields)
	return t.finish(ctx, from, status, header, ending.Value)
}
