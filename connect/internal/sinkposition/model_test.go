package sinkposition

import (
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
)

// position is an offset with the generation of its topic.
type position struct {
	offset    int64
	log       int
	truncated bool
}

// target is the sink's system. It counts the writes of each record.
type target struct {
	at     position
	writes map[int]int
}

// world is a partition, a group and a target, and a task that may crash between any two of its writes.
type world struct {
	*testing.T

	r    *rand.Rand
	mode Mode
	seen map[string]int

	log     int   // the generation of the topic
	start   int64 // of the log
	records []int // by offset; each record has a number of its own
	written int   // records so far, in all logs

	group          position
	target, backup target
	excused        map[int]bool // the records of reported gaps
	reported       map[int]Gap  // the last of those, by generation

	task    *Machine // nil while none runs
	fetchAt int64
	refused bool
}

var place = plugin.Place{Topic: "t"}

func (w *world) end() int64 { return int64(len(w.records)) }

func (w *world) classify(p position) Stored {
	switch {
	case p.offset == None:
		return Stored{Offset: None}
	case p.log != w.log:
		return Stored{Offset: p.offset, Validity: Recreated}
	case p.truncated || p.offset > w.end():
		return Stored{Offset: p.offset, Validity: BeyondEnd}
	default:
		return Stored{Offset: p.offset}
	}
}

func (w *world) crashes() bool {
	if w.r.IntN(12) == 0 {
		w.task = nil
	}
	return w.task == nil
}

func (w *world) report(whole Gap) {
	g := whole.After(w.reported[w.log])
	if g.To == 0 {
		return
	}
	if g.To > w.start || g.From >= g.To {
		w.Fatalf("the gap %v is reported although the log starts at %d", g, w.start)
	}
	for _, record := range w.records[max(g.From, 0):g.To] {
		if w.excused[record] = true; w.mode == Keeping && g.From != None && w.target.writes[record] > 0 {
			w.Fatalf("the gap %v has a record that the target has", g)
		}
	}
	w.reported[w.log] = whole
	w.seen["gaps"]++
}

func (w *world) refuse() {
	w.task, w.refused, w.target.at.truncated, w.group.truncated = nil, true, true, true
	w.seen["refusals"]++
}

func (w *world) assign() {
	w.task = New(w.mode)
	a := Assignment{Start: w.start, Group: w.classify(w.group), Target: Stored{Offset: None}}
	if w.mode == Keeping {
		a.Target = w.classify(w.target.at)
	}
	r := w.task.Assign(place, a)
	if r.Refused {
		w.refuse()
		return
	}
	if w.fetchAt = r.Offset; r.Adopt {
		w.target.at.log = w.log
	}
	if !w.crashes() {
		w.report(r.Gap)
	}
}

// poll fetches, writes and commits a batch.
func (w *world) poll() {
	f := Fetch{Start: w.start, First: None, ResetTo: None}
	if w.fetchAt > w.end() {
		w.fetchAt, f.ResetTo = w.end(), w.end()
	}
	if w.fetchAt = max(w.fetchAt, w.start); w.fetchAt < w.end() {
		f.First = w.fetchAt
	}
	c := w.task.Fetched(place, f)
	if c.Truncated != None {
		w.refuse()
		return
	}
	if c.Outdated != None && !w.replace(c.Outdated) {
		return
	}
	if w.report(c.Gap); f.First != None && !w.crashes() {
		w.write(f.First, min(w.end(), f.First+1+w.r.Int64N(4)))
	}
}

func (w *world) replace(outdated int64) (done bool) {
	if w.target.at.offset != outdated {
		w.task = nil
		return false
	}
	if w.target.at.offset = 0; w.crashes() {
		return false
	}
	w.target.at = position{log: w.log}
	w.task.Replaced(place)
	w.seen["replaced offsets"]++
	return true
}

func (w *world) write(from, next int64) {
	if w.mode == Keeping {
		if at := w.target.at.offset; at != None && at != w.task.From(place, from) {
			w.task = nil
			return
		}
		w.target.at.offset = next
	}
	for _, record := range w.records[from:next] {
		w.target.writes[record]++
	}
	w.task.Wrote(place, next)
	switch w.fetchAt = next; {
	case w.crashes():
	case w.mode != Keeping && w.r.IntN(8) == 0: // a rebalance interrupts the commit
		w.fetchAt = from
		w.task.Rewound(place, from)
	default:
		w.group = position{offset: next, log: w.log}
	}
}

// check is the periodic comparison with the target.
func (w *world) check() {
	owned := func(plugin.Place) bool { return true }
	if written, ok := w.task.Written(owned)[place]; ok && w.mode == Keeping && w.target.at.offset < written {
		w.task = nil
		w.seen["targets that went back"]++
	} else if offset, ok := w.task.Uncommitted(owned)[place]; ok {
		w.group = position{offset: offset, log: w.log}
		w.task.Committed(place)
	}
}

func (w *world) work() {
	switch {
	case w.refused:
	case w.task == nil:
		w.assign()
	case w.r.IntN(5) == 0:
		w.check()
	default:
		w.poll()
	}
}

func (w *world) disturb() {
	switch n := w.r.IntN(40); {
	case n < 24:
		w.written++
		w.records = append(w.records, w.written)
	case n < 29:
		w.start += w.r.Int64N(w.end() - w.start + 1)
	case n < 31: // the task notices that by the topic id
		w.log, w.start, w.records, w.task = w.log+1, 0, nil, nil
	case n < 32:
		w.truncate()
	case n < 35 && w.target.at.offset != None:
		w.backup = target{w.target.at, maps.Clone(w.target.writes)}
	case n < 37 && w.mode == Keeping && w.backup.writes != nil && !w.refused:
		if w.backup.at.log != w.log { // a failover loses the last writes unnoticed, but an old backup needs a restart of the server
			w.task = nil
		}
		w.target = target{w.backup.at, maps.Clone(w.backup.writes)}
	}
}

// truncate lets a task see the shorter log. If that has grown past the offset again unseen, nothing shows the truncation.
func (w *world) truncate() {
	w.records, w.backup = w.records[:w.start+w.r.Int64N(w.end()-w.start+1)], target{}
	for w.task = nil; w.task == nil && !w.refused; {
		w.assign()
	}
	if w.mode == AtLeastOnce && w.group.offset > w.end() {
		w.group.offset = None
	}
}

// Each record of the log is written or in a reported gap, unless the task refuses to go on. A Keeping sink writes none twice.
func TestEachRecordIsWrittenOrReported(t *testing.T) {
	seen := map[string]int{}
	for seed := range uint64(3000) {
		w := &world{
			T: t, r: rand.New(rand.NewPCG(seed, 80)), mode: Mode(seed % 3), seen: seen, excused: map[int]bool{}, reported: map[int]Gap{},
			group: position{offset: None}, target: target{position{offset: None}, map[int]int{}},
		}
		for range 150 {
			if w.disturb(); w.r.IntN(3) == 0 {
				w.work()
			}
		}
		w.written++
		w.records = append(w.records, w.written) // the client reports no gap until there is a record behind it
		for range 400 {
			w.work()
		}
		if w.refused && w.mode == AtLeastOnce {
			t.Fatalf("seed %d: a sink that takes any record twice has stopped", seed)
		}
		for offset, record := range w.records {
			if n := w.target.writes[record]; n == 0 && !w.excused[record] && !w.refused || n > 1 && w.mode == Keeping {
				t.Fatalf("seed %d: offset %d was written %d times", seed, offset, n)
			}
		}
	}
	for _, what := range []string{"gaps", "refusals", "replaced offsets", "targets that went back"} {
		if seen[what] == 0 {
			t.Errorf("no seed had %s", what)
		}
	}
}

func TestOffsetsOfOtherLogs(t *testing.T) {
	none := Stored{Offset: None}
	for validity, want := range map[Validity]struct {
		fromGroup int64
		inTarget  bool // it is accepted there
	}{Copied: {5, true}, BeyondCopy: {3, false}, Unpromoted: {5, false}, OtherCluster: {5, false}, Recreated: {None, true}} {
		stored := Stored{Offset: 5, Validity: validity, CopyEnd: 3}
		group := New(AtLeastOnce).Assign(place, Assignment{Group: stored, Target: none})
		target := New(Keeping).Assign(place, Assignment{Group: none, Target: stored})
		if group.Refused || group.Offset != want.fromGroup || target.Refused == want.inTarget || target.Adopt != (validity == Copied) {
			t.Errorf("class %d: got %+v for the group, and %+v for the target", validity, group, target)
		}
	}
}
