package kafka

import (
	"crypto/rand"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
)

// DeadLetter builds the dead letter of r for topic. It keeps the key and value, and appends the headers of l, also in
// the given dialect, to the record's own. It seals l. The timestamp is the failure time, so that retention does not
// delete the dead letter because of the original record's age.
func DeadLetter(l *dlqheaders.DeadLetter, topic string, r *kgo.Record, dialect dlqheaders.Dialect) *kgo.Record {
	var random [10]byte
	_, _ = rand.Read(random[:]) // never fails
	l.Seal(time.Now().UnixMilli(), random)
	own := Headers(r)
	l.Lineage(own)
	return &kgo.Record{
		Topic: topic, Partition: -1, Key: r.Key, Value: r.Value, Headers: RecordHeaders(l.Append(own, dialect)),
		Timestamp: time.UnixMilli(l.LastFailedAt),
	}
}

// DeadLetterWithin is [DeadLetter] for a topic or producer that limits batches to limit bytes. If the dead letter is too
// large, the value is truncated; if that is not enough, the headers are dropped, and then the key is truncated.
// [dlqheaders.DeadLetter.Truncated] names those parts, which prevents a replay.
func DeadLetterWithin(l *dlqheaders.DeadLetter, topic string, r *kgo.Record, dialect dlqheaders.Dialect, limit int) *kgo.Record {
	out := DeadLetter(l, topic, r, dialect)
	if Size(out) <= limit {
		return out
	}
	own := Headers(r)
	fits := func() bool {
		out.Headers = RecordHeaders(l.Append(slices.Clip(own), dialect))
		return Size(out) <= limit
	}
	// truncate keeps the start of a part, by which people can recognize the record.
	truncate := func(part dlqheaders.Parts, bytes *[]byte) {
		if len(*bytes) > 0 && !fits() {
			l.Truncated = l.Truncated.With(part)
			fits()
			*bytes = (*bytes)[:min(max(len(*bytes)+limit-Size(out), 0), len(*bytes), maxTruncatedBytes)]
		}
	}
	truncate(dlqheaders.Value, &out.Value)
	if len(own) > 0 && !fits() {
		own, l.Truncated = nil, l.Truncated.With(dlqheaders.Headers)
	}
	if !fits() && len(out.Key) <= shortKey { // the error description is what is too large
		dialect, l.Error.Stack, l.Error.Message = dlqheaders.Weir, "", l.Error.Message[:min(len(l.Error.Message), shortKey)]
	}
	truncate(dlqheaders.Key, &out.Key)
	if !fits() {
		dialect, l.Error = dlqheaders.Weir, dlqheaders.Error{}
		fits()
	}
	return out
}

const (
	maxTruncatedBytes = 16 << 10
	shortKey          = 128
)

// OriginalRecord restores the original topic, partition, offset, timestamp and headers of a record from a retry topic.
// A record without origin headers is returned unchanged.
func OriginalRecord(r *kgo.Record) *kgo.Record {
	headers := Headers(r)
	l, _, _ := dlqheaders.Read(headers)
	if l.Origin.Topic == "" {
		return r
	}
	first := *r
	first.Topic, first.Partition, first.Offset = l.Origin.Topic, max(l.Origin.Partition, 0), max(l.Origin.Offset, 0)
	if l.Origin.Timestamp >= 0 {
		first.Timestamp = time.UnixMilli(l.Origin.Timestamp)
	}
	first.Headers = RecordHeaders(dlqheaders.Original(headers))
	return &first
}

// Headers converts a record's headers to dlqheaders.Header. The values are shared.
func Headers(r *kgo.Record) []dlqheaders.Header {
	headers := make([]dlqheaders.Header, len(r.Headers))
	for i, h := range r.Headers {
		headers[i] = dlqheaders.Header(h)
	}
	return headers
}

// RecordHeaders is the inverse of [Headers].
func RecordHeaders(headers []dlqheaders.Header) []kgo.RecordHeader {
	out := make([]kgo.RecordHeader, len(headers))
	for i, h := range headers {
		out[i] = kgo.RecordHeader(h)
	}
	return out
}
