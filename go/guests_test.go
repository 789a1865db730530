package idem_test

import (
	"net/http"
	"testing"
	"time"
	"uuid"

	"idem.invalid/middleware/idem"
)

// The manual's recipe for such a route is this contract, with an id that is "" for a guest.
func TestARouteForUsersAndGuests(t *testing.T) {
	const window = 2 * time.Second
	t.Parallel()
	s := start(t, setup{with: []idem.Option{idem.Contract("double-submit"), idem.User(userID), idem.Window(window)}, hasNoUser: true}, created)
	order := func(user, session, key string) answer {
		return s.post("X-User", user, "Cookie", "session="+session, "Idempotency-Key", key, "Content-Type", "application/json")
	}
	const ofAlice, ofGuest, ofStranger = "c3VjaCBhIHNlc3Npb24gb2YgQWxpY2U", "dGhlIHNlc3Npb24gb2YgYSBndWVzdA", "YSBzdHJhbmdlcidzIHNlc3Npb24xMjM"
	usersKey, guestsKey := uuid.New().String(), uuid.New().String()
	first := order("", ofGuest, guestsKey)
	expect(t, list(first, order("alice", ofAlice, usersKey)), list(http.StatusCreated, http.StatusCreated))

	time.Sleep(window + window/4)
	late := order("", ofGuest, guestsKey)
	expect(t, list(late, late.body, order("alice", ofAlice, usersKey)), list("201 replayed", first.body, "201 replayed"))
	const refused = "409 caller-changed"
	expect(t, list(order("", ofAlice, usersKey), order("", ofStranger, guestsKey), s.executions.Load()), list(refused, refused, 2))
}
