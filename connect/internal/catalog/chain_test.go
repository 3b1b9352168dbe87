package catalog

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
)

func TestConvertersAndTransformsKeepNullsForAConnectorThatDoes(t *testing.T) {
	t.Parallel()
	c := New([]plugin.Connector{{Class: "Copy", Keys: []plugin.Key{{Name: nullKey, Type: plugin.Flag, Default: "false"}}}, {Class: "Other"}})
	field := &plugin.Schema{Kind: plugin.Int32, Optional: true, Default: int32(5)}
	schema := &plugin.Schema{Kind: plugin.Object, Fields: []plugin.Field{{Name: "n", Schema: field}}}
	row := plugin.Value{Schema: schema, Data: plugin.Struct{nil}}
	parse := func(settings string) map[string]string {
		values := map[string]string{}
		for setting := range strings.FieldsSeq(settings) {
			name, value, _ := strings.Cut(setting, "=")
			values[name] = value
		}
		return values
	}
	for _, x := range []struct {
		connector, worker      string
		converted, transformed any
	}{
		{"", "", nil, nil},
		{"connector.class=Other " + nullKey + "=false", "", int32(5), int32(5)},
		{nullKey + "=true", "", int32(5), int32(5)},
		{"", "value.converter." + nullKey + "=true", int32(5), nil},
		{"value.converter=JsonConverter value.converter." + nullKey + "=true", "", int32(5), nil},
		{"transforms.x." + nullKey + "=true", "", nil, int32(5)},
	} {
		values := parse("connector.class=Copy transforms=x transforms.x.type=ExtractField$Value transforms.x.field=n " + x.connector)
		converters, err := c.Converters(values, parse(x.worker))
		if err != nil {
			t.Fatal(err)
		}
		v, err := converters.Value.Decode("t", []byte(`{"schema":{"type":"int32","optional":true,"default":5},"payload":null}`))
		if err != nil || v.Data != x.converted {
			t.Errorf("%+v: the converter gives %v, %v", x, v.Data, err)
		}
		stages, err := c.Stages(values)
		if err != nil {
			t.Fatal(err)
		}
		if r, err := stages[0].Process(&plugin.Record{Value: row}); err != nil || r.Value.Data != x.transformed {
			t.Errorf("%+v: the transform gives %v, %v", x, r, err)
		}
	}
}

func TestToleranceIsReadAsConnectorsReadIt(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]bool{"all": true, " ALL ": true, "none": false, "": false} {
		if got := Tolerates(map[string]string{"errors.tolerance": value}); got != want {
			t.Errorf("%q: got %v", value, got)
		}
	}
}
