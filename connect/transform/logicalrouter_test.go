package transform

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
)

func TestLogicalRouter(t *testing.T) {
	t.Parallel()
	create := newTable(plugin.Field{Name: "n", Schema: &plugin.Schema{Kind: plugin.Int32}}).change("c", nil, plugin.Struct{int32(2)})
	const old, current, unique = "ByLogicalTableRouter", "ToLogicalTopicRouter", "key.enforce.uniqueness=false"
	for _, c := range []struct {
		class    string
		settings []string
		key      plugin.Value
		want     string
	}{
		{old, nil, create.Key, `all-t {"id":1,"__dbz__physicalTableIdentifier":"p.s.t"}(int32,string)`},
		{current, nil, create.Key, `all-t {"id":1,"__dbz__sourceIdentifier":"p.s.t"}(int32,string)`},
		{old, []string{unique}, create.Key, `all-t {"id":1}(int32)`},
		{old, []string{"topic.regex=s.(t)"}, create.Key, `p.s.t {"id":1}(int32)`},
		{old, []string{"key.field.name=at", `key.field.regex=p\.(.)\.t`, "key.field.replacement=$1"}, create.Key, `all-t {"id":1,"at":"s"}`},
		{old, []string{"key.field.name=at", "key.field.regex=q", "key.field.replacement=x"}, create.Key, `all-t {"id":1,"at":"p.s.t"}`},
		{old, []string{"key.field.name=z"}, plugin.Value{Data: map[string]any{"id": int64(1)}}, `all-t {"id":1,"z":"p.s.t"}`},
		{old, nil, plugin.Value{}, `all-t`},
		{old, []string{unique}, plugin.Value{Data: "k"}, `all-t "k"`},
		{old, nil, plugin.Value{Data: "k"}, "set key.enforce.uniqueness=false"},
		{old, []string{"key.field.name=id"}, create.Key, "choose another key.field.name"},
		{old, []string{"key.field.name="}, create.Key, "key.field.name is empty"},
		{old, []string{"key.field.regex=a"}, create.Key, "needs key.field.replacement"},
		{old, []string{"topic.replacement=$2"}, create.Key, "unknown capture group"},
	} {
		x, err := debeziumTransform(t, c.class, append([]string{`topic.regex=p\.s\.(.*)`, "topic.replacement=all-$1"}, c.settings...))
		for range 2 { // the second time from the cache
			got := ""
			if err == nil {
				r := &plugin.Record{Topic: create.Topic, Key: c.key}
				if r, err = x(r); err == nil {
					got = show(t, r)
				}
			}
			if err != nil {
				got = err.Error()
			}
			if !strings.Contains(got, c.want) {
				t.Errorf("%s %q:\n got %s\nwant %s", c.class, c.settings, got, c.want)
			}
		}
	}
}

func TestLogicalRouterNamesSchemas(t *testing.T) {
	t.Parallel()
	create := newTable(plugin.Field{Name: "n", Schema: &plugin.Schema{Kind: plugin.Int32}}).change("c", nil, plugin.Struct{int32(2)})
	for mode, prefix := range map[string]string{"none": "1-", "avro": "_1_", "avro_unicode": "_u0031_u002d"} {
		x, err := debeziumTransform(t, "ByLogicalTableRouter",
			[]string{`topic.regex=p\.s\.(.*)`, "topic.replacement=1-$1", "schema.name.adjustment.mode=" + mode})
		if err != nil {
			t.Fatal(err)
		}
		for _, table := range []string{"t", "u"} { // topics may share a schema
			r := *create
			r.Topic = "p.s." + table
			if _, err := x(&r); err != nil {
				t.Fatal(err)
			}
			s, name := r.Value.Schema, prefix+table
			got := []string{r.Key.Schema.Name, s.Name, s.Fields[0].Schema.Name, s.Fields[1].Schema.Name}
			if want := []string{name + ".Key", name + ".Envelope", name + ".Value", name + ".Value"}; !slices.Equal(got, want) {
				t.Errorf("%s: got %q, want %q", mode, got, want)
			}
			if !s.Fields[0].Schema.Optional || len(r.Headers) != 1 {
				t.Errorf("%s: the change lost its optional row or its header: %s", mode, show(t, &r))
			}
		}
	}
	if s := create.Value.Schema; s.Name != "p.s.t.Envelope" || s.Fields[1].Schema.Name != "p.s.t.Value" || len(create.Key.Schema.Fields) != 1 {
		t.Error("a shared schema was changed")
	}
}

func TestEveryDebeziumKeyIsDeclared(t *testing.T) {
	t.Parallel()
	list, err := os.ReadFile("testdata/debezium-keys.txt")
	if err != nil {
		t.Fatal(err)
	}
	declared := map[string]bool{}
	for _, x := range All() {
		for _, k := range x.Keys {
			for _, name := range append([]string{k.Name}, k.Aliases...) {
				declared[x.Class+" "+name] = true
			}
		}
	}
	for line := range strings.Lines(string(list)) {
		words := strings.Fields(line)
		for _, key := range words[1:] {
			if words[0] != "#" && !declared[debezium+words[0]+" "+key] {
				t.Errorf("%s does not declare %s", words[0], key)
			}
		}
	}
}
