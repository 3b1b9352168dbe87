// Package sink writes topics into tables, with the configurations of the JDBC sinks.
package sink

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"log/slog"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/newcolumn"
	"github.com/weirstream/weir/connect/connectors/sql/internal/roworder"
	"github.com/weirstream/weir/connect/connectors/sql/internal/sinkkeys"
	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/schema/slab"
)

// The kinds of writes.
const (
	insert = sinkkeys.Insert
	upsert = sinkkeys.Upsert
	update = sinkkeys.Update

	remove   = "delete"
	truncate = "truncate"     // deletes all rows
	stage    = "list keys of" // in a temporary table
	// ensure inserts a row only if its key does not exist.
	ensure = "insert missing row into"
)

// maxCached bounds the caches whose keys come from records.
const maxCached = 10_000

type sink struct {
	mapping

	db          *conn
	log         *slog.Logger
	connector   string
	address     string // of the database
	retryTopic  string // of replayed dead letters
	create      bool
	evolve      bool
	adopts      bool // the tables that it has created evolve, although auto.evolve is not set
	guards      bool // write.as.replica is not set, so triggers and cascades stop the task
	exactlyOnce bool // offsets are stored in the same database as the rows
	asReplica   bool
	tolerates   bool // the worker skips records that fail

	state       sinkstate.Store // nil outside of a worker
	choices     choices
	routes      map[string]database.Table // keyed by the topic that was read and [sinkkeys.Naming.AppendKey]
	route       []byte                    // buffer for the routes key
	current     record                    // buffer for the row being planned
	params      slab.Values
	firstValues slab.Buffer[any] // the parameters of the first change of a batch
	tables      map[database.Table]*table
	claims      sinkstate.Claims // of tables, by the names that they were derived from
	shaping     string           // see [hashShaping]
	histories   map[database.Table]*tableHistory
	firsts      map[tableTopic]*firstTypes

	assigned       roworder.Assignment
	orders         map[database.Table]*tableOrder
	ahead          map[database.Table]roworder.Position // see ahead.go
	positions      *statement                           // stores a position; nil until a table needs that
	lacksPositions bool                                 // the user may not store them
	waiting        map[database.Table]waitingRows

	seen map[tableTopic]*seenFields

	conditions conditions.Set
	warned     map[warningKey]bool
}

func openSink(ctx context.Context, t plugin.Task) (plugin.Sink, error) {
	c := t.Config
	m, problems := newMapping(c)
	if err := firstError(problems); err != nil {
		return nil, err
	}
	db, err := open(ctx, c)
	if err != nil {
		return nil, err
	}
	m.names.Fold = m.names.Fold && db.Kind == database.PostgreSQL // in the other databases, quoting does not affect case
	m.types = changeevent.Types{Database: db.Kind}
	m.chooser = newcolumn.Chooser{Database: db.types.Columns(), PostGIS: db.Quote(c.String("dialect.postgres.postgis.schema")), Events: m.events != nil}
	basic := sinkkeys.Enum(c, "schema.evolution") == "basic"
	s := &sink{
		mapping: m, db: db, log: t.Log, connector: t.Connector, conditions: conditions.Set{Conditions: t.Conditions},
		retryTopic: dlqheaders.RetryTopic(cmp.Or(c.String("consumer.override.group.id"), "connect-"+t.Connector)),
		create:     c.Flag("auto.create") || basic, evolve: c.Flag("auto.evolve") || basic, exactlyOnce: c.Flag("exactly.once"),
		asReplica: c.Flag(sinkkeys.Replica), tolerates: sinkkeys.Enum(c, "errors.tolerance") == "all", orders: map[database.Table]*tableOrder{},
		routes: map[string]database.Table{}, tables: map[database.Table]*table{}, warned: map[warningKey]bool{},
		firsts: map[tableTopic]*firstTypes{}, address: c.String("connection.url"), seen: map[tableTopic]*seenFields{},
		waiting: map[database.Table]waitingRows{},
		claims:  sinkstate.Claims{Subscribed: sinkstate.Subscription(c.List("topics"), c.String("topics.regex"))},
	}
	s.histories, s.shaping, s.guards = map[database.Table]*tableHistory{}, hashShaping(c), !c.Has(sinkkeys.Replica)
	s.adopts = s.create && !c.Has("auto.evolve") && !c.Has("schema.evolution")
	var opened plugin.Sink = s
	if s.exactlyOnce {
		opened, err = newOffsetSink(ctx, s)
	}
	if err == nil && s.asReplica {
		err = db.CheckReplica(ctx)
	}
	if err == nil {
		err = s.findWaiting(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	for _, p := range m.names.Unsupported {
		s.log.Warn("a setting has no effect", slog.String("key", p.Key), slog.String("reason", p.Text))
	}
	return opened, nil
}

// UseState implements [sinkstate.User].
func (s *sink) UseState(ctx context.Context, store sinkstate.Store) error {
	s.state, s.claims.Store = store, store
	if err := s.loadChoices(ctx); err != nil {
		return err
	}
	if err := s.convertNotes(ctx); err != nil {
		return err
	}
	s.renameConditions()
	defer s.reportForgotten(ctx)
	return s.resolveEmptyTables(ctx)
}

// Write implements plugin.Sink.
func (s *sink) Write(ctx context.Context, records []*plugin.Record) error {
	return s.write(ctx, records, func(*sql.Tx) error { return nil })
}

// Tick implements sinkstate.Ticker.
func (s *sink) Tick(ctx context.Context) error {
	return errors.Join(s.retryWaiting(ctx), s.checkTriggers(ctx))
}

// Close implements plugin.Sink.
func (s *sink) Close() error { return s.db.Close() }
