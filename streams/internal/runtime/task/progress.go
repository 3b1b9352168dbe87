package task

import (
	"maps"
	"slices"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
	"github.com/weirstream/weir/streams/internal/watermark"
)

// reports is what a queue has told the group about its progress. See [watermark.Progress].
type reports struct {
	start     int64               // the offset at which the task started
	metadata  commit.Metadata     // of the last commit, with the progress of that time
	published *watermark.Progress // the last that the group has got, in any way; nil for none
	writer    *commit.Writer      // the last that the group has got; nil for none
	announced int64               // the position in the last interim commit
	sending   commit.Metadata     // in the commit that is under way
	holds     []watermark.Held    // memory for the next progress
}

// progress returns the progress of a queue, which is valid until the next call. The queue must have an input.
func (t *Task) progress(q *queue) watermark.Progress {
	p := q.input.Progress(q.reports.holds)
	q.reports.holds = p.Holds
	order := t.orderProgress(q, p.Order)
	if t.stopsTime() { // records are about to be sent that no operator holds time back for
		p = *q.reports.metadata.Progress
		p.Ended, p.Ahead, p.Stop, p.Run = false, 0, watermark.None, 0
		p.HoldAll(q.reports.holds)
	}
	p.Order = order
	if t.stopsTime() || t.hasDueResults() {
		p.Waiting = watermark.None
	} else {
		p.Ended = t.o.Timeline.Ended()
	}
	if q.stop >= 0 {
		p.Stop, p.Run = q.stop, t.o.Run
	}
	return p
}

// metadata returns the metadata for a commit of a queue's position.
func (t *Task) metadata(q *queue) commit.Metadata {
	m := commit.Metadata{Time: q.time, Marks: maps.Clone(t.commit.Marks), Held: t.o.Timeline.Oldest(), Writer: t.writer(q, 0)}
	if q.position() < q.cursor.Limit() {
		m.Cursor, m.Sample = q.cursor, q.nextSample()
		m.Cursor.TimedFrom = q.timedFrom
	}
	if q.input != nil {
		p := t.progress(q)
		m = m.With(&p)
	}
	return m
}

// writer returns what a commit tells the readers of the application's output, or nil. ahead is how far the position is after its offset.
func (t *Task) writer(q *queue, ahead int64) *commit.Writer {
	if t.o.App == nil {
		return nil
	}
	w := &commit.Writer{App: t.o.App, Held: t.pendingOutput(), Stopped: q.hasEnded(), Place: t.place.Place}
	if t.sendsAtOnce {
		w.Ahead = ahead
	}
	return w
}

// pendingOutput returns [commit.Writer.Held].
func (t *Task) pendingOutput() int64 {
	switch {
	case t.jobs.StopsTime():
		return watermark.None
	case t.o.Timeline != nil:
		return t.o.Timeline.Pending(t.hasDueResults())
	default:
		return watermark.Max
	}
}

// misleadsReaders reports whether a queue's last commit holds back the readers of the application's output for longer than needed, or tells
// them of a bounded run that is over. A partition may get no more records, so that takes a commit of its own.
func (t *Task) misleadsReaders(q *queue) bool {
	w := q.reports.writer
	return w != nil && t.o.App != nil && (w.Held != watermark.Max && w.Held < t.pendingOutput() || w.Stopped != q.hasEnded())
}

// hasEnded reports whether a bounded run has processed the partition up to its stop offset.
func (q *queue) hasEnded() bool { return q.stop >= 0 && q.position() >= q.stop }

// sendsAtOnce reports whether no operator of a sub-topology keeps its output until the next commit.
func sendsAtOnce(sub *graph.Subtopology) bool {
	return !slices.ContainsFunc(sub.Stores, func(s graph.Store) bool { return s.Cached }) &&
		!slices.ContainsFunc(sub.Nodes, func(n graph.Node) bool { return n.Combines })
}

// compareProgress notes whether a commit, or an interim one, would tell the group anything new.
func (t *Task) compareProgress() {
	t.ticker.news, t.ticker.interimNews = false, false
	for _, q := range t.queues {
		if q.input == nil || q.position() < 0 {
			continue
		}
		p, published := t.progress(q), q.reports.published
		t.ticker.news = t.ticker.news || p.IsNews(published) || p.IsNews(q.reports.metadata.Progress)
		p = q.interim(p)
		t.ticker.interimNews = t.ticker.interimNews || p.IsNews(published)
	}
}

// lastOffset returns the offset of the last commit, or that at which the task started.
func (q *queue) lastOffset() int64 {
	if q.committed < 0 {
		return q.reports.start
	}
	return q.committed
}

// interim returns a queue's current progress p as seen from its last offset.
func (q *queue) interim(p watermark.Progress) watermark.Progress {
	old := q.reports.metadata.Progress
	p.Ahead, p.Committed, p.Waiting, p.Ended = q.position()-q.lastOffset(), old.Committed, old.Waiting, old.Ended
	p.Order.Sorted = p.Order.Known && q.lastOffset() >= q.sortFrom
	return p
}

// HasProgress reports whether a commit would tell the group anything new about event time.
func (t *Task) HasProgress() bool { return t.ticker.news }

// HasInterimProgress reports whether [Task.InterimOffsets] would tell the group anything new.
func (t *Task) HasInterimProgress() bool { return t.ticker.interimNews }

// HasInterimOutput reports whether [Task.InterimOffsets] would tell the readers of the application's output anything new.
func (t *Task) HasInterimOutput() bool {
	return t.o.App != nil && t.sendsAtOnce &&
		slices.ContainsFunc(t.queues, func(q *queue) bool { return q.position() > max(q.lastOffset(), q.reports.announced) })
}

// InterimOffsets returns the offsets of the last commit again, with the progress since then. Without transactions, commits are
// too far apart for the tasks that wait for this one. Commit them once all output is acknowledged, and then call
// [Task.InterimCommitted].
func (t *Task) InterimOffsets() (offsets []Offset) {
	for _, q := range t.queues {
		if q.position() < 0 {
			continue
		}
		m := q.reports.metadata
		if q.input != nil {
			m = m.Interim(new(q.interim(t.progress(q))))
		}
		m.Writer = t.writer(q, q.position()-q.lastOffset())
		q.reports.sending = m
		offsets = append(offsets, Offset{TopicPartition: q.tp, Offset: q.lastOffset(), Metadata: m.Encode()})
	}
	return offsets
}

// InterimCommitted records that the offsets from [Task.InterimOffsets] were committed.
func (t *Task) InterimCommitted() {
	t.ticker.interimNews = false
	for _, q := range t.queues {
		q.reports.published, q.reports.writer, q.reports.announced = q.reports.sending.Progress, q.reports.sending.Writer, q.position()
	}
}
