package retry

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstream/weir/internal/redelivery/retrylog"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/route"
	"github.com/weirstream/weir/streams/internal/runtime/sorter"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// errClosed is the error in the dead letter of a record that has returned too late.
var errClosed = errors.New("the record has returned after its window had closed, and does not count in it; " +
	"a longer grace period leaves more time for retries. After a replay, resolve this dead letter, reopen the first (weir dlq resolve --reopen) and reset the app")

// errOvertaken is the error in the dead letter of a record that a table has dropped; see [route.Late.ForTable].
var errOvertaken = errors.New("the record has returned to a table that may have had a later change of its row, so it does not count; " +
	"a ToTable with Store and Versioned can tell. After a replay, resolve this dead letter, reopen the first (weir dlq resolve --reopen) and reset the app")

// LateError returns the error for the dead letter of a return that an operator has dropped.
func LateError(late route.Late) *processor.Error {
	e := &processor.Error{Operator: late.Operator, Stage: processor.Process, Err: errClosed}
	if late.ForTable {
		e.Err = errOvertaken
	}
	return e
}

// The other reasons why a return becomes a dead letter again.
var (
	errBranches = errors.New("the branches that had processed the record have changed since, so it could count twice; " +
		"run weir streams reset, or replay it to the earlier version")
	errResized = errors.New("the partitions have changed since the record failed, and its key does not say which task has its state; " +
		"send it to the app's input (--to-topic)")
	errReset = errors.New("the app was reset since the record failed, and has not come across it again, so it could count twice; " +
		"if the results lack it, use --to-origin")
	errProcessed = errors.New("the app has already processed the record, so this edit would count twice; resolve the dead letter")
)

// Return is a record that a task has to process in place of one that has failed.
type Return struct {
	failed

	Message processor.Message // with its timestamp before the extraction
	// Problem is why the record cannot be processed, or nil.
	Problem error
	isDone  bool
}

// Identity returns that of the return.
func (r *Return) Identity() Identity {
	return Identity{ID: r.ticket.ID.With(ofReturn), Returned: true, Repeated: r.isRepeated()}
}

// Lineage returns nil if nothing is known of the earlier attempts.
func (r *Return) Lineage() *Lineage { return r.lineage }

// IsVoid reports whether no operator gets the return, since a recomputation has processed the record itself.
func (r *Return) IsVoid() bool { return r.cleared && !r.edited }

// agenda has the returns of a task.
type agenda struct {
	lines   map[string][]*Return    // by topic, each in order
	known   map[retrylog.ID]*Return // also those that are done, since the book learns that later
	version uint64                  // of the book

	hasFailures bool // the book may have some; until then records need no ID
}

// Refresh takes over the task's returns from the book, and reports whether that has had news.
func (l *Ledger) Refresh() bool {
	version := l.o.Book.version.Load()
	if version == l.version {
		return false
	}
	l.version, l.hasFailures = version, !l.o.Book.isEmpty()
	for _, f := range l.o.Book.ready() {
		l.schedule(f, false)
	}
	return true
}

// schedule adds a return if it is this task's. held is set if the task has just held its record.
func (l *Ledger) schedule(f *failed, held bool) {
	id := f.ticket.ID
	if r := l.known[id]; r != nil && !held {
		r.release = cmp.Or(f.release, r.release)
		return
	} else if r != nil {
		l.remove(r)
	}
	content := cmp.Or(f.original, f.sent, new(record))
	if f.edited {
		content = f.sent
	}
	t := &f.ticket
	task, problem := l.taskOf(t, content.key)
	if task != l.o.Task {
		return
	}
	r := &Return{failed: *f, Problem: cmp.Or(problem, l.check(f)), Message: processor.Message{
		Topic: t.Topic, Partition: task.Partition, Offset: t.Offset, Timestamp: t.Timestamp,
		Key: content.key, Value: content.value, Headers: slices.Clone(content.headers),
	}}
	line := l.lines[t.Topic]
	at, _ := slices.BinarySearchFunc(line, r, func(a, b *Return) int { return compareReturns(&a.failed, &b.failed) })
	l.lines[t.Topic], l.known[id] = slices.Insert(line, at, r), r
}

// Stays returns why the records of a topic cannot return, or "".
func Stays(app string, sub *graph.Subtopology, topic string) string {
	if sub.HasChanges(app, topic) && !ReadsRetryTopic(app, sub, topic) {
		return "it is a change of a table, and could overwrite a newer one"
	}
	return ""
}

// taskOf returns the task that a record returns to. If there is a problem, that task has to report it.
func (l *Ledger) taskOf(t *retrylog.Ticket, key []byte) (_ processor.TaskID, problem error) {
	subs := l.o.Graph.Subtopologies
	at := slices.IndexFunc(subs, func(s graph.Subtopology) bool {
		source, _ := s.Input(l.o.App, t.Topic)
		return source != nil && s.Global == nil
	})
	if at < 0 || Stays(l.o.App, &subs[at], t.Topic) != "" {
		first := slices.IndexFunc(subs, func(s graph.Subtopology) bool { return s.Global == nil })
		return processor.TaskID{Subtopology: first}, fmt.Errorf("the app no longer reads %s as a stream; send the record to its input (--to-topic)", t.Topic)
	}
	id, count := processor.TaskID{Subtopology: at, Partition: max(0, t.Partition)}, l.o.Partitions[t.Topic]
	switch isInternal := l.o.TopicID(t.Topic) != ""; {
	case count == 0:
	case len(subs[at].Stores) == 0 && (isInternal || id.Partition < count): // instances learn of added partitions at different times
		id.Partition %= count
	case t.ByKey && key != nil:
		id.Partition = partitionOf(key, count)
	case count != t.Partitions && key != nil:
		return processor.TaskID{Subtopology: at}, errResized
	default:
		id.Partition %= count
	}
	return id, nil
}

// check returns why the task cannot process a return.
func (l *Ledger) check(f *failed) error {
	switch t := &f.ticket; {
	case t.Late:
		return errClosed
	case f.cleared:
		return errProcessed
	case t.TopicID != l.o.TopicID(t.Topic) && t.Partitions == l.o.Partitions[t.Topic] && !f.isRepeated() && !l.isUnread(f): // a resize replaces the topic too
		return errReset
	case !l.Trail.Knows(t.Done):
		return errBranches
	default:
		return nil
	}
}

// isUnread reports whether no recomputation can have counted a record: the last has begun after it, and any other would have known its ID.
func (l *Ledger) isUnread(f *failed) bool {
	r := f.route()
	return r != nil && f.ticket.Timestamp < l.o.Book.from && f.isFoundIn(r, l.routes)
}

// Next returns the first return that is released, or whose place has come, or nil.
func (l *Ledger) Next(hasCome func(*Return) bool) (next *Return) {
	if len(l.lines) == 0 {
		return nil
	}
	for _, line := range l.lines {
		if r := line[0]; (next == nil || compareReturns(&r.failed, &next.failed) < 0) && (r.release != nil || hasCome(r)) {
			next = r
		}
	}
	return next
}

// Position returns the place of a return's results in repartition topics, unless the task's own is later. The tasks downstream have come
// that far, so a later run gives them the results at the same place.
func (l *Ledger) Position(r *Return) (time int64, origin []byte) {
	if r.isRepeated() {
		return r.place.SentAt, sorter.ReturnOrigin(r.place.Batch, r.number)
	}
	return r.release.Times[l.o.Task.Subtopology], sorter.ReturnOrigin(r.release.batch, r.number)
}

// Taken says that a return has been processed at the place that the task has reached.
func (l *Ledger) Taken(r *Return, reached *Progress) {
	p := r.place
	if p == nil {
		p = reached.place(r.ticket.Topic)
		p.SentAt, p.Batch = r.release.Times[l.o.Task.Subtopology], r.release.batch
		if at, ok := r.release.Sources[r.ticket.Topic]; ok && p.OwnTime != watermark.None { // another version may pass records on that this one has not
			p.OwnTime = max(p.OwnTime, at)
		}
	}
	l.add(&retrylog.Entry{Kind: retrylog.Taken, Ticket: retrylog.Ticket{ID: r.ticket.ID}, Place: p}, nil, nil)
	l.remove(r)
	l.known[r.ticket.ID] = &Return{isDone: true}
}

func (l *Ledger) remove(r *Return) {
	if r.isDone {
		return
	}
	topic := r.ticket.Topic
	if line := l.lines[topic]; len(line) == 1 {
		delete(l.lines, topic)
	} else if line[0] == r {
		line[0], l.lines[topic] = nil, line[1:]
	} else {
		l.lines[topic] = slices.DeleteFunc(line, func(other *Return) bool { return other == r })
	}
}

// IsBusy reports whether any task has returns to process, as far as this one knows. l may be nil.
func (l *Ledger) IsBusy() bool {
	if l == nil {
		return false
	}
	busy, _ := l.o.Book.IsBusy()
	return busy || len(l.lines) > 0
}
