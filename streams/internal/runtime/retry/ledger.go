package retry

import (
	"errors"
	"slices"
	"time"

	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/redelivery/retrylog"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/route"
	"github.com/weirstream/weir/streams/processor"
)

// Options describes the task of a ledger.
type Options struct {
	Book       *Book // must have all entries that the task's earlier runs have committed
	App        string
	Graph      *graph.Topology
	Task       processor.TaskID
	Partitions map[string]int32          // of the topics that the app reads
	TopicID    func(topic string) string // "" unless it is a repartition topic
	Now        func() time.Time
	Effects    func() uint64 // see [route.Trail.Effects]
}

// Ledger is a task's part in the retry log. It is for the task's goroutine, and is discarded with the task.
type Ledger struct {
	Trail route.Trail

	o       Options
	opened  int64 // the entries below this offset are those of earlier runs
	current current
	unsent  []host.Outgoing
	agenda

	routes  []retrylog.Route
	sinks   []sink
	topics  map[string]retrylog.ID
	headers []processor.Header // scratch
	value   []byte
}

// current is the record in progress.
type current struct {
	message   *processor.Message // nil between records
	timestamp int64              // before its extraction
	identity  Identity
	from      *Return // nil unless it is one
	before    *failed // nil unless it has failed in an earlier run
	limited   bool
}

// NewLedger returns the ledger of a task that opens.
func NewLedger(o Options) *Ledger {
	l := &Ledger{o: o, topics: map[string]retrylog.ID{}}
	l.opened, l.routes = o.Book.End(), findRoutes(o.App, o.Graph, o.Book.lastRoutes())
	l.Trail.Effects, l.sinks = o.Effects, findSinks(l.routes)
	l.agenda = agenda{lines: map[string][]*Return{}, known: map[retrylog.ID]*Return{}, version: o.Book.version.Load() - 1, hasFailures: !o.Book.isEmpty()}
	return l
}

// Attempt is an input record that a task is about to process.
type Attempt struct {
	Message   *processor.Message
	Timestamp int64 // before its extraction
	Identity  Identity
	Return    *Return // nil unless it is one
	// Undone limits the record to the deliveries in Keep. It has failed, and the task has rewound.
	Undone bool
	Keep   route.Done
}

// Begin starts a record, and reports whether the operators get it. lateAt is 0, or the time by which an earlier run has found it late.
func (l *Ledger) Begin(a *Attempt) (runs bool, lateAt int64) {
	c := &l.current
	*c = current{message: a.Message, timestamp: a.Timestamp, identity: a.Identity, from: a.Return}
	p := route.Plan{Limited: a.Undone, Keep: a.Keep, Returned: a.Identity.Returned, Repeated: a.Identity.Repeated, Retried: a.Identity.IsRetried()}
	if p.Redelivered = a.Return != nil || wasReplayed(a.Message); a.Return != nil {
		p.Skip = a.Return.ticket.Done
	}
	if l.hasFailures {
		if f, ok := l.o.Book.lookUp(l.id()); ok && !f.cleared {
			if c.before = new(f); f.isHeld() && !a.Undone {
				p.Limited, p.Keep = true, f.ticket.Done
			}
		}
	}
	if p.Returned {
		f, _ := l.o.Book.lookUp(l.id().With(ofLate))
		lateAt = f.lateAt
	}
	if c.limited = p.Limited; c.before != nil && !c.before.noted {
		p.Failed, p.Earlier, p.Way = true, c.before.ticket.Done, c.before.ticket.Way
	}
	l.Trail.Begin(p)
	l.noteMiss()
	return !p.Limited || len(p.Keep) > 0, lateAt
}

// noteMiss makes the current record late if it is a return, and the last reset has left a window alone that lacks its record. The task of
// that window could not hold the record, and has noted the miss instead.
func (l *Ledger) noteMiss() {
	if r := l.current.from; r != nil && (r.Problem == nil || r.IsVoid()) {
		if miss, ok := l.o.Book.lookUp(r.ticket.ID.With(ofMiss)); ok && miss.lateAt <= l.o.Book.from {
			l.Trail.NoteLate(r.ticket.Topic, 0)
		}
	}
}

func wasReplayed(m *processor.Message) bool {
	return slices.ContainsFunc(m.Headers, func(h processor.Header) bool { return h.Key == dlqheaders.ReplaysHeader })
}

// Following reports whether a record is in progress. l may be nil.
func (l *Ledger) Following() bool { return l != nil && l.current.message != nil }

// Limited reports whether the current record passes only the branches that it did before it failed.
func (l *Ledger) Limited() bool { return l.current.limited }

// End ends the record. l may be nil.
func (l *Ledger) End() {
	if l != nil {
		l.current = current{}
		l.Trail.End()
	}
}

// Outcome is what has become of the current record.
type Outcome struct {
	Failed  bool
	Letter  bool      // the handler wants a dead letter
	Due     time.Time // or a return at this time
	Lineage *Lineage  // for that return
	Stays   string    // see [retrylog.Ticket.Stays]
}

// File adds the outcome of the current record to the log. It returns the ticket for its dead letter, or nil if it must get none: it has had
// its dead letter or its delay in an earlier run.
func (l *Ledger) File(o Outcome) (*retrylog.Ticket, error) {
	if l.Trail.HasMissed() {
		l.add(&retrylog.Entry{Kind: retrylog.Noted, Ticket: retrylog.Ticket{ID: l.retried().With(ofMiss)}, Late: l.o.Book.from}, nil, nil)
	}
	before, isNew := l.current.before, o.Letter || !o.Due.IsZero()
	switch {
	case before == nil || before.noted:
		if !isNew || before != nil && o.Stays != "" {
			return nil, nil
		}
		return l.fileNew(o)
	case !o.Due.IsZero() && !before.returned && !before.closed: // the delay takes the place of a replay
		return l.fileNew(o)
	case o.Failed || l.current.limited || l.Trail.IsLeft():
		l.holdAgain(&retrylog.Entry{Kind: retrylog.Held, Ticket: l.ticket(l.id())})
		return nil, l.Trail.Cut()
	default:
		l.add(&retrylog.Entry{Kind: retrylog.Cleared, Ticket: retrylog.Ticket{ID: l.id()}}, nil, nil)
		return nil, nil
	}
}

func (l *Ledger) fileNew(o Outcome) (*retrylog.Ticket, error) {
	e := retrylog.Entry{Kind: retrylog.Held, Ticket: l.ticket(l.id())}
	switch {
	case o.Stays != "":
		e.Kind, e.Ticket.Stays, e.Ticket.Done = retrylog.Noted, o.Stays, nil
		l.add(&e, nil, nil)
		return &e.Ticket, nil
	case o.Letter:
		l.add(&e, nil, nil)
		return &e.Ticket, l.Trail.Cut()
	default:
		e.Due = max(1, o.Due.UnixMilli())
		l.add(&e, l.current.message, o.Lineage)
		return nil, l.Trail.Cut()
	}
}

// holdAgain brings back the return of a record that an earlier run has held. Unless it was edited, that gets the record as this run has
// read it, since the functions upstream may have changed.
func (l *Ledger) holdAgain(e *retrylog.Entry) {
	f, m := l.current.before, l.current.message
	if f.closed && !f.returned {
		m = nil
	}
	if f.isMoved() && f.ticket.Topic == e.Ticket.Topic {
		return
	}
	if l.add(e, m, nil); f.isRepeated() {
		f.ticket, f.release, f.original = e.Ticket, nil, &record{m.Key, m.Value, m.Headers}
		l.schedule(f, true)
	}
}

// HoldMoved brings back the returns that an edit has sent to this task, and reports whether there are any. It is for a task that has taken
// no return since it has started from nothing.
func (l *Ledger) HoldMoved() (hasAny bool) {
	for _, f := range l.o.Book.moved() {
		if task, problem := l.taskOf(&f.ticket, f.sent.key); task == l.o.Task && problem == nil {
			l.add(&retrylog.Entry{Kind: retrylog.Held, Ticket: f.ticket}, nil, nil)
			f.release, hasAny = nil, true
			l.schedule(f, true)
		}
	}
	return hasAny
}

func (l *Ledger) ticket(id retrylog.ID) retrylog.Ticket {
	c, m := &l.current, l.current.message
	if c.from != nil && c.from.Problem != nil { // the next replay needs the same
		t := c.from.ticket
		if t.ID, t.Edited = id, false; errors.Is(c.from.Problem, errProcessed) {
			t.Stays = "the app has already processed its record"
		}
		return t
	}
	count := l.o.Partitions[m.Topic]
	return retrylog.Ticket{
		ID: id, Topic: m.Topic, Partition: m.Partition, Offset: m.Offset, Timestamp: c.timestamp, TopicID: l.o.TopicID(m.Topic),
		Partitions: count, ByKey: m.Key != nil && count > 0 && partitionOf(m.Key, count) == m.Partition, Done: l.Trail.Done(), Way: l.Trail.Way(),
	}
}

func partitionOf(key []byte, count int32) int32 { return int32(graph.Hash(key) % uint32(count)) }

// FileLate notes that the current record was late by a time, which is 0 if every run finds that. It returns the ticket for its dead letter,
// or nil if an earlier run has written that.
func (l *Ledger) FileLate(at int64) *retrylog.Ticket {
	e := retrylog.Entry{Kind: retrylog.Noted, Ticket: l.ticket(l.id().With(ofLate)), Late: at}
	if e.Ticket.Late, e.Ticket.Done = true, nil; !l.note(&e) {
		return nil
	}
	return &e.Ticket
}

// FileSteps notes that results were due up to an order time before a record that stems from a return.
func (l *Ledger) FileSteps(i Identity, at int64) {
	l.add(&retrylog.Entry{Kind: retrylog.Noted, Ticket: retrylog.Ticket{ID: i.ID.With(ofSteps)}, Late: at}, nil, nil)
}

// Steps returns the time of [Ledger.FileSteps] in an earlier run, or 0.
func (l *Ledger) Steps(i Identity) int64 {
	f, _ := l.o.Book.lookUp(i.ID.With(ofSteps))
	return f.lateAt
}

// FileResult notes the dead letter of a deferred result. It reports false if an earlier run has written that. l may be nil.
func (l *Ledger) FileResult(m *processor.Message) bool {
	return l == nil || m == nil || m.Key == nil && m.Value == nil ||
		l.note(&retrylog.Entry{Kind: retrylog.Noted, Ticket: retrylog.Ticket{ID: resultID(m)}})
}

func (l *Ledger) note(e *retrylog.Entry) (isNew bool) {
	if f, ok := l.o.Book.lookUp(e.Ticket.ID); ok && (f.offset < l.opened || f.returned) {
		return false
	}
	l.add(e, nil, nil)
	return true
}

// add adds an entry to the next commit. m and lineage may be nil.
func (l *Ledger) add(e *retrylog.Entry, m *processor.Message, lineage *Lineage) {
	o := host.Outgoing{Topic: retrylog.Topic(l.o.App), Timestamp: l.o.Now().UnixMilli()}
	if e.HasRecord = m != nil; e.HasRecord {
		o.Key, o.Value, o.Headers = m.Key, m.Value, slices.Clone(m.Headers)
	}
	if e.Kind == retrylog.Held && slices.ContainsFunc(l.routes, func(r retrylog.Route) bool { return r.Topic == e.Ticket.Topic }) {
		e.Routes = l.routes
	}
	if lineage != nil {
		o.Headers = append(o.Headers, lineage.headers()...)
	}
	o.Headers = append(o.Headers, processor.Header(e.Header()))
	l.unsent = append(l.unsent, o)
}

// Unsent returns the entries since the last call. They must not take effect before the output that they describe. l may be nil.
func (l *Ledger) Unsent() (entries []host.Outgoing) {
	if l != nil {
		entries, l.unsent = l.unsent, nil
	}
	return entries
}
