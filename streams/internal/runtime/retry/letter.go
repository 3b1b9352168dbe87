package retry

import (
	"cmp"
	"slices"

	"github.com/weirstream/weir/internal/redelivery/delayformat"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/redelivery/retrylog"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/processor"
)

// Letter is a dead letter before it is encoded.
type Letter struct {
	Meta       dlqheaders.DeadLetter
	Key, Value []byte
	Headers    []processor.Header // the record's own
}

// The lengths to which a part is truncated: on the first attempt, and as a last resort.
const (
	longPart  = 16 << 10
	shortPart = 128
)

// Shrink drops or truncates the least valuable part of an oversized dead letter, and reports whether anything was left to
// shrink. The topic's limit is unknown and applies after compression, so only an attempt shows what fits.
func (d *Letter) Shrink() bool {
	e := &d.Meta.Error
	switch {
	case e.Stack != "":
		e.Stack = ""
	case len(d.Value) > longPart:
		d.Value = d.Value[:longPart]
		d.Truncated(dlqheaders.Value)
	case len(d.Value) > shortPart:
		d.Value = d.Value[:shortPart]
		d.Truncated(dlqheaders.Value)
	case len(d.Headers) > 0:
		d.Headers = nil
		d.Truncated(dlqheaders.Headers)
	case len(d.Key) > shortPart:
		d.Key = d.Key[:shortPart]
		d.Truncated(dlqheaders.Key)
	case len(e.Message) > shortPart:
		e.Message = e.Message[:shortPart]
	default:
		return false
	}
	return true
}

// Truncated says that the dead letter lacks a part.
func (d *Letter) Truncated(part dlqheaders.Parts) {
	d.Meta.Truncated = d.Meta.Truncated.With(part)
}

// Inherit sets the replays that the record has had, from its headers or from before, unless that is nil.
func (d *Letter) Inherit(before *Lineage) {
	if d.Meta.Lineage(toLetter(d.Headers)); before != nil {
		d.Meta.Replays, d.Meta.ReplayedFrom = before.Replays, before.ReplayedFrom
	}
}

// Encode returns the record for a topic. Its timestamp is the failure time, so that retention does not delete it early.
func (d *Letter) Encode(topic string) *host.Outgoing {
	return &host.Outgoing{
		Topic: topic, Partition: host.AnyPartition, Timestamp: d.Meta.LastFailedAt,
		Key: d.Key, Value: d.Value, Headers: fromLetter(d.Meta.Append(toLetter(d.Headers), dlqheaders.Streams)),
	}
}

func toLetter(headers []processor.Header) (converted []dlqheaders.Header) {
	for _, h := range headers {
		converted = append(converted, dlqheaders.Header(h))
	}
	return converted
}

func fromLetter(headers []dlqheaders.Header) (converted []processor.Header) {
	for _, h := range headers {
		converted = append(converted, processor.Header(h))
	}
	return converted
}

func (l *Lineage) headers() []processor.Header {
	d := dlqheaders.DeadLetter{Origin: l.Origin, Attempts: l.Attempts, FirstFailedAt: l.FirstFailedAt, Replays: l.Replays, ReplayedFrom: l.ReplayedFrom}
	return fromLetter(d.Append(nil, dlqheaders.Weir))
}

// splitLineage returns the headers that a record had before it failed, and what the others say. That is nil if there are none.
func splitLineage(headers []dlqheaders.Header) ([]processor.Header, *Lineage) {
	d, _, ok := dlqheaders.Read(headers)
	if !ok {
		return fromLetter(headers), nil
	}
	return fromLetter(dlqheaders.Original(headers)), &Lineage{d.Origin, d.Attempts, d.FirstFailedAt, d.Replays, d.ReplayedFrom}
}

// ReadsRetryTopic reports whether the source of a topic also reads the retry topic of the app's group, which gets the dead letters that have
// no ticket.
func ReadsRetryTopic(app string, sub *graph.Subtopology, topic string) bool {
	node, ok := sub.Source(topic)
	return ok && slices.Contains(node.Topics, dlqheaders.RetryTopic(app))
}

// Unwrap restores a message from the retry topic of the app's group to its original form. It returns nil if another producer than the
// dead-letter service or the delay service has written it.
func Unwrap(m *processor.Message) *Lineage {
	headers := toLetter(m.Headers)
	for n := len(headers); n > 0 && delayformat.EscapeHeader(headers[n-1].Key) != headers[n-1].Key; n-- { // added by the delay service
		headers = headers[:n-1]
	}
	own, l := splitLineage(headers)
	if l == nil {
		return nil
	}
	for i := range own {
		own[i].Key = delayformat.UnescapeHeader(own[i].Key)
	}
	if m.Headers = own; l.Origin.Topic == "" {
		l.Origin = dlqheaders.Origin{Topic: m.Topic, Partition: m.Partition, Offset: m.Offset, Timestamp: m.Timestamp}
	}
	if l.Origin.Timestamp >= 0 {
		m.Timestamp = l.Origin.Timestamp
	}
	return l
}

// Copies returns a function that takes the records of the retry topic of the app's group. Each stands for the record that it was made from,
// and for the earlier copies of that, so a run that reads those leaves them out.
func (b *Book) Copies() func(*processor.Message) {
	last := map[dlqheaders.Origin]retrylog.ID{}
	return func(m *processor.Message) {
		l := Unwrap(m)
		if l == nil || l.Origin.Topic == m.Topic {
			return
		}
		o := l.Origin
		id := cmp.Or(last[o], recordID(topicID(o.Topic, ""), o.Partition, o.Offset, o.Timestamp))
		last[o] = recordID(topicID(m.Topic, ""), m.Partition, m.Offset, m.Timestamp)
		b.mu.Lock()
		defer b.mu.Unlock()
		b.records[id] = &failed{ticket: retrylog.Ticket{ID: id}, closed: true}
	}
}
