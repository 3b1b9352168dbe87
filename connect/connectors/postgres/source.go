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
	"github.com/weirstream/weir/connect/connectors/postgres/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
	"github.com/weirstream/weir/connect/connectors/postgres/wal"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
)

// Source reads the changes of a database.
func Source() plugin.Connector {
	return plugin.Connector{
		Class:   "io.debezium.connector.postgresql.PostgresConnector",
		Aliases: []string{"postgres-cdc", "weir.PostgresCdc"},
		Doc:     "Reads the rows of PostgreSQL's tables, and each change of them as it is committed.",
		Keys:    config.Keys(),
		Check:   check, Clean: clean, Remains: remains, CheckOffset: checkOffset,
		Source: open,
	}
}

// query sends a statement. Its results are text.
type query func(db *pgx.Conn, statement string, args [][]byte) *pgconn.ResultReader

// source is one task. It follows the log of the server and gives its changes to the worker,
// which tells it what is safe in Kafka; only then does the server hear of it.
type source struct {
	*settings
	plugin.Task
	db      *pgx.Conn         // for questions
	hang    func() error      // ends that connection
	drop    func() error      // drops the slot
	query   query             // reads rows until the task ends: the results last longer than a call of Read
	bridged func(error) error // is bridge, for as long as the task runs
	repeat  func() error      // is repeatSnapshot, likewise
	stopped <-chan struct{}   // closed when the task is told to stop
	catalog *catalog.Catalog
	maker   *change.Maker
	server  map[string]any // the partition that its offsets are for

	wal   continuity.Server
	spare *pgconn.PgConn // a replication connection that is not in use, nil for none
	membership
	bareNames map[string]bool // of the tables that were chosen at some time, without their schemas
	published bool            // the publication was created or completed

	at        place // what was read
	unchecked bool  // the log before it has not been compared with the server's yet
	unsaved   bool  // the offset has changed in more than its LSN, and is stored without waiting for a record
	saved     struct {
		commit uint64 // of the last position that the worker got
		time   time.Time
	}
	beat   time.Time // of the next heartbeat
	looked time.Time // at the slot
	fills  bool      // values that the server leaves out are read
	begun  bool
	dirty  bool  // records or positions were read since the last commit
	broken error // what went wrong: a change may have been taken and not given to the worker

	snapshot *snapshot   // nil when the rows are read
	stream   *wal.Stream // nil while they are
	signals  signals
	follower
}

func open(ctx context.Context, t plugin.Task) (plugin.Source, error) {
	c, err := newSettings(t.Config)
	if err != nil {
		return nil, err
	}
	s := &source{settings: c, Task: t, server: map[string]any{"server": t.Config.String("topic.prefix")}, maker: c.Maker(t, t.Version)}
	c.OnNotice, s.bareNames = logNotices(t.Log), map[string]bool{}
	if s.db, err = c.Dial(ctx, s.name()); err != nil {
		return nil, err
	}
	s.hang = func() error { return errors.Join(s.closeSpare(ctx), client.HangUp(ctx, s.db)) }
	s.bridged = func(err error) error { return s.bridge(ctx, err) }
	s.repeat, s.stopped = func() error { return s.repeatSnapshot(ctx) }, ctx.Done()
	s.query = func(db *pgx.Conn, statement string, args [][]byte) *pgconn.ResultReader {
		return db.PgConn().ExecParams(ctx, statement, args, nil, nil, nil)
	}
	s.drop = func() error {
		_, err := client.Ask(ctx, func(ctx context.Context) (any, error) { return nil, s.letGo(ctx, s.db) })
		return err
	}
	s.signals.topic = debezium.OpenSignalTopic(ctx, t.Config, t.Position(s.server), t.Log)
	s.fills = s.Flag("unavailable.value.read")
	s.catalog = catalog.New(c.Settings, s.db)
	if err := s.bridge(ctx, s.begin(ctx)); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	s.begun = true
	return s, nil
}

// name is what the server calls the connections of the task.
func (s *source) name() string { return "weir " + s.Connector }

// begin finds out where to go on, and goes there.
func (s *source) begin(ctx context.Context) error {
	if err := s.identify(ctx); err != nil {
		return err
	}
	at, known := parsePlace(s.Position(s.server))
	if s.at = at; s.String("snapshot.mode") == config.InitialOnly { // a slot that nobody reads would hold log back for ever
		elsewhere := at.log.System != "" && (at.log.System != s.wal.System || at.log.Database != s.wal.Database)
		return s.start(ctx, plan{passing: true, read: !known || at.tables != nil && elsewhere, from: at.commit})
	}
	now, err := s.findSlot(ctx, s.db)
	if err != nil {
		return err
	}
	if err := s.checkOwner(now); err != nil {
		return err
	}
	if known {
		if err := s.locate(&s.at); err != nil {
			return err
		}
		s.members = continuity.DecodeMembers(s.at.members)
	}
	s.unchecked, s.unsaved = known, at.log != s.wal.At(s.at.end()) || at.publication != s.Publication
	todo, err := s.decide(known, s.at, now)
	if err == nil && known { // before start adds the tables that have left the publication
		err = s.checkMembers(ctx)
	}
	if err != nil {
		return err
	}
	return s.start(ctx, todo)
}

// start carries out a plan.
func (s *source) start(ctx context.Context, todo plan) error {
	if err := s.catalog.Publish(ctx, s.Log); err != nil {
		return err
	}
	s.published = true
	if todo.warning != "" {
		s.Log.Warn("changes are missing", slog.String("slot", s.Slot), slog.String("why", todo.warning))
	}
	if todo.drop {
		if err := s.letGo(ctx, s.db); err != nil {
			return err
		}
	}
	if todo.create || todo.from != s.at.commit {
		s.at.jump(todo.from)
		s.unchecked, s.unsaved = false, true
	}
	if todo.read {
		if !todo.repeat { // else a transaction that was read in part goes on
			s.at.pass(todo.from)
		}
		// The snapshot does what signals have asked for, except in the tables that it leaves out.
		s.at.asked = slices.DeleteFunc(slices.Clone(s.at.asked), func(r request) bool { return s.Snapshots.Has(r.table) })
		s.at.tables, s.at.resting, s.at.repeated = &cursor{}, s.at.resting && len(s.at.asked) > 0, todo.repeat
	}
	if !todo.passing {
		if err := s.checkMembers(ctx); err != nil {
			return err
		}
	}
	if !todo.create && s.at.tables == nil {
		return s.goOn(ctx)
	}
	return s.photograph(ctx, todo)
}

// photograph takes a snapshot, of a slot that is created or of one that is there.
func (s *source) photograph(ctx context.Context, todo plan) error {
	if s.at.tables != nil {
		env.Sleep(ctx, env.RealClock(), s.Duration("snapshot.delay.ms"))
	}
	from, err := s.exported(ctx, todo.create)
	if err != nil {
		return err
	}
	if todo.create || todo.passing {
		s.at.jump(from.point)
	}
	if s.at.tables == nil {
		return errors.Join(client.HangUpReplica(ctx, from.conn), s.goOn(ctx))
	}
	return s.prepare(ctx, from, todo.create || todo.passing)
}

// goOn follows the log, unless the rows are all that is wanted.
func (s *source) goOn(ctx context.Context) error {
	if s.String("snapshot.mode") == config.InitialOnly {
		return s.closeSpare(ctx)
	}
	return s.follow(ctx)
}

// Read implements plugin.Source.
func (s *source) Read(ctx context.Context) (plugin.Batch, error) {
	if s.broken != nil {
		return plugin.Batch{}, s.broken
	}
	batch, err := s.read(ctx)
	if err == nil {
		err = s.updateTimeline(ctx, batch.Positions)
	}
	if err != nil {
		batch, err = plugin.Batch{}, s.bridged(err)
	}
	if err != nil && err != ctx.Err() { //nolint:errorlint // that itself is given when nothing was taken
		s.broken = err
	}
	s.dirty = s.dirty || len(batch.Records) > 0 || len(batch.Positions) > 0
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
	case s.lapse != nil && !s.tx.open && len(s.pending) == 0:
		return plugin.Batch{}, s.repeat()
	case s.snapshot != nil:
		return s.rows(ctx)
	case s.stream != nil:
		return s.changes(ctx)
	}
	<-ctx.Done()
	return plugin.Batch{}, ctx.Err()
}

// Committed implements plugin.Confirmer: the server may forget changes that are in Kafka.
func (s *source) Committed(_ context.Context, positions []plugin.Position) error {
	s.dirty = false
	for _, p := range slices.Backward(positions) {
		if at, ok := parsePlace(p.Offset); ok && s.stream != nil {
			s.stream.Confirm(at.commit)
			break
		}
	}
	return nil
}

// closeReaders ends the stream and the snapshot.
func (s *source) closeReaders() (err error) {
	if s.stream != nil {
		err = s.stream.Close()
	}
	if s.snapshot != nil {
		err = errors.Join(err, s.snapshot.hang())
	}
	s.stream, s.snapshot, s.follower = nil, nil, follower{}
	return err
}

// readsAgain reports whether the task is closed in order to read records again: the worker does that
// after it has aborted a transaction, and the slot is needed then.
func (s *source) readsAgain() bool {
	select {
	case <-s.stopped:
		return false
	default:
		return s.dirty
	}
}

// Close implements plugin.Source.
func (s *source) Close() error {
	s.signals.topic.Close()
	err := s.closeReaders()
	if s.begun && s.broken == nil && !s.readsAgain() && s.Flag("slot.drop.on.stop") {
		dropped := s.drop()
		err = errors.Join(err, dropped)
	}
	return errors.Join(err, s.hang())
}
