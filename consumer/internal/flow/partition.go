package flow

import "github.com/twmb/franz-go/pkg/kgo"

// Place names a partition.
type Place struct {
	Topic     string
	Partition int32
}

// Part is a partition that the consumer has, and its records from the first that is not done: the window,
// and behind it those that are unseen.
type Part struct {
	Place
	Owner any

	unseen unseen
	window window
	lasts  lasts
	ready  queue
	turn   *Part // the partition behind this one in the turns
	queued bool  // it is in the turns

	records, bytes int
	outputs        int  // of the bytes
	stopped        bool // it has more to take once there is room for outputs
	taken, sent    int
	open           int     // in the window and not handled
	alone          []*Item // what a worker took when nothing else was open; not linked by key

	failing, suspended int       // records with these flags
	inherited          []failure // from the previous owner, as far as they are not read
	began              Tick      // when the partition came

	next      int64  // offset up to which all is done; -1 is unknown
	read      int64  // offset after the last record that was read
	stale     int    // how many of the first records were read before the partition was rewound
	committed int64  // what was committed last
	metadata  string // with it
	before    []span // what was done before the partition came, as far as it is not read
	gaps      bool   // what was committed last tells what is done behind next
	end       int64  // of the partition, as far as is known; -1 is unknown
	top       int64  // highest offset that was taken
	until     int64  // highest offset that may be taken

	paused               bool
	lowRecords, lowBytes int // where it is resumed
	gone                 bool
}

// rewind forgets what is known about offsets, as other records may have them now. Those in memory are still handled, but
// they are no longer progress.
func (p *Part) rewind(offset int64) {
	p.next, p.end, p.before, p.inherited = offset, -1, nil, nil
	p.stale = p.unseen.len()
	p.window.each(func(*Item) bool {
		p.stale++
		return true
	})
}

// Item is one record on its way.
type Item struct {
	Record *kgo.Record // as the handler gets it; nil once the record is done
	Past   *Past       // nil while there is nothing to tell
	Offset int64       // where it was read

	part    *Part
	after   *Item // the next one of its key
	next    *Item // in the queue of what is ready
	key     uint64
	size    int32
	state   state
	follows bool // one of its key that is not handled yet

	failed    bool // it has waited here after a failure; the commits describe it by its Past
	suspended bool // it has used its attempts, and waits for the end of an outage
}

// Part returns the partition of an item.
func (it *Item) Part() *Part { return it.part }

// Gone reports whether the partition belongs to the consumer no more.
func (p *Part) Gone() bool { return p.gone }

type state int8

const (
	blocked state = iota // by an earlier record of its key, or nothing more of its partition begins
	ready                // for a worker
	picked               // for the worker that is about to take it
	taken                // by a worker
	sent                 // handled, and what it leads to is on its way
	waiting              // for another try
	done                 // with Hold it is not committed
	passed               // nothing of it is left to do
)

// queue holds what is ready in a partition.
type queue struct{ head, tail *Item }

func (q *queue) push(it *Item) {
	if it.next = nil; q.head == nil {
		q.head = it
	} else {
		q.tail.next = it
	}
	q.tail = it
}

func (q *queue) unshift(it *Item) {
	if it.next = q.head; q.head == nil {
		q.tail = it
	}
	q.head = it
}

// pop removes the first one up to an offset, nil for none.
func (q *queue) pop(last int64) *Item {
	var before *Item
	it := q.head
	for it != nil && it.Offset > last {
		before, it = it, it.next
	}
	switch {
	case it == nil:
		return nil
	case before == nil:
		q.head = it.next
	default:
		before.next = it.next
	}
	if q.tail == it {
		q.tail = before
	}
	it.next = nil
	return it
}

// turns are the partitions that may have something to take.
type turns struct{ head, tail *Part }

func (t *turns) push(p *Part) {
	if p.queued {
		return
	}
	p.queued, p.turn = true, nil
	if t.head == nil {
		t.head = p
	} else {
		t.tail.turn = p
	}
	t.tail = p
}

// pop returns the next partition that still may have something, nil for none.
func (t *turns) pop() *Part {
	for t.head != nil {
		p := t.head
		t.head, p.turn, p.queued = p.turn, nil, false
		if p.more() {
			return p
		}
	}
	return nil
}

// more reports whether there may be something to take.
func (p *Part) more() bool { return p.ready.head != nil || !p.closed() && len(p.unseen.fetched) > 0 }

// blockSize is how many records are allocated at once.
const blockSize = 128

// block is a piece of a window. Blocks are used again: a consumer would allocate as much for them as
// for the records.
type block struct {
	items [blockSize]Item
	next  *block
}

// window is the records of a partition in the order of their offsets.
type window struct {
	head, tail *block
	from, to   int // first record in head, and behind the last one in tail
}

func (w *window) append(f *Flow) *Item {
	if w.tail == nil || w.to == blockSize {
		b := f.free
		if b == nil {
			b = new(block)
		} else {
			f.free, b.next = b.next, nil
		}
		if w.tail == nil {
			w.head, w.from = b, 0
		} else {
			w.tail.next = b
		}
		w.tail, w.to = b, 0
	}
	w.to++
	return &w.tail.items[w.to-1]
}

// first returns the first record, nil for none.
func (w *window) first() *Item {
	if w.head == nil || w.head == w.tail && w.from == w.to {
		return nil
	}
	return &w.head.items[w.from]
}

// shift removes the first record.
func (w *window) shift(f *Flow) {
	if w.from++; w.from < blockSize {
		return
	}
	b := w.head
	if w.head, w.from = b.next, 0; w.head == nil {
		w.tail, w.to = nil, 0
	}
	b.next, f.free = f.free, b
}

// each calls visit for records from the first on, until it returns false.
func (w *window) each(visit func(*Item) bool) {
	for b, i := w.head, w.from; b != nil; b, i = b.next, 0 {
		end := blockSize
		if b == w.tail {
			end = w.to
		}
		for ; i < end; i++ {
			if !visit(&b.items[i]) {
				return
			}
		}
	}
}
