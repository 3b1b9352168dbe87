package sink

import (
	"context"
	"database/sql"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// The weir_offsets column that identifies the log an offset belongs to, by cluster ID and topic ID.
const (
	logColumn     = "log_id"
	logDefinition = logColumn + " VARCHAR(255)"
	addLogColumn  = "ALTER TABLE " + offsetsTable + " ADD COLUMN " + logDefinition
	// alterTimeout is short because other sinks' writes queue up behind an ALTER that is waiting for its lock.
	alterTimeout = 5 * time.Second
)

// logIDSink is an offsetSink whose table has the log_id column. The task detects it by its Logs and SetLogs methods.
type logIDSink struct {
	offsetSink

	mu   sync.Mutex
	logs map[plugin.Place]string // for offsets that have no row yet
}

// newOffsetSink returns a sink that stores its offsets in its database. It adds the log_id column to a table from an
// older version if the user has the privilege. Otherwise the worker stores the IDs in Kafka.
func newOffsetSink(ctx context.Context, s *sink) (plugin.Sink, error) {
	if err := createOffsets(ctx, s.db); err != nil {
		return nil, err
	}
	has, err := hasLogColumn(ctx, s.db)
	if err == nil && !has {
		limited, cancel := context.WithTimeout(ctx, alterTimeout)
		defer cancel()
		_, alterErr := s.db.ExecContext(limited, addLogColumn)
		if has, err = hasLogColumn(ctx, s.db); err == nil && !has { // another task may have added it
			s.log.Warn("weir_offsets has no column log_id, so the sink will not notice if it is connected to another Kafka cluster; "+
				"have the table's owner run the statement", slog.String("statement", addLogColumn), slog.Any("error", alterErr))
			return &offsetSink{s, new(sync.Map)}, nil
		}
	}
	if err != nil {
		return nil, err
	}
	return &logIDSink{offsetSink: offsetSink{s, new(sync.Map)}, logs: map[plugin.Place]string{}}, nil
}

func hasLogColumn(ctx context.Context, db *conn) (bool, error) {
	columns, err := db.Columns(ctx, db, database.Table{Name: offsetsTable})
	return slices.ContainsFunc(columns, func(c database.Column) bool { return strings.EqualFold(c.Name, logColumn) }), err
}

// Logs returns which log each offset belongs to.
func (k *logIDSink) Logs(ctx context.Context, _ []plugin.Place) (map[plugin.Place]string, error) {
	rows, err := k.db.QueryContext(ctx, "SELECT topic, topic_partition, "+logColumn+" FROM "+offsetsTable+
		" WHERE "+logColumn+" IS NOT NULL AND connector = "+k.db.Placeholder(1), k.connector)
	type row struct {
		plugin.Place
		log string
	}
	all, err := database.Collect(rows, err, func(r *sql.Rows, o *row) error { return r.Scan(&o.Topic, &o.Partition, &o.log) })
	logs := make(map[plugin.Place]string, len(all))
	for _, o := range all {
		logs[o.Place] = o.log
	}
	return logs, err
}

// SetLogs stores which log each partition's offset belongs to.
func (k *logIDSink) SetLogs(ctx context.Context, logs map[plugin.Place]string) error {
	k.mu.Lock()
	maps.Copy(k.logs, logs)
	k.mu.Unlock()
	for p, log := range logs {
		if err := k.setLog(ctx, k.db, p, log); err != nil {
			return err
		}
	}
	return nil
}

func (k *logIDSink) setLog(ctx context.Context, q database.Querier, p plugin.Place, log string) error {
	h := k.db.Placeholder
	_, err := q.ExecContext(ctx, "UPDATE "+offsetsTable+" SET "+logColumn+" = "+h(1)+" WHERE connector = "+h(2)+" AND topic = "+h(3)+
		" AND topic_partition = "+h(4), log, k.connector, p.Topic, p.Partition)
	return k.db.Explain(err, offsetsPrivileges, database.Table{Name: offsetsTable})
}

// WriteKept implements plugin.Keeper.
func (k *logIDSink) WriteKept(ctx context.Context, records []*plugin.Record, spans []plugin.Span) error {
	return k.writeWithOffsets(ctx, records, spans, func(tx *sql.Tx, p plugin.Place) error {
		k.mu.Lock()
		log, known := k.logs[p]
		k.mu.Unlock()
		if !known {
			return nil
		}
		return k.setLog(ctx, tx, p, log)
	})
}
