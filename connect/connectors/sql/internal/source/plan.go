package source

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/decode"
)

// operand is an expression and a value to compare it with. The placeholder goes between before and after.
type operand struct {
	expr, before, after string
	value               any
}

// filter builds a WHERE clause.
type filter struct {
	db         *conn
	conditions []string
	args       []any
}

func (f *filter) compare(o operand, operator string) string {
	f.args = append(f.args, o.value)
	return o.expr + " " + operator + " " + o.before + f.db.Placeholder(len(f.args)) + o.after
}

func (f *filter) add(o operand, operator string) {
	f.conditions = append(f.conditions, f.compare(o, operator))
}

// addAfter keeps the rows that sort after the given values. The condition's form can use an index on the first column.
func (f *filter) addAfter(all ...operand) {
	var text strings.Builder
	for _, o := range all[:len(all)-1] {
		text.WriteString(f.compare(o, ">=") + " AND (")
		text.WriteString(f.compare(o, ">") + " OR ")
	}
	text.WriteString(f.compare(all[len(all)-1], ">") + strings.Repeat(")", len(all)-1))
	f.conditions = append(f.conditions, text.String())
}

// where begins with a new line, since the user's query may end with a comment.
func (f *filter) where() string {
	if len(f.conditions) == 0 {
		return ""
	}
	return "\nWHERE " + strings.Join(f.conditions, " AND ")
}

// plan is the statement of a pass.
type plan struct {
	filter
	key     []keyColumn
	horizon time.Time // its rows are before this time, in the timestamp modes
	last    *big.Int  // the largest number that it returns, in incrementing mode
	rest    bool      // it returns only the rest of the position's group
	limited bool      // query.suffix may end it inside a group
	fence   *fence    // nil for none
}

// selectAll is the statement for all rows, in any order.
func (s *scan) selectAll() string {
	if s.from == "" {
		return s.query
	}
	return "SELECT * FROM " + s.from
}

// statement returns the SQL for a plan. After the table's columns it selects the time, if the database has to compute
// it, and the key.
func (s *scan) statement(p *plan) string {
	var added, order []string
	if s.timed() {
		order = append(order, s.timeExpr)
	}
	if s.computesTime() {
		added = append(added, s.timeExpr)
	}
	if s.numbered() {
		order = append(order, s.number.expr)
	}
	for _, c := range p.key {
		added, order = append(added, c.read), append(order, c.order)
	}
	text := s.selectAll()
	if len(added) > 0 {
		for i := range added { // without aliases, ORDER BY would confuse them with the table's columns
			added[i] += fmt.Sprintf(" AS weir_position_%d", i)
		}
		text = s.db.selectKeyword(s.db.DB, p.key) + " *, " + strings.Join(added, ", ") + " FROM " + s.from
	}
	if text += p.where(); len(order) > 0 {
		text += "\nORDER BY " + strings.Join(order, ", ")
	}
	if s.suffix != "" && (!p.rest || !s.hasRowLimit()) {
		text += "\n" + s.suffix
	}
	return text
}

// computesTime reports whether a row's time is the value of the time expression rather than that of a column.
func (s *scan) computesTime() bool { return s.mixed || s.parsesTime() }

// parsesTime reports whether the time expression parses text and numbers.
func (s *scan) parsesTime() bool { return s.timed() && s.db.Kind == database.SQLite }

// hasRowLimit reports whether query.suffix limits the number of rows of a statement that has a position.
func (s *scan) hasRowLimit() bool {
	return s.suffix != "" && s.mode != bulk && regexp.MustCompile(`(?i)\b(limit|fetch)\b`).MatchString(s.suffix)
}

// newPlan plans the next pass; nil if there is nothing new.
func (s *scan) newPlan(ctx context.Context) (*plan, error) {
	if time.Since(s.describedAt) > s.config.Duration("table.poll.interval.ms") {
		if err := s.describe(ctx); err != nil {
			return nil, err
		}
	}
	if err := s.followColumns(ctx); err != nil {
		return nil, s.diagnose(ctx, err)
	}
	p := &plan{filter: filter{db: s.db}, key: s.key}
	switch {
	case s.pos.partial:
		s.planRest(p)
		return p, nil
	case s.mode == bulk:
		return p, nil
	case s.timed():
		return s.planByTime(ctx, p)
	}
	return s.planByNumber(ctx, p)
}

// planRest plans the query for the rest of a group. It needs no fence: the group was complete when its first row was sent.
func (s *scan) planRest(p *plan) {
	p.rest = true
	if s.timed() {
		s.narrow(&p.filter, s.pos)
		p.add(s.timeOperand(s.pos), "=")
	}
	if s.numbered() {
		p.add(s.numberOperand(s.pos.number), "=")
	}
	if s.pos.key == "" {
		return
	}
	key := decodeKey(s.db, s.pos.key, s.columns)
	if key == nil || s.mode == bulk && s.key == nil {
		s.log.Warn("the key in the offset is no longer usable, so the rows with its timestamp, or of the bulk pass, are sent again",
			slog.String("table", s.name))
		return
	}
	after := make([]operand, len(key))
	for i, c := range key {
		after[i] = c.compare
	}
	p.key = key
	p.addAfter(after...)
}

// planByTime plans the query for the rows that changed after the position, up to a time that no new row can get.
func (s *scan) planByTime(ctx context.Context, p *plan) (*plan, error) {
	now, err := s.db.now(ctx, s.db.DB)
	if err != nil {
		return nil, err
	}
	if err := s.checkTimes(ctx); err != nil {
		return nil, err
	}
	server, err := s.server(ctx)
	if err != nil {
		return nil, err
	}
	if s.fenced && server.replayedUntil != nil && server.replayedUntil.Before(now) {
		now = *server.replayedUntil
	}
	s.addTimeRange(p, now)
	from := s.pos
	if err := s.checkReload(ctx, &p.filter); err != nil || s.pos != from {
		return nil, err
	}
	if s.fenced && server.standby {
		// A standby knows the transactions that wrote before a visible row, but may not know later ones.
		last, err := s.largest(ctx, &p.filter, s.timeExpr, s.times)
		if err != nil || last == nil {
			return nil, err
		}
		p.add(s.timeOperand(s.withTime(s.pos, last)), "<=")
	}
	p.limited = s.hasRowLimit()
	if s.fenced {
		p.fence = newFence(0)
	}
	return p, nil
}

// addTimeRange limits a plan to the rows between the position and the horizon.
func (s *scan) addTimeRange(p *plan, now time.Time) {
	if s.narrow(&p.filter, s.pos); s.pos.timed && s.numbered() {
		p.addAfter(s.timeOperand(s.pos), s.numberOperand(s.pos.number))
	} else if s.pos.timed {
		p.add(s.timeOperand(s.pos), ">")
	}
	p.horizon = s.horizon(now)
	p.add(operand{expr: s.timeExpr, value: s.db.time(p.horizon)}, "<")
}

// planByNumber plans the query for the rows after the position, up to the largest visible number.
func (s *scan) planByNumber(ctx context.Context, p *plan) (*plan, error) {
	last, err := s.largestNumber(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.checkEnd(ctx, last); err != nil || s.failed != nil || last == nil || last.Cmp(s.pos.number) <= 0 {
		if s.saved != nil { // otherwise the witness is stored with the next offset
			s.unsaved = append(s.unsaved, s.witness.unsaved(s.name)...)
		}
		return nil, err
	}
	p.add(s.numberOperand(s.pos.number), ">")
	p.add(s.numberOperand(last), "<=")
	p.last, p.limited = last, s.hasRowLimit()
	if !s.fenced {
		return p, nil
	}
	server, err := s.server(ctx)
	if p.fence = newFence(0); server.replica {
		p.fence = newFence(s.delay)
	}
	return p, err
}

// largestNumber returns nil if there are no rows.
func (s *scan) largestNumber(ctx context.Context) (*big.Int, error) {
	f := &filter{db: s.db, conditions: []string{s.db.isNumber(*s.number)}}
	raw, err := s.largest(ctx, f, s.number.expr, []column{*s.number})
	if err != nil || raw == nil {
		return nil, err
	}
	last, _ := floor(raw)
	if last == nil {
		return nil, fmt.Errorf("column %s does not hold numbers; name one that does in incrementing.column.name, or use mode=timestamp",
			s.number.Name)
	}
	return last, nil
}

// largest returns the largest value that an expression over some columns has in the rows of a filter, nil for none.
func (s *scan) largest(ctx context.Context, f *filter, expr string, columns []column) (value any, err error) {
	if s.from != "" {
		err := s.db.QueryRowContext(ctx, "SELECT max("+expr+") FROM "+s.from+f.where(), f.args...).Scan(&value)
		return value, err
	}
	// As a subquery, a query loses its table names, and MySQL rejects it if two of its columns have the same name.
	rows, err := s.db.QueryContext(ctx, s.query+f.where()+"\nORDER BY "+expr+" DESC LIMIT 1", f.args...)
	_, err = database.Collect(rows, err, func(r *sql.Rows, _ *struct{}) error {
		names, err := r.Columns()
		row := newRow(len(names))
		if err := errors.Join(err, r.Scan(row.to...)); err != nil {
			return err
		}
		for _, c := range slices.Backward(columns) {
			if i := slices.Index(names, c.Name); i >= 0 && row.values[i] != nil {
				value = row.values[i]
			}
		}
		return nil
	})
	return value, err
}

// exists reports whether a row passes a filter.
func (s *scan) exists(ctx context.Context, f *filter) (bool, error) {
	text := s.query
	if s.from != "" {
		text = "SELECT 1 FROM " + s.from
	}
	rows, err := s.db.QueryContext(ctx, text+f.where()+"\nLIMIT 1", f.args...)
	found, err := database.Collect(rows, err, func(*sql.Rows, *struct{}) error { return nil })
	return len(found) > 0, err
}

func (s *scan) numberOperand(n *big.Int) operand { return s.db.number(s.number.expr, n) }

func (s *scan) timeOperand(at position) operand {
	if at.text != "" {
		return s.db.timeText(s.timeExpr, at.text, s.temporal)
	}
	return operand{expr: s.timeExpr, value: s.db.time(at.time.In(s.local))}
}

// narrow lets an index on SQLite's column skip the rows that are much older than a position, which it cannot do for
// the computed time. Numbers sort before the year 2000, also as text until 2033.
func (s *scan) narrow(f *filter, at position) {
	if !s.parsesTime() || !at.timed || len(s.times) > 1 || at.time.Year() < 2001 {
		return
	}
	day := operand{expr: s.times[0].expr, value: at.time.AddDate(0, 0, -2).Format(time.DateOnly)}
	f.conditions = append(f.conditions, "("+f.compare(day, ">=")+" OR "+day.expr+" < '2000-')")
}

// withTime returns a position with the time that the database gave for a row.
func (s *scan) withTime(at position, raw any) position {
	if micros, ok := raw.(int64); ok && s.parsesTime() {
		raw = time.UnixMicro(micros)
	}
	at.timed, at.text = true, ""
	wall, ok := raw.(time.Time)
	if !ok {
		written := fmt.Sprint(text(raw))
		var err error
		if wall, err = decode.ParseTime(written); err != nil { // such as 0000-00-00 or -infinity
			at.text = written
			return at
		}
		if !s.temporal { // it is compared as text
			at.text = written
		}
	}
	wall = wall.UTC()
	at.time = decode.InZone(wall, s.local)
	if !decode.InZone(at.time.In(s.local), time.UTC).Equal(wall) { // the clocks of the zone skipped it
		at.text = wall.Format(timeLayout)
	}
	return at
}
