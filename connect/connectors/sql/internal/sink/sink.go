// Package sink writes topics into tables, with the configurations of the JDBC sinks.
//
// It decides what each record means for which table. Package dbtable executes the result, and package offsets stores how far that has got.
package sink

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
)

// maxCached bounds the caches whose keys come from records.
const maxCached = 10_000

// sink is a task. It reads records, and has its parts plan and write them as one batch (batch.go). A part uses only those before it.
type sink struct {
	*setup
	namer     *namer
	historian *historian
	ledger    *ledger
	definer   *definer
	tracker   *tracker
	binder    *binder
	guard     *guard
	follower  *follower
	writer    *writer
	truncater *truncater
	waiter    *waiter

	current record // buffer for the row being planned
}

func newSink(base *setup, c plugin.Config) *sink {
	s := &sink{setup: base}
	s.namer = &namer{
		setup:  base,
		routes: map[string]database.Table{}, claims: sinkstate.Claims{Subscribed: sinkstate.Subscription(c.List("topics"), c.String("topics.regex"))},
	}
	s.historian = &historian{
		setup:   base,
		shaping: hashShaping(c), histories: map[database.Table]*tableHistory{},
	}
	s.ledger = &ledger{
		setup: base, namer: s.namer,
		orders: map[database.Table]*tableOrder{}, waiting: map[database.Table]waitingRows{},
	}
	s.definer = &definer{
		setup: base, historian: s.historian, ledger: s.ledger,
		firsts: map[tableTopic]*firstTypes{},
	}
	s.tracker = &tracker{
		setup: base, namer: s.namer, historian: s.historian,
		seen: map[tableTopic]*seenFields{},
	}
	s.binder = &binder{setup: base, ledger: s.ledger, definer: s.definer, tracker: s.tracker}
	s.guard = &guard{setup: base, ledger: s.ledger, binder: s.binder}
	s.follower = &follower{setup: base, historian: s.historian, definer: s.definer, binder: s.binder, guard: s.guard}
	s.writer = &writer{setup: base, definer: s.definer}
	s.truncater = &truncater{setup: base, ledger: s.ledger, binder: s.binder}
	s.waiter = &waiter{setup: base, ledger: s.ledger, binder: s.binder, writer: s.writer}
	s.catalog.IsOwned = s.historian.hasCreated
	return s
}

func openSink(ctx context.Context, t plugin.Task) (plugin.Sink, error) {
	c := t.Config
	m, problems := newMapping(c)
	if err := firstError(problems); err != nil {
		return nil, err
	}
	db, err := dbtable.Open(ctx, c)
	if err != nil {
		return nil, err
	}
	s := newSink(newSetup(t, m, db), c)
	var opened plugin.Sink = s
	if s.exactlyOnce {
		opened, err = newOffsetSink(ctx, s)
	}
	if err == nil && s.asReplica {
		err = db.CheckReplica(ctx)
	}
	if err == nil {
		err = s.waiter.findWaiting(ctx)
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
	s.state, s.namer.claims.Store = store, store
	if err := s.namer.loadChoices(ctx); err != nil {
		return err
	}
	if err := s.convertNotes(ctx); err != nil {
		return err
	}
	s.report.RenameConditions()
	defer s.waiter.reportForgotten(ctx)
	return s.resolveEmptyTables(ctx)
}

// UseResends implements [sinkstate.ResendUser].
func (s *sink) UseResends(resends sinkstate.Resends) { s.resends = resends }

// Write implements plugin.Sink.
func (s *sink) Write(ctx context.Context, records []*plugin.Record) error {
	return s.write(ctx, records, func(*sql.Tx) error { return nil })
}

// Tick implements sinkstate.Ticker.
func (s *sink) Tick(ctx context.Context) error {
	return errors.Join(s.waiter.retryWaiting(ctx), s.guard.checkTriggers(ctx))
}

// Close implements plugin.Sink.
func (s *sink) Close() error { return s.db.Close() }

// TargetOf implements [sinkstate.Overwriter].
func (s *sink) TargetOf(topic string) (target string, overwrites bool) {
	if name, err := s.names.Table(topic, changeevent.UsualFor(topic)); err == nil {
		target = s.target(name)
	}
	return target, s.overwrites()
}

// Assigned implements sinkstate.AssignmentUser.
func (s *sink) Assigned(partitions []plugin.Place) { s.ledger.assigned.Add(partitions) }
