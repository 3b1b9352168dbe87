package kafka

import (
	"crypto/rand"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/dlqheaders"
)

// DeadLetter returns the dead letter of a record for a topic: its bytes as they came, and behind its
// own headers those of l, also in the words of another dialect. It seals l. Its time is that of
// the failure, so that no retention deletes it for its age.
func DeadLetter(l *dlqheaders.DeadLetter, topic string, r *kgo.Record, also dlqheaders.Dialect) *kgo.Record {
	var random [10]byte
	_, _ = rand.Read(random[:]) // never fails
	l.Seal(time.Now().UnixMilli(), random)
	own := Headers(r)
	l.Lineage(own)
	return &kgo.Record{
		Topic: topic, Partition: -1, Key: r.Key, Value: r.Value, Headers: RecordHeaders(l.Append(own, also)), Timestamp: time.UnixMilli(l.LastFailedAt),
	}
}

// DeadLetterWithin is [DeadLetter] for a topic or producer whose batches may have at most limit bytes. Where the letter would be larger,
// the record's value is truncated; if that is not enough, its headers are dropped, and then its key is truncated.
// [dlqheaders.DeadLetter.Truncated] names those parts, which keeps the letter from being replayed.
func DeadLetterWithin(l *dlqheaders.DeadLetter, topic string, r *kgo.Record, also dlqheaders.Dialect, limit int) *kgo.Record {
	out := DeadLetter(l, topic, r, also)
	if Size(out) <= limit {
		return out
	}
	own := Headers(r)
	fits := func() bool {
		out.Headers = RecordHeaders(l.Append(slices.Clip(own), also))
		return Size(out) <= limit
	}
	// truncate keeps the start of a part, by which people can recognize the record.
	truncate := func(part dlqheaders.Parts, bytes *[]byte) {
		if len(*bytes) > 0 && !fits() {
			l.Truncated = l.Truncated.With(part)
			fits()
			*bytes = (*bytes)[:min(max(len(*bytes)+limit-Size(out), 0), len(*bytes), keptOfTruncated)]
		}
	}
	truncate(dlqheaders.Value, &out.Value)
	if len(own) > 0 && !fits() {
		own, l.Truncated = nil, l.Truncated.With(dlqheaders.Headers)
	}
	if !fits() && len(out.Key) <= shortKey { // the description is what takes the room
		also, l.Error.Stack, l.Error.Message = dlqheaders.Weir, "", l.Error.Message[:min(len(l.Error.Message), shortKey)]
	}
	truncate(dlqheaders.Key, &out.Key)
	if !fits() {
		also, l.Error = dlqheaders.Weir, dlqheaders.Error{}
		fits()
	}
	return out
}

const (
	keptOfTruncated = 16 << 10
	shortKey        = 128
)

// OriginalRecord returns a record of a retry topic as it first came: with the place, the time and the headers
// of its origin. One that names no origin is returned as it is.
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

// Headers returns the headers of a record as letters have them. The values are shared.
func Headers(r *kgo.Record) []dlqheaders.Header {
	headers := make([]dlqheaders.Header, len(r.Headers))
	for i, h := range r.Headers {
		headers[i] = dlqheaders.Header(h)
	}
	return headers
}

// RecordHeaders is the other way round.
func RecordHeaders(headers []dlqheaders.Header) []kgo.RecordHeader {
	out := make([]kgo.RecordHeader, len(headers))
	for i, h := range headers {
		out[i] = kgo.RecordHeader(h)
	}
	return out
}
