// Package dbcopy keeps a copy of a database current. A change capture connector and the JDBC sink carry the rows. This package creates
// and configures them through Connect's REST API, measures their lag, and has rows sent again.
//
// The connectors' configurations are the state of a copy. Every step can be repeated after a crash.
package dbcopy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/tools/admin/copystate"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// Copy is a copy of a database. It is not safe for concurrent use.
type Copy struct {
	Name      plan.Name
	Selection sqldb.Selection
	Source    *sqldb.DB
	Target    *sqldb.DB // nil for a file of SQLite that [Copy.Start] has yet to create
	TargetURL sqldb.Endpoint
	Host      *Host               // nil if the connectors cannot be reached
	Location  *copystate.Location // for the status

	Clock env.Clock
	Say   func(format string, args ...any) // writes a line for the user

	tracker         *tracker
	keepsCollations bool // as of the last [Copy.Check]
	comparer        ddl.Comparer
	filled          []string                   // the tables that [Copy.fillAside] has copied
	lock            atomic.Pointer[targetLock] // shared with its forks
}

// Host is where the connectors of a copy run.
type Host struct {
	Worker  rest.Client
	Cluster kafka.Cluster
	Client  *kgo.Client // not idempotent

	handover sync.Mutex // for moving tables between the load and the sink
}

// ErrNotStarted means that the host does not have the copy's connectors.
var ErrNotStarted = errors.New("the copy has no connectors")

// Close closes the connections to the databases.
func (c *Copy) Close(ctx context.Context) {
	for _, db := range []*sqldb.DB{c.Source, c.Target} {
		if db != nil {
			db.Close(ctx)
		}
	}
}

// fork returns the same copy with connections of its own, for another goroutine. The caller closes it.
func (c *Copy) fork(ctx context.Context) (_ *Copy, err error) {
	f := &Copy{Name: c.Name, Selection: c.Selection, TargetURL: c.TargetURL, Host: c.Host, Location: c.Location, Clock: c.Clock, Say: c.Say}
	f.lock.Store(c.sharedLock())
	if f.Source, err = c.Source.Clone(ctx); err == nil {
		f.Target, err = c.Target.Clone(ctx)
	}
	if err != nil {
		f.Close(ctx)
		return nil, err
	}
	return f, nil
}

// databases reads both catalogs.
func (c *Copy) databases(ctx context.Context) (d plan.Databases, err error) {
	d = plan.Databases{Name: c.Name, Selection: c.Selection, Target: &sqldb.Catalog{Kind: sqldb.SQLite, FoldsCase: true, MoneyScale: 2}}
	if d.Source, err = c.Source.Catalog(ctx); err == nil && c.Target != nil {
		d.Target, err = c.Target.Catalog(ctx)
	}
	if err == nil {
		c.Selection.Match(d.Source, d.Target)
		err = c.markCreated(ctx, d)
	}
	return d, err
}

// State returns what was last published about the copy, or nil.
func (c *Copy) State(ctx context.Context) (*copystate.Copy, error) {
	all, err := copystate.Read(ctx, c.Host.Cluster, c.Host.Client, c.Clock.Now())
	if err != nil {
		return nil, fmt.Errorf("read the status of the copy: %w", err)
	}
	if i := slices.IndexFunc(all, func(x copystate.Copy) bool { return x.Name == string(c.Name) }); i >= 0 {
		return &all[i], nil
	}
	return nil, nil
}

func (c *Copy) publish(ctx context.Context, part string, value any) error {
	if err := copystate.Publish(ctx, c.Host.Client, string(c.Name), part, value); err != nil {
		return fmt.Errorf("publish the status of the copy: %w", err)
	}
	return nil
}

// pollInterval is how often a command looks at something that it waits for.
const pollInterval = 100 * time.Millisecond

// poll calls a function until it reports true or fails.
func (c *Copy) poll(ctx context.Context, done func() (bool, error)) error {
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if !env.Sleep(ctx, c.Clock, pollInterval) {
			return ctx.Err()
		}
	}
}

// rarely returns a function that says a line at most every few seconds, and not at once.
func (c *Copy) rarely() func(format string, args ...any) {
	isDue := env.Rarely(c.Clock, 5*time.Second)
	return func(format string, args ...any) {
		if isDue() {
			c.Say(format, args...)
		}
	}
}
