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

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// The column of weir_offsets that names the log of each offset: the ids of its cluster and its topic.
const (
	logColumn     = "log_id"
	logDefinition = logColumn + " VARCHAR(255)"
	addLogColumn  = "ALTER TABLE " + offsetsTable + " ADD COLUMN " + logDefinition
	// alterWait is short because the writes of other sinks queue up behind an ALTER that waits for its lock.
	alterWait = 5 * time.Second
)

// logKeeper is a keeper whose table has the column log_id. The task looks for the methods Logs and SetLogs.
type logKeeper struct {
	keeper

	mu   sync.Mutex
	logs map[plugin.Place]string // for offsets that have no row yet
}

// newKeeper returns a sink that keeps its offsets in its database. The table of an older version gets the column
// log_id if the user may add it. Otherwise the worker stores the ids in Kafka.
func newKeeper(ctx context.Context, s *sink) (plugin.Sink, error) {
	if err := createOffsets(ctx, s.db); err != nil {
		return nil, err
	}
	has, err := hasLogColumn(ctx, s.db)
	if err == nil && !has {
		limited, cancel := context.WithTimeout(ctx, alterWait)
		defer cancel()
		_, refused := s.db.ExecContext(limited, addLogColumn)
		if has, err = hasLogColumn(ctx, s.db); err == nil && !has { // another task may have added it
			s.log.Warn("weir_offsets has no column log_id, so the sink will not notice if it is connected to another Kafka cluster; "+
				"have the table's owner run the statement", slog.String("statement", addLogColumn), slog.Any("error", refused))
			return &keeper{s}, nil
		}
	}
	if err != nil {
		return nil, err
	}
	return &logKeeper{keeper: keeper{s}, logs: map[plugin.Place]string{}}, nil
}

func hasLogColumn(ctx context.Context, db *conn) (bool, error) {
	columns, err := db.Columns(ctx, db, database.Table{Name: offsetsTable})
	return slices.ContainsFunc(columns, func(c database.Column) bool { return strings.EqualFold(c.Name, logColumn) }), err
}

// Logs returns which log each offset belongs to.
func (k *logKeeper) Logs(ctx context.Context, _ []plugin.Place) (map[plugin.Place]string, error) {
	rows, err := k.db.QueryContext(ctx, "SELECT topic, topic_partition, "+logColumn+" FROM "+offsetsTable+
		" WHERE "+logColumn+" IS NOT NULL AND connector = "+k.db.Holder(1), k.connector)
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

// SetLogs stores which log the offset of each place belongs to.
func (k *logKeeper) SetLogs(ctx context.Context, logs map[plugin.Place]string) error {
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

func (k *logKeeper) setLog(ctx context.Context, q database.Querier, p plugin.Place, log string) error {
	h := k.db.Holder
	_, err := q.ExecContext(ctx, "UPDATE "+offsetsTable+" SET "+logColumn+" = "+h(1)+" WHERE connector = "+h(2)+" AND topic = "+h(3)+
		" AND topic_partition = "+h(4), log, k.connector, p.Topic, p.Partition)
	return k.db.Explain(err, offsetsRights, database.Table{Name: offsetsTable})
}

// WriteKept implements plugin.Keeper.
func (k *logKeeper) WriteKept(ctx context.Context, records []*plugin.Record, spans []plugin.Span) error {
	return k.writeKept(ctx, records, spans, func(tx *sql.Tx, p plugin.Place) error {
		k.mu.Lock()
		log, known := k.logs[p]
		k.mu.Unlock()
		if !known {
			return nil
		}
		return k.setLog(ctx, tx, p, log)
	})
}
