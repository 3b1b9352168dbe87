package repair

import (
	"cmp"
	"fmt"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/internal/formats"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/registry/registrytest"
	"github.com/weirstream/weir/schema/data"
)

// A key that did not survive would count as stale, and its row would be deleted and sent again by every repair.
func TestKeysOfAllTypesSurviveAllConverters(t *testing.T) {
	server := httptest.NewServer(registrytest.New())
	defer server.Close()
	day := time.Date(2026, 1, 31, 0, 0, 0, 0, time.UTC)
	variable := plugin.Schema{Kind: plugin.Object, Name: "Variable", Fields: []plugin.Field{
		{Name: "scale", Schema: &plugin.Schema{Kind: plugin.Int32}}, {Name: "value", Schema: &plugin.Schema{Kind: plugin.Bytes}},
	}}
	for i, c := range []struct {
		schema plugin.Schema
		data   any
	}{
		{plugin.Schema{Kind: plugin.Int8}, int8(-7)},
		{plugin.Schema{Kind: plugin.Int16}, int16(300)},
		{plugin.Schema{Kind: plugin.Int32, Default: int32(0)}, int32(0)},
		{plugin.Schema{Kind: plugin.Int32, Optional: true}, nil},
		{plugin.Schema{Kind: plugin.Int64, Name: "io.debezium.time.MicroTimestamp"}, int64(1<<62 + 1)},
		{plugin.Schema{Kind: plugin.Float32}, float32(0.1)},
		{plugin.Schema{Kind: plugin.Float64}, 1e21},
		{plugin.Schema{Kind: plugin.Bool}, true},
		{plugin.Schema{Kind: plugin.String}, `a,b="c"}`},
		{plugin.Schema{Kind: plugin.String}, ""},
		{plugin.Schema{Kind: plugin.Bytes}, []byte{0, 255, 7}},
		{plugin.Schema{Kind: plugin.Bytes, Name: plugin.DecimalName, Version: 1, Params: map[string]string{plugin.ScaleParam: "2"}}, data.NewDecimal(1990, 2)},
		{plugin.Schema{Kind: plugin.Int32, Name: plugin.DateName, Version: 1}, day},
		{plugin.Schema{Kind: plugin.Int64, Name: plugin.TimestampName, Version: 1}, day.Add(time.Hour)},
		{variable, plugin.Struct{int32(1), []byte{9}}},
	} {
		schema := &plugin.Schema{Kind: plugin.Object, Name: "Key", Fields: []plugin.Field{
			{Name: "id", Schema: &c.schema}, {Name: "tenant", Schema: &plugin.Schema{Kind: plugin.String}},
		}}
		key := plugin.Struct{c.data, "t"}
		for j, settings := range [][3]string{
			{"Json", "true"}, {"Json", "false"}, {"Json", "false", "NUMERIC"}, {"String"}, {"Avro"}, {"Protobuf"}, {"JsonSchema"},
		} {
			converters, err := catalog.New(nil, formats.All()...).Converters(map[string]string{
				"key.converter": settings[0] + "Converter", "key.converter.schemas.enable": settings[1], "key.converter.decimal.format": cmp.Or(settings[2], "BASE64"),
				"key.converter.schema.registry.url": server.URL,
			}, nil)
			if err != nil {
				t.Fatal(err)
			}
			topic := fmt.Sprint("t", i, "-", j)
			encoded, err := converters.Key.Encode(topic, plugin.Value{Schema: schema, Data: key})
			if err != nil {
				t.Fatal(settings, key, err)
			}
			decoded, err := converters.Key.Decode(topic, encoded)
			if got, ok := recast(decoded, schema); err != nil || !ok || printable(got) != printable(key) {
				t.Errorf("%v: got %v, %t, %v; want %v", settings, got, ok, err, key)
			}
		}
	}
}

func printable(key any) string {
	fields, _ := key.(plugin.Struct)
	return fmt.Sprintf("%T %v", fields[0], fields)
}

func TestTheTypeOfAnArraysElementsCounts(t *testing.T) {
	array := func(name string) plugin.Value {
		return plugin.Value{Schema: &plugin.Schema{Kind: plugin.List, Elem: &plugin.Schema{Kind: plugin.String, Name: name}}, Data: []any{"1"}}
	}
	if digestOfField("ids", array("")) == digestOfField("ids", array("io.debezium.data.Uuid")) {
		t.Error("text[] and uuid[] have one digest")
	}
	row := func(name string) *plugin.Schema {
		return &plugin.Schema{Kind: plugin.Object, Fields: []plugin.Field{{Name: "ids", Schema: array(name).Schema}}}
	}
	var a absences
	a.note(row(""), 1)
	a.note(row("io.debezium.data.Uuid"), 2)
	if got := a.last(plugin.Value{Schema: row(""), Data: plugin.Struct{[]any{"1"}}}); got != 2 {
		t.Errorf("the column as text[] was last missing at %d, want 2", got)
	}
}

func TestAColumnThatHadAnotherTypeWasMissing(t *testing.T) {
	row := func(kind plugin.Kind) *plugin.Schema {
		return &plugin.Schema{Kind: plugin.Object, Fields: []plugin.Field{{Name: "code", Schema: &plugin.Schema{Kind: kind}}}}
	}
	for kinds, want := range map[[2]plugin.Kind]int64{
		{plugin.String, plugin.Int32}: 2, {plugin.Float64, plugin.Int64}: 2, {plugin.Int64, plugin.Int32}: 0, {plugin.Float64, plugin.Float32}: 0,
	} {
		var a absences
		a.note(row(kinds[0]), 1)
		a.note(row(kinds[1]), 2)
		if got := a.last(plugin.Value{Schema: row(kinds[0]), Data: plugin.Struct{"any"}}); got != want {
			t.Errorf("%v: the column was last missing at %d, want %d", kinds, got, want)
		}
	}
}
