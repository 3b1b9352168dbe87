package task

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/schema/exact"
)

// Pipeline holds the converters and transforms that records pass through between Kafka and an external system.
type Pipeline struct {
	Converters   catalog.Converters
	Stages       []catalog.Stage
	TransformLog *slog.Logger      // receives the messages that transforms return as plugin.RemarkError, and those of converters
	History      History           // may be nil
	Conditions   plugin.Conditions // may be nil

	dropped, failed streak
	delivered       bool        // History has been told
	memory          batchMemory // of the records that are being encoded
}

// transform applies all transforms to a record. It returns nil if one of them dropped it.
func (p *Pipeline) transform(ctx context.Context, r *plugin.Record) (*plugin.Record, *failure) {
	for i := range p.Stages {
		s := &p.Stages[i]
		tombstone := r.Value.IsNull() // dropping those is routine
		next, err := s.ProcessExact(r)
		if remark := (plugin.RemarkError{}); err != nil && errors.As(err, &remark) {
			p.TransformLog.Log(ctx, remark.Level, remark.Text, slog.String("transform", s.Name)) //nolint:sloglint // text from the transform
			if raised := (conditions.RemarkError{}); errors.As(err, &raised) {
				p.raise(raised.Condition)
			}
			err = nil
		}
		if err != nil {
			return nil, &failure{stage: stageTransform, class: s.Class, err: err}
		}
		if next == nil {
			if !tombstone {
				p.noteDropped(ctx, s.Name)
			}
			return nil, nil
		}
		r = next
	}
	return r, nil
}

func (p *Pipeline) raise(c plugin.TaskCondition) {
	if p.Conditions != nil {
		p.Conditions.Raise(c)
	}
}

// decode converts a Kafka record into a sink record. The result is stored in r, unless a transform returns a new record.
func (p *Pipeline) decode(ctx context.Context, from *kgo.Record, r *plugin.Record) (*plugin.Record, *failure) {
	if failed := p.convert(ctx, from, r); failed != nil {
		return nil, failed
	}
	return p.transform(ctx, r)
}

// convert is decode without the transforms.
func (p *Pipeline) convert(ctx context.Context, from *kgo.Record, r *plugin.Record) *failure {
	*r = plugin.Record{Topic: from.Topic, Partition: from.Partition, Offset: from.Offset, Time: from.Timestamp}
	var err error
	if r.Key, err = p.decodePart(ctx, p.Converters.Key, from, from.Key); err != nil {
		return &failure{stage: stageKey, class: "key.converter", err: err}
	}
	if r.Value, err = p.decodePart(ctx, p.Converters.Value, from, from.Value); err != nil {
		return &failure{stage: stageValue, class: "value.converter", err: err}
	}
	r.Headers = slices.Grow(r.Headers, len(from.Headers))
	for _, h := range from.Headers {
		if isSchemaHeader(p.Converters.Key, h.Key) || isSchemaHeader(p.Converters.Value, h.Key) {
			continue
		}
		if exact.IsHeader(h.Key) {
			if text := exact.Unseal(h.Value, from.Value); text != "" {
				r.Headers = append(r.Headers, plugin.Header{Name: h.Key, Value: plugin.Value{Schema: &plugin.Schema{Kind: plugin.String}, Data: text}})
			}
			continue
		}
		v, err := p.decodeHeader(h)
		if err != nil {
			return &failure{stage: stageHeader, class: "header.converter", err: err}
		}
		r.Headers = append(r.Headers, plugin.Header{Name: h.Key, Value: v})
	}
	return nil
}

// encode converts a source record into a Kafka record, which is stored in to.
func (p *Pipeline) encode(ctx context.Context, r *plugin.Record, to *kgo.Record) (*kgo.Record, *failure) {
	if r.Failed != nil {
		return nil, &failure{stage: stagePoll, class: "source", err: r.Failed}
	}
	r, failed := p.transform(ctx, r)
	if r == nil {
		return nil, failed
	}
	*to = kgo.Record{Topic: r.Topic, Partition: r.Partition, Timestamp: r.Time}
	if len(r.Headers) > 0 {
		to.Headers = p.memory.headers.Take(len(r.Headers))[:0]
	}
	var err error
	if to.Key, err = p.encodePart(ctx, p.Converters.Key, r.Key, to); err != nil {
		return nil, &failure{stage: stageKey, class: "key.converter", err: err}
	}
	if to.Value, err = p.encodePart(ctx, p.Converters.Value, r.Value, to); err != nil {
		return nil, &failure{stage: stageValue, class: "value.converter", err: err}
	}
	for _, h := range r.Headers {
		if isSchemaHeader(p.Converters.Key, h.Name) || isSchemaHeader(p.Converters.Value, h.Name) {
			continue // it names the schema of an earlier encoding, and readers would prefer it
		}
		text, err := p.encodeHeader(r, h, to.Value)
		if err != nil {
			return nil, &failure{stage: stageHeader, class: "header.converter", err: err}
		}
		to.Headers = append(to.Headers, kgo.RecordHeader{Key: h.Name, Value: text})
	}
	return to, nil
}

// origin returns the topic, partition, offset and timestamp of a Kafka record.
func origin(r *kgo.Record) dlqheaders.Origin {
	return dlqheaders.Origin{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: milliseconds(r.Timestamp)}
}

func milliseconds(t time.Time) int64 {
	if t.IsZero() {
		return -1
	}
	return t.UnixMilli()
}
