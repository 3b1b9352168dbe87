package registered_test

import (
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/convert/jsonschema"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/registry/registrytest"
	"github.com/weirstream/weir/schema/data"
)

func newConverter(t *testing.T, r http.Handler, settings ...string) (plugin.Converter, error) {
	t.Helper()
	server := httptest.NewServer(r)
	t.Cleanup(server.Close)
	values := map[string]string{"schema.registry.url": server.URL}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		values[key] = value
	}
	return jsonschema.Format().New(plugin.NewConfig(jsonschema.Format().Keys, values), plugin.ForValue)
}

func order(extra ...plugin.Field) plugin.Value {
	money := &plugin.Schema{Kind: plugin.Bytes, Name: plugin.DecimalName, Version: 1, Params: map[string]string{"scale": "2"}}
	s := &plugin.Schema{Kind: plugin.Object, Name: "my-shop.orders", Fields: append([]plugin.Field{{Name: "total €", Schema: money}}, extra...)}
	return plugin.Value{Schema: s, Data: append(plugin.Struct{data.NewDecimal(1250, 2)}, make([]any, len(extra))...)}
}

func TestJSONSchemaRoundTrip(t *testing.T) {
	t.Parallel()
	defaulted := plugin.Field{Name: "note", Schema: &plugin.Schema{Kind: plugin.String, Optional: true, Default: "none"}}
	for _, c := range []struct {
		setting, payload string
		v                plugin.Value
	}{
		{"json.fail.invalid.schema=true", `{"total €":"BOI="}`, order()},
		{"json.fail.invalid.schema=true", `{"total €":"BOI=","note":null}`, order(defaulted)},
		{"decimal.format=numeric", `{"total €":12.50}`, order()},
		{"decimal.format=BASE64", `{"a":[1]}`, plugin.Value{Data: map[string]any{"a": []any{int64(1)}}}},
		{"decimal.format=BASE64", `"k"`, plugin.Value{Schema: &plugin.Schema{Kind: plugin.String}, Data: "k"}},
	} {
		converter, err := newConverter(t, registrytest.New(), c.setting)
		if err != nil {
			t.Fatal(err)
		}
		record, err := converter.Encode("orders", c.v)
		if string(record) != "\x00\x00\x00\x00\x01"+c.payload {
			t.Errorf("wrote %q, %v", record, err)
		}
		if got, err := converter.Decode("orders", record); err != nil || !got.Schema.Equal(c.v.Schema) || !reflect.DeepEqual(got.Data, c.v.Data) {
			t.Errorf("read %v, %v", got, err)
		}
	}
}

func TestJSONSchemaNewColumn(t *testing.T) {
	t.Parallel()
	for open, refused := range map[string]bool{"true": true, "false": false} {
		converter, _ := newConverter(t, registrytest.New(), "object.additional.properties="+open)
		if _, err := converter.Encode("orders", order()); err != nil {
			t.Fatal(err)
		}
		_, err := converter.Encode("orders", order(plugin.Field{Name: "note", Schema: &plugin.Schema{Kind: plugin.String, Optional: true}}))
		if (err != nil) != refused || refused && (!strings.Contains(err.Error(), "note") || !strings.Contains(err.Error(), "LENIENT")) {
			t.Errorf("object.additional.properties=%s: %v", open, err)
		}
	}
}

func TestJSONSchemaDroppedColumn(t *testing.T) {
	t.Parallel()
	converter, _ := newConverter(t, registrytest.New(), "object.additional.properties=false", "json.fail.invalid.schema=true")
	field := func(name string) plugin.Field {
		return plugin.Field{Name: name, Schema: &plugin.Schema{Kind: plugin.String, Optional: true}}
	}
	required := order(plugin.Field{Name: "d", Schema: &plugin.Schema{Kind: plugin.String}}, field("a"), field("b"))
	required.Data.(plugin.Struct)[1] = "x"
	for _, v := range []plugin.Value{required, order(field("b")), order(field("c")), order(field("c"), field("a"))} {
		record, err := converter.Encode("orders", v)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := converter.Decode("orders", record); err != nil || !got.Schema.Equal(v.Schema) {
			t.Errorf("read %v, %v", got.Schema, err)
		}
	}
}

func TestJSONSchemaValidation(t *testing.T) {
	t.Parallel()
	registry := registrytest.New()
	writer, _ := newConverter(t, registry, "object.additional.properties=false")
	record, _ := writer.Encode("orders", order())
	strict, _ := newConverter(t, registry, "json.fail.invalid.schema=true", "auto.register.schemas=false", "use.latest.version=true",
		"latest.compatibility.strict=false")
	if _, err := strict.Decode("orders", append(record[:5], `{"total €":"AA==","x":1}`...)); err == nil || !strings.Contains(err.Error(), "'x'") {
		t.Errorf("read: %v", err)
	}
	if _, err := strict.Encode("orders", plugin.Value{Data: map[string]any{"x": true}}); err == nil || !strings.Contains(err.Error(), "'x'") {
		t.Errorf("write: %v", err)
	}
	if _, err := newConverter(t, registry, "decimal.format=text"); err == nil {
		t.Error("an unknown decimal.format was accepted")
	}
}
