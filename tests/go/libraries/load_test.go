package idem_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	"github.com/gofiber/fiber/v3"

	"idem.invalid/libraries/guards"
	"idem.invalid/tests/recipes/checks"
)

func listFibersResponses(c fiber.Ctx, shop *checks.Shop, r checks.Receipt) map[string]func() error {
	return map[string]func() error{
		"json":     func() error { return c.Status(201).JSON(r) },
		"xml":      func() error { return c.XML(r) },
		"text":     func() error { return c.SendString(r.String()) },
		"reader":   func() error { return c.SendStream(strings.NewReader(r.String())) },
		"file":     func() error { return c.Download(shop.Save(r)) },
		"empty":    func() error { return c.SendStatus(204) },
		"redirect": func() error { return c.Redirect().To("/" + r.Name) },
		"flushed": func() error {
			return c.SendStreamWriter(func(w *bufio.Writer) { w.WriteString(r.String()); w.Flush() })
		},
	}
}

func serveShopInFiber(t *testing.T, shop *checks.Shop) string {
	app := fiber.New()
	app.Use(func(c fiber.Ctx) error {
		c.Locals("user", shop.Login(c.Context()))
		err := c.Next()
		c.Response().SetBody(checks.Mask(c.Response().Body()))
		return err
	})
	app.Post("/notes", func(c fiber.Ctx) error { return c.SendStatus(shop.Note(c.Context())) })
	if shop.Guard != nil {
		app.Use(guards.Fiber(shop.Guard))
	}
	app.All("/orders/:kind", func(c fiber.Ctx) error {
		receipt, err := shop.Order(c.Context(), bytes.NewReader(c.Body()))
		if err != nil {
			return fiber.ErrInternalServerError
		}
		return listFibersResponses(c, shop, receipt)[c.Params("kind")]()
	})
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go app.Listener(listener, fiber.ListenConfig{DisableStartupMessage: true})
	t.Cleanup(func() { listener.Close() })
	return "http://" + listener.Addr().String()
}

func TestFiberUnderLoad(t *testing.T) {
	kinds := slices.Collect(maps.Keys(listFibersResponses(nil, nil, checks.Receipt{})))
	checks.CompareUnderLoad(t, checks.Framework{Serve: serveShopInFiber, UserID: guards.FiberUser, Kinds: kinds, Libraries: []string{"gorm"}})
}

type withBody[T any] struct{ Body T }

func addOrderToHuma[Output any](api huma.API, shop *checks.Shop, kind string, respond func(checks.Receipt) Output) {
	for _, method := range []string{"POST", "PUT"} {
		operation := huma.Operation{OperationID: method + kind, Method: method, Path: "/orders/" + kind, BodyReadTimeout: -1}
		huma.Register(api, operation, func(ctx context.Context, input *withBody[map[string]any]) (*Output, error) {
			receipt, err := shop.Order(ctx, bytes.NewReader(must(json.Marshal(input.Body))))
			return new(respond(receipt)), err
		})
	}
}

func serveShopInHuma(t *testing.T, shop *checks.Shop) string {
	mux, config := http.NewServeMux(), huma.DefaultConfig("shop", "1")
	config.CreateHooks = nil // They put the server's port into each body.
	api := humago.New(mux, config)
	api.UseMiddleware(func(ctx huma.Context, next func(huma.Context)) {
		next(huma.WithValue(ctx, userKey{}, shop.Login(ctx.Context())))
	})
	huma.Post(api, "/notes", func(ctx context.Context, _ *struct{}) (*struct{ Status int }, error) {
		return &struct{ Status int }{shop.Note(ctx)}, nil
	})
	if shop.Guard != nil {
		api.UseMiddleware(guards.Huma(shop.Guard))
	}
	addOrderToHuma(api, shop, "json", func(r checks.Receipt) withBody[checks.Receipt] { return withBody[checks.Receipt]{r} })
	addOrderToHuma(api, shop, "bytes", func(r checks.Receipt) withBody[[]byte] { return withBody[[]byte]{[]byte(r.String())} })
	addOrderToHuma(api, shop, "empty", func(checks.Receipt) struct{} { return struct{}{} })
	addOrderToHuma(api, shop, "flushed", func(r checks.Receipt) huma.StreamResponse {
		return huma.StreamResponse{Body: func(ctx huma.Context) {
			io.WriteString(ctx.BodyWriter(), r.String())
			ctx.BodyWriter().(http.Flusher).Flush()
		}}
	})
	return checks.Listen(t, checks.Hide(mux))
}

func TestHumaUnderLoad(t *testing.T) {
	kinds := []string{"json", "bytes", "empty", "flushed"}
	checks.CompareUnderLoad(t, checks.Framework{Serve: serveShopInHuma, UserID: userInContext, Kinds: kinds, Libraries: []string{"pgx"}})
}
