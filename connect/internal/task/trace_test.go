package task

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/tracehook"
)

// quoting is a converter that, like JSON, quotes text and reads nothing else.
type quoting struct{}

func (quoting) Encode(_ string, v plugin.Value) ([]byte, error) {
	return fmt.Appendf(nil, "%q", v.Data), nil
}

func (quoting) Decode(_ string, b []byte) (plugin.Value, error) {
	if len(b) > 0 && b[0] != '"' {
		return plugin.Value{}, errors.New("not quoted")
	}
	return plugin.Value{Data: string(b)}, nil
}

func quotingPipeline() Pipeline {
	return Pipeline{Converters: catalog.Converters{Key: quoting{}, Value: quoting{}, Header: quoting{}}}
}

func textHeader(name, value string) plugin.Header {
	return plugin.Header{Name: name, Value: plugin.Value{Data: value}}
}

func TestTraceHeadersAreTextWithAnyConverter(t *testing.T) {
	p := quotingPipeline()
	read := &plugin.Record{Headers: []plugin.Header{textHeader("traceparent", "p"), textHeader("id", "7")}}
	sent, failed := p.encode(t.Context(), read, &kgo.Record{})
	if failed != nil || fmt.Sprintf("%s", sent.Headers) != `[{traceparent p} {id "7"}]` {
		t.Fatalf("%+v, %+v", sent, failed)
	}
	sent.Key, sent.Value = nil, nil
	if r, failed := p.decode(t.Context(), sent, &plugin.Record{}); failed != nil || r.Headers[0].Value.Data != "p" {
		t.Errorf("%+v, %+v", r, failed)
	}
	sent.Headers[0].Key = "other"
	if _, failed := p.decode(t.Context(), sent, &plugin.Record{}); failed == nil {
		t.Error("another header bypassed the converter")
	}
}

func tolerantPolicy() Policy {
	return Policy{Tolerate: true, DLQTopic: "dlq", MaxFailurePercent: 100, Counts: &Counts{}, Logger: slog.New(slog.DiscardHandler)}
}

func TestDeadLetterOfASourceKeepsTheTrace(t *testing.T) {
	s := &Source{Pipeline: quotingPipeline(), Policy: tolerantPolicy(), knownTopics: map[string]bool{"dlq": true}}
	records, err := s.encodeAll(t.Context(), []*plugin.Record{{Topic: "t", Failed: errors.New("unreadable"), Headers: []plugin.Header{
		textHeader("traceparent", "p"), {Name: "tracestate"}, {Name: "baggage", Value: plugin.Value{Data: []byte("k=v")}},
	}}})
	if err != nil || fmt.Sprintf("%s", records[0].Headers[:2]) != "[{traceparent p} {baggage k=v}]" {
		t.Errorf("%s, %v", records[0].Headers, err)
	}
}

// endedSpans notes the offset and the result of each span.
type endedSpans struct {
	tracehook.Tracer
	ended []string
}

func (e *endedSpans) StartProcess(ctx context.Context, _ string, r *kgo.Record) (context.Context, func(error)) {
	return ctx, func(err error) { e.ended = append(e.ended, fmt.Sprint(r.Offset, " ", err)) }
}

func TestOnlyTheSpanOfTheBadRecordFails(t *testing.T) {
	tracer := &endedSpans{}
	s := &Sink{Pipeline: quotingPipeline(), Policy: tolerantPolicy(), Tracer: tracer}
	b := &sinkBatch{records: make([]plugin.Record, 3)}
	for i, value := range []string{`"a"`, "b", `"c"`} {
		b.items = append(b.items, item{from: &kgo.Record{Offset: int64(i), Value: []byte(value)}})
	}
	s.startSpans(t.Context(), b.items)
	_, err := s.decodeAll(t.Context(), b)
	s.endSpans(b.items, err)
	if got := fmt.Sprint(tracer.ended); got != "[1 not quoted 0 <nil> 2 <nil>]" {
		t.Error(got)
	}
}
