package task

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/plugin"
)

func exactPipeline(t *testing.T, values map[string]string) Pipeline {
	t.Helper()
	c := catalog.New(nil)
	converters, err := c.Converters(values, nil)
	if err != nil {
		t.Fatal(err)
	}
	stages, err := c.Stages(values)
	if err != nil {
		t.Fatal(err)
	}
	return Pipeline{Converters: converters, Stages: stages}
}

// lossyUpdate has two times that are equal in milliseconds.
func lossyUpdate() *plugin.Record {
	stamp, at := &plugin.Schema{Kind: plugin.Int64, Name: plugin.TimestampName}, time.UnixMilli(1123).UTC()
	row := &plugin.Schema{Kind: plugin.Object, Optional: true, Fields: []plugin.Field{{Name: "a", Schema: stamp}, {Name: "b", Schema: stamp}}}
	envelope := &plugin.Schema{Kind: plugin.Object, Name: "t.Envelope", Fields: []plugin.Field{
		{Name: "before", Schema: row}, {Name: "after", Schema: row}, {Name: "op", Schema: &plugin.Schema{Kind: plugin.String}},
	}}
	r := &plugin.Record{Topic: "t", Value: plugin.Value{Schema: envelope, Data: plugin.Struct{plugin.Struct{at, at}, plugin.Struct{at, at}, "u"}}}
	r.SetExact(map[string]string{"a": "1", "b": "2"}, map[string]string{"a": "0"})
	return r
}

func TestExactValuesFollowTheirFields(t *testing.T) {
	const smt, whole = "org.apache.kafka.connect.transforms.", "map[a:1 b:2] map[a:0]"
	transforms := map[string]string{
		"transforms.flat.type": "io.debezium.transforms.ExtractNewRecordState",
		"transforms.mask.type": smt + "MaskField$Value", "transforms.mask.fields": "a",
		"transforms.omit.type": smt + "ReplaceField$Value", "transforms.omit.exclude": "b",
		"transforms.name.type": smt + "ReplaceField$Value", "transforms.name.renames": "a:z,b:y",
		"transforms.both.type": smt + "ReplaceField$Value", "transforms.both.renames": "a:z", "transforms.both.exclude": "b",
		"transforms.drop.type": smt + "DropHeaders", "transforms.drop.headers": "weir.exact",
	}
	for _, c := range []struct{ header, transforms, want string }{
		{"", "", whole},
		{"JsonConverter", "", whole},
		{"StringConverter", "", whole},
		{"ByteArrayConverter", "", whole},
		{"", "flat", "map[a:1 b:2] map[]"},
		{"", "flat,mask", "map[b:2] map[]"},
		{"", "flat,omit", "map[a:1] map[]"},
		{"", "flat,name", "map[y:2 z:1] map[]"},
		{"", "flat,both", "map[] map[]"},
		{"", "drop", "map[] map[a:0]"},
	} {
		for _, inSource := range []bool{true, false} {
			plain := map[string]string{"header.converter": c.header}
			changing := maps.Clone(transforms)
			changing["header.converter"], changing["transforms"] = c.header, c.transforms
			source, sink := exactPipeline(t, changing), exactPipeline(t, plain)
			if !inSource {
				source, sink = sink, source
			}
			sent, failed := source.encode(t.Context(), lossyUpdate(), new(kgo.Record))
			if failed != nil {
				t.Fatal(failed.err)
			}
			if inSource && strings.Contains(c.transforms, "mask") && strings.Contains(fmt.Sprintf("%s", sent.Headers), "a=") {
				t.Errorf("the topic has a masked value in %s", sent.Headers)
			}
			read, failed := sink.decode(t.Context(), sent, new(plugin.Record))
			if failed != nil {
				t.Fatal(failed.err)
			}
			if got := fmt.Sprint(read.Exact()); got != c.want {
				t.Errorf("%+v, in the source %v: got %s", c, inSource, got)
			}
		}
	}
}

func TestExactValuesOfAnotherRecordAreIgnored(t *testing.T) {
	p := exactPipeline(t, nil)
	sent, _ := p.encode(t.Context(), lossyUpdate(), new(kgo.Record))
	sent.Value = []byte(strings.ReplaceAll(string(sent.Value), "1123", "2000"))
	if read, failed := p.decode(t.Context(), sent, new(plugin.Record)); failed != nil || len(read.Headers) > 0 {
		t.Errorf("got %v, %v", read, failed)
	}
}
