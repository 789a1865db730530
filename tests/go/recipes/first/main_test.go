package main

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"idem.invalid/middleware/idem"
)

func TestARetryIsReplayed(t *testing.T) {
	i, err := idem.Open("memory:", idem.User(userID))
	if err != nil {
		t.Fatal(err)
	}
	defer i.Close(context.Background())
	handler := i.Guard(http.HandlerFunc(charge))

	first, retry := httptest.NewRecorder(), httptest.NewRecorder()
	for _, response := range []*httptest.ResponseRecorder{first, retry} {
		request := httptest.NewRequest("POST", "/charges", nil)
		request.Header.Set("Authorization", "Bearer alice")
		request.Header.Set("Idempotency-Key", "order-1")
		handler.ServeHTTP(response, request)
	}
	if first.Code != 201 || first.Body.String() != retry.Body.String() {
		t.Fatal(first.Code, first.Body, retry.Body)
	}
}
