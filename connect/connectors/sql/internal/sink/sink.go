// Package sink writes topics into tables, with the configurations of the JDBC sinks.
package sink

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// The ways in which a sink writes.
const (
	insert = "insert"
	upsert = "upsert"
	update = "update"
)

type sink struct {
	db        *conn
	log       *slog.Logger
	connector string
	mode      string
	keys      keying
	deletes   bool
	create    bool
	evolve    bool
	format    string
	only      []string
	once      bool   // offsets are kept beside the rows
	whole     string // column of values without fields
	tables    map[database.Table][]database.Column
}

func openSink(ctx context.Context, t plugin.Task) (plugin.Sink, error) {
	c := t.Config
	db, err := open(ctx, c)
	if err != nil {
		return nil, err
	}
	s := &sink{
		db: db, log: t.Log, connector: t.Connector, mode: c.String("insert.mode"), deletes: c.Flag("delete.enabled"),
		keys:   keying{mode: c.String("pk.mode"), fields: c.List("pk.fields")},
		create: c.Flag("auto.create") || c.String("schema.evolution") == "basic", evolve: c.Flag("auto.evolve") || c.String("schema.evolution") == "basic",
		format: c.String("table.name.format"), only: c.List("fields.whitelist"), whole: c.String("string.output.value.column.name"),
		tables: map[database.Table][]database.Column{}, once: c.Flag("exactly.once"),
	}
	if !c.Flag("exactly.once") {
		return s, nil
	}
	k, err := newKeeper(ctx, s)
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return k, nil
}

// Write implements plugin.Sink.
func (s *sink) Write(ctx context.Context, records []*plugin.Record) error {
	return s.write(ctx, records, func(*sql.Tx) error { return nil })
}

// write writes records in one transaction, with what last adds to it.
func (s *sink) write(ctx context.Context, records []*plugin.Record, last func(*sql.Tx) error) (err error) {
	changes, err := s.plan(ctx, records)
	if err != nil {
		return err
	}
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			_ = tx.Rollback() // the first error tells more
		}
	}()
	for _, c := range changes {
		if err := c.run(ctx, s.db, tx); err != nil {
			delete(s.tables, c.table) // somebody may have changed it
			return s.blame(err, c)
		}
	}
	if err := last(tx); err != nil {
		return err
	}
	return tx.Commit()
}

// blame tells an error of a row from one of the database.
func (s *sink) blame(err error, c *change) error {
	if s.db.blames(err) {
		return plugin.BadRecord(-1, err)
	}
	rights := map[string]string{insert: "INSERT", upsert: "SELECT, INSERT, UPDATE", update: "SELECT, UPDATE", "delete": "SELECT, DELETE"}
	return s.db.Explain(err, rights[c.kind], c.table)
}

// plan sorts records into statements. Those of one kind that follow one another in a table
// are one.
func (s *sink) plan(ctx context.Context, records []*plugin.Record) ([]*change, error) {
	var changes []*change
	last := map[database.Table]*change{}
	var bad []error
	for i, r := range records {
		t := s.table(r)
		row, err := s.row(r)
		if err != nil {
			bad = append(bad, plugin.BadRecord(i, err))
			continue
		}
		if row == nil {
			continue
		}
		columns, err := s.fit(ctx, t, row)
		if problem := (*misfit)(nil); errors.As(err, &problem) && problem.row {
			bad = append(bad, plugin.BadRecord(i, err))
			continue
		}
		if err != nil {
			return nil, err
		}
		if err := row.match(s.db, columns); err != nil {
			bad = append(bad, plugin.BadRecord(i, err))
			continue
		}
		c := last[t]
		if c == nil || !c.takes(row) {
			c = &change{table: t, kind: row.kind, names: row.names, key: row.key}
			last[t] = c
			changes = append(changes, c)
		}
		c.add(row)
	}
	return changes, errors.Join(bad...)
}

// Close implements plugin.Sink.
func (s *sink) Close() error { return s.db.Close() }
