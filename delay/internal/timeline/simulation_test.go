package timeline

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weirstream/weir/internal/redelivery/delayformat"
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

func (sim *simulation) tracef(format string, args ...any) {
	sim.trace = append(sim.trace, fmt.Sprintf(format, args...))
}

func (sim *simulation) fail(format string, args ...any) {
	sim.t.Helper()
	for _, line := range sim.trace[max(0, len(sim.trace)-*lines):] {
		sim.t.Log(line)
	}
	sim.t.Fatalf("seed %d: "+format, append([]any{sim.seed}, args...)...)
}

func (sim *simulation) must(err error) {
	sim.t.Helper()
	if err != nil {
		sim.fail("%v", err)
	}
}

func newSimulation(t testing.TB, seed uint64) *simulation {
	t.Helper()
	sim := &simulation{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 1)), now: 1_000_000_000, ids: map[ID]*record{}, results: map[ID]map[Result]bool{}}
	sim.disks = []*disk{newDisk(t), newDisk(t)}
	sim.disk = sim.disks[0]
	sim.open()
	return sim
}

// open does what an owner does at startup.
func (sim *simulation) open() {
	sim.t.Helper()
	var err error
	sim.tl, err = Open(sim.disk)
	sim.must(err)
	if err := sim.restore(); errors.Is(err, ErrStaleIndex) {
		sim.tracef("the index is stale")
		sim.must(sim.tl.Wipe())
		sim.must(sim.restore())
	} else {
		sim.must(err)
	}
	for log, l := range sim.tl.Progress().Logs {
		for log != commandLog && sim.tl.Next(log) < l.Next {
			from := sim.tl.Next(log)
			to := min(l.Next, from+1+sim.rng.Int64N(20))
			var entries []Entry
			for _, r := range sim.logs[log][from:to] {
				entries = append(entries, r.e)
			}
			sim.must(sim.tl.Replay(sim.now, entries, map[uint32]Log{log: {"", to}}))
		}
	}
	if sim.tl.Next(commandLog) < sim.tl.Progress().Logs[commandLog].Next {
		sim.must(sim.tl.Replay(sim.now, nil, map[uint32]Log{commandLog: sim.tl.Progress().Logs[commandLog]}))
	}
	sim.syncModel()
}

// syncModel makes the model's set of ingested records match the read positions of the current index.
func (sim *simulation) syncModel() {
	for log := range sim.logs {
		for _, r := range sim.logs[log][sim.tl.Next(uint32(log)):] {
			if r.ingested = false; r.pending && sim.ids[r.e.ID] == r {
				delete(sim.ids, r.e.ID)
			}
			r.pending = false
		}
	}
	for log := range sim.logs {
		for _, r := range sim.logs[log][:sim.tl.Next(uint32(log))] {
			sim.markIngested(r)
		}
	}
}

func (sim *simulation) restore() error {
	var entries []Record
	for _, r := range sim.state {
		if r.offset >= sim.tl.StateOffset() {
			entries = append(entries, r.Record)
		}
	}
	for len(entries) > 0 {
		n := 1 + sim.rng.IntN(len(entries))
		if err := sim.tl.Restore(sim.now, entries[:n]); err != nil {
			return err
		}
		entries = entries[n:]
	}
	return sim.tl.FinishRestore(sim.now, sim.end)
}

// commit simulates the transaction of a step. It may abort, and the owner may crash before it sees the outcome. effects
// is called if the step takes effect.
func (sim *simulation) commit(s *Step, need bool, effects func()) bool {
	sim.t.Helper()
	if !need && s.IsLocal() {
		sim.must(sim.tl.Apply(s, 0))
		effects()
		return true
	}
	switch sim.rng.IntN(12) {
	case 0:
		sim.tracef("  aborted")
		return false
	case 1:
		sim.tracef("  aborted, and the owner dies")
		sim.open()
		return false
	}
	records, err := s.Records()
	sim.must(err)
	for _, r := range records {
		sim.state = append(sim.state, stateRecord{sim.end, r})
		sim.end++
	}
	sim.end++ // the marker
	effects()
	if sim.rng.IntN(10) == 0 {
		sim.tracef("  committed, and the owner dies")
		sim.open()
		return true
	}
	sim.must(sim.tl.Apply(s, sim.end-1))
	return true
}

// compact leaves the last record of each key.
func (sim *simulation) compact() {
	seen := map[string]bool{}
	var left []stateRecord
	for _, r := range slices.Backward(sim.state) {
		if !seen[string(r.Key)] {
			seen[string(r.Key)] = true
			left = append(left, r)
		}
	}
	slices.Reverse(left)
	sim.state = left
}

func (sim *simulation) write() {
	log := uint32(sim.rng.IntN(len(sim.logs)))
	sim.now++
	sim.written++
	r := &record{e: Entry{Key: Key{Log: log, Offset: int64(len(sim.logs[log]))}, Written: sim.written, Data: []byte{byte(sim.rng.IntN(256))}}}
	r.e.Due = sim.now - 50 + sim.rng.Int64N(400)
	if sim.rng.IntN(4) == 0 {
		r.e.Due -= r.e.Due % 100 // many records share a due time
	}
	if sim.rng.IntN(3) == 0 {
		r.e.ID = ID{1 + byte(sim.rng.IntN(6))}
	}
	r.due = r.e.Due
	sim.logs[log] = append(sim.logs[log], r)
	sim.tracef("%d: written %v id %d", sim.now, r.e.Key, r.e.ID[0])
}

// ingest reads up to limit records from a log.
func (sim *simulation) ingest(log uint32, limit int64) {
	sim.t.Helper()
	from := sim.tl.Next(log)
	to := min(from+limit, int64(len(sim.logs[log])))
	var entries []Entry
	for _, r := range sim.logs[log][from:to] {
		entries = append(entries, r.e)
	}
	s, err := sim.tl.Ingest(sim.now, entries, map[uint32]Log{log: {"", to}})
	sim.must(err)
	sim.tracef("%d: ingest %d-%d of log %d, sends %d", sim.now, from, to, log, len(s.Send))
	sim.commit(s, false, func() {
		for _, r := range sim.logs[log][from:to] {
			sim.markIngested(r)
			for i := range s.Send { // immediately, before a later record replaces it
				if s.Send[i].Offset == r.e.Offset {
					sim.checkSent(s.Send[i : i+1])
				}
			}
		}
	})
}

// markIngested updates the model for a newly read record.
func (sim *simulation) markIngested(r *record) {
	if r.ingested {
		return
	}
	r.ingested, r.pending = true, true
	if r.e.ID == (ID{}) {
		return
	}
	if old := sim.ids[r.e.ID]; old != nil && old.e.Written > r.e.Written {
		r.pending = false
		return
	} else if old != nil {
		old.pending = false
	}
	sim.ids[r.e.ID] = r
}

func (sim *simulation) result(id ID, r Result) {
	if sim.results[id] == nil {
		sim.results[id] = map[Result]bool{}
	}
	sim.results[id][r] = true
	delete(sim.ids, id)
}

// checkSent checks the records that reach the target.
func (sim *simulation) checkSent(entries []Entry) {
	sim.t.Helper()
	for i, e := range entries {
		r := sim.logs[e.Log][e.Offset]
		switch {
		case !r.pending:
			sim.fail("%v was sent but is not pending", e.Key)
		case e.Due != r.due || e.Due > sim.now:
			sim.fail("%v is sent at %d, due %d", e.Key, sim.now, r.due)
		case e.When() != cmp.Or(r.deferredFrom, r.due):
			sim.fail("%v reports being due at %d, want %d", e.Key, e.When(), cmp.Or(r.deferredFrom, r.due))
		case i > 0 && cmp.Or(cmp.Compare(entries[i-1].When(), e.When()), entries[i-1].Compare(e.Key)) >= 0:
			sim.fail("%v is sent before %v", entries[i-1].Key, e.Key)
		case string(e.Data) != string(r.e.Data):
			sim.fail("%v has changed", e.Key)
		}
		r.pending = false
		r.arrived++
		if e.ID != (ID{}) {
			sim.result(e.ID, Sent)
		}
	}
}

func (sim *simulation) fire(limit int) bool {
	sim.t.Helper()
	s, err := sim.tl.Fire(sim.now, limit, 1000)
	sim.must(err)
	if s == nil {
		return false
	}
	if first, got := sim.first(), slices.MinFunc(s.Send, func(a, b Entry) int { return a.Compare(b.Key) }); first == nil || first.key() != got.Key {
		sim.fail("%v is sent first, want %v", got.Key, first)
	}
	var deferred *Entry
	if sim.rng.IntN(10) == 0 { // the target of the last one is offline
		deferred = &s.Send[len(s.Send)-1]
		s.Send = s.Send[:len(s.Send)-1]
		sim.must(s.Defer(*deferred, sim.now+30))
	}
	sim.tracef("%d: fire %d, the last one %v, deferred %v", sim.now, len(s.Send), s.Progress.Sent, deferred)
	sim.commit(s, false, func() {
		sim.checkSent(s.Send)
		if deferred != nil {
			r := sim.logs[deferred.Log][deferred.Offset]
			r.due, r.deferredFrom = sim.now+30, cmp.Or(r.deferredFrom, r.due)
		}
	})
	return true
}

// first returns the ingested pending record that is due first.
func (sim *simulation) first() *record {
	var best *record
	for _, log := range sim.logs {
		for _, r := range log {
			if r.pending && r.e.Offset < sim.tl.Next(r.e.Log) && (best == nil || r.key().Compare(best.key()) < 0) {
				best = r
			}
		}
	}
	return best
}

// execute ingests all records and then runs a random command.
func (sim *simulation) execute() {
	sim.t.Helper()
	c := Command{Op: []delayformat.Op{delayformat.Cancel, delayformat.Move, delayformat.Fire}[sim.rng.IntN(3)], ID: ID{1 + byte(sim.rng.IntN(6))}, Due: sim.now - 50 + sim.rng.Int64N(300)}
	if sim.rng.IntN(3) == 0 { // it was written a while ago
		log := uint32(sim.rng.IntN(len(sim.logs)))
		at := sim.rng.Int64N(int64(len(sim.logs[log])) + 1)
		c.By = &Source{SamePartition: sim.rng.IntN(2) == 0, Log: log, Offset: at, Written: sim.written}
		if at < int64(len(sim.logs[log])) {
			c.By.Written = sim.logs[log][at].e.Written
		}
	}
	sim.commands = append(sim.commands, c)
	for sim.hasUnread() {
		for log := range sim.logs {
			sim.ingest(uint32(log), 1<<30)
		}
	}
	for sim.tl.Next(commandLog) < int64(len(sim.commands)) {
		from := sim.tl.Next(commandLog)
		s, err := sim.tl.Execute(sim.now, sim.commands[from:], map[uint32]Log{commandLog: {"", int64(len(sim.commands))}})
		sim.must(err)
		sim.tracef("%d: %v %d by %v: %v", sim.now, c.Op, c.ID[0], c.By, s.Results)
		needsResponse := slices.ContainsFunc(sim.commands[from:], func(c Command) bool { return c.By == nil })
		commands := slices.Clone(sim.commands[from:])
		sim.commit(s, needsResponse, func() {
			for i := range commands {
				sim.checkResult(&commands[i], s.Results[i])
			}
		})
	}
}

func (sim *simulation) hasUnread() bool {
	for log := range sim.logs {
		if sim.tl.Next(uint32(log)) < int64(len(sim.logs[log])) {
			return true
		}
	}
	return false
}

func (sim *simulation) checkResult(c *Command, got Result) {
	sim.t.Helper()
	r := sim.ids[c.ID]
	if r != nil && c.By != nil {
		later := r.e.Written > c.By.Written
		if c.By.SamePartition && r.e.Log == c.By.Log {
			later = r.e.Offset >= c.By.Offset
		}
		if later {
			if got != Unknown {
				sim.fail("the result for a later record is %s", got)
			}
			return
		}
	}
	if r == nil {
		if got != Unknown && !sim.results[c.ID][got] {
			sim.fail("%s %d: the result is %s, which never happened", c.Op, c.ID[0], got)
		}
		return
	}
	switch want := map[delayformat.Op]Result{delayformat.Cancel: Cancelled, delayformat.Move: Moved, delayformat.Fire: Fired}[c.Op]; {
	case got != want:
		sim.fail("%s %d: the result is %s, want %s", c.Op, c.ID[0], got, want)
	case c.Op == delayformat.Cancel:
		r.pending = false
		sim.result(c.ID, Cancelled)
	case c.Op == delayformat.Move:
		r.due, r.deferredFrom = c.Due, 0
	default:
		r.due, r.deferredFrom = sim.now, 0
	}
}

func (sim *simulation) step() {
	sim.t.Helper()
	switch n := sim.rng.IntN(100); {
	case n < 35:
		sim.write()
	case n < 55:
		sim.ingest(uint32(sim.rng.IntN(len(sim.logs))), 1+sim.rng.Int64N(10))
	case n < 75:
		sim.fire(1 + sim.rng.IntN(10))
	case n < 83:
		sim.execute()
	case n < 90:
		sim.now += sim.rng.Int64N(100)
	case n < 91:
		sim.now = max(0, sim.now-sim.rng.Int64N(200)) // the clock is set back
	case n < 93:
		sim.compact()
	case n < 95:
		sim.cleanup()
	case n < 97:
		sim.disk = sim.disks[sim.rng.IntN(len(sim.disks))]
		sim.tracef("restart, possibly as another owner")
		sim.open()
	case n < 99:
		lost := sim.rng.IntN(10)
		for i, d := range sim.disks {
			if d == sim.disk {
				sim.disks[i] = d.powerFail(sim.t, lost)
				sim.disk = sim.disks[i]
				break
			}
		}
		sim.tracef("power failure loses %d writes", lost)
		sim.open()
	default:
		i := sim.rng.IntN(len(sim.disks))
		sim.disks[i] = newDisk(sim.t)
		sim.disk = sim.disks[i]
		sim.tracef("the index is lost")
		sim.open()
	}
}

func (sim *simulation) cleanup() {
	sim.t.Helper()
	s, err := sim.tl.Cleanup(sim.now + sim.rng.Int64N(2)*cleanupLag)
	sim.must(err)
	if s != nil {
		sim.tracef("%d: cleanup up to %v", sim.now, s.Progress.Sent)
		sim.commit(s, false, func() {})
	}
}

// finish delivers all remaining records and checks that none was lost.
func (sim *simulation) finish() {
	sim.t.Helper()
	sim.now += 10_000
	for sim.hasUnread() {
		for log := range sim.logs {
			sim.ingest(uint32(log), 1<<30)
		}
	}
	for sim.fire(1000) || sim.first() != nil {
		if sim.now += 100; sim.now > 1<<40 {
			break
		}
	}
	for _, log := range sim.logs {
		for _, r := range log {
			if r.pending || r.arrived > 1 || r.e.ID == (ID{}) && r.arrived != 1 {
				sim.fail("%v has arrived %d times", r.e.Key, r.arrived)
			}
		}
	}
	for log := range uint32(len(sim.logs)) {
		if n, bytes := sim.tl.Waiting(log); n != 0 || bytes != 0 {
			sim.fail("%d records with %d bytes are still pending in log %d", n, bytes, log)
		}
	}
	sim.checkNoLeaks()
}

// checkNoLeaks checks that no obsolete rows or overrides remain.
func (sim *simulation) checkNoLeaks() {
	sim.t.Helper()
	sim.now += 2 * resultRetention
	for range 3 {
		s, err := sim.tl.Cleanup(sim.now)
		sim.must(err)
		for s != nil && !sim.commit(s, false, func() {}) {
			s, err = sim.tl.Cleanup(sim.now)
			sim.must(err)
		}
	}
	kinds := map[byte]int{}
	for p, err := range sim.disk.Range(nil, nil, statestore.Ascending) {
		sim.must(err)
		kinds[p.Key[0]]++
	}
	if delete(kinds, positionRows); len(kinds) > 0 {
		sim.fail("rows are left: %v", kinds)
	}
	sim.compact()
	for _, r := range sim.state {
		if r.Value != nil && string(r.Key) != progressKey {
			sim.fail("an override is left: %s=%s", r.Key, r.Value)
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
