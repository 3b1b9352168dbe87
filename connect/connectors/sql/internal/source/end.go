package source

import (
	"context"
	"fmt"
	"math/big"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

// tableEnd follows a table that ends before its position. That is harmless if its last rows were deleted, and loses
// rows if it was truncated, re-created or restored and gives out numbers a second time.
//
// Only the table's counter tells the two apart. If it has gone back the task stops, and marks its offset: otherwise the
// error would go away, and the rows with it, once the table has grown past the position. In all other cases the status
// has a note.
type tableEnd struct {
	lowest  *big.Int // that the end has been; nil while the table reaches the position
	reset   bool     // the counter was before the position
	checked time.Time
}

// checkEnd compares the position of mode incrementing with the largest number of the table, nil for none.
func (s *scan) checkEnd(ctx context.Context, last *big.Int) error {
	about := subject{s.what, "end"}
	short := s.at.number.Cmp(s.initialNumber()) > 0 && (last == nil || last.Cmp(s.at.number) < 0)
	if !short && s.end.lowest == nil {
		return nil
	}
	refilled, err := s.refilled(ctx, last)
	if err != nil {
		return err
	}
	reset := false
	if short {
		if reset, err = s.counterReset(ctx, last); err != nil {
			return err
		}
	}
	switch {
	case last != nil && (reset || refilled && s.end.reset):
		offset := s.offset(s.at)
		offset[endField] = last.String()
		s.unsaved, s.failed = []plugin.Position{{Partition: s.partition, Offset: offset}}, s.beyondEnd(last)
		return nil
	case refilled: // this note stays
		s.notes.set(subject{s.what, "skipped"}, s.what+" has new rows with numbers up to its offset, which are not sent; "+toReadAgain)
	}
	s.noteEnd(about, short, reset, last)
	return nil
}

const toReadAgain = "to send them, stop the connector and lower or delete that offset (weir connect offsets)"

func (s *scan) noteEnd(about subject, short, reset bool, last *big.Int) {
	if !short {
		s.end = tableEnd{}
		s.notes.set(about, "")
		return
	}
	s.end.reset = s.end.reset || reset
	text := ""
	if last != nil || reset {
		text = fmt.Sprintf("%s ends before its offset %v. That is harmless if its last rows were deleted. If it was truncated, "+
			"re-created or restored, new rows with numbers up to %[2]v are skipped; %s", s.what, s.at.number, toReadAgain)
	}
	s.notes.set(about, text)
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
	f.add(s.numberOperand(s.at.number), "<=")
	return s.exists(ctx, f)
}

// counterReset reports whether the counter that numbers the rows of the table is before the position. That of a replica
// may only be late.
func (s *scan) counterReset(ctx context.Context, last *big.Int) (bool, error) {
	if s.query != "" || !s.number.Auto {
		return false, nil
	}
	counter, err := s.db.counter(ctx, s.db.DB, s.table, s.number.Name)
	if err != nil || counter == nil || counter.Cmp(s.at.number) >= 0 || last != nil && last.Cmp(counter) > 0 {
		return false, err
	}
	server, err := s.server(ctx)
	return !server.replica, err
}

func (s *scan) beyondEnd(end *big.Int) error {
	return fmt.Errorf("table %s was truncated, re-created or restored: it gives out numbers again that are not after its offset %v, "+
		"and those rows would be skipped. Stop the connector and change that offset (weir connect offsets): delete it to send all "+
		`rows, or set it to {"incrementing": N} to send those after N; the table ended at %v`, s.what, s.at.number, end)
}

// checkTimes is checkEnd for the modes with a time. New rows get new times, so it only notes that old ones would be
// skipped. Without an index it reads the whole table, so it runs at every tenth poll.
func (s *scan) checkTimes(ctx context.Context) error {
	if time.Since(s.end.checked) < 10*s.every {
		return nil
	}
	short, err := s.endsBeforeTime(ctx)
	if err != nil {
		return err
	}
	text := ""
	if short {
		text = fmt.Sprintf("all rows of %s are older than its offset. That is harmless if its last rows were deleted. If it was "+
			"re-created or restored, the rows that it has now are skipped; %s", s.what, toReadAgain)
	}
	s.notes.set(subject{s.what, "end"}, text)
	if s.computesTime() {
		odd, err := s.exists(ctx, &filter{db: s.db, conditions: []string{coalesce(s.times) + " IS NOT NULL", s.timeExpr + " IS NULL"}})
		if err != nil {
			return err
		}
		if text = ""; odd {
			text = s.what + " has rows whose time is neither ISO 8601 text nor a number; they are not sent until it is set to the present time"
		}
		s.notes.set(subject{s.what, "times"}, text)
	}
	s.end.checked = time.Now()
	return nil
}

func (s *scan) endsBeforeTime(ctx context.Context) (bool, error) {
	if !s.at.timed || s.config.Has("timestamp.initial") { // that may be after all rows on purpose
		return false, nil
	}
	f := &filter{db: s.db}
	s.narrow(f)
	f.add(s.timeOperand(s.at), ">=")
	if reached, err := s.exists(ctx, f); err != nil || reached {
		return false, err
	}
	return s.exists(ctx, &filter{db: s.db})
}
