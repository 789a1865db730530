package idem

import (
	"context"
	"database/sql"
	"reflect"
	"sync"
	"time"
)

const connectionPatience = 5 * time.Second

// An admission keeps one connection of a pool free of Idem's transactions. If they had all
// connections, work that also uses the pool itself would wait for ever, and the whole application
// with it.
type admission struct {
	seats chan struct{}
	users int
}

var (
	admissionsMu sync.Mutex
	admissions   = map[any]*admission{} // by their pools, while those are in use
)

// findPoolSize returns 0 for no known limit. Importing pgxpool would give every user of Idem its
// dependencies.
func findPoolSize(db any) int {
	if opened, ok := db.(interface{ Stats() sql.DBStats }); ok {
		return opened.Stats().MaxOpenConnections
	}
	stat := reflect.ValueOf(db).MethodByName("Stat")
	if stat.IsValid() && stat.Type().NumIn() == 0 && stat.Type().NumOut() == 1 {
		if counts, ok := stat.Call(nil)[0].Interface().(interface{ MaxConns() int32 }); ok {
			return int(counts.MaxConns())
		}
	}
	return 0
}

// admit waits until db may have another transaction. Call leave later, even after an error.
func admit(ctx context.Context, db any) (leave func(), err error) {
	size := findPoolSize(db)
	if size < 2 || !reflect.ValueOf(db).Comparable() {
		return func() {}, nil
	}
	admissionsMu.Lock()
	a := admissions[db]
	if a == nil {
		a = &admission{seats: make(chan struct{}, size-1)}
		admissions[db] = a
	}
	a.users++
	admissionsMu.Unlock()

	forget := func() {
		admissionsMu.Lock()
		defer admissionsMu.Unlock()
		if a.users--; a.users == 0 {
			delete(admissions, db)
		}
	}
	select {
	case a.seats <- struct{}{}:
		return func() { <-a.seats; forget() }, nil
	case <-ctx.Done():
		return forget, explainEnd(ctx)
	}
}

func (r *route) reportWaitForConnection() {
	r.logger.Warn("store", "A transaction has waited five seconds for a connection of your pool. "+
		"If work within GuardTx or OnceTx also uses the pool, it can wait for ever: "+
		"give it the transaction, and put GuardTx after middleware that uses the database. "+
		"Otherwise enlarge the pool.", nil)
}
