package consumer

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/consumer/internal/flow"
	"github.com/weirstream/weir/delay"
	"github.com/weirstream/weir/internal/delayformat"
	"github.com/weirstream/weir/internal/dlqheaders"
	"github.com/weirstream/weir/internal/kafka"
)

// retryOf returns the copy of a record that failed which comes back to the group after a wait. Behind the record's own
// headers it says where the record was read first, and how often it was tried. success is the member's last one.
func retryOf(topic string, it *flow.Item, wait time.Duration, success flow.Tick) *Record {
	l := dlqheaders.DeadLetter{
		Origin: origin(it.Record), Attempts: int32(it.Past.Failures), FirstFailedAt: it.Past.FirstFailed.UnixMilli(),
		Replays: it.Past.Replays, ReplayedFrom: it.Past.ReplayedFrom,
	}
	r := it.Record
	own := slices.Clone(r.Headers)
	for i, h := range own {
		own[i].Key = delayformat.EscapeHeader(h.Key)
	}
	evidence := kgo.RecordHeader{Key: evidenceHeader, Value: fmt.Appendf(nil, evidenceFormat, it.Past.First, it.Past.Proven, success)}
	return delay.After(&Record{Topic: topic, Key: r.Key, Value: r.Value, Headers: append(withLetter(own, &l), evidence)}, wait)
}

// A retry may come back to a member that reads only the retry topic, and so never sees a record succeed. This header gives it
// what the guard against outages needs: when the record's first attempt began, whether there is evidence against it, and
// when the sender's last success began, which is the evidence against earlier retries.
const (
	evidenceHeader = "retry.evidence"
	evidenceFormat = "%d %t %d"
)

// readEvidence completes the past of a record from the retry topic, and returns its sender's last success.
func readEvidence(headers []kgo.RecordHeader, past *flow.Past) (success flow.Tick) {
	for _, h := range slices.Backward(headers) {
		if h.Key == firstOfLetter {
			break
		}
		if h.Key != evidenceHeader {
			continue
		}
		if _, err := fmt.Sscanf(string(h.Value), evidenceFormat, &past.First, &past.Proven, &success); err == nil {
			return success
		}
	}
	past.First, past.Proven = math.MaxInt64, false // version 21819a6 wrote it: only successes from now on are evidence
	return 0
}

func withLetter(own []kgo.RecordHeader, l *dlqheaders.DeadLetter) []kgo.RecordHeader {
	headers := slices.Clip(own)
	for _, h := range l.Append(nil, dlqheaders.Weir) {
		headers = append(headers, kgo.RecordHeader(h))
	}
	return headers
}

// withLineage returns a record with what its letter should know of earlier letters.
func withLineage(it *flow.Item) *Record {
	if it.Past.Replays == 0 {
		return it.Record
	}
	r := *it.Record
	l := dlqheaders.DeadLetter{Origin: dlqheaders.UnknownOrigin(), Replays: it.Past.Replays, ReplayedFrom: it.Past.ReplayedFrom}
	r.Headers = withLetter(r.Headers, &l)
	return &r
}

const logAppendTime = "LogAppendTime"

func origin(r *Record) dlqheaders.Origin {
	o := dlqheaders.Origin{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli(), TimestampType: "CreateTime"}
	if r.Attrs.TimestampType() == 1 {
		o.TimestampType = logAppendTime
	}
	return o
}

// firstOfLetter is the header with which the letter of a record in the retry topic begins.
const firstOfLetter = "dlq.origin.topic"

// unwrapAll unwraps the records of the retry topic that are taken for the first time, under the lock. Ticks of other
// members count as now at the latest, as their clocks may be ahead.
func (s *session) unwrapAll(items []*flow.Item, now flow.Tick) {
	for _, it := range items {
		inherited := it.Past
		if inherited != nil && !inherited.Inherited {
			continue
		}
		headers := it.Record.Headers
		record, past := unwrap(it.Record)
		if it.Record = record; past != nil {
			s.flow.Succeeded(min(readEvidence(headers, past), now-1))
			past.First = min(past.First, now)
		}
		switch {
		case inherited == nil:
			it.Past = past
		case past != nil: // the commit knows of the attempts since it came back
			inherited.Failures = max(inherited.Failures, past.Failures)
			inherited.Replays, inherited.ReplayedFrom = past.Replays, past.ReplayedFrom
			fallthrough
		default:
			inherited.Inherited = false
		}
	}
}

// unwrap returns a record of the retry topic as it first came, and what is known of it. One that somebody else wrote
// there is taken as it is.
func unwrap(r *Record) (*Record, *flow.Past) {
	headers := kafka.Headers(r)
	l, _, ok := dlqheaders.Read(headers)
	if !ok {
		return r, nil
	}
	own := dlqheaders.Original(headers)
	for i, h := range slices.Backward(headers) { // a letter among the headers of the record itself stays; behind this one are those of the way here
		if h.Key == firstOfLetter {
			own = headers[:i]
			break
		}
	}
	first := *r
	first.Headers = nil
	for _, h := range own {
		first.Headers = append(first.Headers, kgo.RecordHeader{Key: delayformat.UnescapeHeader(h.Key), Value: h.Value})
	}
	if o := &l.Origin; o.Topic != "" && o.Partition >= 0 && o.Offset >= 0 {
		first.Topic, first.Partition, first.Offset = o.Topic, o.Partition, o.Offset
		if o.Timestamp >= 0 {
			first.Timestamp = time.UnixMilli(o.Timestamp)
		}
		if o.TimestampType == logAppendTime {
			first.Attrs = kgo.NewRecordAttrs(kgo.RecordAttrsOpts{TimestampType: 1})
		}
	}
	past := &flow.Past{Failures: int(max(l.Attempts, 0)), Replays: l.Replays, ReplayedFrom: l.ReplayedFrom}
	if l.FirstFailedAt > 0 {
		past.FirstFailed = time.UnixMilli(l.FirstFailedAt)
	}
	return &first, past
}
