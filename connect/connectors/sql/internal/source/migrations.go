package source

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/internal/notes"
)

const (
	// sampleRows is how many rows are compared at each end of those that were sent without a column.
	sampleRows = 1000
	// maxFill is the length of the longest value that is stored, and repeated in each schema.
	maxFill = 8 << 10
)

// gaps holds why the copies of a task's tables may differ, by table. They share one note, since a status shows only a few.
type gaps map[string]string

func (g gaps) note() string {
	if len(g) == 0 {
		return ""
	}
	return "Copies of these tables may differ, because a migration changed rows that were already sent: " +
		strings.Join(slices.Sorted(maps.Values(g)), "; ") + ". To send the rows again, stop the connector, delete the table's offset " +
		"(weir connect offsets) and resume it; if the sink only inserts, empty its table first"
}

// resumeHistory restores the columns that were sent. Without an offset all rows are sent again, so the stored ones no longer matter.
func (s *scan) resumeHistory(stored func(map[string]any) map[string]any) {
	if s.mode == bulk || s.saved == nil {
		return
	}
	offset := stored(historyPartition(s.name))
	s.history.columns = parseHistory(offset) // without them, tracking starts with the present columns
	s.history.stored, _ = offset[historyField].(string)
	s.noteGaps()
}

// followColumns compares the columns with those that were sent, once after each describe. The catalog does not say what the old rows
// got for a new column, so it looks at them. It does so for as long as there are any, because a backfill may come later. Like
// loadDefaults, it must run between passes.
func (s *scan) followColumns(ctx context.Context) error {
	if s.mode == bulk || s.history.checked.Equal(s.describedAt) {
		return nil
	}
	now, err := s.selectedColumns(ctx)
	if err != nil {
		return err
	}
	before := s.history.columns
	if s.saved == nil {
		before = nil
	}
	after := reconcile(before, now, s.boundary())
	for i, c := range now {
		if err := s.examine(ctx, &after[i], c); err != nil {
			return err
		}
	}
	s.history.columns, s.history.changed, s.history.checked = after, true, s.describedAt
	if s.saved != nil { // otherwise they are stored with the first offset
		s.unsaved = append(s.unsaved, s.history.unsaved(s.name)...)
	}
	s.noteGaps()
	return nil
}

// selectedColumns leaves out the invisible columns, which no record has.
func (s *scan) selectedColumns(ctx context.Context) ([]database.Column, error) {
	if s.query != "" || !s.db.Kind.IsMySQL() {
		return s.columns, nil
	}
	rows, err := s.db.QueryContext(ctx, s.selectAll()+" LIMIT 0")
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }()
	names, err := rows.Columns()
	visible := slices.DeleteFunc(slices.Clone(s.columns), func(c database.Column) bool { return !slices.Contains(names, c.Name) })
	return visible, errors.Join(err, rows.Err())
}

// examine updates the history of a column from the rows that were sent without it.
func (s *scan) examine(ctx context.Context, sent *sentColumn, c database.Column) error {
	if sent.moved && s.query == "" { // one value in all rows distinguishes a new column from one that was only moved
		values, err := s.sample(ctx, c, s.boundary())
		if err != nil {
			return err
		}
		if len(values) == 1 {
			*sent = sentColumn{Name: c.Name, Old: s.boundary(), Cause: causeReadded}
		}
	}
	if sent.Old == nil {
		return nil
	}
	if at, ok := s.positionAt(sent.Old); ok && s.isBefore(at) { // a user has lowered the offset
		sent.Old = s.boundary()
	}
	values, err := s.sample(ctx, c, sent.Old)
	if err == nil {
		sent.observe(values, fmt.Sprint(c.Kind, " ", c.Declared), len(values) > 0 && s.canFill(c, values[0]))
	}
	return err
}

// canFill reports whether a column's schema can state a value as that of the old rows.
func (s *scan) canFill(c database.Column, encoded string) bool {
	if encoded == nullValue {
		return true
	}
	f, value := s.decoder.Field(c), decodeValue(encoded)
	_, err := s.decoder.Read(&f, value)
	return value != nil && err == nil && len(encoded) <= maxFill && !inKey(s.config, c)
}

// boundary returns the scan's position.
func (s *scan) boundary() *boundary {
	b := &boundary{}
	if s.numbered() {
		b.Number = s.pos.number.String()
	}
	if s.timed() && s.pos.timed {
		micros := s.pos.time.UnixMicro()
		b.Micros, b.Text = &micros, s.pos.text
	}
	return b
}

// positionAt reverses boundary. ok is false if no rows were sent, or they were sent in another mode.
func (s *scan) positionAt(b *boundary) (at position, ok bool) {
	at = position{number: parseInteger(b.Number), timed: b.Micros != nil, text: b.Text}
	if at.timed {
		at.time = time.UnixMicro(*b.Micros).UTC()
	}
	return at, s.timed() && at.timed || !s.timed() && at.number != nil
}

func (s *scan) isBefore(at position) bool {
	if s.timed() {
		return !s.pos.timed || s.pos.time.Before(at.time)
	}
	return s.pos.number.Cmp(at.number) < 0
}

// sample returns up to two distinct values that a column has in the first and the last rows up to a boundary.
func (s *scan) sample(ctx context.Context, c database.Column, upTo *boundary) (values []string, err error) {
	at, ok := s.positionAt(upTo)
	if !ok {
		return nil, nil
	}
	last := s.timeOperand(at)
	if !s.timed() {
		last = s.numberOperand(at.number)
	}
	f := &filter{db: s.db}
	f.add(last, "<=")
	statement, name := s.query, s.db.Quote(c.Name)
	if s.db.Kind == database.SQLite { // the driver would parse times
		name = "+" + name
	}
	if s.from != "" {
		statement = "SELECT " + name + " FROM " + s.from
	}
	for _, direction := range []string{"ASC", "DESC"} {
		rows, err := s.db.QueryContext(ctx,
			fmt.Sprintf("%s%s\nORDER BY %s %s LIMIT %d", statement, f.where(), last.expr, direction, sampleRows), f.args...)
		found, err := database.Collect(rows, err, func(r *sql.Rows, _ *struct{}) error {
			value, err := scanColumn(r, c.Name)
			if encoded := encodeValue(value); len(values) < 2 && !slices.Contains(values, encoded) {
				values = append(values, encoded)
			}
			return err
		})
		if err != nil || len(values) > 1 || len(found) < sampleRows {
			return values, err
		}
	}
	return values, nil
}

// scanColumn returns a row's value in the named column, or in its only one.
func scanColumn(r *sql.Rows, name string) (any, error) {
	names, err := r.Columns()
	if err != nil {
		return nil, err
	}
	row := newRow(len(names))
	err = r.Scan(row.to...)
	return row.values[max(0, slices.Index(names, name))], err
}

func (s *scan) noteGaps() {
	var causes []string
	for _, c := range s.history.columns {
		switch c.Cause {
		case causeValues:
			causes = append(causes, "column "+c.Name+" was added or renamed, and its values in those rows were not sent")
		case causeReadded:
			causes = append(causes, "column "+c.Name+" was dropped and added again")
		}
	}
	name := s.name
	if s.inDefaultDB() {
		name = s.db.defaultDB + "." + name
	}
	if delete(s.gaps, name); causes != nil {
		s.gaps[name] = name + " (" + strings.Join(causes, ", ") + ")"
	}
	s.notes.Set(notes.Key{Kind: "migration"}, s.gaps.note())
}
