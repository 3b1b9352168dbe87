package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/internal/signaltopic"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/binlog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/change"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/doctor"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/history"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/snapshot"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka/stall"
)

// Source returns the change data capture connector for MySQL and MariaDB.
func Source() plugin.Connector {
	return plugin.Connector{
		Class:   config.MySQLClass,
		Aliases: []string{"mysql-cdc", "weir.MySqlCdc", config.MariaDBClass},
		Doc:     "Snapshots MySQL or MariaDB tables, then streams their committed changes.",
		Keys:    config.Keys(), Conditions: conditionTypes(),
		Files: config.Files, Check: check, CheckOffset: checkOffset,
		Source: open,
	}
}

func check(ctx context.Context, c plugin.Config) []plugin.Problem {
	settings, err := config.New(c)
	if err != nil {
		return []plugin.Problem{{Text: err.Error()}}
	}
	return doctor.Check(ctx, settings)
}

// queryTimeout limits the queries that a task runs alongside the stream.
const queryTimeout = time.Minute

// lookaheadTimeout limits a search for later DDL, during which the stream waits.
const lookaheadTimeout = 20 * time.Second

// source is one task. With a snapshot and a reader, it is catching up with the snapshot's view. With only a snapshot it
// is reading rows, and with only a reader it is streaming.
type source struct {
	*config.Settings
	state
	task plugin.Task
	// The context of a Read may end with each batch, and canceling a query would close its connection.
	lifetime context.Context //nolint:containedctx // see above
	db       *sql.DB
	server   *snapshot.Server
	builder  *change.Builder
	naming   debezium.Naming
	signals  *signaltopic.Topic
	status   *debezium.Status

	snapshot *runningSnapshot
	reader   *binlog.Reader
	streamState
	chunker snapshot.Chunker
	window  *window // nil unless a chunk waits for the stream

	repairState
	cascadeState

	definitions debezium.LargeField
	unmatched   bool // a table filter matches nothing

	out     []*plugin.Record // the next batch
	size    int              // approximate bytes of its rows
	unsaved bool             // the offset is to be stored without waiting for a record
	savedAt time.Time
	failure error // sticky, because an event may have been consumed without reaching the worker
}

func open(ctx context.Context, t plugin.Task) (plugin.Source, error) {
	settings, err := config.New(t.Config)
	if err != nil {
		return nil, err
	}
	settings.Log = t.Log
	s := &source{Settings: settings, task: t, lifetime: ctx, builder: change.NewBuilder(settings, t.Number, t.Version), unsaved: true}
	if s.db, err = settings.Open(ctx); err != nil {
		return nil, err
	}
	s.definitions.Name = history.OffsetKey
	offset := s.definitions.Offset(t, partition(t.Config))
	s.naming = config.Strategies().Naming(t.Config, offset)
	s.status = debezium.NewStatus(&t, s.naming)
	s.repairState = repairState{
		repairer:    debezium.NewRepairer(&t, &s.queue, s.findCaptured),
		keyedTopics: map[string]bool{}, tableOf: map[string]string{}, keyedTables: map[string]bool{},
		columnTypes: map[string]map[string]string{},
	}
	s.deferred, s.readable = map[string]bool{}, map[ddl.Name]bool{}
	s.builder.Escapes, s.builder.Values = s.naming.Escapes, s.status.Values
	s.signals = signaltopic.Open(ctx, t.Config, offset, t.Log)
	if err = s.inspectServer(ctx); err == nil {
		err = s.handleLoss(ctx, s.start(ctx, offset))
	}
	if err != nil {
		return nil, errors.Join(s.Explain(err), s.Close())
	}
	s.report()
	return s, nil
}

// inspectServer checks the server's settings and its tables.
func (s *source) inspectServer(ctx context.Context) (err error) {
	if err := doctor.Require(ctx, s.Settings, s.db); err != nil {
		return err
	}
	s.server, err = snapshot.NewServer(ctx, s.Settings, s.db, binlog.Options{
		Dial: s.DialBinlog, ServerID: s.ServerID, Queries: s.Flag("include.query"), Log: s.Log,
		Captures: s.Captures, // until the foreign keys are known
	})
	if err != nil {
		return err
	}
	s.chunker.Server = s.server
	tables, err := s.server.CapturedTables(ctx)
	if err != nil {
		return err
	}
	switch message, fatal := s.Guardrail(len(tables)); {
	case fatal:
		return errors.New(message)
	case message != "":
		s.Log.Warn("too many tables are captured", slog.String("reason", message))
	}
	if err := s.loadCascades(ctx, nil); err != nil {
		return err
	}
	if err := s.reportFilters(ctx); err != nil {
		return err
	}
	return s.checkTopics(tables)
}

// reportFilters reports the table filters that match nothing, and the tables whose copies can lack rows.
func (s *source) reportFilters(ctx context.Context) error {
	tables, err := s.server.Catalog.Tables(ctx, s.db)
	if err != nil {
		return err
	}
	s.reportUnlogged(tables)
	cause := doctor.CheckFilters(s.Settings, tables)
	s.unmatched = cause.Text != ""
	stall.Report(ctx, cause)
	return s.reportKeys(ctx, tables)
}

func (s *source) checkTopics(tables []catalog.Name) error {
	names := make([]string, len(tables))
	for i, t := range tables {
		names[i] = t.String()
	}
	return config.Strategies().CheckTopics(s.Config, s.naming, names)
}

func (s *source) isSignalTable(database, table string) bool {
	return s.server.Catalog.SameName(s.Signals, database+"."+table) && debezium.Enabled(s.Config, "source")
}

// takesSnapshots reports whether snapshot.mode reads existing rows.
func (s *source) takesSnapshots() bool {
	return s.SnapshotMode != config.NoData && s.SnapshotMode != config.Never && s.SnapshotMode != config.Recovery
}

// start opens the snapshot or the stream, as the stored offset and snapshot.mode require.
func (s *source) start(ctx context.Context, offset map[string]any) (err error) {
	s.queue.SnapshotList = s.String(debezium.SnapshotListKey)
	switch {
	case offset != nil:
		return s.resume(ctx, offset)
	case s.takesSnapshots() && !s.ExternalRows:
		env.Sleep(ctx, env.RealClock(), s.Duration("snapshot.delay.ms"))
		return s.startSnapshot(ctx, &snapshot.Progress{})
	case s.SnapshotMode == config.Recovery:
		return errors.New("snapshot.mode=recovery needs a stored offset, and the connector has none; use initial or no_data")
	case s.SnapshotMode == config.Never:
		s.position, err = binlog.Oldest(ctx, s.server.Binlog)
	default:
		s.position, err = binlog.Current(ctx, s.db)
	}
	if s.queue.SnapshotSkipped = true; err == nil {
		err = s.loadHistory(ctx)
	}
	if err != nil {
		return err
	}
	return s.openReader(ctx)
}

func (s *source) resume(ctx context.Context, offset map[string]any) (err error) {
	if s.state, err = parseOffset(offset); err != nil {
		return fmt.Errorf("the stored offset: %w; alter or reset the connector's offsets", err)
	}
	if err := s.loadHistory(ctx); err != nil {
		return err
	}
	s.oweSnapshots()
	s.oweCascades()
	if offset["incremental_snapshot_collections"] != nil || offset["snapshot"] == "BLOCKING" {
		s.Log.Warn("a snapshot that a signal started in Debezium is not resumed; send the signal again")
	}
	if s.progress != nil && !s.takesSnapshots() {
		s.Log.Warn("the unfinished snapshot is abandoned, as snapshot.mode demands; an execute-snapshot signal reads the missing rows")
		s.abandonSnapshot()
	}
	if s.progress == nil && s.SnapshotMode == config.Always {
		env.Sleep(ctx, env.RealClock(), s.Duration("snapshot.delay.ms"))
		s.progress = snapshot.Repeat()
	}
	switch {
	case s.progress != nil:
		return s.resumeSnapshot(ctx)
	case s.SnapshotMode == config.InitialOnly:
		return nil
	}
	return s.openReader(ctx)
}

// handleLoss continues at the end of the binlog if err says that the position is lost, and snapshot.mode allows it. Every table gets a gap,
// and a new snapshot reads those that no repair may.
func (s *source) handleLoss(ctx context.Context, err error) error {
	switch {
	case !errors.Is(err, binlog.ErrLost):
		return err
	case s.SnapshotMode == config.WhenNeeded || s.SnapshotMode == config.Always:
		s.Log.Warn("changes are missing, so all tables are read again", slog.Any("reason", err))
		var repaired []ddl.Name
		if s.SnapshotMode == config.WhenNeeded && s.progress == nil && s.history != nil {
			for _, name := range slices.DeleteFunc(s.history.Names(), func(name string) bool { return !s.repairer.Allows(name) }) {
				repaired = append(repaired, s.history.Split(name))
			}
		}
		former := s.history
		if err := s.startSnapshot(ctx, snapshot.Repeat(repaired...)); err != nil {
			return err
		}
		if former != nil {
			s.history.Inherit(former)
		}
		for _, name := range s.history.Names() {
			if name != s.Signals || slices.Contains(repaired, s.history.Split(name)) {
				s.addGap(debezium.Gap{Table: name, Cause: debezium.LostChanges, Kind: debezium.Lost})
			}
		}
		return s.loadCascades(ctx, nil)
	case s.progress != nil:
		return fmt.Errorf("%w. The snapshot is unfinished, so setting an offset also skips its remaining rows", err)
	}
	return err
}

// Read implements plugin.Source.
func (s *source) Read(ctx context.Context) (plugin.Batch, error) {
	return s.read(s.lifetime, ctx)
}

// read returns the next batch. Queries use ctx, and the wait for changes ends with wait.
func (s *source) read(ctx, wait context.Context) (batch plugin.Batch, err error) {
	if wait.Err() != nil {
		return batch, wait.Err()
	}
	switch {
	case s.failure != nil:
		if err := s.handleLoss(ctx, s.failure); err != nil {
			return batch, s.Explain(err)
		}
		s.failure = nil
	case s.reader != nil:
		batch, err = s.readChanges(ctx, wait)
	case s.snapshot != nil:
		batch, err = s.readRows(ctx)
	case s.SnapshotMode == config.InitialOnly:
		<-wait.Done()
		err = errInterrupted
	default:
		err = s.openReader(ctx)
	}
	if errors.Is(err, errInterrupted) {
		return batch, wait.Err()
	}
	if s.failure = err; err != nil && len(batch.Positions) == 0 {
		return s.read(ctx, wait)
	}
	return batch, nil // the records before a failure are delivered first
}

// errInterrupted means that the context of a Read has ended. The next Read continues the batch.
var errInterrupted = errors.New("interrupted")

// maxBatchBytes limits the size of the rows in a batch.
const maxBatchBytes = 8 << 20

func (s *source) isFull() bool { return len(s.out) >= s.MaxBatchSize || s.size >= maxBatchBytes }

// takeRecords empties the batch.
func (s *source) takeRecords() []*plugin.Record {
	records := s.out
	s.out, s.size, s.txnStart, s.txnStartSize = nil, 0, 0, 0
	return records
}

// endBatch returns the records read so far, with the offset after them.
func (s *source) endBatch(behind bool) plugin.Batch {
	if s.reader != nil {
		s.position = s.reader.Position()
	}
	s.flushCascades()
	s.unsaved, s.moved, s.behind, s.savedAt = false, false, behind, time.Now()
	s.report()
	position := plugin.Position{Partition: partition(s.Config), Offset: s.naming.AddTo(s.signals.AddTo(s.offset()))}
	return plugin.Batch{Records: s.takeRecords(), Positions: s.definitions.Split([]plugin.Position{position}), Behind: behind}
}

// Close implements plugin.Source.
func (s *source) Close() error {
	s.signals.Close()
	s.closeReader()
	s.closeSnapshot()
	s.chunker.Close()
	return s.db.Close()
}
