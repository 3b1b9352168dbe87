package timeline

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weirstream/weir/internal/delayformat"
	"github.com/weirstream/weir/statestore"
)

// world is a Kafka with one partition of three tiers, the owners of a timeline, and the truth about each record.
type world struct {
	t     testing.TB
	seed  uint64
	rng   *rand.Rand
	trace []string

	now     int64
	written int64        // the time of the last record: the broker's clock, which stands still for nobody
	logs    [3][]*record // by log
	asks    []Command    // the log of commands
	state   []kept       // the timeline's own records
	end     int64        // of the state

	disks []*disk // of owners that take turns
	disk  *disk
	tl    *Timeline

	ids     map[ID]*record // that wait, by id
	results map[ID]map[Result]bool
}

const askLog = 3

// record is one that was written to a tier.
type record struct {
	e       Entry
	due     int64 // now
	asked   int64 // before it was put off, 0 if it was not
	taken   bool
	waits   bool
	arrived int
}

func (r *record) key() Key { return Key{r.due, r.e.Log, r.e.Offset} }

// kept is a record of the state topic.
type kept struct {
	offset int64
	Record
}

// disk is a database whose last changes a power cut may forget.
type disk struct {
	statestore.DB
	batches [][]statestore.Op
}

func newDisk(t testing.TB) *disk {
	t.Helper()
	db, err := statestore.Memory().Open("")
	if err != nil {
		t.Fatal(err)
	}
	return &disk{DB: db}
}

func (d *disk) Apply(b *statestore.Batch, positions map[string]int64) error {
	var ops []statestore.Op
	for op := range b.Ops() {
		ops = append(ops, statestore.Op{Kind: op.Kind, Key: slices.Clone(op.Key), Value: slices.Clone(op.Value)})
	}
	d.batches = append(d.batches, ops)
	return d.DB.Apply(b, positions)
}

// cut returns the disk as some earlier change left it.
func (d *disk) cut(t testing.TB, lost int) *disk {
	t.Helper()
	left := newDisk(t)
	for _, ops := range d.batches[:max(0, len(d.batches)-lost)] {
		var b statestore.Batch
		for _, op := range ops {
			switch op.Kind {
			case statestore.OpPut:
				b.Put(op.Key, op.Value)
			case statestore.OpDelete:
				b.Delete(op.Key)
			case statestore.OpDeleteRange:
				b.DeleteRange(op.Key, op.Value)
			}
		}
		if err := left.Apply(&b, nil); err != nil {
			t.Fatal(err)
		}
	}
	return left
}

func (w *world) note(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf(format, args...))
}

func (w *world) fail(format string, args ...any) {
	w.t.Helper()
	for _, line := range w.trace[max(0, len(w.trace)-*lines):] {
		w.t.Log(line)
	}
	w.t.Fatalf("seed %d: "+format, append([]any{w.seed}, args...)...)
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.fail("%v", err)
	}
}

func newWorld(t testing.TB, seed uint64) *world {
	t.Helper()
	w := &world{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 1)), now: 1_000_000_000, ids: map[ID]*record{}, results: map[ID]map[Result]bool{}}
	w.disks = []*disk{newDisk(t), newDisk(t)}
	w.disk = w.disks[0]
	w.open()
	return w
}

// open does what an owner does that begins.
func (w *world) open() {
	w.t.Helper()
	var err error
	w.tl, err = Open(w.disk)
	w.must(err)
	if err := w.learn(); errors.Is(err, ErrUseless) {
		w.note("the index is of no use")
		w.must(w.tl.Wipe())
		w.must(w.learn())
	} else {
		w.must(err)
	}
	for log, l := range w.tl.Progress().Logs {
		for log != askLog && w.tl.Next(log) < l.Next {
			from := w.tl.Next(log)
			to := min(l.Next, from+1+w.rng.Int64N(20))
			var some []Entry
			for _, r := range w.logs[log][from:to] {
				some = append(some, r.e)
			}
			w.must(w.tl.Recall(w.now, some, map[uint32]Log{log: {"", to}}))
		}
	}
	if w.tl.Next(askLog) < w.tl.Progress().Logs[askLog].Next {
		w.must(w.tl.Recall(w.now, nil, map[uint32]Log{askLog: w.tl.Progress().Logs[askLog]}))
	}
	w.forget()
}

// forget makes records new again that only another index has, and takes those that only this one has.
func (w *world) forget() {
	for log := range w.logs {
		for _, r := range w.logs[log][w.tl.Next(uint32(log)):] {
			if r.taken = false; r.waits && w.ids[r.e.ID] == r {
				delete(w.ids, r.e.ID)
			}
			r.waits = false
		}
	}
	for log := range w.logs {
		for _, r := range w.logs[log][:w.tl.Next(uint32(log))] {
			w.taken(r)
		}
	}
}

func (w *world) learn() error {
	var some []Record
	for _, r := range w.state {
		if r.offset >= w.tl.State() {
			some = append(some, r.Record)
		}
	}
	for len(some) > 0 {
		n := 1 + w.rng.IntN(len(some))
		if err := w.tl.Learn(w.now, some[:n]); err != nil {
			return err
		}
		some = some[n:]
	}
	return w.tl.Settle(w.now, w.end)
}

// commit is what becomes of the transaction of a step: it may be aborted, and the owner may die before it knows. If the
// step counts, it did what effects says.
func (w *world) commit(s *Step, need bool, effects func()) bool {
	w.t.Helper()
	if !need && s.Silent() {
		w.must(w.tl.Apply(s, 0))
		effects()
		return true
	}
	switch w.rng.IntN(12) {
	case 0:
		w.note("  aborted")
		return false
	case 1:
		w.note("  aborted, and the owner dies")
		w.open()
		return false
	}
	records, err := s.Records()
	w.must(err)
	for _, r := range records {
		w.state = append(w.state, kept{w.end, r})
		w.end++
	}
	w.end++ // the marker
	effects()
	if w.rng.IntN(10) == 0 {
		w.note("  committed, and the owner dies")
		w.open()
		return true
	}
	w.must(w.tl.Apply(s, w.end-1))
	return true
}

// compact leaves the last record of each key.
func (w *world) compact() {
	seen := map[string]bool{}
	var left []kept
	for _, r := range slices.Backward(w.state) {
		if !seen[string(r.Key)] {
			seen[string(r.Key)] = true
			left = append(left, r)
		}
	}
	slices.Reverse(left)
	w.state = left
}

func (w *world) write() {
	log := uint32(w.rng.IntN(len(w.logs)))
	w.now++
	w.written++
	r := &record{e: Entry{Key: Key{Log: log, Offset: int64(len(w.logs[log]))}, Written: w.written, Data: []byte{byte(w.rng.IntN(256))}}}
	r.e.Due = w.now - 50 + w.rng.Int64N(400)
	if w.rng.IntN(4) == 0 {
		r.e.Due -= r.e.Due % 100 // many are due at once
	}
	if w.rng.IntN(3) == 0 {
		r.e.ID = ID{1 + byte(w.rng.IntN(6))}
	}
	r.due = r.e.Due
	w.logs[log] = append(w.logs[log], r)
	w.note("%d: written %v id %d", w.now, r.e.Key, r.e.ID[0])
}

// take reads some records of a log, or all.
func (w *world) take(log uint32, most int64) {
	w.t.Helper()
	from := w.tl.Next(log)
	to := min(from+most, int64(len(w.logs[log])))
	var some []Entry
	for _, r := range w.logs[log][from:to] {
		some = append(some, r.e)
	}
	s, err := w.tl.Take(w.now, some, map[uint32]Log{log: {"", to}})
	w.must(err)
	w.note("%d: take %d-%d of log %d, sends %d", w.now, from, to, log, len(s.Send))
	w.commit(s, false, func() {
		for _, r := range w.logs[log][from:to] {
			w.taken(r)
			for i := range s.Send { // at once, before a later one takes its place
				if s.Send[i].Offset == r.e.Offset {
					w.sent(s.Send[i : i+1])
				}
			}
		}
	})
}

// taken is what a record's coming means.
func (w *world) taken(r *record) {
	if r.taken {
		return
	}
	r.taken, r.waits = true, true
	if r.e.ID == (ID{}) {
		return
	}
	if old := w.ids[r.e.ID]; old != nil && old.e.Written > r.e.Written {
		r.waits = false
		return
	} else if old != nil {
		old.waits = false
	}
	w.ids[r.e.ID] = r
}

func (w *world) result(id ID, r Result) {
	if w.results[id] == nil {
		w.results[id] = map[Result]bool{}
	}
	w.results[id][r] = true
	delete(w.ids, id)
}

// sent checks what arrives in the target.
func (w *world) sent(some []Entry) {
	w.t.Helper()
	for i, e := range some {
		r := w.logs[e.Log][e.Offset]
		switch {
		case !r.waits:
			w.fail("%v is sent, and does not wait", e.Key)
		case e.Due != r.due || e.Due > w.now:
			w.fail("%v is sent at %d, due %d", e.Key, w.now, r.due)
		case e.When() != cmp.Or(r.asked, r.due):
			w.fail("%v is said to be due at %d, want %d", e.Key, e.When(), cmp.Or(r.asked, r.due))
		case i > 0 && cmp.Or(cmp.Compare(some[i-1].When(), e.When()), some[i-1].Compare(e.Key)) >= 0:
			w.fail("%v is sent before %v", some[i-1].Key, e.Key)
		case string(e.Data) != string(r.e.Data):
			w.fail("%v has changed", e.Key)
		}
		r.waits = false
		r.arrived++
		if e.ID != (ID{}) {
			w.result(e.ID, Sent)
		}
	}
}

func (w *world) fire(most int) bool {
	w.t.Helper()
	s, err := w.tl.Fire(w.now, most, 1000)
	w.must(err)
	if s == nil {
		return false
	}
	if first, got := w.first(), slices.MinFunc(s.Send, func(a, b Entry) int { return a.Compare(b.Key) }); first == nil || first.key() != got.Key {
		w.fail("%v is sent first, want %v", got.Key, first)
	}
	var parked *Entry
	if w.rng.IntN(10) == 0 { // the target of the last one is offline
		parked = &s.Send[len(s.Send)-1]
		s.Send = s.Send[:len(s.Send)-1]
		w.must(s.Park(*parked, w.now+30))
	}
	w.note("%d: fire %d, the last one %v, parked %v", w.now, len(s.Send), s.Progress.Sent, parked)
	w.commit(s, false, func() {
		w.sent(s.Send)
		if parked != nil {
			r := w.logs[parked.Log][parked.Offset]
			r.due, r.asked = w.now+30, cmp.Or(r.asked, r.due)
		}
	})
	return true
}

// first returns the record that is due first of those that were taken.
func (w *world) first() *record {
	var best *record
	for _, log := range w.logs {
		for _, r := range log {
			if r.waits && r.e.Offset < w.tl.Next(r.e.Log) && (best == nil || r.key().Compare(best.key()) < 0) {
				best = r
			}
		}
	}
	return best
}

// obey takes everything, and then a command.
func (w *world) obey() {
	w.t.Helper()
	c := Command{Op: []delayformat.Op{delayformat.Cancel, delayformat.Move, delayformat.Fire}[w.rng.IntN(3)], ID: ID{1 + byte(w.rng.IntN(6))}, Due: w.now - 50 + w.rng.Int64N(300)}
	if w.rng.IntN(3) == 0 { // it was written a while ago
		log := uint32(w.rng.IntN(len(w.logs)))
		at := w.rng.Int64N(int64(len(w.logs[log])) + 1)
		c.By = &Source{Here: w.rng.IntN(2) == 0, Log: log, Offset: at, Written: w.written}
		if at < int64(len(w.logs[log])) {
			c.By.Written = w.logs[log][at].e.Written
		}
	}
	w.asks = append(w.asks, c)
	for w.behind() {
		for log := range w.logs {
			w.take(uint32(log), 1<<30)
		}
	}
	for w.tl.Next(askLog) < int64(len(w.asks)) {
		from := w.tl.Next(askLog)
		s, err := w.tl.Obey(w.now, w.asks[from:], map[uint32]Log{askLog: {"", int64(len(w.asks))}})
		w.must(err)
		w.note("%d: %v %d by %v: %v", w.now, c.Op, c.ID[0], c.By, s.Answers)
		asked := slices.ContainsFunc(w.asks[from:], func(c Command) bool { return c.By == nil })
		commands := slices.Clone(w.asks[from:])
		w.commit(s, asked, func() {
			for i := range commands {
				w.answered(&commands[i], s.Answers[i])
			}
		})
	}
}

func (w *world) behind() bool {
	for log := range w.logs {
		if w.tl.Next(uint32(log)) < int64(len(w.logs[log])) {
			return true
		}
	}
	return false
}

func (w *world) answered(c *Command, got Result) {
	w.t.Helper()
	r := w.ids[c.ID]
	if r != nil && c.By != nil {
		later := r.e.Written > c.By.Written
		if c.By.Here && r.e.Log == c.By.Log {
			later = r.e.Offset >= c.By.Offset
		}
		if later {
			if got != Unknown {
				w.fail("the answer about a later record is %s", got)
			}
			return
		}
	}
	if r == nil {
		if got != Unknown && !w.results[c.ID][got] {
			w.fail("%s %d: the answer is %s, which never happened", c.Op, c.ID[0], got)
		}
		return
	}
	switch want := map[delayformat.Op]Result{delayformat.Cancel: Cancelled, delayformat.Move: Moved, delayformat.Fire: Fired}[c.Op]; {
	case got != want:
		w.fail("%s %d: the answer is %s, want %s", c.Op, c.ID[0], got, want)
	case c.Op == delayformat.Cancel:
		r.waits = false
		w.result(c.ID, Cancelled)
	case c.Op == delayformat.Move:
		r.due, r.asked = c.Due, 0
	default:
		r.due, r.asked = w.now, 0
	}
}

func (w *world) step() {
	w.t.Helper()
	switch n := w.rng.IntN(100); {
	case n < 35:
		w.write()
	case n < 55:
		w.take(uint32(w.rng.IntN(len(w.logs))), 1+w.rng.Int64N(10))
	case n < 75:
		w.fire(1 + w.rng.IntN(10))
	case n < 83:
		w.obey()
	case n < 90:
		w.now += w.rng.Int64N(100)
	case n < 91:
		w.now = max(0, w.now-w.rng.Int64N(200)) // somebody sets the clock
	case n < 93:
		w.compact()
	case n < 95:
		w.rest()
	case n < 97:
		w.disk = w.disks[w.rng.IntN(len(w.disks))]
		w.note("another owner, perhaps")
		w.open()
	case n < 99:
		lost := w.rng.IntN(10)
		for i, d := range w.disks {
			if d == w.disk {
				w.disks[i] = d.cut(w.t, lost)
				w.disk = w.disks[i]
				break
			}
		}
		w.note("a power cut, which forgets %d changes", lost)
		w.open()
	default:
		i := w.rng.IntN(len(w.disks))
		w.disks[i] = newDisk(w.t)
		w.disk = w.disks[i]
		w.note("the index is lost")
		w.open()
	}
}

func (w *world) rest() {
	w.t.Helper()
	s, err := w.tl.Rest(w.now + w.rng.Int64N(2)*slack)
	w.must(err)
	if s != nil {
		w.note("%d: rest until %v", w.now, s.Progress.Sent)
		w.commit(s, false, func() {})
	}
}

// finish lets everything arrive, and looks for records that did not.
func (w *world) finish() {
	w.t.Helper()
	w.now += 10_000
	for w.behind() {
		for log := range w.logs {
			w.take(uint32(log), 1<<30)
		}
	}
	for w.fire(1000) || w.first() != nil {
		if w.now += 100; w.now > 1<<40 {
			break
		}
	}
	for _, log := range w.logs {
		for _, r := range log {
			if r.waits || r.arrived > 1 || r.e.ID == (ID{}) && r.arrived != 1 {
				w.fail("%v has arrived %d times", r.e.Key, r.arrived)
			}
		}
	}
	for log := range uint32(len(w.logs)) {
		if n, bytes := w.tl.Waiting(log); n != 0 || bytes != 0 {
			w.fail("%d records with %d bytes still wait of log %d", n, bytes, log)
		}
	}
	w.clean()
}

// clean looks for rows that nobody needs.
func (w *world) clean() {
	w.t.Helper()
	w.now += 2 * remembered
	for range 3 {
		s, err := w.tl.Rest(w.now)
		w.must(err)
		for s != nil && !w.commit(s, false, func() {}) {
			s, err = w.tl.Rest(w.now)
			w.must(err)
		}
	}
	kinds := map[byte]int{}
	for p, err := range w.disk.Range(nil, nil, statestore.Ascending) {
		w.must(err)
		kinds[p.Key[0]]++
	}
	if delete(kinds, positionRows); len(kinds) > 0 {
		w.fail("rows are left: %v", kinds)
	}
	w.compact()
	for _, r := range w.state {
		if r.Value != nil && string(r.Key) != progressKey {
			w.fail("a note is left: %s=%s", r.Key, r.Value)
		}
	}
}

func seeds(from, n uint64) func(func(uint64) bool) {
	return func(yield func(uint64) bool) {
		for seed := from; seed < from+cmp.Or(n, 1); seed++ {
			if !yield(seed) {
				return
			}
		}
	}
}
