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
	"github.com/weirstream/weir/internal/testing/testkit"
)

// row is a row of the model's source, and the record that it becomes.
type row struct {
	id, size   int
	partition  int
	invalid    bool // the broker rejects it regardless of its size
	filtered   bool // a transform drops it
	boundary   bool // the source can report a position after it
	deadLetter bool
}

var (
	errTooLarge = errors.New("too large")
	errInvalid  = errors.New("invalid")
	errInjected = errors.New("injected failure")
	errAborted  = errors.New("the broker has aborted the transaction")
)

// simulation models a source, a broker and a clock. It drives a machine as the real task does.
type simulation struct {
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
	offsets  []plugin.Position // in the open transaction
	poisoned bool              // after a rejection or an error, the transaction can only be aborted

	log      []row // committed
	position int   // committed
}

const (
	defaultTimeout   = time.Minute
	brokerMaxTimeout = 15 * time.Minute
)

func newSimulation(seed uint64) *simulation {
	r := rand.New(rand.NewPCG(seed, 0))
	sim := &simulation{rand: r, limit: 100 << r.IntN(8), tolerate: r.IntN(5) > 0, faults: r.Float64() * 0.1, now: time.Unix(1e9, 0)}
	sim.interval = []time.Duration{0, 0, 5 * time.Second, time.Minute, time.Hour}[r.IntN(5)]
	boundaries, bad := r.Float64()*r.Float64(), r.Float64()*r.Float64()*0.3
	for id := range 1 + r.IntN(120) {
		one := row{id: id, size: 1 + r.IntN(100), partition: r.IntN(2), filtered: r.IntN(10) == 0, boundary: r.Float64() < boundaries}
		if r.Float64() < bad {
			if one.invalid = r.IntN(2) == 0; !one.invalid {
				one.size = sim.limit + 1 + r.IntN(100)
			}
		}
		sim.rows = append(sim.rows, one)
	}
	sim.rows[len(sim.rows)-1].boundary = true
	return sim
}

func (sim *simulation) bad(r row) bool { return !r.filtered && (r.invalid || r.size > sim.limit) }

func (sim *simulation) fault() bool { return sim.rand.Float64() < sim.faults/4 }

func similarTo(rejected row, reason error) func(row) bool {
	if errors.Is(reason, errTooLarge) {
		return func(r row) bool { return r.size >= rejected.size }
	}
	return func(r row) bool { return r.id == rejected.id && !r.deadLetter }
}

// run runs one task until it ends or is killed, and returns its error.
func (sim *simulation) run() (ended, violation error) {
	m := New(Config[row]{Interval: sim.interval, JoinFor: 5 * time.Second, Size: func(r row) int { return r.size }, SimilarTo: similarTo})
	next, stopping, abortFailed := Action[row]{}, false, false
	for range 100_000 {
		if next.Kind == End {
			if !sim.began.IsZero() && !abortFailed {
				return nil, errors.New("the task left a transaction open")
			}
			return next.Err, nil
		}
		if sim.fault() {
			sim.trace = append(sim.trace, "kill")
			return errInjected, nil
		}
		if sim.fault() {
			sim.now = sim.now.Add([]time.Duration{20 * time.Second, 2 * defaultTimeout, 2 * brokerMaxTimeout}[sim.rand.IntN(3)])
		}
		stopping = stopping || sim.fault() || next.Kind == Read && sim.cursor == len(sim.rows) && next.Deadline.IsZero()
		result, err := sim.do(next)
		if err != nil {
			return nil, err
		}
		abortFailed = abortFailed || result.Err != nil && (next.Kind == Abort || next.Kind == Open)
		result.Now, result.Stopping = sim.now, stopping
		sim.trace = append(sim.trace, fmt.Sprintf("%d, %d records -> %d records, more %t, %d rejected, stopping %t, %v",
			next.Kind, len(next.Records), len(result.Records), result.More, len(result.Rejected), stopping, result.Err))
		if err := sim.check(); err != nil {
			return nil, err
		}
		next = m.Step(result)
	}
	return nil, errors.New("the task does not end")
}

// do executes an action. A failed action may still have taken effect.
func (sim *simulation) do(a Action[row]) (r Result[row], violation error) {
	if sim.fault() {
		sim.poisoned = sim.poisoned || a.Kind == Send || a.Kind == Commit
		return Result[row]{Err: errInjected}, nil
	}
	switch a.Kind {
	case Open:
		sim.abort()
		sim.cursor, sim.timeout = sim.position, min(sim.interval+defaultTimeout, brokerMaxTimeout)
		if a.MaxTimeout {
			sim.timeout = brokerMaxTimeout
		}
		r.Timeout = sim.timeout
	case Read:
		before := sim.cursor
		if r = sim.read(a.Deadline); a.Join && r.More {
			sim.cursor, r = before, Result[row]{}
		}
	case Reject:
		r = sim.reject(a)
	case Send:
		if sim.poisoned {
			return r, errors.New("records are sent in a transaction that can only be aborted")
		}
		r, sim.offsets = sim.send(a.Records, a.Chunk), append(sim.offsets, a.Positions...)
	case Abort:
		sim.abort()
	case Commit:
		if sim.poisoned || a.Count != len(sim.open) {
			return r, fmt.Errorf("commit of %d records in a transaction of %d, poisoned %t", a.Count, len(sim.open), sim.poisoned)
		}
		r.Err = sim.commit(append(sim.offsets, a.Positions...))
	case Confirm:
		if len(a.Positions) > 0 && at(a.Positions) > sim.position {
			return r, errors.New("a position is confirmed that is not committed")
		}
	default:
	}
	if r.Err == nil && sim.fault() {
		r = Result[row]{Err: errInjected}
	}
	return r, nil
}

func at(positions []plugin.Position) int { return positions[len(positions)-1].Offset["next"].(int) }

func (sim *simulation) read(until time.Time) (r Result[row]) {
	sim.now = sim.now.Add(time.Duration(sim.rand.IntN(4000)) * time.Millisecond)
	if !until.IsZero() && (sim.cursor == len(sim.rows) || sim.now.After(until) && sim.rand.IntN(2) == 0) {
		if until.After(sim.now) {
			sim.now = until
		}
		return r
	}
	end := min(sim.cursor+sim.rand.IntN(12), len(sim.rows))
	for ; sim.cursor < end; sim.cursor++ {
		if one := sim.rows[sim.cursor]; !one.filtered {
			r.Records = append(r.Records, one)
		}
		if sim.rows[sim.cursor].boundary {
			r.Positions = []plugin.Position{{Offset: map[string]any{"next": sim.cursor + 1}}}
		}
	}
	r.More = sim.cursor > 0 && !sim.rows[sim.cursor-1].boundary
	r.Behind = sim.cursor < len(sim.rows) && sim.rand.IntN(4) > 0
	return r
}

func (sim *simulation) reject(a Action[row]) (r Result[row]) {
	if !sim.tolerate {
		return Result[row]{Err: errInvalid}
	}
	for i, one := range a.Records {
		if a.Reasons[i] != nil {
			one = row{id: one.id, size: 1, partition: 2, deadLetter: true}
		}
		r.Records = append(r.Records, one)
	}
	return r
}

// send rejects all records of a chunk and partition if one of them is bad, as a real producer reports it.
func (sim *simulation) send(records []row, chunk int) (r Result[row]) {
	if sim.began.IsZero() {
		sim.began = sim.now
	}
	if sim.now.Sub(sim.began) > sim.timeout {
		return Result[row]{Err: errAborted}
	}
	r.Rejected = map[int]error{}
	for from, to := 0, 0; from < len(records) && len(r.Rejected) == 0; from = to {
		var sizes [3]int
		var reasons [3]error
		for total := 0; to < len(records) && (to == from || chunk == 0 || total+records[to].size <= chunk); to++ {
			one := records[to]
			total += one.size
			if sizes[one.partition] += one.size; sizes[one.partition] > sim.limit {
				reasons[one.partition] = errTooLarge
			} else if one.invalid {
				reasons[one.partition] = errInvalid
			}
		}
		for i := from; i < to; i++ {
			if reason := reasons[records[i].partition]; reason != nil {
				r.Rejected[i], sim.poisoned = reason, true
			} else {
				sim.open = append(sim.open, records[i])
			}
		}
	}
	return r
}

func (sim *simulation) abort() {
	sim.open, sim.offsets, sim.began, sim.poisoned = nil, nil, time.Time{}, false
}

func (sim *simulation) commit(positions []plugin.Position) error {
	if !sim.began.IsZero() && sim.now.Sub(sim.began) > sim.timeout {
		return errAborted
	}
	sim.log = append(sim.log, sim.open...)
	if len(positions) > 0 {
		sim.position = at(positions)
	}
	sim.abort()
	return nil
}

// check is the invariant: the log holds the rows before the committed position, in order, each once, and a row is a
// dead letter only if the broker rejects it.
func (sim *simulation) check() error {
	want := slices.DeleteFunc(slices.Clone(sim.rows[:sim.position]), func(r row) bool { return r.filtered })
	if !slices.EqualFunc(sim.log, want, func(got, want row) bool { return got.id == want.id && got.deadLetter == sim.bad(want) }) {
		return fmt.Errorf("at position %d the log is %v", sim.position, sim.log)
	}
	return nil
}

// play runs tasks with injected faults, and then one without, which must get as far as possible.
func (sim *simulation) play() error {
	for range 8 {
		if _, violation := sim.run(); violation != nil {
			return violation
		}
	}
	sim.faults = 0
	ended, violation := sim.run()
	switch stuck := !sim.tolerate && slices.ContainsFunc(sim.rows, sim.bad); {
	case violation != nil:
		return violation
	case stuck && !errors.Is(ended, errInvalid):
		return fmt.Errorf("a task that tolerates no failure ended with %w", ended)
	case !stuck && (ended != nil || sim.position != len(sim.rows)):
		return fmt.Errorf("without faults the task reached row %d of %d: %w", sim.position, len(sim.rows), ended)
	}
	return nil
}

func TestEachRowArrivesOnceOrIsADeadLetter(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testkit.Size(100, 20_000)) {
		sim := newSimulation(seed)
		if err := sim.play(); err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, strings.Join(sim.trace[max(len(sim.trace)-30, 0):], "\n"))
		}
	}
}

// faultFree returns a simulation without faults, whose only position is after the last row.
func faultFree(rows int) *simulation {
	sim := &simulation{rand: rand.New(rand.NewPCG(1, 1)), limit: 1000, tolerate: true, now: time.Unix(1e9, 0)}
	for id := range rows {
		sim.rows = append(sim.rows, row{id: id, size: 1, boundary: id == rows-1})
	}
	return sim
}

func TestATransactionLastsAsLongAsTheBrokerAllows(t *testing.T) {
	t.Parallel()
	sim := faultFree(1500) // about 9 minutes
	if ended, violation := sim.run(); ended != nil || violation != nil || len(sim.log) != len(sim.rows) {
		t.Errorf("%d rows are committed: %v, %v", len(sim.log), ended, violation)
	}
	sim = faultFree(4000)
	ended, violation := sim.run()
	if long := (*TimeoutError)(nil); !errors.As(ended, &long) || long.Timeout != brokerMaxTimeout || violation != nil || len(sim.log) > 0 {
		t.Errorf("%d rows are committed: %v, %v", len(sim.log), ended, violation)
	}
}

func TestABacklogIsJoined(t *testing.T) {
	t.Parallel()
	m := New(Config[row]{JoinFor: time.Second, Size: func(row) int { return 1 }, SimilarTo: similarTo})
	behind := Result[row]{Records: []row{{}}, Positions: []plugin.Position{{}}, Behind: true}
	now := time.Unix(1e9, 0)
	play := func(what string, results []Result[row], want ...Kind) {
		t.Helper()
		for i, r := range results {
			r.Now = now
			if got := m.Step(r); got.Kind != want[i] {
				t.Fatalf("%s: action %d is %d, want %d", what, i, got.Kind, want[i])
			}
		}
	}
	opened := Result[row]{Timeout: time.Minute}
	play("the first batch is alone", []Result[row]{opened, behind, {}, {}, {}}, Read, Send, Commit, Confirm, Read)
	play("the next are joined", []Result[row]{behind, {}, behind, {}}, Send, Read, Send, Read)
	play("until none is ready", []Result[row]{{}, {}, {}, behind, {}}, Commit, Confirm, Read, Send, Read)
	now = now.Add(time.Second)
	play("or the time is over", []Result[row]{behind, {}, {}, {}}, Send, Commit, Confirm, Read)
	rejected := Result[row]{Rejected: map[int]error{0: errInvalid}}
	other := Result[row]{Records: []row{{id: 1}}, Positions: behind.Positions, Behind: true}
	play("a rejection", []Result[row]{other, {}, behind, rejected, {}, opened}, Send, Read, Send, Abort, Open, Read)
	play("ends joining", []Result[row]{other, {}, {}, {}, other, {}}, Send, Commit, Confirm, Read, Send, Commit)
}

func TestPositionsAreSentWithTheLastBatch(t *testing.T) {
	t.Parallel()
	m := New(Config[row]{JoinFor: time.Second, Size: func(row) int { return 1 }, SimilarTo: similarTo})
	last := Result[row]{Records: []row{{}}, Positions: []plugin.Position{{}}}
	behind := Result[row]{Records: last.Records, Positions: last.Positions, Behind: true}
	for i, step := range []struct {
		result    Result[row]
		want      Kind
		positions int
	}{
		{Result[row]{Timeout: time.Minute}, Read, 0},
		{last, Send, 0}, // not in the first transaction
		{Result[row]{}, Commit, 1},
		{Result[row]{}, Confirm, 1},
		{Result[row]{}, Read, 0},
		{behind, Send, 0},
		{Result[row]{}, Read, 0},
		{last, Send, 2},
		{Result[row]{}, Commit, 0},
		{Result[row]{}, Confirm, 2},
	} {
		step.result.Now = time.Unix(1e9, 0)
		if got := m.Step(step.result); got.Kind != step.want || len(got.Positions) != step.positions {
			t.Fatalf("action %d is %d with %d positions, want %d with %d", i, got.Kind, len(got.Positions), step.want, step.positions)
		}
	}
}

func TestRereadsAreLimited(t *testing.T) {
	t.Parallel()
	sim := faultFree(1500)
	for i := 20; i < len(sim.rows); i += 12 {
		sim.rows[i].invalid = true
	}
	if ended, violation := sim.run(); !errors.Is(ended, errInvalid) || violation != nil || len(sim.log) > 0 {
		t.Errorf("%d rows are committed: %v, %v", len(sim.log), ended, violation)
	}
}
