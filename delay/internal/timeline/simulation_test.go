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

// simulation simulates one partition of three tiers and the owners of its timeline, and holds the expected state of each record.
type simulation struct {
	t     testing.TB
	seed  uint64
	rng   *rand.Rand
	trace []string

	now      int64
	written  int64         // timestamp of the last record; the broker's clock strictly increases
	logs     [3][]*record  // by log
	commands []Command     // the command log
	state    []stateRecord // the state topic
	end      int64         // end offset of the state topic

	disks []*disk // one for each of the alternating owners
	disk  *disk
	tl    *Timeline

	ids     map[ID]*record // pending records by id
	results map[ID]map[Result]bool
}

const commandLog = 3

// record is the model of a record that was written to a tier.
type record struct {
	e            Entry
	due          int64 // the current due time
	deferredFrom int64 // the due time before it was deferred, or 0
	ingested     bool
	pending      bool
	arrived      int
}

func (r *record) key() Key { return Key{r.due, r.e.Log, r.e.Offset} }

// stateRecord is a record of the state topic.
type stateRecord struct {
	offset int64
	Record
}

// disk is a database that can lose its last writes in a simulated power failure.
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

// powerFail returns a copy of the disk without its last lost batches.
func (d *disk) powerFail(t testing.TB, lost int) *disk {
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

func (w *simulation) tracef(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf(format, args...))
}

func (w *simulation) fail(format string, args ...any) {
	w.t.Helper()
	for _, line := range w.trace[max(0, len(w.trace)-*lines):] {
		w.t.Log(line)
	}
	w.t.Fatalf("seed %d: "+format, append([]any{w.seed}, args...)...)
}

func (w *simulation) must(err error) {
	w.t.Helper()
	if err != nil {
		w.fail("%v", err)
	}
}

func newSimulation(t testing.TB, seed uint64) *simulation {
	t.Helper()
	w := &simulation{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 1)), now: 1_000_000_000, ids: map[ID]*record{}, results: map[ID]map[Result]bool{}}
	w.disks = []*disk{newDisk(t), newDisk(t)}
	w.disk = w.disks[0]
	w.open()
	return w
}

// open does what an owner does at startup.
func (w *simulation) open() {
	w.t.Helper()
	var err error
	w.tl, err = Open(w.disk)
	w.must(err)
	if err := w.restore(); errors.Is(err, ErrStaleIndex) {
		w.tracef("the index is stale")
		w.must(w.tl.Wipe())
		w.must(w.restore())
	} else {
		w.must(err)
	}
	for log, l := range w.tl.Progress().Logs {
		for log != commandLog && w.tl.Next(log) < l.Next {
			from := w.tl.Next(log)
			to := min(l.Next, from+1+w.rng.Int64N(20))
			var entries []Entry
			for _, r := range w.logs[log][from:to] {
				entries = append(entries, r.e)
			}
			w.must(w.tl.Replay(w.now, entries, map[uint32]Log{log: {"", to}}))
		}
	}
	if w.tl.Next(commandLog) < w.tl.Progress().Logs[commandLog].Next {
		w.must(w.tl.Replay(w.now, nil, map[uint32]Log{commandLog: w.tl.Progress().Logs[commandLog]}))
	}
	w.syncModel()
}

// syncModel makes the model's set of ingested records match the read positions of the current index.
func (w *simulation) syncModel() {
	for log := range w.logs {
		for _, r := range w.logs[log][w.tl.Next(uint32(log)):] {
			if r.ingested = false; r.pending && w.ids[r.e.ID] == r {
				delete(w.ids, r.e.ID)
			}
			r.pending = false
		}
	}
	for log := range w.logs {
		for _, r := range w.logs[log][:w.tl.Next(uint32(log))] {
			w.markIngested(r)
		}
	}
}

func (w *simulation) restore() error {
	var entries []Record
	for _, r := range w.state {
		if r.offset >= w.tl.StateOffset() {
			entries = append(entries, r.Record)
		}
	}
	for len(entries) > 0 {
		n := 1 + w.rng.IntN(len(entries))
		if err := w.tl.Restore(w.now, entries[:n]); err != nil {
			return err
		}
		entries = entries[n:]
	}
	return w.tl.FinishRestore(w.now, w.end)
}

// commit simulates the transaction of a step. It may abort, and the owner may crash before it sees the outcome. effects
// is called if the step takes effect.
func (w *simulation) commit(s *Step, need bool, effects func()) bool {
	w.t.Helper()
	if !need && s.IsLocal() {
		w.must(w.tl.Apply(s, 0))
		effects()
		return true
	}
	switch w.rng.IntN(12) {
	case 0:
		w.tracef("  aborted")
		return false
	case 1:
		w.tracef("  aborted, and the owner dies")
		w.open()
		return false
	}
	records, err := s.Records()
	w.must(err)
	for _, r := range records {
		w.state = append(w.state, stateRecord{w.end, r})
		w.end++
	}
	w.end++ // the marker
	effects()
	if w.rng.IntN(10) == 0 {
		w.tracef("  committed, and the owner dies")
		w.open()
		return true
	}
	w.must(w.tl.Apply(s, w.end-1))
	return true
}

// compact leaves the last record of each key.
func (w *simulation) compact() {
	seen := map[string]bool{}
	var left []stateRecord
	for _, r := range slices.Backward(w.state) {
		if !seen[string(r.Key)] {
			seen[string(r.Key)] = true
			left = append(left, r)
		}
	}
	slices.Reverse(left)
	w.state = left
}

func (w *simulation) write() {
	log := uint32(w.rng.IntN(len(w.logs)))
	w.now++
	w.written++
	r := &record{e: Entry{Key: Key{Log: log, Offset: int64(len(w.logs[log]))}, Written: w.written, Data: []byte{byte(w.rng.IntN(256))}}}
	r.e.Due = w.now - 50 + w.rng.Int64N(400)
	if w.rng.IntN(4) == 0 {
		r.e.Due -= r.e.Due % 100 // many records share a due time
	}
	if w.rng.IntN(3) == 0 {
		r.e.ID = ID{1 + byte(w.rng.IntN(6))}
	}
	r.due = r.e.Due
	w.logs[log] = append(w.logs[log], r)
	w.tracef("%d: written %v id %d", w.now, r.e.Key, r.e.ID[0])
}

// ingest reads up to limit records from a log.
func (w *simulation) ingest(log uint32, limit int64) {
	w.t.Helper()
	from := w.tl.Next(log)
	to := min(from+limit, int64(len(w.logs[log])))
	var entries []Entry
	for _, r := range w.logs[log][from:to] {
		entries = append(entries, r.e)
	}
	s, err := w.tl.Ingest(w.now, entries, map[uint32]Log{log: {"", to}})
	w.must(err)
	w.tracef("%d: ingest %d-%d of log %d, sends %d", w.now, from, to, log, len(s.Send))
	w.commit(s, false, func() {
		for _, r := range w.logs[log][from:to] {
			w.markIngested(r)
			for i := range s.Send { // immediately, before a later record replaces it
				if s.Send[i].Offset == r.e.Offset {
					w.checkSent(s.Send[i : i+1])
				}
			}
		}
	})
}

// markIngested updates the model for a newly read record.
func (w *simulation) markIngested(r *record) {
	if r.ingested {
		return
	}
	r.ingested, r.pending = true, true
	if r.e.ID == (ID{}) {
		return
	}
	if old := w.ids[r.e.ID]; old != nil && old.e.Written > r.e.Written {
		r.pending = false
		return
	} else if old != nil {
		old.pending = false
	}
	w.ids[r.e.ID] = r
}

func (w *simulation) result(id ID, r Result) {
	if w.results[id] == nil {
		w.results[id] = map[Result]bool{}
	}
	w.results[id][r] = true
	delete(w.ids, id)
}

// checkSent checks the records that reach the target.
func (w *simulation) checkSent(entries []Entry) {
	w.t.Helper()
	for i, e := range entries {
		r := w.logs[e.Log][e.Offset]
		switch {
		case !r.pending:
			w.fail("%v was sent but is not pending", e.Key)
		case e.Due != r.due || e.Due > w.now:
			w.fail("%v is sent at %d, due %d", e.Key, w.now, r.due)
		case e.When() != cmp.Or(r.deferredFrom, r.due):
			w.fail("%v reports being due at %d, want %d", e.Key, e.When(), cmp.Or(r.deferredFrom, r.due))
		case i > 0 && cmp.Or(cmp.Compare(entries[i-1].When(), e.When()), entries[i-1].Compare(e.Key)) >= 0:
			w.fail("%v is sent before %v", entries[i-1].Key, e.Key)
		case string(e.Data) != string(r.e.Data):
			w.fail("%v has changed", e.Key)
		}
		r.pending = false
		r.arrived++
		if e.ID != (ID{}) {
			w.result(e.ID, Sent)
		}
	}
}

func (w *simulation) fire(limit int) bool {
	w.t.Helper()
	s, err := w.tl.Fire(w.now, limit, 1000)
	w.must(err)
	if s == nil {
		return false
	}
	if first, got := w.first(), slices.MinFunc(s.Send, func(a, b Entry) int { return a.Compare(b.Key) }); first == nil || first.key() != got.Key {
		w.fail("%v is sent first, want %v", got.Key, first)
	}
	var deferred *Entry
	if w.rng.IntN(10) == 0 { // the target of the last one is offline
		deferred = &s.Send[len(s.Send)-1]
		s.Send = s.Send[:len(s.Send)-1]
		w.must(s.Defer(*deferred, w.now+30))
	}
	w.tracef("%d: fire %d, the last one %v, deferred %v", w.now, len(s.Send), s.Progress.Sent, deferred)
	w.commit(s, false, func() {
		w.checkSent(s.Send)
		if deferred != nil {
			r := w.logs[deferred.Log][deferred.Offset]
			r.due, r.deferredFrom = w.now+30, cmp.Or(r.deferredFrom, r.due)
		}
	})
	return true
}

// first returns the ingested pending record that is due first.
func (w *simulation) first() *record {
	var best *record
	for _, log := range w.logs {
		for _, r := range log {
			if r.pending && r.e.Offset < w.tl.Next(r.e.Log) && (best == nil || r.key().Compare(best.key()) < 0) {
				best = r
			}
		}
	}
	return best
}

// execute ingests all records and then runs a random command.
func (w *simulation) execute() {
	w.t.Helper()
	c := Command{Op: []delayformat.Op{delayformat.Cancel, delayformat.Move, delayformat.Fire}[w.rng.IntN(3)], ID: ID{1 + byte(w.rng.IntN(6))}, Due: w.now - 50 + w.rng.Int64N(300)}
	if w.rng.IntN(3) == 0 { // it was written a while ago
		log := uint32(w.rng.IntN(len(w.logs)))
		at := w.rng.Int64N(int64(len(w.logs[log])) + 1)
		c.By = &Source{SamePartition: w.rng.IntN(2) == 0, Log: log, Offset: at, Written: w.written}
		if at < int64(len(w.logs[log])) {
			c.By.Written = w.logs[log][at].e.Written
		}
	}
	w.commands = append(w.commands, c)
	for w.hasUnread() {
		for log := range w.logs {
			w.ingest(uint32(log), 1<<30)
		}
	}
	for w.tl.Next(commandLog) < int64(len(w.commands)) {
		from := w.tl.Next(commandLog)
		s, err := w.tl.Execute(w.now, w.commands[from:], map[uint32]Log{commandLog: {"", int64(len(w.commands))}})
		w.must(err)
		w.tracef("%d: %v %d by %v: %v", w.now, c.Op, c.ID[0], c.By, s.Results)
		needsResponse := slices.ContainsFunc(w.commands[from:], func(c Command) bool { return c.By == nil })
		commands := slices.Clone(w.commands[from:])
		w.commit(s, needsResponse, func() {
			for i := range commands {
				w.checkResult(&commands[i], s.Results[i])
			}
		})
	}
}

func (w *simulation) hasUnread() bool {
	for log := range w.logs {
		if w.tl.Next(uint32(log)) < int64(len(w.logs[log])) {
			return true
		}
	}
	return false
}

func (w *simulation) checkResult(c *Command, got Result) {
	w.t.Helper()
	r := w.ids[c.ID]
	if r != nil && c.By != nil {
		later := r.e.Written > c.By.Written
		if c.By.SamePartition && r.e.Log == c.By.Log {
			later = r.e.Offset >= c.By.Offset
		}
		if later {
			if got != Unknown {
				w.fail("the result for a later record is %s", got)
			}
			return
		}
	}
	if r == nil {
		if got != Unknown && !w.results[c.ID][got] {
			w.fail("%s %d: the result is %s, which never happened", c.Op, c.ID[0], got)
		}
		return
	}
	switch want := map[delayformat.Op]Result{delayformat.Cancel: Cancelled, delayformat.Move: Moved, delayformat.Fire: Fired}[c.Op]; {
	case got != want:
		w.fail("%s %d: the result is %s, want %s", c.Op, c.ID[0], got, want)
	case c.Op == delayformat.Cancel:
		r.pending = false
		w.result(c.ID, Cancelled)
	case c.Op == delayformat.Move:
		r.due, r.deferredFrom = c.Due, 0
	default:
		r.due, r.deferredFrom = w.now, 0
	}
}

func (w *simulation) step() {
	w.t.Helper()
	switch n := w.rng.IntN(100); {
	case n < 35:
		w.write()
	case n < 55:
		w.ingest(uint32(w.rng.IntN(len(w.logs))), 1+w.rng.Int64N(10))
	case n < 75:
		w.fire(1 + w.rng.IntN(10))
	case n < 83:
		w.execute()
	case n < 90:
		w.now += w.rng.Int64N(100)
	case n < 91:
		w.now = max(0, w.now-w.rng.Int64N(200)) // the clock is set back
	case n < 93:
		w.compact()
	case n < 95:
		w.cleanup()
	case n < 97:
		w.disk = w.disks[w.rng.IntN(len(w.disks))]
		w.tracef("restart, possibly as another owner")
		w.open()
	case n < 99:
		lost := w.rng.IntN(10)
		for i, d := range w.disks {
			if d == w.disk {
				w.disks[i] = d.powerFail(w.t, lost)
				w.disk = w.disks[i]
				break
			}
		}
		w.tracef("power failure loses %d writes", lost)
		w.open()
	default:
		i := w.rng.IntN(len(w.disks))
		w.disks[i] = newDisk(w.t)
		w.disk = w.disks[i]
		w.tracef("the index is lost")
		w.open()
	}
}

func (w *simulation) cleanup() {
	w.t.Helper()
	s, err := w.tl.Cleanup(w.now + w.rng.Int64N(2)*cleanupLag)
	w.must(err)
	if s != nil {
		w.tracef("%d: cleanup up to %v", w.now, s.Progress.Sent)
		w.commit(s, false, func() {})
	}
}

// finish delivers all remaining records and checks that none was lost.
func (w *simulation) finish() {
	w.t.Helper()
	w.now += 10_000
	for w.hasUnread() {
		for log := range w.logs {
			w.ingest(uint32(log), 1<<30)
		}
	}
	for w.fire(1000) || w.first() != nil {
		if w.now += 100; w.now > 1<<40 {
			break
		}
	}
	for _, log := range w.logs {
		for _, r := range log {
			if r.pending || r.arrived > 1 || r.e.ID == (ID{}) && r.arrived != 1 {
				w.fail("%v has arrived %d times", r.e.Key, r.arrived)
			}
		}
	}
	for log := range uint32(len(w.logs)) {
		if n, bytes := w.tl.Waiting(log); n != 0 || bytes != 0 {
			w.fail("%d records with %d bytes are still pending in log %d", n, bytes, log)
		}
	}
	w.checkNoLeaks()
}

// checkNoLeaks checks that no obsolete rows or overrides remain.
func (w *simulation) checkNoLeaks() {
	w.t.Helper()
	w.now += 2 * resultRetention
	for range 3 {
		s, err := w.tl.Cleanup(w.now)
		w.must(err)
		for s != nil && !w.commit(s, false, func() {}) {
			s, err = w.tl.Cleanup(w.now)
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
			w.fail("an override is left: %s=%s", r.Key, r.Value)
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
