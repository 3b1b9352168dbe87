package source

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// row is a row as a record, and where the scan is behind it.
type row struct {
	record *plugin.Record
	at     position
}

// read returns the next rows of a look at the table; none when it has to be asked again, when
// it is due.
func (s *scan) read(ctx context.Context, most int) (b plugin.Batch, err error) {
	if s.rows == nil {
		if err := s.look(ctx); err != nil || s.rows == nil {
			return b, err
		}
	}
	for {
		next := s.held
		s.held = nil
		if next == nil {
			if next, err = s.next(); err != nil {
				return b, err
			}
		}
		if next == nil {
			if len(b.Records) > 0 || s.at != s.kept {
				b.Positions = s.positions()
			}
			s.due = time.Now().Add(s.every)
			return b, nil
		}
		// The next look begins behind a time, so a transaction does not end between rows
		// that have the same.
		split := s.mode == timestamp && next.at.time.Equal(s.at.time)
		if len(b.Records) >= most && !split || len(b.Records) >= 4*most {
			s.held, b.More = next, split
			if !split {
				b.Positions = s.positions()
			}
			return b, nil
		}
		s.at = next.at
		b.Records = append(b.Records, next.record)
	}
}

// next reads a row, nil at the end of the look.
func (s *scan) next() (*row, error) {
	if !s.rows.Next() {
		err := s.rows.Err()
		s.end()
		return nil, err
	}
	r, err := s.record()
	if err != nil {
		s.end()
	}
	return r, err
}

func (s *scan) positions() []plugin.Position {
	s.kept = s.at
	if s.mode == bulk {
		return nil
	}
	return []plugin.Position{{Partition: s.partition, Offset: s.offset()}}
}

// query is a statement that grows.
type query struct {
	database.Dialect
	conditions, order []string
	args              []any
}

// add adds a condition, in which each ? is an argument.
func (q *query) add(condition string, args ...any) {
	for _, arg := range args {
		q.args = append(q.args, arg)
		condition = strings.Replace(condition, "?", "\x00"+q.Holder(len(q.args)), 1)
	}
	q.conditions = append(q.conditions, strings.ReplaceAll(condition, "\x00", ""))
}

// look begins a look at the rows behind the position. With the fence, it waits for
// transactions that were open when its end was chosen.
func (s *scan) look(ctx context.Context) error {
	if s.asked == nil {
		q, err := s.ask(ctx)
		if err != nil || q == nil {
			s.due = time.Now().Add(s.every)
			return err
		}
		s.asked = q
		if s.fenced && len(q.conditions) > 0 {
			// The first list is asked for a moment later: a statement that has its number or
			// its time may not be in it yet.
			s.fence, s.due = newFence(), time.Now().Add(fenceLook)
			return nil
		}
	}
	if s.fence != nil {
		if passed, err := s.fence.passed(ctx, s); err != nil || !passed {
			s.due = time.Now().Add(fenceLook)
			return err
		}
	}
	text, args := s.from, s.asked.args
	if len(s.asked.conditions) > 0 {
		text += " WHERE " + strings.Join(s.asked.conditions, " AND ")
	}
	s.progress = progress{tell: s.progress.tell, count: "SELECT count(*) FROM (" + text + ") AS seen", args: args}
	if len(s.asked.conditions) > 0 {
		text += " ORDER BY " + strings.Join(s.asked.order, ", ")
	}
	s.asked, s.fence = nil, nil
	var err error
	if s.statement, err = s.db.PrepareContext(ctx, text); err != nil { // prepared, MariaDB sends floats whole
		s.statement = nil
		return err
	}
	if s.rows, err = s.statement.QueryContext(ctx, args...); err != nil {
		s.rows = nil
		s.end()
		return err
	}
	return s.learn(ctx)
}

// ask returns the query for the next look, nil if there is nothing new.
func (s *scan) ask(ctx context.Context) (*query, error) {
	q := &query{Dialect: s.db}
	switch {
	case s.mode == bulk:
		return q, nil
	case len(s.times) > 0:
		return q, s.byTime(ctx, q)
	}
	if err := s.byNumber(ctx, q); err != nil || len(q.conditions) == 0 {
		return nil, err
	}
	return q, nil
}

// byTime asks for rows that changed behind the position and before now.
func (s *scan) byTime(ctx context.Context, q *query) error {
	now, err := s.now(ctx)
	if err != nil {
		return err
	}
	at, moment := s.at.time, s.moment()
	if at.IsZero() {
		at = time.Date(1000, 1, 1, 0, 0, 0, 0, time.UTC) // the first that MySQL knows
	}
	q.order = append(q.order, moment)
	if s.number == "" {
		q.add(moment+" > ?", s.time(at))
	} else {
		number := s.db.Quote(s.number)
		q.add("("+moment+" = ? AND "+number+" > ? OR "+moment+" > ?)", s.time(at), s.at.number, s.time(at))
		q.order = append(q.order, number)
	}
	q.add(moment+" < ?", s.time(now.Add(-s.delay-s.tick)))
	return nil
}

// byNumber asks for rows behind the position, up to the largest number that can be seen.
func (s *scan) byNumber(ctx context.Context, q *query) error {
	last, err := s.last(ctx)
	if err != nil || last <= s.at.number {
		return err
	}
	number := s.db.Quote(s.number)
	q.add(number+" > ?", s.at.number)
	q.add(number+" <= ?", last)
	q.order = append(q.order, number)
	return nil
}

// last is the largest number that anybody can see.
func (s *scan) last(ctx context.Context) (int64, error) {
	var last *int64
	err := s.db.QueryRowContext(ctx, "SELECT max("+s.db.Quote(s.number)+") FROM ("+s.from+") AS seen").Scan(&last)
	if err != nil || last == nil {
		return s.at.number, err
	}
	return *last, nil
}

// moment is the expression for the time of a row.
func (s *scan) moment() string {
	if len(s.times) == 1 {
		return s.db.Quote(s.times[0])
	}
	return "coalesce(" + database.QuotedList(s.db, s.times) + ")"
}

func (s *scan) time(t time.Time) any {
	if s.zoned {
		return s.db.time(t.UTC())
	}
	return s.db.time(t.In(s.db.Zone))
}

// learn finds out what the columns are. A table that was altered gives another schema from
// then on.
func (s *scan) learn(ctx context.Context) error {
	types, err := s.rows.ColumnTypes()
	if err != nil {
		return err
	}
	known := map[string]database.Column{}
	if s.table.Name != "" {
		columns, err := s.db.Columns(ctx, s.db, s.table)
		if err != nil {
			return err
		}
		for _, c := range columns {
			known[c.Name] = c
		}
	}
	fields := make([]field, len(types))
	schema := &plugin.Schema{Kind: plugin.Object, Name: s.topic[strings.LastIndexByte(s.topic, '.')+1:], Fields: make([]plugin.Field, len(types))}
	for i, t := range types {
		c, ok := known[t.Name()]
		if !ok {
			c = database.Column{Name: t.Name(), Kind: strings.ToLower(t.DatabaseTypeName()), Nullable: true}
			if precision, scale, ok := t.DecimalSize(); ok && precision < 1000 {
				c.Precision, c.Scale = int(precision), int(scale)
			}
			s.db.Mark(&c)
		}
		fields[i] = s.reading.field(c)
		schema.Fields[i] = plugin.Field{Name: c.Name, Schema: fields[i].schema}
	}
	s.fields = fields
	for i := range fields {
		if slices.Contains(s.times, fields[i].Name) {
			s.zoned = fields[i].Zoned
		}
	}
	if !schema.Equal(s.schema) {
		s.schema = schema
	}
	return nil
}

// record reads the present row. One that does not fit its schema becomes a record that
// failed, with what there is as text.
func (s *scan) record() (*row, error) {
	raw, to := make([]any, len(s.fields)), make([]any, len(s.fields))
	for i := range raw {
		to[i] = &raw[i]
	}
	if err := s.rows.Scan(to...); err != nil {
		return nil, err
	}
	r := &plugin.Record{Topic: s.topic, Partition: plugin.AnyPartition}
	data := make(plugin.Struct, len(raw))
	for i := range raw {
		value, err := s.reading.read(&s.fields[i], raw[i])
		if err != nil && r.Failed == nil {
			r.Failed = err
		}
		data[i] = value
	}
	at, err := s.pass(raw)
	if err != nil {
		return nil, err
	}
	if r.Failed != nil {
		whole := map[string]any{}
		for i := range raw {
			if text, ok := raw[i].([]byte); ok {
				raw[i] = string(text)
			}
			whole[s.fields[i].Name] = fmt.Sprint(raw[i])
		}
		r.Value = plugin.Value{Data: whole}
		return &row{r, at}, nil
	}
	r.Value = plugin.Value{Schema: s.schema, Data: data}
	return &row{r, at}, nil
}

// pass returns the position behind a row.
func (s *scan) pass(raw []any) (position, error) {
	at := s.at
	if s.mode == bulk {
		return at, nil
	}
	for i := range s.fields {
		if f := &s.fields[i]; strings.EqualFold(f.Name, s.number) && raw[i] != nil {
			n, err := integer(plugin.Int64, text(raw[i]))
			if err != nil {
				return at, fmt.Errorf("column %s tells new rows: %w", f.Name, err)
			}
			at.number, _ = n.(int64)
		}
	}
	for _, name := range s.times {
		for i := range s.fields {
			f := &s.fields[i]
			if !strings.EqualFold(f.Name, name) || raw[i] == nil {
				continue
			}
			t, err := s.reading.moment(&field{schema: &plugin.Schema{Optional: true}, local: f.local}, text(raw[i]))
			if err != nil {
				return at, fmt.Errorf("column %s tells changed rows: %w", name, err)
			}
			if moment, ok := t.(time.Time); ok {
				at.time = moment
				return at, nil
			}
		}
	}
	return at, nil
}

func text(data any) any {
	if raw, ok := data.([]byte); ok {
		return string(raw)
	}
	return data
}
