// Package offsets keeps the offsets of the JDBC sink in its database, in the transactions that write the rows.
package offsets

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"sync"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dberror"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/sqltypes"
)

// offsetsTable stores the offsets of each sink in its target database.
const (
	offsetsTable      = database.OffsetsTable
	offsetsPrivileges = "SELECT, INSERT, UPDATE, DELETE"
)

// offsetsStatement returns the DDL for the offsets table. MariaDB needs an exact collation, because its default treats
// distinct topic names as equal, and InnoDB, because not all of its engines have transactions.
func offsetsStatement(db *dbtable.Conn) string {
	text, end := "", ""
	if db.Kind.IsMySQL() {
		text, end = sqltypes.ExactText, " ENGINE=InnoDB"
	}
	return `CREATE TABLE IF NOT EXISTS ` + offsetsTable + ` (
	connector VARCHAR(200)` + text + ` NOT NULL,
	topic VARCHAR(249)` + text + ` NOT NULL,
	topic_partition INT NOT NULL,
	next_offset BIGINT NOT NULL,
	` + logColumn + textType + `,
	` + anchorColumn + textType + `,
	PRIMARY KEY (connector, topic, topic_partition)
)` + end
}

// Exists reports whether the database has the offsets table, and checks that it can be used.
func Exists(ctx context.Context, db *dbtable.Conn) (bool, error) {
	t, privileges := database.Table{Name: offsetsTable}, offsetsPrivileges
	if db.Kind.IsMySQL() { // MySQL can grant privileges on tables that do not exist yet
		privileges += ", CREATE"
	}
	if err := db.CheckPrivileges(ctx, privileges, t); err != nil {
		return false, err
	}
	columns, err := db.Columns(ctx, db, t)
	return len(columns) > 0, err
}

// Create creates the offsets table unless it [Exists].
func Create(ctx context.Context, db *dbtable.Conn) error {
	if exists, err := Exists(ctx, db); exists || err != nil {
		return err
	}
	t := database.Table{Name: offsetsTable}
	if err := db.Create(ctx, offsetsStatement(db)); err != nil {
		if columns, _ := db.Columns(ctx, db, t); len(columns) > 0 { // in PostgreSQL, IF NOT EXISTS fails if another sink creates it meanwhile
			return nil
		}
		return fmt.Errorf("%w; offsets are stored in the database so that no record is written twice. "+
			"Alternatively, set exactly.once=false, or have this table created:\n%s",
			db.Explain(err, "CREATE", t), offsetsStatement(db))
	}
	return nil
}

// Store keeps the offsets of one task.
type Store struct {
	sinkstate.NextAnchors
	Settings

	State      sinkstate.Store // nil outside of a worker
	HasLogs    bool            // the table has their column
	hasAnchors bool            // likewise
	marked     sync.Map        // the partitions that this task knows to have a mark; see lost.go
	logs       sync.Map        // the log ids that it was given, for offsets that have no row yet
}

// Settings describe the task of a store.
type Settings struct {
	Db         *dbtable.Conn
	Log        *slog.Logger
	Connector  string
	RetryTopic string // of replayed dead letters
	Inserts    bool   // a record that is written again makes another row
}

// Open creates the table. It adds the missing columns to one from an older version if the user has the privilege.
// Otherwise the worker stores their values in Kafka.
func Open(ctx context.Context, task Settings) (k *Store, err error) {
	if err := Create(ctx, task.Db); err != nil {
		return nil, err
	}
	k = &Store{Settings: task}
	if k.HasLogs, err = k.addOffsetsColumn(ctx, logColumn, "it is connected to another Kafka cluster"); err != nil {
		return nil, err
	}
	k.hasAnchors, err = k.addOffsetsColumn(ctx, anchorColumn, "the brokers are restored to a time before the sink's first start")
	return k, err
}

// Kept returns the offsets of those partitions that have one.
func (k *Store) Kept(ctx context.Context, partitions []plugin.Place) (map[plugin.Place]int64, error) {
	rows, err := k.Db.QueryContext(ctx,
		"SELECT topic, topic_partition, next_offset FROM "+offsetsTable+" WHERE connector = "+k.Db.Placeholder(1),
		k.Connector)
	type kept struct {
		plugin.Place
		next int64
	}
	all, err := database.Collect(rows, err, func(r *sql.Rows, o *kept) error { return r.Scan(&o.Topic, &o.Partition, &o.next) })
	if err != nil {
		return nil, err
	}
	next, wanted := map[plugin.Place]int64{}, make(map[plugin.Place]bool, len(partitions))
	for _, p := range partitions {
		wanted[p] = true
	}
	for _, o := range all {
		if !wanted[o.Place] {
			continue
		}
		if err := k.Mark(ctx, o.Place); err != nil {
			return nil, err
		}
		next[o.Place] = o.next
	}
	return next, nil
}

// Advance stores the offsets of a batch in its transaction.
func (k *Store) Advance(ctx context.Context, tx *sql.Tx, spans []plugin.Span) error {
	for _, s := range spans {
		isNew, err := k.advanceOffset(ctx, tx, s)
		if log, known := k.logs.Load(s.Place); err == nil && isNew && known {
			err = k.setOffsetsColumn(ctx, tx, s.Place, logColumn, fmt.Sprint(log))
		}
		if err == nil && isNew && k.hasAnchors {
			err = k.setOffsetsColumn(ctx, tx, s.Place, anchorColumn, k.NextAnchor(s.Place))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// advanceOffset updates a partition's offset, provided that the stored offset equals the span's start, or that there never was one.
func (k *Store) advanceOffset(ctx context.Context, tx *sql.Tx, s plugin.Span) (isNew bool, err error) {
	h := k.Db.Placeholder
	set, values := "next_offset = "+h(1), []any{s.Next}
	if k.hasAnchors {
		set, values = set+", "+anchorColumn+" = "+h(2), append(values, k.NextAnchor(s.Place))
	}
	n := len(values)
	result, err := tx.ExecContext(ctx, "UPDATE "+offsetsTable+" SET "+set+" WHERE connector = "+h(n+1)+" AND topic = "+h(n+2)+
		" AND topic_partition = "+h(n+3)+" AND next_offset = "+h(n+4), append(values, k.Connector, s.Topic, s.Partition, s.From)...)
	if err != nil {
		return false, fmt.Errorf("offset of %s-%d: %w", s.Topic, s.Partition,
			k.Db.Explain(err, offsetsPrivileges, database.Table{Name: offsetsTable}))
	}
	if n, err := result.RowsAffected(); err != nil || n == 1 {
		return false, err
	}
	if _, marked := k.marked.Load(s.Place); !marked {
		if err := insertOffset(ctx, k.Db, tx, k.Connector, s.Place, s.Next); !dberror.IsDuplicate(err) {
			return true, err
		}
	}
	return false, fmt.Errorf("%s-%d from %d: the database was restored or has failed over, or %w",
		s.Topic, s.Partition, s.From, plugin.ErrMoved)
}

func insertOffset(ctx context.Context, db *dbtable.Conn, q database.Querier, connector string, p plugin.Place, next int64) error {
	h := db.Placeholder
	_, err := q.ExecContext(ctx, "INSERT INTO "+offsetsTable+" (connector, topic, topic_partition, next_offset) VALUES ("+
		h(1)+", "+h(2)+", "+h(3)+", "+h(4)+")", connector, p.Topic, p.Partition, next)
	return err
}

// Set replaces the offsets of a connector. It deletes those that are negative, or all if next is nil.
func Set(ctx context.Context, db *dbtable.Conn, name string, next map[plugin.Place]int64) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // no-op after a commit
	if next == nil {
		if _, err := tx.ExecContext(ctx, "DELETE FROM "+offsetsTable+" WHERE connector = "+db.Placeholder(1), name); err != nil {
			return err
		}
	}
	for tp, at := range next {
		_, err := tx.ExecContext(ctx, "DELETE FROM "+offsetsTable+" WHERE connector = "+db.Placeholder(1)+
			" AND topic = "+db.Placeholder(2)+" AND topic_partition = "+db.Placeholder(3),
			name, tp.Topic, tp.Partition)
		if err == nil && at >= 0 {
			err = insertOffset(ctx, db, tx, name, tp, at)
		}
		if err != nil {
			return err
		}
	}
	return tx.Commit()
}

// Topics returns the topics for which a connector has offsets.
func Topics(ctx context.Context, db *dbtable.Conn, connector string) ([]string, error) {
	rows, err := db.QueryContext(ctx, "SELECT DISTINCT topic FROM "+offsetsTable+" WHERE connector = "+db.Placeholder(1), connector)
	topics, err := database.Collect(rows, err, func(r *sql.Rows, topic *string) error { return r.Scan(topic) })
	return topics, db.Explain(err, offsetsPrivileges, database.Table{Name: offsetsTable})
}
