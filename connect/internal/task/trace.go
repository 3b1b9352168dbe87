package task

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/convert"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/exact"
	"github.com/weirstream/weir/internal/telemetry/tracehook"
)

var errPanicked = errors.New("the task panicked")

// encodeHeader converts a header of a source record. The W3C headers of a record that is part of a trace stay text, because no
// tracer could read them otherwise.
func (p *Pipeline) encodeHeader(r *plugin.Record, h plugin.Header, value []byte) ([]byte, error) {
	if text, ok := h.Value.Data.(string); ok && exact.IsHeader(h.Name) {
		return p.encodeExact(h, text, value), nil
	}
	if text, ok := h.Value.Data.(string); ok && tracehook.IsHeader(h.Name) && slices.ContainsFunc(r.Headers, isTraceParent) {
		return []byte(text), nil
	}
	return p.Converters.Header.Encode(h.Name, h.Value)
}

func isTraceParent(h plugin.Header) bool {
	text, _ := h.Value.Data.(string)
	return h.Name == tracehook.Parent && tracehook.IsParent(text)
}

// decodeHeader converts a header for a sink. A W3C header that the converter rejects is text: a sink must not start to fail
// when its producers turn on tracing.
func (p *Pipeline) decodeHeader(h kgo.RecordHeader) (plugin.Value, error) {
	v, err := p.Converters.Header.Decode(h.Key, h.Value)
	if err != nil && tracehook.IsHeader(h.Key) {
		return plugin.Value{Schema: &plugin.Schema{Kind: plugin.String}, Data: string(h.Value)}, nil
	}
	return v, err
}

// traceHeaders returns the W3C headers of a source record that could not be converted, for its dead letter.
func traceHeaders(r *plugin.Record) (headers []kgo.RecordHeader) {
	for _, h := range r.Headers {
		if !tracehook.IsHeader(h.Name) {
			continue
		}
		if raw, ok := h.Value.Data.([]byte); ok {
			headers = append(headers, kgo.RecordHeader{Key: h.Name, Value: raw})
		} else if !h.Value.IsNull() {
			headers = append(headers, kgo.RecordHeader{Key: h.Name, Value: []byte(convert.Text(h.Value))})
		}
	}
	return headers
}

// startSpans starts a span for each record of a batch, since each belongs to another trace.
func (s *Sink) startSpans(ctx context.Context, items []item) {
	if s.Tracer == nil {
		return
	}
	for i := range items {
		if it := &items[i]; !it.from.Attrs.IsControl() {
			_, it.endSpan = s.Tracer.StartProcess(ctx, s.Group, s.original(it.from))
		}
	}
}

// endSpans ends those spans of items that are still open. Like logs and dead letters, they do not show secrets.
func (s *Sink) endSpans(items []item, err error) {
	if s.Tracer == nil {
		return
	}
	err = s.Redactor.Error(err)
	for i := range items {
		if it := &items[i]; it.endSpan != nil {
			it.endSpan(err)
			it.endSpan = nil
		}
	}
}
