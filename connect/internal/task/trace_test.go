package task

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/telemetry/tracehook"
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

const traceparent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

func jsonHeaderPipeline(t *testing.T) Pipeline {
	t.Helper()
	converters, err := catalog.New(nil).Converters(map[string]string{
		"header.converter": "org.apache.kafka.connect.json.JsonConverter", "header.converter.schemas.enable": "false",
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return Pipeline{Converters: converters}
}

func TestOnlyATraceContextBypassesTheHeaderConverter(t *testing.T) {
	p := jsonHeaderPipeline(t)
	for parent, want := range map[string]string{
		traceparent: `[{tracestate 1a=b} {traceparent ` + traceparent + `} {baggage true=1} {id "7"}]`,
		"23":        `[{tracestate "1a=b"} {traceparent "23"} {baggage "true=1"} {id "7"}]`,
	} {
		read := &plugin.Record{Headers: []plugin.Header{
			textHeader("tracestate", "1a=b"), textHeader("traceparent", parent), textHeader("baggage", "true=1"), textHeader("id", "7"),
		}}
		sent, failed := p.encode(t.Context(), read, &kgo.Record{})
		if failed != nil || fmt.Sprintf("%s", sent.Headers) != want {
			t.Fatalf("%s, %+v", sent.Headers, failed)
		}
		r, failed := p.decode(t.Context(), sent, &plugin.Record{})
		if failed != nil || !slices.EqualFunc(r.Headers, read.Headers, func(a, b plugin.Header) bool { return a.Value.Data == b.Value.Data }) {
			t.Errorf("%+v, %+v", r, failed)
		}
		sent.Headers[3].Value = []byte("not JSON")
		if _, failed := p.decode(t.Context(), sent, &plugin.Record{}); failed == nil {
			t.Error("another header bypassed the converter")
		}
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

// failingSink fails each write with the result of a function.
type failingSink func() error

func (f failingSink) Write(context.Context, []*plugin.Record) error { return f() }

func (failingSink) Close() error { return nil }

func TestSpansOfAFailedWrite(t *testing.T) {
	config := map[string]string{"connection.password": "hunter22"}
	refused := errors.New("login with hunter22 refused")
	for _, c := range []struct {
		write failingSink
		want  string
	}{
		{func() error { return refused }, "[0 login with *** refused]"},
		{func() error { return plugin.BadRecord(0, refused) }, "[0 login with *** refused]"},
		{func() error { panic(refused) }, "[0 the task panicked]"},
	} {
		tracer := &endedSpans{}
		s := &Sink{Pipeline: quotingPipeline(), Policy: tolerantPolicy(), Tracer: tracer, sink: c.write}
		s.Tolerate, s.Redactor = false, catalog.New(nil).Redactor(config, config, nil)
		b := &sinkBatch{records: make([]plugin.Record, 1), items: []item{{from: &kgo.Record{}}}}
		err := func() (err error) {
			defer RecoverAs(&err)
			return s.process(t.Context(), t.Context(), b, &pace{})
		}()
		if got := fmt.Sprint(tracer.ended); err == nil || got != c.want {
			t.Errorf("got %s after %v, want %s", got, err, c.want)
		}
	}
}
