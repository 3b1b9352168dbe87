package overview

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/weirstream/weir/console/internal/access"
	"github.com/weirstream/weir/internal/admin/copystate"
)

// copiesLifetime is how long the copies are used. Each load reads their whole topic.
const copiesLifetime = 2 * time.Second

// listCopies serves GET api/copies, whose items are [copystate.Copy], and which filters by name.
func (a *API) listCopies(r *http.Request, s *access.Session) (any, error) {
	all, err := viewsOf(s).copies.get(r.Context(), s.Go, a.Clock,
		func(ctx context.Context, _ []copystate.Copy) ([]copystate.Copy, time.Duration, error) {
			all, err := copystate.Read(ctx, s.Cluster, s.Client, a.Clock.Now())
			return all, copiesLifetime, err
		})
	if err != nil {
		return nil, fmt.Errorf("read the copies: %w", err)
	}
	return page(r, all, func(c *copystate.Copy) (string, bool) { return c.Name, true }, nil, nil)
}
