package catalog

import (
	"fmt"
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

func TestDecimalsWithoutSchemasKeepTheirScale(t *testing.T) {
	t.Parallel()
	c := New([]plugin.Connector{{Class: "io.Capture", Aliases: []string{"db-cdc"}, Keys: []plugin.Key{{Name: decimalKey}}}, {Class: "Other"}})
	price, _ := plugin.ParseDecimal("19.99")
	field := &plugin.Schema{Kind: plugin.Bytes, Name: plugin.DecimalName, Params: map[string]string{"scale": "2"}}
	row := plugin.Value{Schema: &plugin.Schema{Kind: plugin.Object, Fields: []plugin.Field{{Name: "p", Schema: field}}}, Data: plugin.Struct{price}}
	const number, bytes = `{"p":19.99}`, `{"p":"B88="}`
	for settings, want := range map[string]string{
		"db-cdc": number, "db-cdc decimal.handling.mode=precise": number, "db-cdc decimal.format=BASE64": bytes, "Other": bytes,
		"db-cdc value.converter.decimal.format=BASE64": bytes, "db-cdc value.converter.schemas.enable=true": bytes,
		"io.Capture": "set decimal.format", "io.Capture decimal.format=numeric": number, "io.Capture decimal.handling.mode=precise": bytes,
	} {
		values := map[string]string{"value.converter": "JsonConverter", "value.converter.schemas.enable": "false"}
		for setting := range strings.FieldsSeq("connector.class=" + settings) {
			name, value, _ := strings.Cut(setting, "=")
			values[name] = value
		}
		converters, err := c.Converters(values, nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := converters.Value.Encode("t", plugin.Value{Schema: &plugin.Schema{Kind: plugin.Int32}, Data: int32(1)}); err != nil {
			t.Errorf("%s: a record without a decimal fails: %v", settings, err)
		}
		if got, err := converters.Value.Encode("t", row); !strings.Contains(fmt.Sprint(string(got), err), want) {
			t.Errorf("%s: got %s, %v", settings, got, err)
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

func TestAConnectorsDefaultConvertersReplaceTheWorkers(t *testing.T) {
	t.Parallel()
	c := New([]plugin.Connector{{Class: "Text", Converters: func(plugin.Config) map[string]string {
		return map[string]string{"value.converter": "StringConverter"}
	}}})
	for own, want := range map[string]string{"": "x", "JsonConverter": `{"schema":null,"payload":"x"}`} {
		converters, err := c.Converters(map[string]string{"connector.class": "Text", "value.converter": own}, map[string]string{"value.converter": "LongConverter"})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := converters.Value.Encode("t", plugin.Value{Data: "x"}); err != nil || string(got) != want {
			t.Errorf("with %q: got %s, %v", own, got, err)
		}
	}
}
