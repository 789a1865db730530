// Copy this file into your project. docs/packages/go-frameworks.md has its limits.

package guards

import (
	"net/http"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
)

// Huma turns a guard into middleware of Huma.
// Use it as in api.UseMiddleware(login, guards.Huma(i.Guard)).
func Huma(wrap func(http.Handler) http.Handler) func(huma.Context, func(huma.Context)) {
	return func(ctx huma.Context, next func(huma.Context)) {
		r, w := humago.Unwrap(ctx)
		wrap(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			next(humago.NewContext(ctx.Operation(), r, w)) // The old ctx would pass Idem by.
		})).ServeHTTP(w, r.WithContext(ctx.Context()))
	}
}
