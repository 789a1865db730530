package main

import (
	"context"
	"net/http/httptest"
	"testing"

	"idem.invalid/middleware/idem"
	"idem.invalid/middleware/idem/idemgin"
)

func TestARetryGetsTheSameCharge(t *testing.T) {
	i, err := idem.Open("memory:", idemgin.User(userID))
	if err != nil {
		t.Fatal(err)
	}
	defer i.Close(context.Background())
	router := setupRouter(i)

	first, retry := httptest.NewRecorder(), httptest.NewRecorder()
	for _, response := range []*httptest.ResponseRecorder{first, retry} {
		request := httptest.NewRequest("POST", "/charges", nil)
		request.SetBasicAuth("alice", "secret")
		request.Header.Set("Idempotency-Key", "order-1")
		router.ServeHTTP(response, request)
	}
	if first.Code != 201 || first.Body.String() != retry.Body.String() {
		t.Fatal(first.Code, first.Body, retry.Body)
	}
}
