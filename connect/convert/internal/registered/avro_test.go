package registered_test

import (
	"errors"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/convert/avro"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/registry/registrytest"
	"github.com/weirstream/weir/schema"
)

// start returns a registry, and a function that makes converters for it from "key=value" settings.
func start(t *testing.T) (*registrytest.Registry, func(settings ...string) plugin.Converter) {
	t.Helper()
	registry := registrytest.New()
	server := httptest.NewServer(registry)
	t.Cleanup(server.Close)
	return registry, func(settings ...string) plugin.Converter {
		values := map[string]string{"schema.registry.url": server.URL}
		for _, s := range settings {
			key, value, _ := strings.Cut(s, "=")
			values[key] = value
		}
		f := avro.Format()
		c, err := f.New(plugin.NewConfig(f.Keys, values), plugin.ForValue)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
}

// row returns a record with the given columns, named as a source with a dash in topic.prefix names it. A column whose
// name ends in a question mark is optional.
func row(columns ...string) plugin.Value {
	s, values := &plugin.Schema{Kind: plugin.Object, Name: "my-shop.public.order-lines.Value"}, plugin.Struct{}
	for _, c := range columns {
		name, optional := strings.CutSuffix(c, "?")
		s.Fields = append(s.Fields, plugin.Field{Name: name, Schema: &plugin.Schema{Kind: plugin.String, Optional: optional}})
		values = append(values, name)
	}
	return plugin.Value{Schema: s, Data: values}
}

func roundTrip(t *testing.T, c plugin.Converter, v plugin.Value) plugin.Value {
	t.Helper()
	b, err := c.Encode("my-shop", v)
	if err != nil {
		t.Fatal(err)
	}
	got, err := c.Decode("my-shop", b)
	if err != nil {
		t.Fatal(err)
	}
	return got
}

func wantError(t *testing.T, err error, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if err == nil || !strings.Contains(err.Error(), want) || errors.Is(err, schema.ErrUnavailable) {
			t.Errorf("got the error %v, want a record's error with %q", err, want)
		}
	}
}

func TestAvroValuesComeBack(t *testing.T) {
	t.Parallel()
	for _, want := range []plugin.Value{
		row("id", "note?"),
		{},
		{Data: map[string]any{"a": int64(1)}},
		{Schema: &plugin.Schema{Kind: plugin.Bytes}, Data: []byte{}},
	} {
		_, converter := start(t)
		if got := roundTrip(t, converter(), want); !got.Schema.Equal(want.Schema) || !reflect.DeepEqual(got.Data, want.Data) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestAvroNullInColumnWithDefault(t *testing.T) {
	t.Parallel()
	_, converter := start(t)
	v := row("note?")
	v.Schema.Fields[0].Schema.Default, v.Data = "none", plugin.Struct{nil}
	if got := roundTrip(t, converter(), v); !reflect.DeepEqual(got.Data, v.Data) {
		t.Errorf("got %v, want null", got.Data)
	}
	if got := roundTrip(t, converter("ignore.default.for.nullables=false"), v); !reflect.DeepEqual(got.Data, plugin.Struct{"none"}) {
		t.Errorf("got %v, want the default", got.Data)
	}
}

func TestAvroForbiddenColumnName(t *testing.T) {
	t.Parallel()
	_, converter := start(t)
	_, err := converter().Encode("my-shop", row("unit price"))
	wantError(t, err, "the schema is refused", `"unit price"`, "scrub.invalid.names", "field.name.adjustment.mode")
	if got := roundTrip(t, converter("scrub.invalid.names=true"), row("unit price")); got.Schema.Index("unit_price") != 0 {
		t.Errorf("got %v", got.Schema)
	}
}

func TestAvroNewColumnsUnderBackward(t *testing.T) {
	t.Parallel()
	_, converter := start(t)
	c := converter()
	roundTrip(t, c, row("id"))
	roundTrip(t, c, row("id", "note?"))
	_, err := c.Encode("my-shop", row("id", "note?", "region"))
	wantError(t, err, "the schema is refused", "region", "READER_FIELD_MISSING_DEFAULT_VALUE", "weir schema compatibility my-shop-value --set NONE")
}

func TestAvroLatestVersion(t *testing.T) {
	t.Parallel()
	_, converter := start(t)
	roundTrip(t, converter(), row("note?", "id"))
	got := roundTrip(t, converter("auto.register.schemas=false", "use.latest.version=true"), row("id"))
	if !reflect.DeepEqual(got.Data, plugin.Struct{nil, "id"}) {
		t.Errorf("got %v", got.Data)
	}
	lax := converter("auto.register.schemas=false", "use.latest.version=true", "latest.compatibility.strict=false")
	_, err := lax.Encode("my-shop", row("other"))
	wantError(t, err, `field "id"`)
}

func TestAvroBadRecords(t *testing.T) {
	t.Parallel()
	registry, converter := start(t)
	c := converter()
	roundTrip(t, c, row("id"))
	const recursive = `{"schema":"{\"type\":\"record\",\"name\":\"L\",\"fields\":[{\"name\":\"n\",\"type\":[\"null\",\"L\"]}]}"}`
	request := httptest.NewRequestWithContext(t.Context(), "POST", "/subjects/list/versions", strings.NewReader(recursive))
	request.Header.Set("Content-Type", "application/json")
	registry.ServeHTTP(httptest.NewRecorder(), request)
	for record, want := range map[string]string{
		"{}":                           "schema id",
		"\x00\x00\x00\x00\x01\xfe\x7f": `field "id": a value has the length 8191`,
		"\x00\x00\x00\x00\x02\x00":     "L is recursive",
		"\x00\x00\x00\x00\x63\x00":     "99",
	} {
		_, err := c.Decode("my-shop", []byte(record))
		wantError(t, err, want)
	}
}

func TestLookupAcceptsSchemaWithoutDefaults(t *testing.T) {
	t.Parallel()
	_, converter := start(t)
	roundTrip(t, converter(), row("id", "note"))
	lookup, v := converter("auto.register.schemas=false"), row("id", "note")
	v.Schema.Fields[1].Schema = &plugin.Schema{Kind: plugin.String, Default: "d", Params: map[string]string{"weir.default": "d"}}
	for range 2 {
		if got := roundTrip(t, lookup, v); got.Schema.Fields[1].Schema.Default != nil {
			t.Errorf("the record has the schema %v", got.Schema)
		}
	}
	_, err := lookup.Encode("my-shop", row("id", "other"))
	wantError(t, err, "does not have the schema")
}
