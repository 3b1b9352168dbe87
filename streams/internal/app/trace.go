package app

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/streams/internal/runtime/task"
	"github.com/weirstream/weir/streams/processor"
)

// traceFunc adapts the tracer to the messages of tasks. It returns nil if there is none.
func (c Config) traceFunc() task.TraceFunc {
	if c.Tracer == nil {
		return nil
	}
	return func(m *processor.Message) ([]processor.Header, func(error)) {
		r := &kgo.Record{Topic: m.Topic, Partition: m.Partition, Offset: m.Offset, Key: m.Key, Value: m.Value}
		for _, h := range m.Headers {
			r.Headers = append(r.Headers, kgo.RecordHeader(h))
		}
		inSpan, end := c.Tracer.StartProcess(context.Background(), c.ApplicationID, r) //nolint:forbidigo // operators take no context
		c.Tracer.Inject(inSpan, r)
		headers := make([]processor.Header, len(r.Headers))
		for i, h := range r.Headers {
			headers[i] = processor.Header(h)
		}
		return headers, end
	}
}
