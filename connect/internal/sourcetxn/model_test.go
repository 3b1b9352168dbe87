package sourcetxn

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testkit"
)

// row is a row of the model's source, and the record that it becomes.
type row struct {
	id, size  int
	partition int
	invalid   bool // the broker refuses it whatever its size
	filtered  bool // a transform drops it
	boundary  bool // a position can stand behind it
	letter    bool
}

var (
	errTooLarge = errors.New("too large")
	errInvalid  = errors.New("invalid")
	errInjected = errors.New("injected failure")
	errAborted  = errors.New("the broker has aborted the transaction")
)

// world is a source, a broker and a clock. It does to a machine what the task does.
type world struct {
	rand     *rand.Rand
	rows     []row
	limit    int // bytes of a produce batch
	interval time.Duration
	tolerate bool
	faults   float64 // the chance of a stop, a kill, an error or a delay at each action
	now      time.Time
	trace    []string

	cursor int // of the open source

	timeout  time.Duration
	began    time.Time // of the broker's transaction
	open     []row
	poisoned bool // by a refusal or an error, so that it can only be aborted

	log      []row // committed
	position int   // committed
}

const (
	usualTimeout   = time.Minute
	longestTimeout = 15 * time.Minute
)

func newWorld(seed uint64) *world {
	r := rand.New(rand.NewPCG(seed, 0))
	w := &world{rand: r, limit: 100 << r.IntN(8), tolerate: r.IntN(5) > 0, faults: r.Float64() * 0.1, now: time.Unix(1e9, 0)}
	w.interval = []time.Duration{0, 0, 5 * time.Second, time.Minute, time.Hour}[r.IntN(5)]
	boundaries, bad := r.Float64()*r.Float64(), r.Float64()*r.Float64()*0.3
	for id := range 1 + r.IntN(120) {
		one := row{id: id, size: 1 + r.IntN(100), partition: r.IntN(2), filtered: r.IntN(10) == 0, boundary: r.Float64() < boundaries}
		if r.Float64() < bad {
			if one.invalid = r.IntN(2) == 0; !one.invalid {
				one.size = w.limit + 1 + r.IntN(100)
			}
		}
		w.rows = append(w.rows, one)
	}
	w.rows[len(w.rows)-1].boundary = true
	return w
}

func (w *world) bad(r row) bool { return !r.filtered && (r.invalid || r.size > w.limit) }

func (w *world) fault() bool { return w.rand.Float64() < w.faults/4 }

func like(refused row, reason error) func(row) bool {
	if errors.Is(reason, errTooLarge) {
		return func(r row) bool { return r.size >= refused.size }
	}
	return func(r row) bool { return r.id == refused.id && !r.letter }
}

// run runs one task until it ends or is killed, and returns its error.
func (w *world) run() (ended, violation error) {
	m := New(Config[row]{Interval: w.interval, Size: func(r row) int { return r.size }, Like: like})
	next, stopping, abortFailed := Action[row]{}, false, false
	for range 100_000 {
		if next.Kind == End {
			if !w.began.IsZero() && !abortFailed {
				return nil, errors.New("the task left a transaction open")
			}
			return next.Err, nil
		}
		if w.fault() {
			w.trace = append(w.trace, "kill")
			return errInjected, nil
		}
		if w.fault() {
			w.now = w.now.Add([]time.Duration{20 * time.Second, 2 * usualTimeout, 2 * longestTimeout}[w.rand.IntN(3)])
		}
		stopping = stopping || w.fault() || next.Kind == Read && w.cursor == len(w.rows) && next.Until.IsZero()
		result, err := w.do(next)
		if err != nil {
			return nil, err
		}
		abortFailed = abortFailed || result.Err != nil && (next.Kind == Abort || next.Kind == Open)
		result.Now, result.Stopping = w.now, stopping
		w.trace = append(w.trace, fmt.Sprintf("%d, %d records -> %d records, more %t, %d refused, stopping %t, %v",
			next.Kind, len(next.Records), len(result.Records), result.More, len(result.Refused), stopping, result.Err))
		if err := w.check(); err != nil {
			return nil, err
		}
		next = m.Step(result)
	}
	return nil, errors.New("the task does not end")
}

// do carries out an action. One that fails may have had its effect.
func (w *world) do(a Action[row]) (r Result[row], violation error) {
	if w.fault() {
		w.poisoned = w.poisoned || a.Kind == Send || a.Kind == Commit
		return Result[row]{Err: errInjected}, nil
	}
	switch a.Kind {
	case Open:
		w.abort()
		w.cursor, w.timeout = w.position, min(w.interval+usualTimeout, longestTimeout)
		if a.Longest {
			w.timeout = longestTimeout
		}
		r.Timeout = w.timeout
	case Read:
		r = w.read(a.Until)
	case Reject:
		r = w.reject(a)
	case Send:
		if w.poisoned {
			return r, errors.New("records are sent in a transaction that can only be aborted")
		}
		r = w.send(a.Records, a.Chunk)
	case Abort:
		w.abort()
	case Commit:
		if w.poisoned || a.Count != len(w.open) {
			return r, fmt.Errorf("commit of %d records in a transaction of %d, poisoned %t", a.Count, len(w.open), w.poisoned)
		}
		r.Err = w.commit(a.Positions)
	case Confirm:
		if len(a.Positions) > 0 && at(a.Positions) > w.position {
			return r, errors.New("a position is confirmed that is not committed")
		}
	default:
	}
	if r.Err == nil && w.fault() {
		r = Result[row]{Err: errInjected}
	}
	return r, nil
}

func at(positions []plugin.Position) int { return positions[len(positions)-1].Offset["next"].(int) }

func (w *world) read(until time.Time) (r Result[row]) {
	w.now = w.now.Add(time.Duration(w.rand.IntN(4000)) * time.Millisecond)
	if !until.IsZero() && (w.cursor == len(w.rows) || w.now.After(until) && w.rand.IntN(2) == 0) {
		if until.After(w.now) {
			w.now = until
		}
		return r
	}
	end := min(w.cursor+w.rand.IntN(12), len(w.rows))
	for ; w.cursor < end; w.cursor++ {
		if one := w.rows[w.cursor]; !one.filtered {
			r.Records = append(r.Records, one)
		}
		if w.rows[w.cursor].boundary {
			r.Positions = []plugin.Position{{Offset: map[string]any{"next": w.cursor + 1}}}
		}
	}
	r.More = w.cursor > 0 && !w.rows[w.cursor-1].boundary
	return r
}

func (w *world) reject(a Action[row]) (r Result[row]) {
	if !w.tolerate {
		return Result[row]{Err: errInvalid}
	}
	for i, one := range a.Records {
		if a.Reasons[i] != nil {
			one = row{id: one.id, size: 1, partition: 2, letter: true}
		}
		r.Records = append(r.Records, one)
	}
	return r
}

// send refuses all records of a chunk and partition for one that is bad, as a producer reports it.
func (w *world) send(records []row, chunk int) (r Result[row]) {
	if w.began.IsZero() {
		w.began = w.now
	}
	if w.now.Sub(w.began) > w.timeout {
		return Result[row]{Err: errAborted}
	}
	r.Refused = map[int]error{}
	for from, to := 0, 0; from < len(records) && len(r.Refused) == 0; from = to {
		var sizes [3]int
		var reasons [3]error
		for total := 0; to < len(records) && (to == from || chunk == 0 || total+records[to].size <= chunk); to++ {
			one := records[to]
			total += one.size
			if sizes[one.partition] += one.size; sizes[one.partition] > w.limit {
				reasons[one.partition] = errTooLarge
			} else if one.invalid {
				reasons[one.partition] = errInvalid
			}
		}
		for i := from; i < to; i++ {
			if reason := reasons[records[i].partition]; reason != nil {
				r.Refused[i], w.poisoned = reason, true
			} else {
				w.open = append(w.open, records[i])
			}
		}
	}
	return r
}

func (w *world) abort() { w.open, w.began, w.poisoned = nil, time.Time{}, false }

func (w *world) commit(positions []plugin.Position) error {
	if !w.began.IsZero() && w.now.Sub(w.began) > w.timeout {
		return errAborted
	}
	w.log = append(w.log, w.open...)
	if len(positions) > 0 {
		w.position = at(positions)
	}
	w.abort()
	return nil
}

// check is the invariant: the log holds the rows before the committed position, in order, each once, and a row is a
// dead letter only if the broker refuses it.
func (w *world) check() error {
	want := slices.DeleteFunc(slices.Clone(w.rows[:w.position]), func(r row) bool { return r.filtered })
	if !slices.EqualFunc(w.log, want, func(got, want row) bool { return got.id == want.id && got.letter == w.bad(want) }) {
		return fmt.Errorf("at position %d the log is %v", w.position, w.log)
	}
	return nil
}

// play runs tasks with faults, and then one without, which has to get as far as it can.
func (w *world) play() error {
	for range 8 {
		if _, violation := w.run(); violation != nil {
			return violation
		}
	}
	w.faults = 0
	ended, violation := w.run()
	switch stuck := !w.tolerate && slices.ContainsFunc(w.rows, w.bad); {
	case violation != nil:
		return violation
	case stuck && !errors.Is(ended, errInvalid):
		return fmt.Errorf("a task that tolerates no failure ended with %w", ended)
	case !stuck && (ended != nil || w.position != len(w.rows)):
		return fmt.Errorf("without faults the task came to row %d of %d: %w", w.position, len(w.rows), ended)
	}
	return nil
}

func TestEachRowArrivesOnceOrIsADeadLetter(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testkit.Size(100, 1000, 20_000)) {
		w := newWorld(seed)
		if err := w.play(); err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, strings.Join(w.trace[max(len(w.trace)-30, 0):], "\n"))
		}
	}
}

// quiet returns a world without faults, whose rows have a position only behind the last.
func quiet(rows int) *world {
	w := &world{rand: rand.New(rand.NewPCG(1, 1)), limit: 1000, tolerate: true, now: time.Unix(1e9, 0)}
	for id := range rows {
		w.rows = append(w.rows, row{id: id, size: 1, boundary: id == rows-1})
	}
	return w
}

func TestATransactionLastsAsLongAsTheBrokerAllows(t *testing.T) {
	t.Parallel()
	w := quiet(1500) // about 9 minutes
	if ended, violation := w.run(); ended != nil || violation != nil || len(w.log) != len(w.rows) {
		t.Errorf("%d rows are committed: %v, %v", len(w.log), ended, violation)
	}
	w = quiet(4000)
	ended, violation := w.run()
	if long := (*TimeoutError)(nil); !errors.As(ended, &long) || long.Timeout != longestTimeout || violation != nil || len(w.log) > 0 {
		t.Errorf("%d rows are committed: %v, %v", len(w.log), ended, violation)
	}
}

func TestASourceIsNotReadAgainForEver(t *testing.T) {
	t.Parallel()
	w := quiet(1500)
	for i := 20; i < len(w.rows); i += 12 {
		w.rows[i].invalid = true
	}
	if ended, violation := w.run(); !errors.Is(ended, errInvalid) || violation != nil || len(w.log) > 0 {
		t.Errorf("%d rows are committed: %v, %v", len(w.log), ended, violation)
	}
}
