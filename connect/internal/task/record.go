package task

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/dlqheaders"
)

// Path is what records pass through between Kafka and a system.
type Path struct {
	Converters catalog.Converters
	Stages     []catalog.Stage
	Remarks    *slog.Logger // for what transforms say
}

// transform gives a record to all stages; nil means that one dropped it.
func (p *Path) transform(ctx context.Context, r *plugin.Record) (*plugin.Record, *failure) {
	for i := range p.Stages {
		s := &p.Stages[i]
		next, err := s.Pass(r)
		if remark := (plugin.RemarkError{}); err != nil && errors.As(err, &remark) {
			p.Remarks.Log(ctx, remark.Level, remark.Text, slog.String("transform", s.Name)) //nolint:sloglint // each remark is a sentence of its own
			err = nil
		}
		if err != nil {
			return nil, &failure{stage: stageTransform, class: s.Class, err: err}
		}
		if next == nil {
			return nil, nil
		}
		r = next
	}
	return r, nil
}

// decode turns a record of Kafka into one for a sink, which stands in r unless a transform makes another.
func (p *Path) decode(ctx context.Context, from *kgo.Record, r *plugin.Record) (*plugin.Record, *failure) {
	*r = plugin.Record{Topic: from.Topic, Partition: from.Partition, Offset: from.Offset, Time: from.Timestamp}
	var err error
	if r.Key, err = p.Converters.Key.Decode(from.Topic, from.Key); err != nil {
		return nil, &failure{stage: stageKey, class: "key.converter", err: err}
	}
	if r.Value, err = p.Converters.Value.Decode(from.Topic, from.Value); err != nil {
		return nil, &failure{stage: stageValue, class: "value.converter", err: err}
	}
	for _, h := range from.Headers {
		v, err := p.Converters.Header.Decode(h.Key, h.Value)
		if err != nil {
			return nil, &failure{stage: stageHeader, class: "header.converter", err: err}
		}
		r.Headers = append(r.Headers, plugin.Header{Name: h.Key, Value: v})
	}
	return p.transform(ctx, r)
}

// encode turns a record of a source into one for Kafka, which stands in to.
func (p *Path) encode(ctx context.Context, r *plugin.Record, to *kgo.Record) (*kgo.Record, *failure) {
	if r.Failed != nil {
		return nil, &failure{stage: stagePoll, class: "source", err: r.Failed}
	}
	r, failed := p.transform(ctx, r)
	if r == nil {
		return nil, failed
	}
	*to = kgo.Record{Topic: r.Topic, Partition: r.Partition, Timestamp: r.Time}
	var err error
	if to.Key, err = p.Converters.Key.Encode(r.Topic, r.Key); err != nil {
		return nil, &failure{stage: stageKey, class: "key.converter", err: err}
	}
	if to.Value, err = p.Converters.Value.Encode(r.Topic, r.Value); err != nil {
		return nil, &failure{stage: stageValue, class: "value.converter", err: err}
	}
	for _, h := range r.Headers {
		text, err := p.Converters.Header.Encode(h.Name, h.Value)
		if err != nil {
			return nil, &failure{stage: stageHeader, class: "header.converter", err: err}
		}
		to.Headers = append(to.Headers, kgo.RecordHeader{Key: h.Name, Value: text})
	}
	return to, nil
}

// origin is where a record of Kafka stands.
func origin(r *kgo.Record) dlqheaders.Origin {
	return dlqheaders.Origin{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: milliseconds(r.Timestamp)}
}

func milliseconds(t time.Time) int64 {
	if t.IsZero() {
		return -1
	}
	return t.UnixMilli()
}
