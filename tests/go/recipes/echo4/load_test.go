package recipe

import (
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/labstack/echo/v4"
	"github.com/labstack/echo/v4/middleware"

	"idem.invalid/middleware/idem/idemecho4"
	"idem.invalid/tests/recipes/checks"
)

func listResponses(c echo.Context, shop *checks.Shop, r checks.Receipt) map[string]func() error {
	stream := func(kind string) error {
		defer http.NewResponseController(c.Response()).Flush()
		return c.Stream(200, kind, strings.NewReader("data: "+r.String()+"\n"))
	}
	return map[string]func() error{
		"json":     func() error { return c.JSON(201, r) },
		"xml":      func() error { return c.XML(201, r) },
		"text":     func() error { return c.String(200, r.String()) },
		"html":     func() error { return c.HTML(200, "<p>"+r.String()) },
		"bytes":    func() error { return c.Blob(200, "application/pdf", []byte(r.String())) },
		"file":     func() error { return c.Attachment(shop.Save(r)[1:], "receipt.txt") },
		"empty":    func() error { return c.NoContent(204) },
		"redirect": func() error { return c.Redirect(303, "/"+r.Name) },
		"flushed":  func() error { return stream("text/csv") },
		"events":   func() error { return stream("text/event-stream") },
	}
}

func serveShop(t *testing.T, shop *checks.Shop) string {
	e := echo.New()
	e.Filesystem = os.DirFS("/")
	e.Use(middleware.Recover(), func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			c.Set("user", shop.Login(c.Request().Context()))
			return next(c)
		}
	})
	e.POST("/notes", func(c echo.Context) error { return c.NoContent(shop.Note(c.Request().Context())) })
	orders := e.Group("/orders")
	if shop.Guard != nil {
		orders.Use(idemecho4.Wrap(shop.Guard, nil))
	}
	orders.Any("/:kind", func(c echo.Context) error {
		receipt, err := shop.Order(c.Request().Context(), c.Request().Body)
		if err != nil {
			return err
		}
		return listResponses(c, shop, receipt)[c.Param("kind")]()
	})
	return checks.Listen(t, checks.Hide(e))
}

func TestUnderLoad(t *testing.T) {
	kinds := slices.Collect(maps.Keys(listResponses(nil, nil, checks.Receipt{})))
	checks.CompareUnderLoad(t, checks.Framework{Serve: serveShop, UserID: userID, Kinds: kinds, Libraries: []string{"sql"}})
}
