package idem

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"time"
)

const (
	// A wait for a connection is logged if it takes longer than this.
	connectionPatience = 5 * time.Second
	longWait           = "A transaction has waited five seconds for a connection of your pool. " +
		"Work that uses the pool from within its transaction can block until its context ends: " +
		"send its queries through the transaction, and put Idem after middleware that uses the database. " +
		"Otherwise enlarge the pool."

	// No pool signals that the application has returned a connection, so the first waiter polls at
	// this interval.
	poolPollTime = 50 * time.Millisecond
)

// A poolGauge returns the limit of a pool, or 0 for none, and the number of its connections in use.
type poolGauge func() (size, inUse int)

func gaugeSQL(db interface{ Stats() sql.DBStats }) poolGauge {
	return func() (size, inUse int) {
		stats := db.Stats()
		return stats.MaxOpenConnections, stats.InUse
	}
}

// An admission limits Idem's transactions in a pool, so that they leave one connection free. If they
// held all connections, a handler that also uses the pool directly would wait for ever, and block the
// whole application.
type admission struct {
	front   chan struct{} // is held by the first waiter, while the others queue for it
	changed chan struct{} // wakes the first waiter

	// admissionsMu guards these.
	users     int // the transactions that wait or are admitted
	admitted  int
	beginning int // the admitted transactions that may not have got their connection yet
}

var (
	admissionsMu sync.Mutex
	// one for each pool, while a transaction uses or awaits that pool
	admissions = map[any]*admission{}
)

// admit waits until the pool has room for another transaction, and then calls begin. Call leave after
// the transaction, even if admit returns an error.
func admit(ctx context.Context, pool any, gauge poolGauge, begin func() error) (leave func(), err error) {
	if size, _ := gauge(); size < 2 {
		return func() {}, begin()
	}
	a := joinAdmission(pool)
	forget := func() {
		if a.users--; a.users == 0 {
			delete(admissions, pool)
		}
	}
	if err := a.wait(ctx, gauge); err != nil {
		return func() { a.change(forget) }, fmt.Errorf("no connection of the pool has become free: %w", err)
	}
	defer a.change(func() { a.beginning-- })
	return func() { a.change(func() { a.admitted--; forget() }) }, begin()
}

func joinAdmission(pool any) *admission {
	admissionsMu.Lock()
	defer admissionsMu.Unlock()
	a := admissions[pool]
	if a == nil {
		a = &admission{front: make(chan struct{}, 1), changed: make(chan struct{}, 1)}
		admissions[pool] = a
	}
	a.users++
	return a
}

func (a *admission) change(apply func()) {
	admissionsMu.Lock()
	defer admissionsMu.Unlock()
	apply()
	select {
	case a.changed <- struct{}{}:
	default:
	}
}

func (a *admission) wait(ctx context.Context, gauge poolGauge) error {
	select {
	case a.front <- struct{}{}:
		defer func() { <-a.front }()
	case <-ctx.Done():
		return ctx.Err()
	}
	for !a.tryToAdmit(gauge) {
		select {
		case <-a.changed:
		case <-time.After(poolPollTime):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// tryToAdmit admits a transaction if a connection of the pool stays free. Connections that the
// application uses count as taken, because it may hold some for ever, as for LISTEN. But transactions
// may always use half of the pool, so that other traffic cannot starve them.
func (a *admission) tryToAdmit(gauge poolGauge) bool {
	admissionsMu.Lock()
	defer admissionsMu.Unlock()
	size, inUse := gauge()
	leavesOneFree := inUse+a.beginning+1 < size
	if size >= 2 && a.admitted >= size/2 && !leavesOneFree {
		return false
	}
	a.admitted++
	a.beginning++
	return true
}
