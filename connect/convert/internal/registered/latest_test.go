package registered_test

import (
	"bytes"
	"net/http/httptest"
	"testing"

	"github.com/weirstream/weir/connect/convert/avro"
	"github.com/weirstream/weir/connect/convert/jsonschema"
	"github.com/weirstream/weir/connect/convert/protobuf"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/registry/registrytest"
	"github.com/weirstream/weir/schema/data"
)

// A column's type changes while the converter keeps writing with the registered schema.
func TestLatestVersionKeepsItsUnitAndScale(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(registrytest.New())
	defer server.Close()
	column := func(kind data.Kind, name string, params map[string]string, v any) plugin.Value {
		s := &data.Schema{Kind: kind, Name: name, Params: params}
		return plugin.Value{Schema: &data.Schema{Kind: data.Object, Fields: []data.Field{{Name: "v", Schema: s}}}, Data: data.Struct{v}}
	}
	price := column(data.Bytes, data.DecimalName, map[string]string{data.ScaleParam: "2"}, data.NewDecimal(1999, 2))
	for _, f := range []plugin.Format{avro.Format(), protobuf.Format(), jsonschema.Format()} {
		settings := map[string]string{"schema.registry.url": server.URL}
		first, err := f.New(plugin.NewConfig(f.Keys, settings), plugin.ForValue)
		if err != nil {
			t.Fatal(err)
		}
		settings["auto.register.schemas"], settings["use.latest.version"] = "false", "true"
		settings["latest.compatibility.strict"] = "false"
		latest, err := f.New(plugin.NewConfig(f.Keys, settings), plugin.ForValue)
		if err != nil {
			t.Fatal(err)
		}
		for name, values := range map[string][2]plugin.Value{
			"unit": {
				column(data.Int64, "io.debezium.time.Timestamp", nil, int64(17)),
				column(data.Int64, "io.debezium.time.MicroTimestamp", nil, int64(17000)),
			},
			"scale":  {price, column(data.Bytes, data.DecimalName, map[string]string{data.ScaleParam: "4"}, data.NewDecimal(199900, 4))},
			"string": {price, column(data.String, "", nil, "19.99")},
		} {
			topic := f.Class + name
			want, err := first.Encode(topic, values[0])
			if err != nil {
				t.Fatal(err)
			}
			if got, err := latest.Encode(topic, values[1]); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%s: got %q, %v; want %q", topic, got, err, want)
			}
		}
	}
}
