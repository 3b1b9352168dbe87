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

	remove   = "delete"
	truncate = "truncate" // deletes all rows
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

	// columnType chooses the type of a new column, or returns "" for the default. It may be nil.
	columnType func(s *plugin.Schema, keyed bool) string
	tables     map[database.Table]*table
	noticed    map[notice]bool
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
		tables: map[database.Table]*table{}, noticed: map[notice]bool{}, once: c.Flag("exactly.once"),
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

// Close implements plugin.Sink.
func (s *sink) Close() error { return s.db.Close() }
