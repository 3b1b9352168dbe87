package source

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"math/big"
	"slices"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
)

// A table that is truncated and filled again between two polls may reach past the offset, with other rows under the old numbers. Neither
// sign of that is enough alone: an update changes a row, and VACUUM FULL or OPTIMIZE the table's file. A reload changes both. The scan
// renews its checksums at each poll, so an update and a rewrite must fall between the same two polls to be taken for one.

const witnessField = "rows" // a witness, as JSON

func witnessPartition(table string) map[string]any {
	return map[string]any{sourcestate.Key: "rows of " + table}
}

// witness is what a scan has last seen of its table.
type witness struct {
	File  string `json:"file"`
	Last  rowSum `json:"last"`
	First rowSum `json:"first"` // for when the last row is gone

	stored  string
	checked time.Time // the scan's describedAt when File and First were read
}

// rowSum is the checksum of a row's first columns. Columns that are added later do not change it.
type rowSum struct {
	Number  string `json:"number"` // "" if there is no such row
	Columns int    `json:"columns"`
	Types   uint32 `json:"types"` // the checksum of their names and types
	Values  uint32 `json:"values"`
}

func (w *witness) resume(offset map[string]any) {
	if w.stored, _ = offset[witnessField].(string); json.Unmarshal([]byte(w.stored), w) != nil {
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
	return s.query == "" && (s.number.AutoIncrement || s.number.Key == 1 && !composite)
}

// wasReloaded reports whether the table, whose largest number is last, has other rows up to the position than the scan has sent. It
// reads the new witness before it checks the old one, so that a reload in between is not missed.
func (s *scan) wasReloaded(ctx context.Context, last *big.Int) (reloaded bool, err error) {
	old := s.witness
	if last == nil || !s.hasUniqueNumber() || old.File == "" && old.checked.Equal(s.describedAt) {
		return false, nil
	}
	now, err := s.readWitness(ctx, last, !old.checked.Equal(s.describedAt))
	if err != nil {
		return false, err
	}
	if old.File != "" && now.Last != old.Last || now.File != old.File {
		if reloaded, err = s.contradicts(ctx, &old); err != nil {
			return false, err
		}
	}
	if reloaded {
		if now, err = s.readWitness(ctx, last, true); err != nil {
			return false, err
		}
	}
	s.witness = now
	return reloaded, nil
}

func (s *scan) readWitness(ctx context.Context, last *big.Int, whole bool) (w witness, err error) {
	if w = s.witness; whole {
		w.checked = s.describedAt
		if w.File, err = s.db.file(ctx, s.db.DB, s.table); err != nil || w.File == "" {
			return w, err
		}
		first, err := queryNumber(ctx, s.db.DB, "SELECT min("+s.number.expr+") FROM "+s.from)
		if err == nil {
			w.First, err = s.sumRow(ctx, first, s.columns)
		}
		if err != nil {
			return w, err
		}
	}
	w.Last, err = s.sumRow(ctx, last, s.columns)
	return w, err
}

// contradicts reports whether the table has another file, another row under a number of the witness, and rows up to the position.
func (s *scan) contradicts(ctx context.Context, old *witness) (bool, error) {
	for _, before := range []rowSum{old.Last, old.First} {
		if before.Number == "" || before.Columns > len(s.columns) {
			return false, nil
		}
		now, err := s.sumRow(ctx, parseInteger(before.Number), s.columns[:before.Columns])
		if err != nil || now == before {
			return false, err
		}
		if now.Number != "" {
			return s.isReload(ctx, old.File, before)
		}
	}
	return false, nil
}

// isReload examines a row that differs. The catalog is read again, since a migration changes both the file and the form of values.
func (s *scan) isReload(ctx context.Context, file string, before rowSum) (bool, error) {
	now, err := s.db.file(ctx, s.db.DB, s.table)
	if err != nil || now == file || now == "" {
		return false, err
	}
	columns, err := s.db.columns(ctx, s.table)
	if err != nil || len(columns) < before.Columns || sumTypes(columns[:before.Columns]) != before.Types {
		return false, err
	}
	f := &filter{db: s.db}
	f.add(s.numberOperand(s.initialNumber()), ">")
	f.add(s.numberOperand(s.pos.number), "<=")
	return s.exists(ctx, f)
}

func sumTypes(columns []database.Column) uint32 {
	sum := crc32.NewIEEE()
	for _, c := range columns {
		_, _ = fmt.Fprintln(sum, c.Name, c.Declared, c.Number)
	}
	return sum.Sum32()
}

// sumRow returns the zero value if no row has the number.
func (s *scan) sumRow(ctx context.Context, number *big.Int, columns []database.Column) (found rowSum, err error) {
	if number == nil {
		return found, nil
	}
	f := &filter{db: s.db}
	f.add(s.numberOperand(number), "=")
	rows, err := s.db.QueryContext(ctx, s.selectAll()+f.where()+" LIMIT 1", f.args...)
	_, err = database.Collect(rows, err, func(r *sql.Rows, _ *struct{}) error {
		names, err := r.Columns()
		row, sum := newRow(len(names)), crc32.NewIEEE()
		if err := errors.Join(err, r.Scan(row.to...)); err != nil {
			return err
		}
		for _, c := range columns {
			if i := slices.Index(names, c.Name); i >= 0 {
				_, _ = fmt.Fprintln(sum, encodeValue(row.values[i]))
			}
		}
		found = rowSum{Number: number.String(), Columns: len(columns), Types: sumTypes(columns), Values: sum.Sum32()}
		return nil
	})
	return found, err
}
