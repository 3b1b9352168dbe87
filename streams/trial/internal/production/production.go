// Package production reads the data of a trial, from a running cluster or from a backup. It never writes.
package production

import (
	"context"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/cut"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/logcopy"
	"github.com/weirstream/weir/internal/logcopy/batch"
	"github.com/weirstream/weir/internal/logcopy/committed"
)

// Point is production at one moment.
type Point struct {
	Name       string // for people
	Time       time.Time
	Cluster    string
	Consistent bool // it splits no transaction of the app
	Topics     map[string]*Topic
	Groups     map[string]logcopy.Offsets
	// Transactions has the transactional ids of the producers that the cluster knows, and that the user may describe.
	Transactions map[int64]string

	// ReadBatches calls visit for the batches of some spans, in the order of each. Only empty ones may share a partition.
	ReadBatches func(ctx context.Context, spans []Span, visit Visit) error
}

// Visit gets a batch of the span with an index. It may change the batch. visible says whether that has committed records.
type Visit = func(span int, b batch.Batch, visible bool) error

// Topic is a topic at a point.
type Topic struct {
	kafka.Lineage
	Configs map[string]string // empty if the user may not describe them
	Bounds  []cut.Bounds      // by partition
	HasGaps bool              // a read from the cluster has passed records that compaction had removed
}

// IsCompacted reports whether the topic is known to be compacted.
func (t *Topic) IsCompacted() bool { return strings.Contains(t.Configs["cleanup.policy"], "compact") }

// Span is a part of a partition.
type Span struct {
	Topic    string
	Index    int32
	From, To int64
	// FromOpen makes [Point.ReadBatches] raise From to the first transaction that was open at the point, or to the end.
	FromOpen bool
	// IsState makes the read fail if compaction may have replaced one of the records by one that came after the point.
	IsState bool
}

// Whole returns the spans with all records of a topic.
func (p *Point) Whole(topic string) []Span {
	var spans []Span
	for i, b := range p.Topics[topic].Bounds {
		spans = append(spans, Span{Topic: topic, Index: int32(i), From: b.Start, To: b.End})
	}
	return spans
}

// Latest returns the last value of each key of a small topic, which need not exist.
func (p *Point) Latest(ctx context.Context, topic string) (map[string][]byte, error) {
	values := map[string][]byte{}
	if p.Topics[topic] == nil {
		return values, nil
	}
	var decoder committed.Decoder
	spans := p.Whole(topic)
	return values, p.ReadBatches(ctx, spans, func(i int, b batch.Batch, visible bool) error {
		if !visible {
			return nil
		}
		return decoder.Each(logcopy.Partition{Topic: topic, Index: spans[i].Index}, b, spans[i].From, spans[i].To, func(r *kgo.Record) error {
			if values[string(r.Key)] = append([]byte{}, r.Value...); r.Value == nil {
				delete(values, string(r.Key))
			}
			return nil
		})
	})
}
