package source

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/decode"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka/stall"
	"github.com/weirstream/weir/internal/schema/slab"
)

// bulkTransaction is how long a bulk pass without a key stays in one transaction. The pass is repeated anyway, so for a
// large table it is better to commit early than to fail the task at the broker's transaction timeout.
const bulkTransaction = 45 * time.Second

// splitGrace is how long a batch of such a pass may take to finish when Read is interrupted, which happens after each
// transaction.boundary.interval.ms. If its statement is canceled, the pass restarts at its first row.
const splitGrace = 3 * time.Second

// row holds what the driver returns for a row.
type row struct {
	values []any
	to     []any // pointers to them
}

func newRow(n int) row {
	r := row{make([]any, n), make([]any, n)}
	for i := range r.values {
		r.to[i] = &r.values[i]
	}
	return r
}

// pass is a statement whose rows are being read. It spans many calls to Read, so it has its own context.
type pass struct {
	*plan
	cancel   context.CancelFunc
	canceled bool
	tx       *sql.Tx   // nil without an isolation level
	prepared *sql.Stmt // nil unless the database is MySQL
	rows     *sql.Rows
	started  time.Time
	values   slab.Values

	types     []*sql.ColumnType // nil to use rows.ColumnTypes
	fields    []decode.Field
	watches   []watch
	recordKey recordKey
	numberAt  int   // index in a row, -1 for none
	timesAt   []int // the first that is not null is used
	keyAt     int   // where the key begins

	previous, current row
	count             int  // rows read, up to and including previous
	peeked            bool // current was read, and is not in a batch yet
	more              bool // the last batch had no position after it
	split             bool // a pass without positions has taken more than one transaction
}

// read returns the next rows. If it returns none, the caller retries when the scan is due.
func (s *scan) read(ctx context.Context, maxRows int) (b plugin.Batch, err error) {
	defer stall.Watch(ctx, "the read of "+s.name)()
	if s.pass == nil && len(s.unsaved) == 0 && s.failed == nil {
		if err := s.start(ctx); err != nil {
			return b, err
		}
	}
	if len(s.unsaved) > 0 {
		b.Positions, s.unsaved = s.unsaved, nil
		return b, nil
	}
	p := s.pass
	if p == nil {
		return b, s.failed
	}
	split, filled := p.split, make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		if split {
			select {
			case <-filled:
				return
			case <-time.After(splitGrace):
			}
		}
		p.cancel()
	})
	b, err = s.fill(p, maxRows)
	close(filled)
	interrupted := p.canceled
	p.canceled = !stop() || p.canceled
	if err == nil {
		return b, nil
	}
	s.abort()
	if p.more { // a new pass would repeat rows of the open transaction
		s.failed = fmt.Errorf("the query ended among rows that share a transaction, which will be retried: %w", err)
	} else if interrupted { // by the context of an earlier call
		err = nil
	}
	return plugin.Batch{}, err
}

// start starts a pass if there is something to read and its fence has passed.
func (s *scan) start(ctx context.Context) (err error) {
	if s.next == nil {
		if s.next, err = s.newPlan(ctx); err != nil || s.next == nil {
			if s.next = nil; s.failed == nil {
				s.due = time.Now().Add(s.pollInterval)
			}
			return err
		}
	}
	if f := s.next.fence; f != nil {
		if passed, err := f.passed(ctx, s); err != nil || !passed {
			s.due = f.due
			return err
		}
	}
	p := s.next
	s.next = nil
	if err = s.run(ctx, p); err != nil {
		s.abort()
		return s.diagnose(ctx, err)
	}
	return nil
}

// diagnose returns the error for a statement that failed. It returns nil if the table was altered, so that the pass is planned again.
func (s *scan) diagnose(ctx context.Context, err error) error {
	if before := s.columns; s.query == "" && ctx.Err() == nil {
		if err := s.describe(ctx); err != nil || !slices.Equal(before, s.columns) {
			return err
		}
	}
	if errors.Is(err, errAltered) { // and altered back
		return nil
	}
	if s.suffix != "" && s.db.errorCode(err) != "" {
		return fmt.Errorf("%w; check query.suffix, which comes after WHERE and ORDER BY in every mode but bulk", err)
	}
	return err
}

// run sends the statement of a plan.
func (s *scan) run(ctx context.Context, planned *plan) (err error) {
	if loaded, err := s.loadDefaults(ctx); err != nil {
		return err
	} else if !loaded { // the table is empty
		s.due = time.Now().Add(s.pollInterval)
		return nil
	}
	passCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	p := &pass{plan: planned, cancel: cancel}
	s.pass = p
	stop := context.AfterFunc(ctx, cancel)
	defer func() { p.canceled = !stop() }()
	var on interface {
		database.Querier
		PrepareContext(ctx context.Context, query string) (*sql.Stmt, error)
	} = s.db
	if level := s.isolation(); level != sql.LevelDefault {
		if p.tx, err = s.db.BeginTx(passCtx, &sql.TxOptions{Isolation: level}); err != nil {
			return err
		}
		on = p.tx
	}
	var statement string
	if statement, p.types, err = s.withRawTimes(passCtx, s.statement(planned), p.args); err != nil {
		return err
	}
	if !s.db.Kind.IsMySQL() {
		p.rows, err = on.QueryContext(database.WithValues(passCtx, &p.values), statement, p.args...)
	} else if p.prepared, err = on.PrepareContext(passCtx, statement); err == nil { // without a prepared statement, floats are rounded
		p.rows, err = p.prepared.QueryContext(passCtx, p.args...)
	}
	if err != nil {
		return err
	}
	counted := s.selectAll() + p.where()
	if s.suffix != "" {
		counted = s.statement(planned)
	}
	s.progress = progress{report: s.progress.report, count: "SELECT count(*) FROM (" + counted + "\n) AS seen", args: p.args}
	p.started = time.Now()
	return s.loadSchema(ctx, p)
}

func (s *scan) isolation() sql.IsolationLevel {
	level, _ := isolationOf(s.config)
	switch {
	case s.db.Kind == database.SQLite: // it is always serializable
		return sql.LevelDefault
	case level == sql.LevelSerializable && s.db.standby: // the strictest that a standby has
		return sql.LevelRepeatableRead
	}
	return level
}

// abort ends a pass before its last row.
func (s *scan) abort() {
	if p := s.pass; p != nil {
		p.cancel()    // otherwise the driver reads all remaining rows
		_ = p.close() // they are read again
		s.pass = nil
	}
}

func (p *pass) close() (err error) {
	defer p.cancel()
	if p.rows != nil {
		err = p.rows.Close()
	}
	if p.prepared != nil {
		err = errors.Join(err, p.prepared.Close())
	}
	if p.tx != nil {
		err = errors.Join(err, p.tx.Commit())
	}
	return err
}

// advance makes the next row the current one, and reports whether there is one.
func (p *pass) advance() (bool, error) {
	if p.peeked {
		p.peeked = false
		return true, nil
	}
	if !p.rows.Next() {
		return false, p.rows.Err()
	}
	return true, p.rows.Scan(p.current.to...)
}

// fill reads a batch. The batch ends where a position can separate the rows before it from those after it. If that takes
// too many rows, the batch has More set.
func (s *scan) fill(p *pass, maxRows int) (b plugin.Batch, err error) {
	complete, before := 0, s.pos // the records before the last group, and the position after them
	// A limit may truncate the last group. Without a key the group must then be discarded, so it stays in one batch.
	holdsGroup := p.limited && p.key == nil
	var records slab.Of[plugin.Record]
	for {
		found, err := p.advance()
		if err != nil {
			return b, err
		}
		if !found {
			return s.finish(p, b, complete, before)
		}
		if n := len(b.Records); n >= maxRows || holdsGroup && n > 0 {
			at, ok, err := s.positionBetween(p)
			switch {
			case err != nil:
				return b, err
			case ok && n >= maxRows:
				p.peeked, p.more, b.Positions = true, false, s.moveTo(at)
				b.Behind = !p.split // a split pass cannot be resumed, so it must not be reopened after an abort
				return b, nil
			case ok:
				complete, before = n, at
			case n >= 4*maxRows && !holdsGroup:
				p.peeked, p.more, b.More, b.Behind = true, true, true, true
				return b, nil
			}
		}
		b.Records = append(b.Records, s.record(p, p.current.values, records.New()))
		if err := s.accept(p); err != nil {
			return b, err
		}
	}
}

// accept makes the current row the previous one. The first row is the lowest, so it shows whether a query repeats rows.
func (s *scan) accept(p *pass) (err error) {
	p.previous, p.current = p.current, p.previous
	if p.count++; p.count == 1 {
		_, _, err = s.positionAfter(p)
	}
	return err
}

// checkRange rejects a query whose row is not in the range of times that the plan asks for.
func (s *scan) checkRange(p *pass, at position) error {
	if s.query == "" || !s.timed() || p.rest || at.text != "" {
		return nil
	}
	wall, order := wallClock(at.time.In(s.local)), 1
	if s.pos.timed && s.pos.text == "" {
		order = wall.Compare(wallClock(s.pos.time.In(s.local)))
	}
	if order == 0 && p.numberAt >= 0 {
		if order = 1; at.number != nil {
			order = at.number.Cmp(s.pos.number)
		}
	}
	if order > 0 && !wall.After(wallClock(p.horizon)) {
		return nil
	}
	return fmt.Errorf("the query returned a row outside the range of %s that the source asked for, so rows would be repeated or lost; "+
		"select that column under its own name, or wrap the query: SELECT * FROM (...) AS q", coalesce(s.times))
}

// positionBetween returns the position between the previous row and the current one, if there is one.
func (s *scan) positionBetween(p *pass) (at position, ok bool, err error) {
	if s.mode == bulk && p.key == nil {
		return position{}, s.shouldSplit(p), nil
	}
	a, b := p.previous.values, p.current.values
	newTime, newNumber := !s.sameTime(p.time(a), p.time(b)), p.numberAt >= 0 && !sameNumber(a[p.numberAt], b[p.numberAt])
	if !newTime && !newNumber && slices.EqualFunc(a[p.keyAt:], b[p.keyAt:], equalValues) {
		return at, false, nil
	}
	at, exact, err := s.positionAfter(p)
	if err != nil || newTime || newNumber {
		return at, newTime || exact, err
	}
	at.partial, at.key = true, encodeKey(p.key, a[p.keyAt:])
	return at, at.key != "", nil
}

// shouldSplit reports whether a bulk pass without a key has run too long for one transaction.
func (s *scan) shouldSplit(p *pass) bool {
	if !p.split && time.Since(p.started) > bulkTransaction {
		p.split = true
		s.update(bulkRepeats, true, "A pass over %s takes too long for one transaction, so a stop repeats the rows that it has sent.", s.name)
	}
	return p.split
}

// positionAfter returns the position after the previous row's group. If the row's number is not an integer, exact is
// false, and the position is after all numbers that the pass has for the row's time.
func (s *scan) positionAfter(p *pass) (at position, exact bool, err error) {
	values := p.previous.values
	at = s.pos
	at.partial, at.key = false, ""
	if s.timed() {
		at = s.withTime(at, p.time(values))
	}
	if p.numberAt >= 0 {
		at.number = parseInteger(values[p.numberAt])
	}
	if err := s.checkRange(p, at); err != nil || p.numberAt < 0 {
		return at, true, err
	}
	switch {
	case at.number == nil && p.last == nil:
		at.number = big.NewInt(math.MaxInt64)
		return at, false, nil
	case at.number == nil:
		at.number = p.last
		if below, _ := floor(values[p.numberAt]); below != nil {
			at.number = below.Add(below, big.NewInt(1))
		}
		return at, false, nil
	case p.last != nil && (at.number.Cmp(s.pos.number) <= 0 || at.number.Cmp(p.last) > 0):
		return at, false, wrongColumnError(*s.number)
	}
	return at, true, nil
}

// finish ends a pass with its last batch.
func (s *scan) finish(p *pass, b plugin.Batch, complete int, before position) (plugin.Batch, error) {
	at, exact := s.pos, false
	at.partial, at.key = false, ""
	var err error
	if p.count > 0 {
		at, exact, err = s.positionAfter(p)
	}
	if err := errors.Join(err, p.close()); err != nil {
		return b, err
	}
	s.pass = nil
	if !p.rest || s.mode == bulk || s.hasRowLimit() { // otherwise the rows after the group are due
		s.due = time.Now().Add(s.pollInterval)
	}
	switch cut := p.limited && exact; {
	case cut && p.key == nil:
		if b.Records = b.Records[:complete]; complete > 0 {
			b.Positions = s.moveTo(before)
		}
		s.pos, s.due = at, time.Time{}
		s.pos.partial = true
		return b, nil
	case cut:
		at.key = encodeKey(p.key, p.previous.values[p.keyAt:])
		at.partial, s.due = true, time.Time{}
	case p.count == 0 && !at.timed && !p.rest:
		return b, nil
	}
	b.Positions = s.moveTo(at)
	return b, nil
}

// time returns a row's time as the driver returned it, or nil in modes without a timestamp.
func (p *pass) time(values []any) any {
	for _, i := range p.timesAt {
		if values[i] != nil {
			return values[i]
		}
	}
	return nil
}

// sameTime reports whether two times map to the same position. MySQL formats a time with the precision of its column,
// and two rows may take their times from different columns.
func (s *scan) sameTime(a, b any) bool {
	if equalValues(a, b) {
		return true
	}
	x, y := s.withTime(position{}, a), s.withTime(position{}, b)
	return x.time.Equal(y.time) && x.text == y.text
}

// sameNumber reports whether two numbers map to the same position, as 1 and 1.0 in PostgreSQL's numeric do.
func sameNumber(a, b any) bool {
	if equalValues(a, b) {
		return true
	}
	x, y := parseInteger(a), parseInteger(b)
	return x != nil && y != nil && x.Cmp(y) == 0
}

// equalValues reports whether two driver values are equal.
func equalValues(a, b any) bool {
	switch x := a.(type) {
	case []byte:
		y, ok := b.([]byte)
		return ok && bytes.Equal(x, y)
	case time.Time:
		y, ok := b.(time.Time)
		return ok && x.Equal(y)
	}
	return a == b
}
