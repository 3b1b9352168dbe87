package offsets

import (
	"context"
	"database/sql"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/plugin"
)

// The columns of weir_offsets that tables of older versions lack.
const (
	logColumn    = "log_id"      // identifies the log an offset belongs to, by cluster ID and topic ID
	anchorColumn = "last_record" // see sinkstate.AnchorStore
	textType     = " VARCHAR(255)"
	// alterTimeout is short because other sinks' writes queue up behind an ALTER that is waiting for its lock.
	alterTimeout = 5 * time.Second
)

// addOffsetsColumn adds a column to the offsets table if it can, and reports whether the table has it.
func (k *Store) addOffsetsColumn(ctx context.Context, name, unnoticed string) (bool, error) {
	has, err := hasOffsetsColumn(ctx, k.Db, name)
	if has || err != nil {
		return has, err
	}
	limited, cancel := context.WithTimeout(ctx, alterTimeout)
	defer cancel()
	statement := "ALTER TABLE " + offsetsTable + " ADD COLUMN " + name + textType
	_, alterErr := k.Db.ExecContext(limited, statement)
	if has, err = hasOffsetsColumn(ctx, k.Db, name); err == nil && !has { // another task may have added it
		k.Log.Warn("weir_offsets lacks a column, so the sink cannot make one of its checks; have the table's owner run the statement",
			slog.String("column", name), slog.String("unnoticed", unnoticed), slog.String("statement", statement), slog.Any("error", alterErr))
	}
	return has, err
}

func hasOffsetsColumn(ctx context.Context, db *dbtable.Conn, name string) (bool, error) {
	columns, err := db.Columns(ctx, db, database.Table{Name: offsetsTable})
	return slices.ContainsFunc(columns, func(c database.Column) bool { return strings.EqualFold(c.Name, name) }), err
}

// ReadLogs returns which log each offset belongs to.
func (k *Store) ReadLogs(ctx context.Context) (map[plugin.Place]string, error) {
	return k.readOffsetsColumn(ctx, logColumn)
}

// Anchors implements sinkstate.AnchorStore.
func (k *Store) Anchors(ctx context.Context, _ map[plugin.Place]string) (map[plugin.Place]string, error) {
	if !k.hasAnchors {
		return nil, nil
	}
	return k.readOffsetsColumn(ctx, anchorColumn)
}

func (k *Store) readOffsetsColumn(ctx context.Context, name string) (map[plugin.Place]string, error) {
	rows, err := k.Db.QueryContext(ctx, "SELECT topic, topic_partition, "+name+" FROM "+offsetsTable+
		" WHERE "+name+" IS NOT NULL AND connector = "+k.Db.Placeholder(1), k.Connector)
	type row struct {
		plugin.Place
		text string
	}
	all, err := database.Collect(rows, err, func(r *sql.Rows, o *row) error { return r.Scan(&o.Topic, &o.Partition, &o.text) })
	texts := make(map[plugin.Place]string, len(all))
	for _, o := range all {
		texts[o.Place] = o.text
	}
	return texts, err
}

// StoreLogs stores which log each partition's offset belongs to.
func (k *Store) StoreLogs(ctx context.Context, logs map[plugin.Place]string) error {
	for p, log := range logs {
		k.logs.Store(p, log)
		if err := k.setOffsetsColumn(ctx, k.Db, p, logColumn, log); err != nil {
			return err
		}
	}
	return nil
}

func (k *Store) setOffsetsColumn(ctx context.Context, q database.Querier, p plugin.Place, name, text string) error {
	h := k.Db.Placeholder
	_, err := q.ExecContext(ctx, "UPDATE "+offsetsTable+" SET "+name+" = "+h(1)+" WHERE connector = "+h(2)+" AND topic = "+h(3)+
		" AND topic_partition = "+h(4), text, k.Connector, p.Topic, p.Partition)
	return k.Db.Explain(err, offsetsPrivileges, database.Table{Name: offsetsTable})
}
