package flow

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/testkit"
)

// world is a few partitions that do not change, workers that take their time and fail, a client that
// fetches where it may, and a group that takes partitions away and gives them back.
type world struct {
	t     *testing.T
	r     *rand.Rand
	o     Options
	f     *Flow
	now   time.Time
	logs  []*log
	runs  []*run
	spare [][]*Item // of runs that ended
	sent  []*Item
	chaos bool // things fail, and partitions move
	trace []string
}

type log struct {
	at        Place
	keys      []int // -1 is no key, -2 the end of a transaction
	read      int   // next offset
	committed int
	handled   []int        // how often, by offset
	live      map[int]bool // offsets handled since the partition came, or before
	safe      map[int]bool // offsets that the commits tell to be done
	metadata  string
	outputs   []int // offsets whose results were committed
	part      *Part
	paused    bool
}

type run struct {
	items []*Item
	at    int
}

func newWorld(t *testing.T, seed uint64) *world {
	r := rand.New(rand.NewPCG(seed, 1))
	w := &world{t: t, r: r, now: time.UnixMilli(0), chaos: true}
	w.o = Options{Order: Order(r.IntN(3)), Records: 4 + r.IntN(40), Bytes: 1 << 20, Hold: r.IntN(2) == 0}
	if r.IntN(3) == 0 {
		w.o.Bytes = 4 * overhead
	}
	w.f = New(w.o)
	for p := range 1 + r.IntN(4) {
		l := &log{at: Place{"t", int32(p)}, live: map[int]bool{}, safe: map[int]bool{}}
		for range r.IntN(60) {
			l.keys = append(l.keys, r.IntN(6)-2)
		}
		l.handled = make([]int, len(l.keys))
		w.logs = append(w.logs, l)
		w.assign(l)
	}
	return w
}

func (w *world) say(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf(format, args...))
}

func (w *world) fail(format string, args ...any) {
	w.t.Helper()
	w.t.Fatalf("%+v\n%s\n%v", w.o, fmt.Sprintf(format, args...), w.trace[max(0, len(w.trace)-60):])
}

func (w *world) assign(l *log) {
	l.part = w.f.Assign(l.at, l)
	l.read = l.committed
	l.live = maps.Clone(l.safe)
	w.f.Begin(l.at, int64(l.committed), l.metadata)
	w.say("assign %d from %d", l.at.Partition, l.committed)
}

func (w *world) step() {
	switch w.r.IntN(12) {
	case 0, 1:
		w.fetch()
	case 2, 3:
		w.take()
	case 4, 5, 6, 7:
		w.work()
	case 8:
		if n := len(w.sent); n > 0 {
			i := w.r.IntN(n)
			w.f.Settle(w.sent[i])
			w.sent = slices.Delete(w.sent, i, i+1)
		}
	case 9:
		w.now = w.now.Add(time.Second)
		w.f.Wake(w.now)
	case 10:
		w.commit(!w.chaos || w.r.IntN(3) > 0)
	case 11:
		if w.chaos && w.r.IntN(4) == 0 {
			w.move(w.logs[w.r.IntN(len(w.logs))])
		}
	}
}

func (w *world) take() {
	var buf []*Item
	if n := len(w.spare); n > 0 {
		buf, w.spare = w.spare[n-1], w.spare[:n-1]
	}
	if items := w.f.Take(buf[:0], 1+w.r.IntN(5)); len(items) > 0 {
		w.runs = append(w.runs, &run{items: items})
	}
}

func (w *world) fetch() {
	pause, resume, room := w.f.Steer()
	for _, l := range w.logs {
		if slices.Contains(resume, l.at) {
			l.paused = false
		}
		if slices.Contains(pause, l.at) {
			l.paused = true
		}
	}
	if w.f.records+room > max(w.o.Records, 1) {
		w.fail("room for %d where %d of %d are used", room, w.f.records, w.o.Records)
	}
	l := w.logs[w.r.IntN(len(w.logs))]
	var records []*kgo.Record
	for ; room > 0 && !l.paused && l.part != nil && l.read < len(l.keys); room-- {
		r, key := &kgo.Record{Offset: int64(l.read)}, l.keys[l.read]
		if key == -2 {
			r.Attrs = kgo.NewRecordAttrs(kgo.RecordAttrsOpts{Control: true})
			l.live[l.read] = true
		} else if key >= 0 {
			r.Key = []byte{byte(key)}
		}
		records = append(records, r)
		w.say("read %d/%d key %d", l.at.Partition, l.read, key)
		l.read++
	}
	w.f.Add(l.part, records)
}

// work handles the next record of a run.
func (w *world) work() {
	if len(w.runs) == 0 {
		return
	}
	i := w.r.IntN(len(w.runs))
	run := w.runs[i]
	it := run.items[run.at]
	l := it.part.Owner.(*log)
	if it.part == l.part {
		w.mayRun(l, int(it.Offset))
	}
	run.at++
	ends := run.at == len(run.items)
	failed := w.chaos && w.r.IntN(8) == 0
	if failed {
		w.say("fail %d/%d", l.at.Partition, it.Offset)
		w.f.Wait(it, w.now.Add(time.Duration(w.r.IntN(3))*time.Second))
	} else {
		w.handled(l, it)
	}
	if failed || !ends && w.chaos && w.r.IntN(8) == 0 {
		w.f.Return(run.items[run.at:])
		ends = true
	}
	if ends {
		w.spare = append(w.spare, run.items)
		w.runs = slices.Delete(w.runs, i, i+1)
	}
}

func (w *world) handled(l *log, it *Item) {
	w.say("handle %d/%d", l.at.Partition, it.Offset)
	if it.part == l.part {
		l.handled[it.Offset]++
		l.live[int(it.Offset)] = true
	}
	if w.o.Hold || w.r.IntN(2) == 0 {
		it.Past = &Past{Results: []*kgo.Record{it.Record}}
	}
	if !w.o.Hold && w.r.IntN(2) == 0 {
		w.f.Sent(it)
		w.sent = append(w.sent, it)
	} else {
		w.f.Finish([]*Item{it})
	}
}

// mayRun holds a record that begins to the order.
func (w *world) mayRun(l *log, offset int) {
	if l.live[offset] {
		w.fail("%d/%d is handled again", l.at.Partition, offset)
	}
	for before := l.committed; before < offset; before++ {
		waits := w.o.Order == PerPartition || w.o.Order == PerKey && l.keys[offset] >= 0 && l.keys[before] == l.keys[offset]
		if waits && !l.live[before] {
			w.fail("%d/%d begins before %d is handled", l.at.Partition, offset, before)
		}
	}
}

func (w *world) commit(succeeds bool) {
	load := Load{Records: 1 + w.r.IntN(20), Bytes: 1 + w.r.IntN(20*overhead)}
	commits := w.f.Progress(&load)
	results := load.Items
	tell := func(c Commit) map[int]bool {
		safe := map[int]bool{}
		for _, s := range append([]span{{0, c.Next}}, decode(c.Next, c.Metadata).spans...) {
			for offset := s.from; offset < s.to; offset++ {
				safe[int(offset)] = true
			}
		}
		return safe
	}
	for _, c := range commits {
		l := c.Owner.(*log)
		safe := tell(c)
		for offset := range safe {
			if !l.live[offset] {
				w.fail("%d/%d is committed and not handled", l.at.Partition, offset)
			}
		}
		for offset := range l.safe {
			if w.o.Hold && !safe[offset] {
				w.fail("%d/%d was committed and is forgotten", l.at.Partition, offset)
			}
		}
	}
	w.say("commit %v: %v", len(commits), succeeds)
	if !succeeds {
		w.refuse(results)
		return
	}
	for _, c := range commits {
		l := c.Owner.(*log)
		l.committed, l.metadata, l.safe = int(c.Next), c.Metadata, tell(c)
	}
	for _, it := range results {
		l := it.part.Owner.(*log)
		l.outputs = append(l.outputs, int(it.Offset))
	}
	w.f.Committed(commits)
}

// refuse puts off some records whose results nobody takes, as the consumer does with retries. Only records without
// order have those.
func (w *world) refuse(results []*Item) {
	if w.o.Order != Unordered {
		return
	}
	for _, it := range results {
		if w.r.IntN(4) > 0 {
			continue
		}
		w.say("refuse %d/%d", it.part.Partition, it.Offset)
		it.Past.Results = nil
		delete(it.part.Owner.(*log).live, int(it.Offset))
		w.f.Wait(it, w.now.Add(time.Duration(w.r.IntN(3))*time.Second))
	}
}

// move takes a partition away, at times at once, and gives it back.
func (w *world) move(l *log) {
	if w.r.IntN(2) == 0 {
		w.f.Close(l.part, w.r.IntN(3) > 0)
		for range 200 {
			if !l.part.Busy() {
				break
			}
			w.step2()
		}
		w.commit(true)
	}
	w.say("drop %d", l.at.Partition)
	w.f.Drop(l.part)
	w.assign(l)
}

// step2 is a step in which no partition moves.
func (w *world) step2() {
	chaos := w.chaos
	w.chaos = false
	w.step()
	w.chaos = chaos
}

func (w *world) finished() bool {
	for _, l := range w.logs {
		if l.committed < len(l.keys) {
			return false
		}
	}
	return true
}

// TestFlow holds random worlds to the promises: records of a key begin one after another; what is committed
// is handled; in the end all is; and what a held record leads to counts once.
func TestFlow(t *testing.T) {
	runs := testkit.Size(500, 1000, 5000)
	for seed := range uint64(runs) {
		w := newWorld(t, seed)
		w.say("seed %d", seed)
		for range 300 {
			w.step()
		}
		w.chaos = false
		for steps := 0; !w.finished(); steps++ {
			if w.step(); steps > 200_000 {
				w.fail("stuck: %d records, %d runs, %d sent", w.f.records, len(w.runs), len(w.sent))
			}
		}
		if w.f.records != 0 || w.f.bytes != 0 || w.f.outputs != 0 {
			w.fail("%d records of %d bytes are left, and %d bytes of outputs", w.f.records, w.f.bytes, w.f.outputs)
		}
		for _, l := range w.logs {
			for offset, key := range l.keys {
				if key != -2 && l.handled[offset] == 0 {
					w.fail("%d/%d is lost", l.at.Partition, offset)
				}
				if n := len(slices.DeleteFunc(slices.Clone(l.outputs), func(o int) bool { return o != offset })); w.o.Hold && key != -2 && n != 1 {
					w.fail("%d/%d counts %d times", l.at.Partition, offset, n)
				}
			}
		}
	}
}

// keyless returns records without keys, from an offset on.
func keyless(from int64, n int) []*kgo.Record {
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Offset: from + int64(i)}
	}
	return records
}

// TestStuckPartition: a partition whose first record never ends leaves room for the others, and so do several.
func TestStuckPartition(t *testing.T) {
	f := New(Options{Records: 100, Bytes: 1 << 30})
	place := func(p int) Place { return Place{"t", int32(p)} }
	for p := range 6 {
		f.Assign(place(p), nil)
	}
	next := make([]int64, 6)
	paused := map[Place]bool{}
	fetch := func(p int) int {
		pause, resume, room := f.Steer()
		for _, at := range pause {
			paused[at] = true
		}
		for _, at := range resume {
			delete(paused, at)
		}
		if paused[place(p)] {
			return 0
		}
		f.Add(f.Part(place(p)), keyless(next[p], room))
		next[p] += int64(room)
		return room
	}
	var stuck []*Item
	for p := range 5 {
		for fetch(p) > 0 {
		}
		items := f.Take(nil, 1<<10)
		stuck = append(stuck, items...)
	}
	for range 100 {
		if fetch(5) == 0 {
			t.Fatalf("five stuck partitions leave no room for the sixth: %d of 100 records are used", f.records)
		}
		f.Finish(f.Take(nil, 1<<10))
	}
	f.Finish(stuck)
	if f.records != 0 {
		t.Errorf("%d records are left", f.records)
	}
	if !f.Stirred() {
		t.Error("nobody is told that the partitions go on")
	}
	if _, resume, _ := f.Steer(); len(resume) != 5 {
		t.Errorf("%d partitions go on, want 5", len(resume))
	}
}

// TestNothingToHandle: the ends of transactions make room without being handled, and the reader hears of it.
func TestNothingToHandle(t *testing.T) {
	f := New(Options{Records: 4, Bytes: 1 << 30})
	p := f.Assign(Place{}, nil)
	records := keyless(0, 4)
	for _, r := range records {
		r.Attrs = kgo.NewRecordAttrs(kgo.RecordAttrsOpts{Control: true})
	}
	f.Add(p, records)
	if _, _, room := f.Steer(); room != 0 {
		t.Fatalf("there is room for %d more", room)
	}
	if items := f.Take(nil, 1); len(items) != 0 || !f.Stirred() || f.Records() != 0 {
		t.Errorf("%d records are taken, %d are in memory, and the reader hears: %v", len(items), f.Records(), f.Stirred())
	}
	if commits := f.Progress(&Load{}); len(commits) != 1 || commits[0].Next != 4 {
		t.Errorf("%v", commits)
	}
}

func BenchmarkFlow(b *testing.B) {
	for name, order := range map[string]Order{"keys": PerKey, "partition": PerPartition, "unordered": Unordered} {
		b.Run(name, func(b *testing.B) {
			f := New(Options{Order: order, Records: 1 << 20, Bytes: 1 << 30})
			p := f.Assign(Place{}, nil)
			records := keyless(0, 4096)
			for i, r := range records {
				r.Key = fmt.Appendf(nil, "key-%d", i)
			}
			var buf []*Item
			b.ReportAllocs()
			for i := 0; i < b.N; i += len(records) {
				f.Add(p, records)
				for buf = f.Take(buf[:0], 128); len(buf) > 0; buf = f.Take(buf[:0], 128) {
					f.Finish(buf)
				}
			}
		})
	}
}

// TestManyGaps: metadata has no room for all that is done behind gaps. The rest waits, and nothing counts twice.
func TestManyGaps(t *testing.T) {
	f := New(Options{Order: Unordered, Records: 1 << 20, Bytes: 1 << 30, Hold: true})
	p := f.Assign(Place{}, nil)
	const n = 4 * mostSpans
	for i := range n {
		f.Add(p, keyless(int64(i*1000), 1))
	}
	items := f.Take(nil, n)
	count := map[int64]int{}
	finish := func(from int) {
		for i := from; i < n; i += 2 {
			items[i].Past = &Past{Results: []*kgo.Record{items[i].Record}}
			f.Finish(items[i : i+1])
		}
		for range 100 {
			load := Load{Records: 50, Bytes: 1 << 20}
			commits := f.Progress(&load)
			for _, c := range commits {
				if len(c.Metadata) > 4096 {
					t.Fatalf("%d bytes of metadata", len(c.Metadata))
				}
			}
			for _, it := range load.Items {
				count[it.Offset]++
			}
			f.Committed(commits)
		}
	}
	finish(1)
	if len(count) != mostSpans {
		t.Errorf("%d results are committed behind gaps, want %d", len(count), mostSpans)
	}
	finish(0)
	for i := range n {
		if count[int64(i*1000)] != 1 {
			t.Fatalf("%d counts %d times", i, count[int64(i*1000)])
		}
	}
	if f.records != 0 || f.bytes != 0 {
		t.Errorf("%d records of %d bytes are left", f.records, f.bytes)
	}
}

func TestForeignMetadata(t *testing.T) {
	for _, text := range []string{"", "some-member", mark, mark + "?", mark + "gA", mark + "AQ", mark + "/////////////////w"} {
		if spans := decode(5, text).spans; len(spans) > 0 {
			t.Errorf("%q: %v", text, spans)
		}
	}
	want := []span{{7, 9}, {100, 1 << 30}}
	if got := decode(5, metadata{spans: want}.encode(5)).spans; !slices.Equal(got, want) {
		t.Errorf("%v", got)
	}
}
