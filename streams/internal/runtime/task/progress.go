package task

import (
	"maps"

	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
	"github.com/weirstream/weir/streams/internal/watermark"
)

// reports is what a queue has told the group about its progress. See [watermark.Progress].
type reports struct {
	start     int64               // the offset at which the task started
	metadata  commit.Metadata     // of the last commit, with the progress of that time
	published *watermark.Progress // the last that the group has got, in any way; nil for none
	sending   commit.Metadata     // in the commit that is under way
	holds     []watermark.Held    // memory for the next progress
}

// progress returns the progress of a queue, which is valid until the next call. The queue must have an input.
func (t *Task) progress(q *queue) watermark.Progress {
	p := q.input.Progress(q.reports.holds)
	q.reports.holds = p.Holds
	if t.jobs.StopsTime() { // rows are about to be sent that no operator holds time back for
		p = *q.reports.metadata.Progress
		p.Ended, p.Ahead, p.Stop, p.Run = false, 0, watermark.None, 0
	}
	if t.jobs.StopsTime() || t.hasDueResults() {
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
	m := commit.Metadata{Time: q.time, Marks: t.commit.Marks}
	if _, ok := t.commit.Marks[fill.Prefix]; ok && t.o.Plan != nil {
		m.Marks = maps.Clone(t.commit.Marks)
		m.Marks[fill.Prefix] = fill.Stamp(q.tp.Topic, q.position())
	}
	if q.input != nil {
		p := t.progress(q)
		m = m.With(&p)
	}
	return m
}

// compareProgress notes whether a commit, or an interim one, would tell the group anything new.
func (t *Task) compareProgress() {
	t.ticker.news, t.ticker.interimNews = false, false
	for _, q := range t.queues {
		if q.input == nil || q.position() < 0 {
			continue
		}
		p, published := t.progress(q), q.reports.published
		t.ticker.news = t.ticker.news || !p.Equal(published) || !p.Equal(q.reports.metadata.Progress)
		_, p = q.interim(p)
		t.ticker.interimNews = t.ticker.interimNews || !p.Equal(published)
	}
}

// interim returns a queue's last committed offset, and its current progress p as seen from there.
func (q *queue) interim(p watermark.Progress) (offset int64, _ watermark.Progress) {
	if offset = q.committed; offset < 0 {
		offset = q.reports.start
	}
	old := q.reports.metadata.Progress
	p.Ahead, p.Committed, p.Waiting, p.Ended = q.position()-offset, old.Committed, old.Waiting, old.Ended
	return offset, p
}

// HasProgress reports whether a commit would tell the group anything new about event time.
func (t *Task) HasProgress() bool { return t.ticker.news }

// HasInterimProgress reports whether [Task.InterimOffsets] would tell the group anything new.
func (t *Task) HasInterimProgress() bool { return t.ticker.interimNews }

// InterimOffsets returns the offsets of the last commit again, with the progress since then. Without transactions, commits are
// too far apart for the tasks that wait for this one. Commit them once all output is acknowledged, and then call
// [Task.InterimCommitted].
func (t *Task) InterimOffsets() (offsets []Offset) {
	for _, q := range t.queues {
		if q.input != nil && q.position() >= 0 {
			offset, p := q.interim(t.progress(q))
			q.reports.sending = q.reports.metadata.With(&p)
			offsets = append(offsets, Offset{TopicPartition: q.tp, Offset: offset, Metadata: q.reports.sending.Encode()})
		}
	}
	return offsets
}

// InterimCommitted records that the offsets from [Task.InterimOffsets] were committed.
func (t *Task) InterimCommitted() {
	t.ticker.interimNews = false
	for _, q := range t.queues {
		q.reports.published = q.reports.sending.Progress
	}
}
