package consumer

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/consumer/internal/flow"
	"github.com/weirstream/weir/delay"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/redelivery/delayformat"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
)

// retryRecord returns a copy of a failed record that is redelivered to the group after wait. Headers appended to the
// record's own give its origin and attempt count. success is the start of this member's last successful attempt.
func retryRecord(topic string, it *flow.Item, wait time.Duration, success flow.Tick) *Record {
	l := dlqheaders.DeadLetter{
		Origin: origin(it.Record), Attempts: int32(it.History.Failures), FirstFailedAt: it.History.FirstFailed.UnixMilli(),
		Replays: it.History.Replays, ReplayedFrom: it.History.ReplayedFrom,
	}
	r := it.Record
	own := slices.Clone(r.Headers)
	for i, h := range own {
		own[i].Key = delayformat.EscapeHeader(h.Key)
	}
	evidence := kgo.RecordHeader{Key: evidenceHeader, Value: fmt.Appendf(nil, evidenceFormat, it.History.First, it.History.Proven, success)}
	return delay.After(&Record{Topic: topic, Key: r.Key, Value: r.Value, Headers: append(appendDLQHeaders(own, &l), evidence)}, wait)
}

// A retry may be delivered to a member that reads only the retry topic, and so never sees a record succeed. This header
// carries what its outage guard needs: the start of the record's first attempt, whether the record is proven bad, and
// the start of the sender's last success, which is evidence against earlier retries.
const (
	evidenceHeader = "retry.evidence"
	evidenceFormat = "%d %t %d"
)

// readEvidence fills in the history of a record from the retry topic, and returns its sender's last success.
func readEvidence(headers []kgo.RecordHeader, history *flow.History) (success flow.Tick) {
	for _, h := range slices.Backward(headers) {
		if h.Key == firstDLQHeader {
			break
		}
		if h.Key != evidenceHeader {
			continue
		}
		if _, err := fmt.Sscanf(string(h.Value), evidenceFormat, &history.First, &history.Proven, &success); err == nil {
			return success
		}
	}
	history.First, history.Proven = math.MaxInt64, false // written by version 21819a6: only future successes are evidence
	return 0
}

func appendDLQHeaders(own []kgo.RecordHeader, l *dlqheaders.DeadLetter) []kgo.RecordHeader {
	headers := slices.Clip(own)
	for _, h := range l.Append(nil, dlqheaders.Weir) {
		headers = append(headers, kgo.RecordHeader(h))
	}
	return headers
}

// withLineage returns the item's record with headers that link its next dead letter to the one that it was replayed from.
func withLineage(it *flow.Item) *Record {
	if it.History.Replays == 0 {
		return it.Record
	}
	r := *it.Record
	l := dlqheaders.DeadLetter{Origin: dlqheaders.UnknownOrigin(), Replays: it.History.Replays, ReplayedFrom: it.History.ReplayedFrom}
	r.Headers = appendDLQHeaders(r.Headers, &l)
	return &r
}

const logAppendTime = "LogAppendTime"

func origin(r *Record) dlqheaders.Origin {
	o := dlqheaders.Origin{
		Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli(), TimestampType: "CreateTime",
	}
	if r.Attrs.TimestampType() == 1 {
		o.TimestampType = logAppendTime
	}
	return o
}

// firstDLQHeader is the first of the dead-letter headers that are appended to a record in the retry topic.
const firstDLQHeader = "dlq.origin.topic"

// unwrapAll unwraps the retry-topic records that are taken for the first time. Ticks from other members are capped at
// now, because their clocks may be ahead. The caller must hold s.mu.
func (s *session) unwrapAll(items []*flow.Item, now flow.Tick) {
	for _, it := range items {
		inherited := it.History
		if inherited != nil && !inherited.Inherited {
			continue
		}
		headers := it.Record.Headers
		record, history := unwrap(it.Record)
		if it.Record = record; history != nil {
			s.flow.Succeeded(min(readEvidence(headers, history), now-1))
			history.First = min(history.First, now)
		}
		switch {
		case inherited == nil:
			it.History = history
		case history != nil: // the commit includes the attempts since the redelivery
			inherited.Failures = max(inherited.Failures, history.Failures)
			inherited.Replays, inherited.ReplayedFrom = history.Replays, history.ReplayedFrom
			fallthrough
		default:
			inherited.Inherited = false
		}
	}
}

// unwrap returns the original form and the history of a record from the retry topic. A record without dead-letter
// headers, written by another producer, is returned unchanged.
func unwrap(r *Record) (*Record, *flow.History) {
	headers := kafka.Headers(r)
	l, _, ok := dlqheaders.Read(headers)
	if !ok {
		return r, nil
	}
	own := dlqheaders.Original(headers)
	for i, h := range slices.Backward(headers) { // keep the record's own dead-letter headers; drop those added for the retry
		if h.Key == firstDLQHeader {
			own = headers[:i]
			break
		}
	}
	original := *r
	original.Headers = nil
	for _, h := range own {
		original.Headers = append(original.Headers, kgo.RecordHeader{Key: delayformat.UnescapeHeader(h.Key), Value: h.Value})
	}
	if o := &l.Origin; o.Topic != "" && o.Partition >= 0 && o.Offset >= 0 {
		original.Topic, original.Partition, original.Offset = o.Topic, o.Partition, o.Offset
		if o.Timestamp >= 0 {
			original.Timestamp = time.UnixMilli(o.Timestamp)
		}
		if o.TimestampType == logAppendTime {
			original.Attrs = kgo.NewRecordAttrs(kgo.RecordAttrsOpts{TimestampType: 1})
		}
	}
	history := &flow.History{Failures: int(max(l.Attempts, 0)), Replays: l.Replays, ReplayedFrom: l.ReplayedFrom}
	if l.FirstFailedAt > 0 {
		history.FirstFailed = time.UnixMilli(l.FirstFailedAt)
	}
	return &original, history
}
