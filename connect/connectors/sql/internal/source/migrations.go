package source

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
)

const (
	// sampleRows is how many rows are compared at each end of those that were sent without a column.
	sampleRows = 1000
	// maxFill is the length of the longest value that is stored, and repeated in each schema.
	maxFill = 8 << 10
)

// resumeHistory restores the columns that were sent. Without an offset all rows are sent again, so the stored ones no longer matter.
func (s *scan) resumeHistory(stored func(map[string]any) map[string]any) {
	if s.history.settings = s.startSettings(); s.mode == bulk || s.saved == nil {
		return
	}
	offset := stored(historyPartition(s.name))
	s.history.columns = parseHistory(offset) // without them, tracking starts with the present columns
	s.history.stored, _ = offset[historyField].(string)
	s.witness.resume(stored(witnessPartition(s.name)))
	s.reportSettings(offset)
	s.reportGaps()
}

// followColumns compares the columns with those that were sent, once after each describe. The catalog does not say what the old rows
// got for a new column, so it looks at them. It does so for as long as there are any, because a backfill may come later. Like
// loadDefaults, it must run between passes.
func (s *scan) followColumns(ctx context.Context) error {
	if s.history.checked.Equal(s.describedAt) {
		return nil
	}
	now, err := s.selectedColumns(ctx)
	if err != nil {
		return err
	}
	if s.mode == bulk {
		s.history.checked = s.describedAt
		return nil
	}
	before := s.history.columns
	if s.saved == nil && !s.history.rewound {
		before = nil
	}
	after := reconcile(before, now, s.boundary())
	for i, c := range now {
		if err := s.examine(ctx, &after[i], c); err != nil {
			return err
		}
	}
	action := s.onMigration()
	if i := slices.IndexFunc(after, func(c sentColumn) bool { return c.Cause != "" }); i >= 0 && action == stopTask {
		cause := fmt.Errorf("column %s of %s %s", after[i].Name, s.name, after[i].explain())
		return s.missedError(columnNotSent, cause, "To go on without those values, set it to report")
	}
	s.history.columns, s.history.changed, s.history.checked = after, true, s.describedAt
	if action == resendRows {
		if err := s.resendColumns(ctx, now); err != nil {
			return err
		}
	}
	if s.saved != nil { // otherwise they are stored with the first offset
		s.unsaved = append(s.unsaved, s.history.unsaved(s.name)...)
	}
	s.reportGaps()
	return nil
}

// resendColumns sends the table again if the old rows have values that no record had.
func (s *scan) resendColumns(ctx context.Context, now []database.Column) error {
	columns := slices.Clone(s.history.columns)
	first := slices.IndexFunc(columns, func(c sentColumn) bool { return c.isUnsent() })
	if first < 0 {
		return nil
	}
	for i := range now {
		c := &columns[i]
		if c.Rewound = c.Old != nil; !c.isUnsent() {
			continue
		}
		found, err := s.sample(ctx, now[i], c.Old, c.blankValue())
		if err != nil {
			return err
		}
		if c.Cause, c.Blank, c.Others = "", found.blank, found.others; c.Blank == 0 {
			*c = sentColumn{Name: c.Name, Number: c.Number}
		}
	}
	s.history.columns = columns
	s.rewind("its old rows have new values in column " + columns[first].Name)
	return nil
}

// selectedColumns leaves out and reports the invisible columns, which no record has.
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
	if err := errors.Join(err, rows.Err()); err != nil {
		return nil, err
	}
	texts := map[string]string{}
	for _, c := range s.columns {
		if !slices.Contains(names, c.Name) {
			texts[c.Name] = fmt.Sprintf("Column %s of %s is invisible, so the records lack it.", c.Name, s.name)
		}
	}
	s.replace(columnInvisible, texts)
	return slices.DeleteFunc(slices.Clone(s.columns), func(c database.Column) bool { return texts[c.Name] != "" }), nil
}

// examine updates the history of a column from the rows that were sent without it.
func (s *scan) examine(ctx context.Context, sent *sentColumn, c database.Column) error {
	if sent.moved && s.query == "" { // one value in all rows distinguishes a new column from one that was only moved
		found, err := s.sample(ctx, c, s.boundary(), nullValue)
		if err != nil {
			return err
		}
		if len(found.values) == 1 {
			*sent = sentColumn{Name: c.Name, Old: s.boundary(), Cause: causeReadded}
		}
	}
	if sent.Old == nil {
		return nil
	}
	if at, ok := s.positionAt(sent.Old); ok && s.isBefore(at) && !sent.Rewound { // a user has lowered the offset
		sent.Old = s.boundary()
	}
	found, err := s.sample(ctx, c, sent.Old, sent.blankValue())
	if err == nil {
		sent.observe(found, fmt.Sprint(c.Kind, " ", c.Declared), len(found.values) > 0 && s.canFill(c, found.values[0]))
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
func (s *scan) boundary() *boundary { return s.boundaryOf(s.pos) }

func (s *scan) boundaryOf(at position) *boundary {
	b := &boundary{}
	if s.numbered() && at.number != nil {
		b.Number = at.number.String()
	}
	if s.timed() && at.timed {
		b.Micros, b.Text = new(at.time.UnixMicro()), at.text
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

// sample examines a column in the first and the last rows up to a boundary.
func (s *scan) sample(ctx context.Context, c database.Column, upTo *boundary, blank string) (all sampled, err error) {
	at, ok := s.positionAt(upTo)
	if !ok {
		return all, nil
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
			all.add(encodeValue(value), blank)
			return err
		})
		if err != nil || len(found) < sampleRows {
			return all, err
		}
	}
	return all, nil
}

func (s *sampled) add(value, blank string) {
	if len(s.values) < 2 && !slices.Contains(s.values, value) {
		s.values = append(s.values, value)
	}
	if value == blank {
		s.blank++
	} else {
		s.others++
	}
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

func (s *scan) reportGaps() {
	name, texts := s.name, map[string]string{}
	if s.inDefaultDB() {
		name = s.db.defaultDB + "." + name
	}
	for _, c := range s.history.columns {
		if c.Cause != "" {
			texts[c.Name] = fmt.Sprintf("Copies differ from %s (column %s %s).", name, c.Name, c.explain())
		}
	}
	s.replace(columnNotSent, texts)
}

func (c *sentColumn) explain() string {
	if c.Cause == causeReadded {
		return "was dropped and added again"
	}
	return "was added or renamed, and its values in the rows already sent were not sent"
}

// startSettings returns the settings that give an offset its meaning, as they apply to the scan.
func (s *scan) startSettings() map[string]any {
	all := map[string]any{}
	if s.numbered() {
		all["incrementing.column.name"], all["incrementing.initial"] = s.number.Name, s.initialNumber().String()
	}
	if s.timed() {
		all["timestamp.column.name"], all["timestamp.initial"] = s.times[0].Name, s.config.String("timestamp.initial")
	}
	return all
}

// reportSettings compares the settings with those of the stored offset, which continues to apply.
func (s *scan) reportSettings(stored map[string]any) {
	var changed []string
	for key, now := range s.history.settings {
		was, ok := stored[key].(string)
		if !ok || was != now {
			s.history.stored = "" // they are stored again, so a dismissed condition does not return
		}
		if ok && was != now {
			changed = append(changed, fmt.Sprintf("%s was %q", key, was))
		}
	}
	if slices.Sort(changed); changed != nil {
		s.update(offsetOverrides, true, "The offset of %s dates from when %s, and rows up to it are not sent.", s.name, strings.Join(changed, " and "))
	}
}
