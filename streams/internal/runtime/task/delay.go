package task

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/weirstream/weir/internal/delayformat"
	"github.com/weirstream/weir/internal/dlqheaders"
	"github.com/weirstream/weir/streams/processor"
)

// A record that fails can come again later without its task waiting for it: a copy goes through the delay topics to the
// retry topic of the application, into the partition of the same number, so that it meets the state of its key. There it
// enters the topology where it did before, through the source that reads both topics. That is why the user declares the
// retry topic: only the source knows how to read the record. A table has no such source, and must not: an old row
// would replace a newer one.

// returns reports whether records of a topic can come again.
func (t *Task) returns(topic string) bool {
	node, ok := t.sub.Source(topic)
	return ok && slices.Contains(node.Topics, dlqheaders.RetryTopic(t.o.ApplicationID))
}

// postpone sends a message that failed to the delay topics, as a part of the unit.
func (t *Task) postpone(m *processor.Message, tr *trial) error {
	l := dlqheaders.DeadLetter{Origin: t.origin(m), Attempts: int32(tr.failures), FirstFailedAt: tr.first.UnixMilli()}
	if tr.before != nil {
		l.Replays, l.ReplayedFrom = tr.before.Replays, tr.before.ReplayedFrom
	}
	headers := slices.Clone(m.Headers)
	for i, h := range headers {
		headers[i].Key = delayformat.EscapeHeader(h.Key)
	}
	for _, h := range l.Append(nil, dlqheaders.Weir) {
		headers = append(headers, processor.Header(h))
	}
	text := func(name, value string) { headers = append(headers, processor.Header{Key: name, Value: []byte(value)}) }
	text(delayformat.HeaderTopic, dlqheaders.RetryTopic(t.o.ApplicationID))
	text(delayformat.HeaderPartition, strconv.Itoa(int(m.Partition)))
	text(delayformat.HeaderUntil, strconv.FormatInt(t.Now().Add(t.o.Delay).UnixMilli(), 10))
	out := processor.Outgoing{
		Topic: delayformat.TierFor(t.o.Delay), Partition: processor.AnyPartition, Key: m.Key, Value: m.Value, Timestamp: t.Now().UnixMilli(), Headers: headers,
	}
	t.touched = true
	if err := t.o.Collector.Send(&out); err != nil {
		return t.fail(fmt.Errorf("delay over %s: %w", out.Topic, err))
	}
	return nil
}

// origin is where a message was read when it first came.
func (t *Task) origin(m *processor.Message) dlqheaders.Origin {
	if tr := t.o.Trials[placeOf(m)]; tr != nil && tr.before != nil {
		return tr.before.Origin
	}
	return dlqheaders.Origin{Topic: m.Topic, Partition: m.Partition, Offset: m.Offset, Timestamp: t.came(m)}
}

// back makes a message of the retry topic what it was when it first came. Its tries go on.
func (t *Task) back(m *processor.Message) {
	headers := make([]dlqheaders.Header, 0, len(m.Headers))
	for _, h := range m.Headers {
		headers = append(headers, dlqheaders.Header(h))
	}
	for n := len(headers); n > 0 && delayformat.EscapeHeader(headers[n-1].Key) != headers[n-1].Key; n-- { // of the way here
		headers = headers[:n-1]
	}
	l, _, ok := dlqheaders.Read(headers)
	if !ok {
		return // somebody else wrote it
	}
	m.Headers = nil
	for _, h := range dlqheaders.Original(headers) {
		m.Headers = append(m.Headers, processor.Header{Key: delayformat.UnescapeHeader(h.Key), Value: h.Value})
	}
	if l.Origin.Topic == "" {
		l.Origin = dlqheaders.Origin{Topic: m.Topic, Partition: m.Partition, Offset: m.Offset, Timestamp: m.Timestamp}
	}
	if l.Origin.Timestamp >= 0 {
		m.Timestamp = l.Origin.Timestamp
	}
	if t.o.Trials[placeOf(m)] == nil {
		tr := &trial{failures: int(max(l.Attempts, 0)), first: t.Now(), before: &l}
		if l.FirstFailedAt > 0 {
			tr.first = time.UnixMilli(l.FirstFailedAt)
		}
		t.o.Trials[placeOf(m)] = tr
	}
}

// delayable returns why a record cannot be delayed, or nil.
func (t *Task) delayable(e *ErrorEvent) error {
	switch {
	case e.Message == nil:
		return errors.New("only a record that was read can come again: " +
			"let OnError give another answer than Delay if Message is nil or Result is true")
	case !t.returns(e.Topic):
		return fmt.Errorf("records of %s cannot come again: their source has to read %s too", e.Topic, t.retry)
	default:
		return nil
	}
}
