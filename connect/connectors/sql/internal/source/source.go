// Package source reads tables and queries into topics, with the configuration of the JDBC source.
package source

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// The modes of a source.
const (
	bulk         = "bulk"
	incrementing = "incrementing"
	timestamp    = "timestamp"
	both         = "timestamp+incrementing"
)

// Connector reads tables into topics.
func Connector() plugin.Connector {
	return plugin.Connector{
		Class: "io.confluent.connect.jdbc.JdbcSourceConnector",
		Aliases: []string{
			"io.aiven.connect.jdbc.JdbcSourceConnector", "weir.SqlSource", "SqlSource",
		},
		Doc:   "Reads the rows of tables, and those that are added or changed.",
		Keys:  sourceKeys(),
		Check: checkSource, Tasks: divide, Watch: watch, CheckOffset: checkOffset,
		Source: openSource,
	}
}

func sourceKeys() []plugin.Key {
	mode := func(name string, t plugin.Type, value, doc string, aliases ...string) plugin.Key {
		return plugin.Key{Name: name, Type: t, Default: value, Group: "Mode", Doc: doc, Aliases: aliases}
	}
	return append(database.Keys(),
		plugin.Key{Name: "mode", Required: true, Importance: plugin.High, Group: "Mode", OneOf: []string{bulk, incrementing, timestamp, both}, Doc: "How new rows are found: all of them each time, by a number that grows, by the time of their last change, or by both."},
		mode("incrementing.column.name", plugin.Text, "", "Column with the number; the one that counts up by itself if it is empty."),
		mode("timestamp.column.name", plugin.Items, "", "Columns with the time; the first that is not null counts."),
		mode("validate.non.null", plugin.Flag, "true", "Whether those columns must not allow null, which would hide rows."),
		mode("incrementing.initial", plugin.Long, "-1", "Number behind which a new source begins."),
		mode("timestamp.initial", plugin.Long, "", "Time in milliseconds behind which a new source begins; -1 for now.", "timestamp.initial.ms"),
		mode("timestamp.delay.interval.ms", plugin.Long, "0", "How long rows wait, for clocks that go wrong."),
		mode("transaction.fence", plugin.Flag, "true", "Whether to wait for transactions that may still commit rows with smaller numbers or times; without it such rows are lost."),
		plugin.Key{Name: "table.whitelist", Aliases: []string{"table.include.list"}, Type: plugin.Items, Group: "Tables", Doc: "Tables to read; all if it is empty. Regular expressions will do."},
		plugin.Key{Name: "table.blacklist", Aliases: []string{"table.exclude.list"}, Type: plugin.Items, Group: "Tables", Doc: "Tables to leave out."},
		plugin.Key{Name: "schema.pattern", Group: "Tables", Doc: "Schema of the tables; all if it is empty."},
		plugin.Key{Name: "catalog.pattern", Group: "Tables", Doc: "Database of the tables.", Ignored: "connection.url names the database"},
		plugin.Key{Name: "table.types", Type: plugin.Items, Default: "TABLE", Group: "Tables", Doc: "TABLE, VIEW or both."},
		plugin.Key{Name: "query", Group: "Tables", Doc: "A query instead of tables. The source adds WHERE and ORDER BY, so one that has them stands in brackets: SELECT * FROM (...) AS q."},
		plugin.Key{Name: "topic.prefix", Required: true, Importance: plugin.High, Group: "Topics", Doc: "What stands before a table's name in its topic; with query, the topic."},
		plugin.Key{Name: "poll.interval.ms", Type: plugin.Long, Default: "5000", Min: new(int64(1)), Importance: plugin.High, Group: "Topics", Doc: "How often a table is looked at."},
		plugin.Key{Name: "table.poll.interval.ms", Type: plugin.Long, Default: "60000", Min: new(int64(1)), Importance: plugin.Low, Group: "Tables", Doc: "How often new tables are looked for."},
		plugin.Key{Name: "batch.max.rows", Type: plugin.Whole, Default: "1000", Min: new(int64(1)), Importance: plugin.Low, Group: "Topics", Doc: "The most rows in one transaction."},
		plugin.Key{Name: "numeric.mapping", Default: "none", OneOf: []string{"none", "precision_only", "best_fit", "best_fit_eager_double"}, Importance: plugin.Low, Group: "Database", Doc: "Whether exact numbers become integers and floats where they fit."},
		plugin.Key{Name: "bigint.unsigned.handling.mode", Default: "long", OneOf: []string{"long", "precise"}, Importance: plugin.Low, Group: "Database", Doc: "How MySQL's BIGINT UNSIGNED is sent: as an int64, in which the upper half of its numbers fails, or as a Decimal, which has them all."},
		plugin.Key{Name: "numeric.precision.mapping", Type: plugin.Flag, Importance: plugin.Low, Group: "Database", Doc: "Old name for numeric.mapping=precision_only."},
		plugin.Key{Name: "timestamp.granularity", Default: "connect_logical", Importance: plugin.Low, Group: "Database", Doc: "Times as Kafka Connect has them, in milliseconds, or in finer numbers or text.", OneOf: []string{"connect_logical", "micros_long", "nanos_long", "micros_string", "nanos_string", "micros_iso_datetime_string", "nanos_iso_datetime_string"}},
		plugin.Key{Name: "table.names.qualify", Type: plugin.Flag, Importance: plugin.Low, Group: "Tables", Doc: "Whether names have their schema.", Ignored: "they have it where it is needed"},
	)
}

func checkSource(ctx context.Context, c plugin.Config) []plugin.Problem {
	if problems := contradictions(c); len(problems) > 0 {
		return problems
	}
	db, err := open(ctx, c)
	if err != nil {
		return []plugin.Problem{{Key: "connection.url", Text: err.Error()}}
	}
	defer func() { _ = db.Close() }()
	if c.Has("query") {
		return nil
	}
	tables, err := chosen(ctx, db, c)
	if err != nil {
		return []plugin.Problem{{Key: "connection.url", Text: err.Error()}}
	}
	if len(tables) == 0 {
		return []plugin.Problem{{Key: "table.whitelist", Text: "no table is there yet that fits; they are waited for", Warning: true}}
	}
	var problems []plugin.Problem
	for _, t := range tables {
		if _, err := plan(ctx, db, c, t); err != nil {
			problems = append(problems, plugin.Problem{Key: "mode", Text: err.Error()})
		}
	}
	return problems
}

// contradictions are the problems that a configuration has by itself.
func contradictions(c plugin.Config) (problems []plugin.Problem) {
	mode, query, lists := c.String("mode"), c.Has("query"), c.Has("table.whitelist") || c.Has("table.blacklist")
	for _, p := range []struct {
		wrong     bool
		key, text string
	}{
		{c.Has("table.whitelist") && c.Has("table.blacklist"), "table.blacklist", "table.whitelist and table.blacklist exclude one another"},
		{query && lists, "query", "query and the lists of tables exclude one another"},
		{(mode == timestamp || mode == both) && !c.Has("timestamp.column.name"), "timestamp.column.name", "mode=" + mode + " needs it"},
		{query && (mode == incrementing || mode == both) && !c.Has("incrementing.column.name"), "incrementing.column.name", "a query with mode=" + mode + " needs it"},
	} {
		if p.wrong {
			problems = append(problems, plugin.Problem{Key: p.key, Text: p.text})
		}
	}
	return problems
}

// source reads some tables, one after the other.
type source struct {
	db    *conn
	log   *slog.Logger
	every time.Duration
	most  int
	scans []*scan
	open  *scan // whose look has not ended; one at a time, because each holds a connection
}

func openSource(ctx context.Context, t plugin.Task) (plugin.Source, error) {
	db, err := open(ctx, t.Config)
	if err != nil {
		return nil, err
	}
	s := &source{db: db, log: t.Log, every: t.Config.Duration("poll.interval.ms"), most: int(t.Config.Int("batch.max.rows"))}
	tables := database.ParseTables(t.Config.String("tables"))
	if t.Config.Has("query") {
		tables = []database.Table{{}}
	}
	for _, name := range tables {
		scan, err := plan(ctx, db, t.Config, name)
		if err == nil {
			err = scan.resume(ctx, t)
		}
		if err != nil {
			return nil, errors.Join(err, db.Close())
		}
		s.scans = append(s.scans, scan)
	}
	return s, nil
}

// Read implements plugin.Source.
func (s *source) Read(ctx context.Context) (plugin.Batch, error) {
	for {
		for i, scan := range s.scans {
			if s.open != nil && s.open != scan || time.Now().Before(scan.due) {
				continue
			}
			batch, err := scan.read(ctx, s.most)
			if s.open = nil; scan.rows != nil {
				s.open = scan
			}
			if err != nil {
				return batch, fmt.Errorf("%s: %w", scan.what, s.db.Explain(err, "SELECT", scan.table))
			}
			scan.passed(ctx, len(batch.Records))
			if len(batch.Records) == 0 && len(batch.Positions) == 0 {
				continue
			}
			if s.open == nil { // the others have their turn
				s.scans = slices.Concat(s.scans[i+1:], s.scans[:i+1])
			}
			return batch, nil
		}
		if err := s.wait(ctx); err != nil {
			return plugin.Batch{}, err
		}
	}
}

func (s *source) wait(ctx context.Context) error {
	next := time.Now().Add(s.every)
	for _, scan := range s.scans {
		if scan.due.Before(next) {
			next = scan.due
		}
	}
	t := time.NewTimer(time.Until(next))
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
		return nil
	}
}

// Close implements plugin.Source.
func (s *source) Close() error {
	for _, scan := range s.scans {
		scan.end()
	}
	return s.db.Close()
}

// scan reads one table or query, again and again.
type scan struct {
	db      *conn
	log     *slog.Logger
	what    string         // for people
	table   database.Table // empty for a query
	from    string         // what is selected from
	mode    string
	number  string   // column, "" for none
	times   []string // columns
	delay   time.Duration
	fenced  bool
	tick    time.Duration // between two times that the database tells apart
	zoned   bool          // the times are moments
	every   time.Duration
	reading reading
	fields  []field // nil until they are known
	schema  *plugin.Schema
	topic   string

	partition map[string]any
	at, kept  position // behind the last row that was returned, and as it was told last
	due       time.Time
	asked     *query    // of the next look
	fence     *fence    // that it waits for, nil for none
	statement *sql.Stmt // of a look that is under way
	rows      *sql.Rows
	held      *row // that was read and is not returned
	progress  progress
}

// position is behind which row a scan is.
type position struct {
	number int64
	time   time.Time
}

// plan prepares the scan of a table, or of the query if t is empty.
func plan(ctx context.Context, db *conn, c plugin.Config, t database.Table) (*scan, error) {
	s := &scan{
		db: db, log: slog.Default(), mode: c.String("mode"), number: c.String("incrementing.column.name"), times: c.List("timestamp.column.name"),
		delay: c.Duration("timestamp.delay.interval.ms"), fenced: c.Flag("transaction.fence"),
		tick: time.Second, every: c.Duration("poll.interval.ms"),
		reading: reading{numbers: c.String("numeric.mapping"), times: c.String("timestamp.granularity"), zone: db.Zone, zeroIsNull: db.ZeroIsNull, precise: c.String("bigint.unsigned.handling.mode") == "precise"},
	}
	if s.mode == bulk || s.mode == incrementing {
		s.times = nil
	}
	if s.mode == bulk || s.mode == timestamp {
		s.number = ""
	}
	if db.Kind == database.SQLite && len(s.times) == 0 { // writers come one after the other
		s.fenced = false
	}
	if c.Flag("numeric.precision.mapping") && s.reading.numbers == "none" {
		s.reading.numbers = "precision_only"
	}
	if query := c.String("query"); query != "" {
		s.what, s.from, s.topic = "query", query, c.String("topic.prefix")
		s.partition = map[string]any{"query": "query"}
		return s, nil
	}
	s.table, s.what, s.from, s.topic = t, t.String(), "SELECT * FROM "+database.Quoted(db, t), c.String("topic.prefix")+t.Name
	s.partition = map[string]any{"protocol": "1", "table": t.String()}
	columns, err := db.Columns(ctx, db, t)
	if err != nil {
		return nil, err
	}
	if len(columns) == 0 {
		if err := db.Denied(ctx, "SELECT", t); err != nil {
			return nil, err
		}
		return nil, fmt.Errorf("table %s is not there any more", t)
	}
	return s, s.choose(columns, c.Flag("validate.non.null"))
}

// choose checks the columns that tell new rows.
func (s *scan) choose(columns []database.Column, strict bool) error {
	if s.mode == incrementing || s.mode == both {
		if err := s.chooseNumber(columns, strict); err != nil {
			return err
		}
	}
	if len(s.times) == 0 {
		return nil
	}
	s.tick = 0
	nullable := true
	for i, name := range s.times {
		c := database.Find(columns, name)
		if c == nil {
			return fmt.Errorf("table %s has no column %s", s.what, name)
		}
		s.times[i], nullable = c.Name, nullable && c.Nullable
		s.tick, s.zoned = max(s.tick, c.Tick), c.Zoned
		if c.Kind == "date" {
			s.tick = 24 * time.Hour
		}
	}
	if strict && nullable {
		return s.hides(strings.Join(s.times, ", "))
	}
	return nil
}

func (s *scan) chooseNumber(columns []database.Column, strict bool) error {
	if s.number == "" {
		i := slices.IndexFunc(columns, func(c database.Column) bool { return c.Auto })
		if i < 0 {
			return fmt.Errorf("table %s has no column that counts up by itself; name one in incrementing.column.name, or use another mode", s.what)
		}
		s.number = columns[i].Name
	}
	c := database.Find(columns, s.number)
	if c == nil {
		return fmt.Errorf("table %s has no column %s", s.what, s.number)
	}
	s.number = c.Name
	if strict && c.Nullable {
		return s.hides(s.number)
	}
	return nil
}

func (s *scan) hides(column string) error {
	return fmt.Errorf("column %s of %s allows null, and such rows would be lost; make it NOT NULL, or set validate.non.null=false", column, s.what)
}

// resume goes on where the source was.
func (s *scan) resume(ctx context.Context, t plugin.Task) error {
	s.log, s.progress.tell = t.Log, t.Progress
	s.at.number = t.Config.Int("incrementing.initial")
	if initial := t.Config.String("timestamp.initial"); initial == "-1" {
		now, err := s.now(ctx)
		if err != nil {
			return err
		}
		s.at.time = now
	} else if initial != "" {
		s.at.time = time.UnixMilli(t.Config.Int("timestamp.initial")).UTC()
	}
	kept := t.Position(s.partition)
	if kept == nil && s.partition["table"] != nil { // as older connectors wrote it
		kept = t.Position(map[string]any{"table": s.partition["table"]})
	}
	if kept == nil {
		return nil
	}
	if n, ok := kept["incrementing"].(int64); ok {
		s.at.number = n
	}
	if ms, ok := kept["timestamp"].(int64); ok {
		nanos, _ := kept["timestamp_nanos"].(int64)
		s.at.time = time.Unix(ms/1000, ms%1000*1e6).Add(time.Duration(nanos % 1e6)).UTC()
	}
	return nil
}

// offset is the position as Kafka's connector keeps it.
func (s *scan) offset() map[string]any {
	offset := map[string]any{}
	if s.number != "" {
		offset["incrementing"] = s.at.number
	}
	if len(s.times) > 0 && !s.at.time.IsZero() {
		offset["timestamp"], offset["timestamp_nanos"] = s.at.time.UnixMilli(), int64(s.at.time.Nanosecond())
	}
	return offset
}

func (s *scan) now(ctx context.Context) (time.Time, error) {
	var text any
	if err := s.db.QueryRowContext(ctx, "SELECT "+s.db.now()).Scan(&text); err != nil {
		return time.Time{}, err
	}
	f := field{schema: &plugin.Schema{}, Column: database.Column{Name: "now"}}
	if raw, ok := text.([]byte); ok {
		text = string(raw)
	}
	t, err := s.reading.moment(&f, text)
	now, _ := t.(time.Time)
	return now, err
}

func (s *scan) end() {
	if s.rows != nil {
		_ = s.rows.Close() // what it had is read again
		s.rows, s.held = nil, nil
	}
	if s.statement != nil {
		_ = s.statement.Close()
		s.statement = nil
	}
}
