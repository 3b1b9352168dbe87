package sink

import (
	"context"
	"database/sql"

	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/offsets"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
)

// offsetSink is a sink that stores its offsets in the same transaction as its rows.
type offsetSink struct {
	*sink
	*offsets.Store
}

// logIDSink is an offsetSink whose table has a column for log ids. The task detects it by its methods.
type logIDSink struct{ *offsetSink }

func newOffsetSink(ctx context.Context, s *sink) (plugin.Sink, error) {
	opened, err := offsets.Open(ctx, offsets.Settings{Db: s.db, Log: s.log, Connector: s.connector, RetryTopic: s.retryTopic, Inserts: s.mode == dbtable.Insert})
	if err != nil {
		return nil, err
	}
	k := &offsetSink{s, opened}
	if !opened.HasLogs {
		return k, nil
	}
	return &logIDSink{k}, nil
}

// UseState implements [sinkstate.User].
func (k *offsetSink) UseState(ctx context.Context, state sinkstate.Store) error {
	k.State = state
	return k.sink.UseState(ctx, state)
}

// Kept implements plugin.Keeper.
func (k *offsetSink) Kept(ctx context.Context, partitions []plugin.Place) (map[plugin.Place]int64, error) {
	k.Assigned(partitions)
	return k.Store.Kept(ctx, partitions)
}

// WriteKept implements plugin.Keeper.
func (k *offsetSink) WriteKept(ctx context.Context, records []*plugin.Record, spans []plugin.Span) error {
	err := k.write(ctx, records, func(tx *sql.Tx) error { return k.Advance(ctx, tx, spans) })
	for i := 0; i < len(spans) && err == nil; i++ {
		err = k.Mark(ctx, spans[i].Place)
	}
	return err
}

// Logs returns which log each offset belongs to.
func (k *logIDSink) Logs(ctx context.Context, _ []plugin.Place) (map[plugin.Place]string, error) {
	return k.ReadLogs(ctx)
}

// SetLogs stores which log each partition's offset belongs to.
func (k *logIDSink) SetLogs(ctx context.Context, logs map[plugin.Place]string) error {
	return k.StoreLogs(ctx, logs)
}

// moveOffsets sets the offsets that a sink stores in its database.
func moveOffsets(ctx context.Context, name string, c plugin.Config, next map[plugin.Place]int64) error {
	if !c.Flag("exactly.once") {
		return nil
	}
	db, err := dbtable.Open(ctx, c)
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	if next == nil {
		if err := deletePositions(ctx, db, name); err != nil {
			return err
		}
		if exists, err := offsets.Exists(ctx, db); !exists || err != nil { // a cleanup leaves no new table
			return err
		}
	} else if err := offsets.Create(ctx, db); err != nil {
		return err
	}
	return offsets.Set(ctx, db, name, next)
}
