package sink

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// offsetsTable keeps how far each sink is, in the database that it writes.
const (
	offsetsTable  = database.OffsetsTable
	offsetsRights = "SELECT, INSERT, UPDATE, DELETE"
)

// offsetsStatement creates the table. Topics differ where a collation of MariaDB finds them
// equal, and only some of its engines have transactions.
func offsetsStatement(db *conn) string {
	text, end := "", ""
	if db.Kind.IsMySQL() {
		text, end = exactText, " ENGINE=InnoDB"
	}
	return `CREATE TABLE IF NOT EXISTS ` + offsetsTable + ` (
	connector VARCHAR(200)` + text + ` NOT NULL,
	topic VARCHAR(249)` + text + ` NOT NULL,
	topic_partition INT NOT NULL,
	next_offset BIGINT NOT NULL,
	` + logDefinition + `,
	PRIMARY KEY (connector, topic, topic_partition)
)` + end
}

// createOffsets creates the table for offsets if it is not there, and checks that it can be
// used.
func createOffsets(ctx context.Context, db *conn) error {
	t, rights := database.Table{Name: offsetsTable}, offsetsRights
	if db.Kind.IsMySQL() { // which has rights on tables that are not there yet
		rights += ", CREATE"
	}
	if err := db.Denied(ctx, rights, t); err != nil {
		return err
	}
	columns, err := db.Columns(ctx, db, t)
	if err == nil && len(columns) > 0 {
		return nil
	}
	if _, err := db.ExecContext(ctx, offsetsStatement(db)); err != nil {
		return fmt.Errorf("%w; so that no record is written twice, offsets are kept in the database. Or set exactly.once=false, or have this table created:\n%s",
			db.Explain(err, "CREATE", t), offsetsStatement(db))
	}
	return nil
}

// keeper is a sink that keeps offsets in the transactions of its rows.
type keeper struct{ *sink }

// Kept implements plugin.Keeper.
func (k *keeper) Kept(ctx context.Context, places []plugin.Place) (map[plugin.Place]int64, error) {
	rows, err := k.db.QueryContext(ctx, "SELECT topic, topic_partition, next_offset FROM "+offsetsTable+" WHERE connector = "+k.db.Holder(1), k.connector)
	type kept struct {
		plugin.Place
		next int64
	}
	all, err := database.Collect(rows, err, func(r *sql.Rows, o *kept) error { return r.Scan(&o.Topic, &o.Partition, &o.next) })
	if err != nil {
		return nil, err
	}
	next := map[plugin.Place]int64{}
	for _, o := range all {
		for _, p := range places {
			if p == o.Place {
				next[p] = o.next
			}
		}
	}
	return next, nil
}

// WriteKept implements plugin.Keeper.
func (k *keeper) WriteKept(ctx context.Context, records []*plugin.Record, spans []plugin.Span) error {
	return k.writeKept(ctx, records, spans, func(*sql.Tx, plugin.Place) error { return nil })
}

// writeKept calls inserted for each place whose offset is new, in the same transaction.
func (k *keeper) writeKept(
	ctx context.Context, records []*plugin.Record, spans []plugin.Span, inserted func(*sql.Tx, plugin.Place) error,
) error {
	return k.write(ctx, records, func(tx *sql.Tx) error {
		for _, s := range spans {
			isNew, err := k.move(ctx, tx, s)
			if err == nil && isNew {
				err = inserted(tx, s.Place)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// move moves the offset of a partition, if it is where the span begins or is not kept yet.
func (k *keeper) move(ctx context.Context, tx *sql.Tx, s plugin.Span) (isNew bool, err error) {
	h := k.db.Holder
	result, err := tx.ExecContext(ctx, "UPDATE "+offsetsTable+" SET next_offset = "+h(1)+" WHERE connector = "+h(2)+" AND topic = "+h(3)+
		" AND topic_partition = "+h(4)+" AND next_offset = "+h(5), s.Next, k.connector, s.Topic, s.Partition, s.From)
	if err != nil {
		return false, fmt.Errorf("offset of %s-%d: %w", s.Topic, s.Partition, k.db.Explain(err, offsetsRights, database.Table{Name: offsetsTable}))
	}
	if n, err := result.RowsAffected(); err != nil || n == 1 {
		return false, err
	}
	_, err = tx.ExecContext(ctx, "INSERT INTO "+offsetsTable+" (connector, topic, topic_partition, next_offset) VALUES ("+
		h(1)+", "+h(2)+", "+h(3)+", "+h(4)+")", k.connector, s.Topic, s.Partition, s.Next)
	if k.db.duplicate(err) {
		return false, fmt.Errorf("%s-%d from %d: %w", s.Topic, s.Partition, s.From, plugin.ErrMoved)
	}
	return true, err
}

// moveOffsets sets the offsets that a sink keeps in its database.
func moveOffsets(ctx context.Context, name string, c plugin.Config, next map[plugin.Place]int64) error {
	if !c.Flag("exactly.once") {
		return nil
	}
	db, err := open(ctx, c)
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	if err := createOffsets(ctx, db); err != nil {
		return err
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // after a commit it does nothing
	if next == nil {
		if _, err := tx.ExecContext(ctx, "DELETE FROM "+offsetsTable+" WHERE connector = "+db.Holder(1), name); err != nil {
			return err
		}
	}
	for place, at := range next {
		_, err := tx.ExecContext(ctx, "DELETE FROM "+offsetsTable+" WHERE connector = "+db.Holder(1)+" AND topic = "+db.Holder(2)+" AND topic_partition = "+db.Holder(3),
			name, place.Topic, place.Partition)
		if err == nil && at >= 0 {
			_, err = tx.ExecContext(ctx, "INSERT INTO "+offsetsTable+" (connector, topic, topic_partition, next_offset) VALUES ("+
				db.Holder(1)+", "+db.Holder(2)+", "+db.Holder(3)+", "+db.Holder(4)+")", name, place.Topic, place.Partition, at)
		}
		if err != nil {
			return err
		}
	}
	return tx.Commit()
}
