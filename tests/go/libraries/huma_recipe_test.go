// This file has the recipe for Huma of docs/packages/go-frameworks.md.

package idem_test

import (
	"net/http"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
)

// Use it as in api.UseMiddleware(login, guardHuma(i.Guard)).
func guardHuma(wrap func(http.Handler) http.Handler) func(huma.Context, func(huma.Context)) {
	return func(ctx huma.Context, next func(huma.Context)) {
		r, w := humago.Unwrap(ctx)
		wrap(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			next(humago.NewContext(ctx.Operation(), r, w)) // The old ctx would pass Idem by.
		})).ServeHTTP(w, r.WithContext(ctx.Context()))
	}
}
