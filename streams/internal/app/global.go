package app

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/client"
	"github.com/weirstream/weir/streams/internal/runtime"
	"github.com/weirstream/weir/streams/internal/runtime/global"
)

// openGlobals opens the database of the global tables; both are nil if there
// are none.
func (a *App) openGlobals(ctx context.Context, h *stateDir) (*global.Tables, statestore.DB, error) {
	g := a.topology.Graph()
	if len(g.Globals()) == 0 {
		return nil, nil, nil
	}
	db, err := h.openGlobal()
	if err != nil {
		return nil, nil, fmt.Errorf("open global tables: %w", err)
	}
	db = runtime.NewGlobalDB(db)
	tables := global.New(g, db)
	tables.OnDrop = a.dropGlobal
	tables.OnCut = func(tp TopicPartition, start int64) error {
		return a.losses.onCut(ctx, runtime.Cut{Gap: runtime.Gap{TopicPartition: tp, From: -1, To: start}, Table: true})
	}
	return tables, db, nil
}

// readGlobals updates the global tables on a goroutine of g. The returned channel is closed once they have caught up to
// the end offsets that their topics had at startup.
func (a *App) readGlobals(ctx context.Context, g *errgroup.Group, admin *client.Admin, tables *global.Tables, setup *runtime.Setup) <-chan struct{} {
	loaded := make(chan struct{})
	if tables == nil {
		close(loaded)
		return loaded
	}
	r := client.NewTopicReader(client.Options{Cluster: a.cluster("global"), FetchBytes: a.fetchBytes}, admin)
	ready := func() {
		select {
		case <-loaded:
		default:
			close(loaded)
		}
	}
	g.Go(func() error {
		defer r.Close()
		return runtime.ReadGlobals(ctx, tables, r, setup, a.logs, a.log, ready)
	})
	return loaded
}
