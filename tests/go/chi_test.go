package idem_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/go-chi/chi/v5"
	chiware "github.com/go-chi/chi/v5/middleware"

	"idem.invalid/middleware/idem"
)

func TestChisCompressionWorksOnEitherSide(t *testing.T) {
	checkCompression(t, chiware.Compress(5))
}

func TestItServesChiAndARecorderWithoutAServer(t *testing.T) {
	i, _ := open(t, "memory:", idem.User(userID))
	router, orders := chi.NewRouter(), chi.NewRouter()
	orders.With(i.Guard).Post("/{id}", func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, chi.URLParam(r, "id")+r.PathValue("id"))
	})
	router.Mount("/orders", orders)
	router.Handle("/old/*", http.StripPrefix("/old", i.Guard(http.NotFoundHandler())))
	post := func(r *http.Request) answer {
		w := httptest.NewRecorder()
		r.Header.Set("Idempotency-Key", "1")
		r.Header.Set("X-User", "alice")
		router.ServeHTTP(w, r)
		return answer{Response: w.Result(), body: w.Body.String()}
	}
	first := post(httptest.NewRequest("POST", "/orders/7", nil))
	expect(t, list(first, first.body), list(200, 77))
	expect(t, post(httptest.NewRequest("POST", "http://example.com/orders/7", nil)), "200 replayed")
	expect(t, post(must(http.NewRequest("POST", "http://example.com/orders/7", nil))), "200 replayed")
	expect(t, post(httptest.NewRequest("POST", "/old/orders/7", nil)), "422 key-reused")
}
