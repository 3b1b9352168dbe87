package postgres

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/internal/pglocks"
	"github.com/weirstream/weir/connect/connectors/internal/signaltopic"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka/stall"
)

// Source returns the change data capture connector for PostgreSQL.
func Source() plugin.Connector {
	return plugin.Connector{
		Class:   "io.debezium.connector.postgresql.PostgresConnector",
		Aliases: []string{"postgres-cdc", "weir.PostgresCdc"},
		Doc:     "Snapshots PostgreSQL tables, then streams their committed changes.",
		Keys:    config.Keys(), Conditions: conditionTypes(),
		Files: config.Files, Check: check, Clean: clean, Remains: describeLeftovers, HasSlot: keepsSlot, CheckOffset: checkOffset,
		Source: open,
	}
}

// query sends a statement and returns its results in text format.
type query func(db *pgx.Conn, statement string, args [][]byte) *pgconn.ResultReader

// source is one task. It streams the server's WAL and returns the changes to the worker. It confirms an LSN to the
// server only after the worker has committed the records to Kafka.
type source struct {
	*settings
	plugin.Task
	db           *pgx.Conn         // for ordinary queries
	disconnect   func() error      // closes db and the spare connection
	drop         func() error      // drops the slot
	query        query             // bound to the task's context, because results outlive a call to Read
	onError      func(error) error // handleGap, bound to the task's context
	block        func() error      // startBlockingSnapshot, bound to the task's context
	stopped      <-chan struct{}   // closed when the task is stopped
	catalog      *catalog.Catalog
	maker        *change.Maker
	naming       debezium.Naming
	layoutsField debezium.LargeField
	server       map[string]any // the source partition

	wal   continuity.Server
	spare *pgconn.PgConn // a replication connection that is not in use, nil for none
	membership
	migrations
	status    *debezium.Status
	repairer  *debezium.Repairer
	retained  int64             // bytes of WAL that the slot retained at the last check
	bareNames map[string]bool   // unqualified names of all tables captured so far
	toasted   map[string]bool   // topics that have received the placeholder for an unchanged TOAST value
	keyed     map[string]bool   // by topic, whether its last records had keys
	tableOf   map[string]string // by topic

	columnTypes map[string]map[string]string // by topic and field

	at        position // how far the task has read
	unchecked bool     // the WAL before the position has not been verified by replay yet
	unsaved   bool     // the offset has changed in more than its LSN, and is stored without waiting for a record
	saved     struct {
		commit uint64 // LSN of the last position returned to the worker
		time   time.Time
	}
	nextHeartbeat time.Time     // when the next heartbeat is due
	lastCheck     time.Time     // when the slot was last checked
	checkCost     time.Duration // how long that took
	reselects     bool          // unavailable.value.read
	external      bool          // snapshot.mode is external
	started       bool
	unconfirmed   int   // positions that were read, but not committed
	uncovered     bool  // records were read after the last position
	failure       error // sticky error: a change may have been consumed without reaching the worker

	snapshot *snapshot  // nil unless a snapshot is running
	stream   *walStream // nil while the snapshot reads rows
	signals  signals
	streamState
}

func open(ctx context.Context, t plugin.Task) (plugin.Source, error) {
	c, err := newSettings(t.Config)
	if err != nil {
		return nil, err
	}
	s := &source{settings: c, Task: t, server: map[string]any{"server": t.Config.String("topic.prefix")}, maker: catalog.NewMaker(c.Settings, t, t.Version)}
	c.OnNotice, s.bareNames, s.toasted, s.keyed = logNotices(t.Log), map[string]bool{}, map[string]bool{}, map[string]bool{}
	s.tableOf, s.columnTypes = map[string]string{}, map[string]map[string]string{}
	stall.FindBlockerWith(ctx, s.findBlocker)
	if s.db, err = c.Dial(ctx, s.name()); err != nil {
		return nil, err
	}
	s.disconnect = func() error { return errors.Join(s.closeSpare(ctx), client.Close(ctx, s.db)) }
	s.onError = func(err error) error { return s.handleGap(ctx, err) }
	s.block, s.stopped = func() error { return s.startBlockingSnapshot(ctx) }, ctx.Done()
	s.query = func(db *pgx.Conn, statement string, args [][]byte) *pgconn.ResultReader {
		return db.PgConn().ExecParams(ctx, statement, args, nil, nil, nil)
	}
	s.drop = func() error {
		_, err := client.Detached(ctx, func(ctx context.Context) (any, error) { return nil, s.dropSlotWhenIdle(ctx, s.db) })
		return err
	}
	s.signals.topic = signaltopic.Open(ctx, t.Config, t.Position(s.server), t.Log)
	s.naming = config.Strategies().Naming(t.Config, t.Position(s.server))
	s.status = debezium.NewStatus(&s.Task, s.naming)
	s.repairer = debezium.NewRepairer(&s.Task, &s.at.queue, s.findCaptured)
	s.layoutsField.Name = layoutsField
	s.reselects, s.external = s.Flag(config.LongKey), s.String("snapshot.mode") == config.External
	s.catalog = catalog.New(c.Settings, s.db)
	if err := s.handleGap(ctx, s.begin(ctx)); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	s.started = true
	s.report()
	return s, nil
}

// name returns the application_name of the task's connections.
func (s *source) name() string { return applicationName(s.Connector) }

// findBlocker describes the session that the task is waiting for, or returns "". It runs while the task's connections are busy.
func (s *source) findBlocker(ctx context.Context) string {
	conn, err := s.Dial(ctx, s.name())
	if err != nil {
		return ""
	}
	return pglocks.Blocker(ctx, conn, nil, s.name())
}

// begin determines where to resume, and starts there.
func (s *source) begin(ctx context.Context) error {
	if err := s.identify(ctx); err != nil {
		return err
	}
	at, known := parsePosition(s.layoutsField.Offset(s.Task, s.server))
	if s.at = at; s.String("snapshot.mode") == config.InitialOnly { // an unused slot would retain WAL forever
		otherServer := at.identity.System != "" && (at.identity.System != s.wal.System || at.identity.Database != s.wal.Database)
		return s.start(ctx, plan{temporary: true, snapshot: !known || at.tables != nil && otherServer, from: at.commit})
	}
	state, err := s.findSlot(ctx, s.db)
	if err != nil {
		return err
	}
	if err := s.checkAvailable(ctx, state); err != nil {
		return err
	}
	if !known {
		s.at.queue.SnapshotSkipped, s.at.queue.SnapshotList = !s.takesSnapshots(), s.String(debezium.SnapshotListKey)
	} else if err := s.restore(); err != nil {
		return err
	}
	s.unchecked, s.unsaved = known, at.identity != s.wal.At(s.at.end()) || at.publication != s.Publication
	todo, err := s.decide(known, s.at, state)
	if err == nil && known { // before start adds the tables that have left the publication
		_, err = s.checkMembers(ctx)
	}
	if err != nil {
		return err
	}
	return s.start(ctx, todo)
}

// restore decodes what the stored position knows of the tables, and finds it in the server's WAL.
func (s *source) restore() error {
	s.migrations = migrations{layouts: continuity.DecodeLayouts(s.at.layouts, s.at.checked), resumed: true}
	s.catalog.Keys = s.layouts.Keys()
	s.findDue()
	if err := s.locate(&s.at); err != nil {
		return err
	}
	s.members, s.removed = continuity.DecodeMembers(s.at.members), s.unpublishedTables()
	// The new timeline has all that was streamed, but a query may have seen later transactions that the former one has taken with it.
	if from := s.at.identity.Timeline; from != 0 && from != s.wal.Timeline {
		for _, t := range s.layouts.Tables {
			s.at.queue.AddGap(s.Log, debezium.Gap{Table: t.Name, Cause: "the server is on another timeline", Kind: debezium.Minor})
		}
	}
	return nil
}

// checkAvailable fails if the slot is not the task's to use. Streaming would fail too, but only after the task has changed the
// publication and sent a snapshot, and would look healthy until then.
func (s *source) checkAvailable(ctx context.Context, state slot) error {
	if err := s.checkOwner(state); err != nil {
		return err
	}
	text, namesake, err := s.slotUser(ctx, s.db, state, s.Connector)
	if text != "" && !namesake { // which is probably the task's predecessor
		return errors.New(text)
	}
	return err
}

// start executes a plan.
func (s *source) start(ctx context.Context, todo plan) error {
	v, err := s.catalog.Inventory(ctx)
	if err == nil {
		err = s.catalog.Publish(ctx, v, s.Log)
	}
	if err != nil {
		return err
	}
	s.adoptPublication(v)
	hasRecords := s.hasRecords()
	if todo.warning != "" {
		s.Log.Warn("changes are missing", slog.String("slot", s.Slot), slog.String("reason", todo.warning))
	}
	if todo.drop {
		if err := s.dropSlotWhenIdle(ctx, s.db); err != nil {
			return err
		}
	}
	if todo.create || todo.from != s.at.commit {
		s.at.skipTo(todo.from)
		s.unchecked, s.unsaved = false, true
	}
	if todo.snapshot {
		if !todo.repeat { // otherwise a partially read transaction resumes
			s.at.advance(todo.from)
		}
		// The snapshot replaces pending incremental snapshots, except for repairs and the tables that it excludes.
		s.at.queue.Requests = slices.DeleteFunc(slices.Clone(s.at.queue.Requests), func(r debezium.Request) bool {
			return r.Repair == nil && s.Snapshots.Includes(r.Table)
		})
		s.at.tables, s.at.queue.Paused, s.at.repeated = &cursor{}, s.at.queue.Paused && len(s.at.queue.Requests) > 0, todo.repeat
		s.at.only, s.at.queue.SnapshotSkipped = "", false
	}
	if err := s.checkAtStart(ctx, todo, hasRecords); err != nil {
		return err
	}
	if !todo.create && s.at.tables == nil {
		return s.startStreaming(ctx)
	}
	return s.takeSnapshot(ctx, todo)
}

// checkAtStart checks the tables, and adjusts their gaps to a plan.
func (s *source) checkAtStart(ctx context.Context, todo plan, hasRecords func(table string) bool) error {
	if todo.temporary {
		return s.reportOmissions(ctx)
	}
	if err := s.checkTables(ctx); err != nil {
		return err
	}
	if s.settleGaps(todo); todo.warning != "" {
		s.loseChanges(hasRecords)
	}
	return nil
}

// takeSnapshot exports a snapshot from the new slot, or from a temporary one if the slot already exists.
func (s *source) takeSnapshot(ctx context.Context, todo plan) error {
	if s.at.tables != nil {
		env.Sleep(ctx, env.RealClock(), s.Duration("snapshot.delay.ms"))
	}
	from, err := s.exportSnapshot(ctx, todo.create)
	if err != nil {
		return err
	}
	if todo.create || todo.temporary {
		s.at.skipTo(from.point)
	}
	if s.at.tables == nil {
		return errors.Join(client.CloseReplication(ctx, from.conn), s.startStreaming(ctx))
	}
	return s.openSnapshot(ctx, from, todo.create || todo.temporary)
}

// startStreaming starts streaming, unless snapshot.mode is initial_only.
func (s *source) startStreaming(ctx context.Context) error {
	if s.String("snapshot.mode") == config.InitialOnly {
		return s.closeSpare(ctx)
	}
	return s.follow(ctx)
}

// Read implements plugin.Source.
func (s *source) Read(ctx context.Context) (plugin.Batch, error) {
	if s.failure != nil {
		return plugin.Batch{}, s.failure
	}
	batch, err := s.read(ctx)
	if err == nil {
		err = s.updateTimeline(ctx, batch.Positions)
	}
	if err != nil {
		batch, err = plugin.Batch{}, s.onError(err)
	}
	if err != nil && err != ctx.Err() { //nolint:errorlint // it is returned unwrapped only if nothing was consumed
		s.failure = err
	}
	batch.Positions = s.layoutsField.Split(batch.Positions)
	s.unconfirmed += len(batch.Positions)
	s.uncovered = len(batch.Positions) == 0 && (s.uncovered || len(batch.Records) > 0)
	return batch, err
}

func (s *source) read(ctx context.Context) (plugin.Batch, error) {
	if ctx.Err() != nil {
		return plugin.Batch{}, ctx.Err()
	}
	if err := s.watch(ctx); err != nil {
		return plugin.Batch{}, err
	}
	switch {
	case s.wantsSnapshot() && !s.tx.open && len(s.pending) == 0:
		return plugin.Batch{}, s.block()
	case s.snapshot != nil:
		return s.readSnapshot(ctx)
	case s.stream != nil:
		return s.readChanges(ctx)
	}
	<-ctx.Done()
	return plugin.Batch{}, ctx.Err()
}

// Committed implements plugin.Confirmer. It confirms the committed LSN, so that the server can recycle WAL.
func (s *source) Committed(_ context.Context, positions []plugin.Position) error {
	s.unconfirmed -= len(positions) // the worker may have read ahead
	for _, p := range slices.Backward(positions) {
		if at, ok := parsePosition(p.Offset); ok && s.stream != nil {
			s.stream.Confirm(at.commit)
			break
		}
	}
	return nil
}

// closeReaders closes the stream and the snapshot.
func (s *source) closeReaders() (err error) {
	if s.stream != nil {
		err = s.stream.Close()
	}
	if s.snapshot != nil {
		err = errors.Join(err, s.snapshot.close())
	}
	s.stream, s.snapshot, s.streamState, s.signals.blocking = nil, nil, streamState{}, ""
	return err
}

// restarting reports whether the task is being closed in order to read its records again. The worker does that after
// aborting a transaction, and the slot is still needed then.
func (s *source) restarting() bool {
	select {
	case <-s.stopped:
		return false
	default:
		return s.unconfirmed > 0 || s.uncovered
	}
}

// Close implements plugin.Source.
func (s *source) Close() error {
	s.signals.topic.Close()
	err := s.closeReaders()
	if s.started && s.failure == nil && !s.restarting() && s.Flag("slot.drop.on.stop") {
		dropped := s.drop()
		err = errors.Join(err, dropped)
	}
	return errors.Join(err, s.disconnect())
}
