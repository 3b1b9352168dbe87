package source

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
)

// A table that is truncated and filled again between two polls may have other rows up to the offset. Neither sign of that is enough alone:
// an update changes a row, and VACUUM FULL or OPTIMIZE the table's file. A reload changes both. Each poll renews both, so an update and a
// rewrite must fall between the same two polls to be taken for one. Rows that are deleted and inserted again in the same file cannot be
// told from updates.

const witnessField = "rows" // a witness, as JSON

func witnessPartition(table string) map[string]any {
	return map[string]any{sourcestate.Key: "rows of " + table}
}

// maxWitnessRows bounds the rows with one time or number that each poll reads. If there are more, they witness nothing.
const maxWitnessRows = 100

// witness is what a scan has last seen of its table.
type witness struct {
	File    string   `json:"file"`
	Columns []string `json:"columns"` // those that the checksums cover
	Types   uint32   `json:"types"`   // the checksum of their types
	Groups  []rowSum `json:"groups"`  // the last rows, and for when they are gone, the first if it is cheap to find

	stored  string
	checked time.Time // the scan's describedAt when File was read
}

// rowSum is the checksum of the rows with one time, or in incrementing mode with one number.
type rowSum struct {
	At     *boundary `json:"at"`
	Rows   int       `json:"rows"`
	Values uint32    `json:"values"`
}

func (w *witness) resume(offset map[string]any) {
	if w.stored, _ = offset[witnessField].(string); json.Unmarshal([]byte(w.stored), w) != nil ||
		slices.ContainsFunc(w.Groups, func(g rowSum) bool { return g.At == nil }) {
		*w = witness{}
	}
}

// unsaved returns the position that the worker has to store, if any.
func (w *witness) unsaved(table string) []plugin.Position {
	if w.File == "" {
		return nil
	}
	text, _ := json.Marshal(w) // it has only text and integers
	if string(text) == w.stored {
		return nil
	}
	w.stored = string(text)
	return []plugin.Position{{Partition: witnessPartition(table), Offset: map[string]any{witnessField: w.stored}}}
}

// hasUniqueNumber reports whether a number identifies a row of the scan's table.
func (s *scan) hasUniqueNumber() bool {
	composite := slices.ContainsFunc(s.columns, func(c database.Column) bool { return c.Key > 1 })
	return s.number.AutoIncrement || s.number.Key == 1 && !composite
}

// mayHaveFile is false for a query, and until the next describe for a table whose file was not found.
func (s *scan) mayHaveFile() bool {
	return s.query == "" && (s.witness.File != "" || !s.witness.checked.Equal(s.describedAt))
}

// wasReloaded reports whether the table has other rows up to the position than the scan has sent. The next witness has the rows at last.
//
// The invariant is that a witness's rows were read after its file. If the file is still the same after them, no reload lies in between.
func (s *scan) wasReloaded(ctx context.Context, last position) (reloaded bool, err error) {
	old := s.witness
	if !s.mayHaveFile() {
		return false, nil
	}
	now := witness{stored: old.stored, checked: s.describedAt}
	if old.File != "" {
		err = s.readWitness(ctx, &now, last)
	}
	if err == nil {
		now.File, err = s.db.file(ctx, s.db.DB, s.table)
	}
	if err == nil && now.File != old.File && now.File != "" {
		if err = s.readWitness(ctx, &now, last); err == nil {
			reloaded, err = s.contradicts(ctx, &old)
		}
	}
	if err == nil {
		s.witness = now
	}
	return reloaded, err
}

// readWitness reads the checksums of a witness. They omit the added columns, whose backfills [scan.followColumns] deals with.
func (s *scan) readWitness(ctx context.Context, w *witness, last position) error {
	w.Columns, w.Groups = nil, nil
	for _, c := range s.columns {
		if i := indexOf(s.history.columns, c.Name); i < 0 || s.history.columns[i].Old == nil {
			w.Columns = append(w.Columns, c.Name)
		}
	}
	w.Types = sumTypes(s.columns, w.Columns)
	places := []position{last}
	if !s.timed() && s.hasUniqueNumber() {
		first, err := queryNumber(ctx, s.db.DB, "SELECT min("+s.number.expr+") FROM "+s.from)
		if err != nil {
			return err
		}
		places = append(places, position{number: first})
	}
	for _, at := range places {
		sum, err := s.sumRows(ctx, s.boundaryOf(at), w.Columns)
		if err != nil {
			return err
		}
		if sum.Rows > 0 && sum.Rows <= maxWitnessRows {
			w.Groups = append(w.Groups, sum)
		}
	}
	return nil
}

// contradicts reports whether a table with a new file has other rows in the place of a witness's, and rows up to the position. Fewer rows
// prove nothing, since deletes leave those. The catalog is read again, since a migration changes both the file and the form of values.
func (s *scan) contradicts(ctx context.Context, old *witness) (bool, error) {
	for _, before := range old.Groups {
		now, err := s.sumRows(ctx, before.At, old.Columns)
		if err != nil || now == before {
			return false, err
		}
		if now.Rows < before.Rows {
			continue
		}
		columns, err := s.db.columns(ctx, s.table)
		if err != nil || sumTypes(columns, old.Columns) != old.Types {
			return false, err
		}
		if s.timed() {
			return s.pos.timed, nil
		}
		f := &filter{db: s.db}
		f.add(s.numberOperand(s.initialNumber()), ">")
		f.add(s.numberOperand(s.pos.number), "<=")
		return s.exists(ctx, f)
	}
	return false, nil
}

func sumTypes(columns []database.Column, names []string) (sum uint32) {
	for _, c := range columns {
		if slices.Contains(names, c.Name) {
			sum += crc32.ChecksumIEEE(fmt.Appendln(nil, c.Name, c.Declared, c.Number))
		}
	}
	return sum
}

// sumRows returns a checksum that does not depend on the order of the rows.
func (s *scan) sumRows(ctx context.Context, place *boundary, columns []string) (found rowSum, err error) {
	found.At = place
	at, ok := s.positionAt(place)
	if !ok {
		return found, nil
	}
	f := &filter{db: s.db}
	if s.timed() {
		s.narrow(f, at)
		f.add(s.timeOperand(at), "=")
	} else {
		f.add(s.numberOperand(at.number), "=")
	}
	rows, err := s.db.QueryContext(ctx, fmt.Sprint(s.selectAll(), f.where(), " LIMIT ", maxWitnessRows+1), f.args...)
	_, err = database.Collect(rows, err, func(r *sql.Rows, _ *struct{}) error {
		names, err := r.Columns()
		row, sum := newRow(len(names)), crc32.NewIEEE()
		if err := errors.Join(err, r.Scan(row.to...)); err != nil {
			return err
		}
		for _, name := range columns {
			if i := slices.Index(names, name); i >= 0 {
				_, _ = fmt.Fprintln(sum, encodeValue(row.values[i]))
			}
		}
		found.Rows, found.Values = found.Rows+1, found.Values+sum.Sum32()
		return nil
	})
	return found, err
}

// checkReload looks for a reload in the timestamp modes, before a pass over the rows of a filter. Its new rows would be sent, but not those
// that have kept their times.
func (s *scan) checkReload(ctx context.Context, f *filter) error {
	old, last := s.witness, s.pos
	if !s.mayHaveFile() {
		return nil
	}
	raw, err := s.largest(ctx, f, s.timeExpr, s.times)
	if err != nil {
		return err
	}
	if raw != nil {
		last = s.withTime(last, raw)
	}
	switch reloaded, err := s.wasReloaded(ctx, last); {
	case !reloaded:
		if raw == nil && s.saved != nil { // otherwise the witness is stored with the next offset
			s.unsaved = append(s.unsaved, s.witness.unsaved(s.name)...)
		}
		return err
	case s.onReuse() == resendRows:
		s.rewind("it was loaded again")
	case s.onReuse() == reportOnly: // it lasts until the offset is deleted
		s.update(rowsSkipped, true, "%s has other rows with times up to its offset, which are not sent.", s.name)
	default:
		s.witness = old // a restart finds the same
		cause := fmt.Errorf("table %s was truncated, re-created or restored: it has other rows with times up to its offset, which would be skipped", s.name)
		return s.missedError(rowsSkipped, cause, "To go on without those rows, set it to report")
	}
	return nil
}
