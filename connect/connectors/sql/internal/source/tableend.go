package source

import (
	"context"
	"fmt"
	"math/big"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

// tableEnd tracks a table that ends before the scan's position. That is harmless if its last rows were deleted, but rows
// are lost if the table was truncated, re-created or restored and now reuses numbers.
//
// The second case shows when the table's auto-increment counter has moved back, when rows appear up to the position, or by the
// [witness]. The task then stops and marks its offset. Without the mark, the error would disappear, along with the rows, once the table
// had grown past the position.
type tableEnd struct {
	lowest  *big.Int // lowest end seen; nil while the table reaches the position
	reset   bool     // the counter was before the position
	checked time.Time
}

// checkEnd compares the position in incrementing mode with last, the table's largest number (nil if it is empty).
func (s *scan) checkEnd(ctx context.Context, last *big.Int) (err error) {
	reused := false
	if last != nil {
		if reused, err = s.wasReloaded(ctx, position{number: last}); err != nil {
			return err
		}
	}
	short := s.pos.number.Cmp(s.initialNumber()) > 0 && (last == nil || last.Cmp(s.pos.number) < 0)
	if !reused && !short && s.end.lowest == nil {
		return nil
	}
	return s.examineEnd(ctx, last, short, reused)
}

// examineEnd looks for reused numbers in a table that is short of the position or has been, or that was reloaded.
func (s *scan) examineEnd(ctx context.Context, last *big.Int, short, reused bool) error {
	refilled, err := s.refilled(ctx, last)
	reset := false
	if err == nil && short {
		reset, err = s.counterReset(ctx, last)
	}
	if err != nil {
		return err
	}
	certain := last != nil && (reset || refilled && s.end.reset)
	if s.noteEnd(short, reset, last); certain || reused || refilled {
		s.handleReuse(last, certain)
	}
	return nil
}

// handleReuse acts on rows that have numbers up to the position. If the counter has moved back, all new rows would be lost for a time,
// which a condition does not make acceptable.
func (s *scan) handleReuse(last *big.Int, counterReset bool) {
	switch action := s.onReuse(); {
	case action == resendRows:
		s.status.Clear(plugin.TaskCondition{Code: endsBeforeOffset, Table: s.name})
		s.rewind("it reuses numbers")
	case action == reportOnly && !counterReset: // it lasts until the offset is deleted
		s.update(rowsSkipped, true, "%s has new rows with numbers up to its offset, which are not sent.", s.name)
	default:
		offset := s.offset(s.pos)
		offset[endField] = last.String()
		s.unsaved = append(s.unsaved, plugin.Position{Partition: s.partition, Offset: offset})
		s.failed = s.beyondEnd(last)
	}
}

func (s *scan) noteEnd(short, reset bool, last *big.Int) {
	s.update(endsBeforeOffset, short && (last != nil || reset), "%s ends before its offset %v. That is harmless if its last rows were deleted. "+
		"If it was truncated, re-created or restored, new rows with numbers up to %[2]v are skipped.", s.name, s.pos.number)
	if !short {
		s.end = tableEnd{}
		return
	}
	s.end.reset = s.end.reset || reset
	if last == nil {
		last = s.initialNumber()
	}
	if s.end.lowest == nil || last.Cmp(s.end.lowest) < 0 {
		s.end.lowest = last
	}
}

// refilled reports whether rows have appeared between the lowest end and the position.
func (s *scan) refilled(ctx context.Context, last *big.Int) (bool, error) {
	if s.end.lowest == nil || last == nil || last.Cmp(s.end.lowest) <= 0 {
		return false, nil
	}
	f := &filter{db: s.db}
	f.add(s.numberOperand(s.end.lowest), ">")
	f.add(s.numberOperand(s.pos.number), "<=")
	return s.exists(ctx, f)
}

// counterReset reports whether the table's auto-increment counter is before the position. It is false on a replica,
// whose counter may only be lagging.
func (s *scan) counterReset(ctx context.Context, last *big.Int) (bool, error) {
	if s.query != "" || !s.number.AutoIncrement {
		return false, nil
	}
	counter, err := s.db.counter(ctx, s.db.DB, s.table, s.number.Name)
	if err != nil || counter == nil || counter.Cmp(s.pos.number) >= 0 || last != nil && last.Cmp(counter) > 0 {
		return false, err
	}
	server, err := s.server(ctx)
	return !server.replica, err
}

func (s *scan) beyondEnd(end *big.Int) error {
	cause := fmt.Errorf("table %s was truncated, re-created or restored: it reuses numbers that are not after its offset %v, "+
		"and those rows would be skipped; the table ended at %v", s.name, s.pos.number, end)
	return s.missedError(rowsSkipped, cause, "Or stop the connector and change that offset (weir connect offsets): delete it to send all "+
		`rows, or set it to {"incrementing": N} to send those after N`)
}

// checkTimes is checkEnd for the timestamp modes. New rows get new timestamps, so it only reports that old rows would be
// skipped. Without an index it reads the whole table, so it runs only on every tenth poll.
func (s *scan) checkTimes(ctx context.Context) error {
	if time.Since(s.end.checked) < 10*s.pollInterval {
		return nil
	}
	short, err := s.endsBeforeTime(ctx)
	if err != nil {
		return err
	}
	s.update(endsBeforeOffset, short, "All rows of %s are older than its offset. That is harmless if its last rows were deleted. If it was "+
		"re-created or restored, the rows that it has now are skipped.", s.name)
	if s.parsesTime() {
		invalid, err := s.exists(ctx, &filter{db: s.db, conditions: []string{coalesce(s.times) + " IS NOT NULL", s.timeExpr + " IS NULL"}})
		if err != nil {
			return err
		}
		s.status.Update(invalid, plugin.TaskCondition{
			Code: rowsSkipped, Table: s.name, Column: s.times[0].Name, Remedy: "Set their time to the current time.",
			Text: s.name + " has rows whose time is neither ISO 8601 text nor a number, which are not sent.",
		})
	}
	s.end.checked = time.Now()
	return nil
}

func (s *scan) endsBeforeTime(ctx context.Context) (bool, error) {
	if !s.pos.timed || s.config.Has("timestamp.initial") { // that may be after all rows on purpose
		return false, nil
	}
	f := &filter{db: s.db}
	s.narrow(f, s.pos)
	f.add(s.timeOperand(s.pos), ">=")
	if reached, err := s.exists(ctx, f); err != nil || reached {
		return false, err
	}
	return s.exists(ctx, &filter{db: s.db})
}
