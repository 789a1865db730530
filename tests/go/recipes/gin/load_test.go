package recipe

import (
	"bytes"
	"html/template"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"

	"idem.invalid/middleware/idem/idemgin"
	"idem.invalid/tests/recipes/checks"
)

func listResponses(c *gin.Context, shop *checks.Shop, r checks.Receipt) map[string]func() {
	return map[string]func(){
		"json":     func() { c.JSON(201, r) },
		"xml":      func() { c.XML(201, r) },
		"text":     func() { c.String(200, "%v", r) },
		"html":     func() { c.HTML(200, "page", r) },
		"bytes":    func() { c.Data(200, "application/pdf", []byte(r.String())) },
		"reader":   func() { c.DataFromReader(200, int64(len(r.String())), "text/csv", strings.NewReader(r.String()), nil) },
		"file":     func() { c.FileAttachment(shop.Save(r), "receipt.txt") },
		"empty":    func() { c.Status(204) },
		"redirect": func() { c.Redirect(303, "/"+r.Name) },
		"events":   func() { c.SSEvent("receipt", r) },
		"flushed": func() {
			c.Header("Content-Type", "text/csv")
			c.Stream(func(w io.Writer) bool { io.WriteString(w, r.String()); return false })
		},
	}
}

type holdingWriter struct {
	gin.ResponseWriter
	body *bytes.Buffer
}

func (w holdingWriter) Write(data []byte) (int, error)       { return w.body.Write(data) }
func (w holdingWriter) WriteString(text string) (int, error) { return w.body.WriteString(text) }

func hide(c *gin.Context) {
	held := holdingWriter{c.Writer, &bytes.Buffer{}}
	c.Writer = held
	c.Next()
	held.ResponseWriter.Write(checks.Mask(held.body.Bytes()))
}

func serveShop(t *testing.T, shop *checks.Shop) string {
	gin.SetMode(gin.ReleaseMode)
	router := gin.New()
	router.SetHTMLTemplate(template.Must(template.New("page").Parse("<p>{{.}}")))
	router.Use(gin.Recovery(), hide, func(c *gin.Context) { c.Set("user", shop.Login(c.Request.Context())) })
	router.POST("/notes", func(c *gin.Context) { c.Status(shop.Note(c.Request.Context())) })
	if shop.Guard != nil {
		router.Use(idemgin.Wrap(shop.Guard, nil))
	}
	router.Any("/orders/:kind", func(c *gin.Context) {
		// Programs pass Gin's context on. database/sql can use it after the handler, which needs a copy.
		if receipt, err := shop.Order(c.Copy(), c.Request.Body); err != nil {
			c.AbortWithError(500, err)
		} else {
			listResponses(c, shop, receipt)[c.Param("kind")]()
		}
	})
	return checks.Listen(t, router)
}

func TestUnderLoad(t *testing.T) {
	kinds := slices.Collect(maps.Keys(listResponses(nil, nil, checks.Receipt{})))
	checks.CompareUnderLoad(t, checks.Framework{Serve: serveShop, UserID: userID, Kinds: kinds, Libraries: []string{"gorm"}})
}
