// These tests use libraries that take long to compile, so they are a module of their own.

package idem_test

import (
	"context"
	"crypto/rand"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/fiber/v3/middleware/adaptor"
	"github.com/gorilla/csrf"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"

	"idem.invalid/libraries/guards"
	"idem.invalid/middleware/idem"
)

type userKey struct{}

func userInContext(r *http.Request) string {
	id, _ := r.Context().Value(userKey{}).(string)
	return id
}

// makeRequest uses the path as the key.
func makeRequest(method, path, body string) *http.Request {
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	r.Header = http.Header{"Idempotency-Key": {path}, "X-User": {"alice"}, "Content-Type": {"application/json"}}
	return r
}

func post(handler http.Handler, path, body string) answer {
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, makeRequest("POST", path, body))
	return answer{Response: w.Result(), body: w.Body.String()}
}

func sendToFiber(app *fiber.App, method, path, body string) answer {
	response := must(app.Test(makeRequest(method, path, body), fiber.TestConfig{Timeout: patience}))
	return answer{Response: response, body: string(must(io.ReadAll(response.Body)))}
}

func TestFibersRecipeReplaysSuccessesAndErrors(t *testing.T) {
	i, _ := open(t, "memory:", idem.User(guards.FiberUser))
	login := func(c fiber.Ctx) error {
		c.Locals("user", c.Get("X-User"))
		c.Set("X-Request", rand.Text())
		return c.Next()
	}
	app := fiber.New()
	app.Use(adaptor.HTTPMiddleware(func(next http.Handler) http.Handler { return next })) // Other middleware may use the adapter.
	app.Post("/:card", login, guards.Fiber(i.Guard), func(c fiber.Ctx) error {
		c.Cookie(&fiber.Cookie{Name: "cart", Value: "empty"})
		if c.Params("card") == "bad" {
			return fiber.NewError(402, rand.Text())
		}
		return c.Status(201).JSON(rand.Text())
	})
	for path, status := range map[string]string{"/good": "201", "/bad": "402"} {
		first, retry := sendToFiber(app, "POST", path, "1"), sendToFiber(app, "POST", path, "1")
		expect(t, list(first, retry, sendToFiber(app, "POST", path, "2")), list(status, status+" replayed", "422 key-reused"))
		expect(t, list(retry.body, retry.Header["Content-Type"], len(retry.Cookies())), list(first.body, first.Header["Content-Type"], 1))
		expect(t, list(len(retry.Header["X-Request"]), retry.Header.Get("X-Request") == first.Header.Get("X-Request")), list(1, false))
	}
}

func TestFibersAdapterIsRefusedBeforeTheHandler(t *testing.T) {
	i, said := open(t, "memory:", idem.User(userID))
	inChain := func(next http.Handler) http.Handler { return i.Guard(http.MaxBytesHandler(next, 100)) }
	for _, wrap := range []middleware{i.Guard, inChain} {
		app := fiber.New()
		app.All("/a", adaptor.HTTPMiddleware(wrap), func(c fiber.Ctx) error { return c.SendStatus(402) })
		expect(t, list(sendToFiber(app, "POST", "/a", "1"), sendToFiber(app, "POST", "/a", "1"), sendToFiber(app, "GET", "/a", "")), list(500, 500, 402))
	}
	said.await(t, "use the recipe for Fiber")
}

func serveHuma(guard func(huma.Context, func(huma.Context))) http.Handler {
	mux := http.NewServeMux()
	api := humago.New(mux, huma.DefaultConfig("shop", "1"))
	api.UseMiddleware(func(ctx huma.Context, next func(huma.Context)) { next(huma.WithValue(ctx, userKey{}, "alice")) }, guard)
	huma.Post(api, "/declined", func(context.Context, *struct{}) (*struct{}, error) { return nil, huma.NewError(402, rand.Text()) })
	huma.Post(api, "/bare", func(context.Context, *struct{}) (*struct{ Status int }, error) {
		return &struct{ Status int }{402}, nil
	})
	huma.Post(api, "/echo", func(_ context.Context, in *struct{ Body int }) (*struct{ Body int }, error) { return in, nil })
	return mux
}

func TestHumasRecipeReplaysSuccessesAndErrors(t *testing.T) {
	i, _ := open(t, "memory:", idem.User(userInContext))
	api := serveHuma(guards.Huma(i.Guard))
	for path, status := range map[string]string{"/declined": "402", "/bare": "402", "/echo": "200"} {
		first, retry := post(api, path, "7"), post(api, path, "7")
		expect(t, list(first, retry, retry.body), list(status, status+" replayed", first.body))
	}
}

func TestHumasOldContextLeavesADoubt(t *testing.T) {
	i, said := open(t, "memory:", idem.User(userID))
	api := serveHuma(func(ctx huma.Context, next func(huma.Context)) {
		r, w := humago.Unwrap(ctx)
		i.Guard(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { next(ctx) })).ServeHTTP(w, r)
	})
	api = otelhttp.NewHandler(api, "") // Its writer wraps the real one several times.
	for _, path := range []string{"/declined", "/bare"} {
		expect(t, list(post(api, path, ""), post(api, path, "")), list(402, doubt))
	}
	said.await(t, "For Huma, docs/packages/go-frameworks.md has a recipe")
}

func TestAFormBehindGorillasCSRFCheckIsReplayed(t *testing.T) {
	s := start(t, setup{outer: csrf.Protect(make([]byte, 32)), isHTTP2: true}, func(_ *service, w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, csrf.Token(r))
	})
	page := s.send(must(http.NewRequest("GET", s.URL, nil)))
	submit := func(amount string) answer {
		r := s.request(url.Values{"gorilla.csrf.Token": {page.body}, "amount": {amount}}.Encode(), "Content-Type", formType, "Origin", s.URL)
		r.AddCookie(page.Cookies()[0])
		return s.send(r)
	}
	expect(t, list(submit("1"), submit("1"), submit("2")), list(200, "200 replayed", "422 key-reused"))
}
