package task

import (
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"

	"github.com/weirstream/weir/streams/internal/runtime/commit"
	"github.com/weirstream/weir/streams/internal/runtime/job"
	"github.com/weirstream/weir/streams/internal/runtime/retry"
	"github.com/weirstream/weir/streams/internal/runtime/sorter"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// InputStart describes a source partition at the time when its task opens.
type InputStart struct {
	From      Offset // at which the task resumes
	Committed bool   // the group has committed From
	HasRun    bool   // the group has an offset for the partition, or the task has records in a changelog, which outlive offsets
	Replays   bool   // an earlier run without transactions may have processed records after From

	Start, End int64 // of the log
	Readable   int64 // the offset up to which it can be read now; -1 if unknown
	Stop       int64 // a bounded run ignores the records from this offset on; watermark.None in other runs
}

// OpenInput sets where the task starts in one of its partitions. It returns the offset from which to fetch, which is lower than
// in.From if a fill needs earlier records.
func (t *Task) OpenInput(in InputStart) (fetchFrom int64) {
	q := t.queue(in.From.TopicPartition)
	q.stop = in.Stop
	t.Resume(in.From, in.Committed)
	t.setReplayEnd(q, &in)
	m := commit.Decode(in.From.Metadata)
	t.openSorter(q, &in, &m)
	if t.o.App != nil && t.o.Transactional {
		t.place.Resume(t.o.App, t.o.Partitions[q.tp.Topic], m.Writer, in.HasRun)
	}
	q.lost.from, q.lost.to = -1, min(m.Marks[gapMark(q.tp.Topic)], in.End)
	q.lost.atStart = in.Start > 0 || in.From.Offset > 0 && !commit.HasMetadata(in.From.Metadata)
	if t.o.App != nil && (m.Writer == nil || m.Writer.Sources != t.o.App.Sources) { // the readers of its output must find the application when they get its first record
		t.commit.BeforeRecord, t.commit.Requested, t.commit.Dirty, t.commit.AllPartitions = true, true, true, true
	}
	if from, ok := job.RereadFrom(t.o.Plan, t.sub, q.tp.Topic); ok && in.Committed {
		if q.resumeAt, q.trimmed = q.next, in.Start > 0; q.trimmed {
			t.log.Warn("a new operator gets only the rows that are still in its source topic", slog.String("topic", q.tp.Topic), slog.Int64("start", in.Start))
		}
		q.next = min(q.next, max(in.Start, from))
	}
	t.SetEnd(q.tp, -1, in.Readable)
	return q.next
}

// Enqueue appends a message to its partition's queue. The task retains m's slices until the message is processed. A
// message below the partition's position is a duplicate and is dropped.
func (t *Task) Enqueue(m *processor.Message) error {
	q := t.source(TopicPartition{Topic: m.Topic, Partition: m.Partition})
	if q == nil {
		return fmt.Errorf("task %s does not read %s-%d", t.id, m.Topic, m.Partition)
	}
	if m.Topic == t.retryTopic && m.Offset >= q.next {
		if before := retry.Unwrap(m); before != nil {
			t.inherit(m, before)
		}
	}
	stamp := sorter.TakeStamp(m)
	switch {
	case q.overflow != nil:
		if q.receive(m) {
			return t.addOverflow(q, m)
		}
	case q.sorter == nil && m.Offset >= q.cursor.Limit() && len(q.staged) == 0, m.Offset < max(q.next, q.resumeAt):
		q.push(m, stamp.OrderTime)
	case q.internal:
		return t.admit(q, m, stamp)
	case q.receive(m):
		q.staged = append(q.staged, *m)
	}
	return nil
}

// SetEnd records a partition's end offset and fetch position. next is the offset after everything fetched, including
// markers and gaps, or -1 if unknown. An end offset below the received messages means that the log was truncated, and
// those offsets will be delivered again with different messages.
func (t *Task) SetEnd(tp TopicPartition, next, end int64) {
	q := t.queue(tp)
	if q == nil {
		return
	}
	if q.stop >= 0 {
		next, end = min(next, max(q.stop, q.next)), min(end, max(q.stop, q.next))
	}
	if q.end != end || next > q.next { // the partition may have reached a frontier, or its end
		t.Wake()
	}
	q.end = end
	if next > q.next || next >= 0 && end < q.next {
		q.truncated = q.truncated || next < q.next && (q.held() > 0 || len(q.popped) > 0 || len(q.staged) > 0 || q.cursor.Next > 0 || q.overflow != nil)
		q.next = next
	}
	t.noteExisting(q)
}

// Resume is the part of [Task.OpenInput] that a driver without a broker needs. It sets a partition's starting offset and the metadata
// committed with it. A starting offset that is not committed counts as progress to commit.
func (t *Task) Resume(from Offset, committed bool) {
	q := t.source(from.TopicPartition)
	if q == nil || from.Offset < 0 {
		return
	}
	q.next = from.Offset
	if committed {
		q.committed = from.Offset
	}
	last := commit.Decode(from.Metadata)
	m := last.AtOffset()
	q.time, t.time = m.Time, max(t.time, m.Time)
	if q.reports = (reports{start: from.Offset, metadata: m, writer: m.Writer}); q.input != nil {
		q.input.Resume(m.Time, m.Progress)
		q.resumeOrder(m.Progress)
		if committed {
			q.reports.published = last.Progress
		}
		if m.Progress == nil {
			q.reports.metadata.Progress = new(q.input.Progress(nil))
		}
	}
	commit.MergeMarks(t.commit.Marks, m.Marks)
}

func (t *Task) queue(tp TopicPartition) *queue {
	for _, q := range t.queues {
		if q.tp == tp {
			return q
		}
	}
	return nil
}

// source is like queue, but if Options.Sources is nil it also creates a queue for a topic that matches a source pattern.
func (t *Task) source(tp TopicPartition) *queue {
	q := t.queue(tp)
	if q != nil || t.o.Sources != nil || tp.Partition != t.id.Partition {
		return q
	}
	if _, reads := t.sub.Source(tp.Topic); reads {
		q = t.addQueue(tp.Topic)
		slices.SortFunc(t.queues, func(a, b *queue) int { return strings.Compare(a.tp.Topic, b.tp.Topic) })
	}
	return q
}

// addQueue adds the queue of a topic.
func (t *Task) addQueue(topic string) *queue {
	q := newQueue(TopicPartition{Topic: topic, Partition: t.id.Partition})
	if q.input = t.o.Timeline.AddInput(q.tp); q.input != nil {
		q.reports.metadata = commit.Metadata{Time: watermark.None, Progress: new(q.input.Progress(nil))}
	}
	source, internal := t.sub.Input(t.o.ApplicationID, topic)
	q.internal, q.clock.trusted = internal, source != nil && source.WallClock
	t.joinGroup(q)
	t.queues = append(t.queues, q)
	return q
}

// InputState is how far a task has fetched a partition.
type InputState struct {
	Next, End   int64 // the offset after the fetched records, and the end offset; -1 if unknown
	Buffered    int   // queued messages
	AwaitsFetch bool  // the queue is empty although the broker has, or may have, more records
	Stopped     bool  // the task has all records that a bounded run reads
}

// Input returns the state of one of the task's partitions.
func (t *Task) Input(tp TopicPartition) InputState {
	q := t.queue(tp)
	if q == nil {
		return InputState{Next: -1, End: -1}
	}
	buffered := q.len + len(q.staged)
	switch {
	case q.readsAhead():
		buffered = 0
	case q.overflow != nil:
		buffered += q.overflow.Len()
	case q.held() > 0 && q.sorter.Large() && (!q.awaited || !q.group.waits): // the record that is next may be anywhere in the partition
		buffered = math.MaxInt
	}
	return InputState{Next: q.next, End: q.end, Buffered: buffered, AwaitsFetch: q.awaitsFetch(), Stopped: q.stopped()}
}

// Backlog returns the number of offsets that the task has yet to process, as far as it knows. It returns 0 if the task is
// not working on them: if it waits for a retry, or has done nothing since the last commit.
func (t *Task) Backlog() (offsets int64) {
	if t.paused() || !t.commit.Dirty {
		return 0
	}
	for _, q := range t.queues {
		if p := q.position(); p >= 0 {
			offsets += max(0, q.end-p)
		}
	}
	return offsets
}
