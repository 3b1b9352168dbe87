package registered_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/convert/protobuf"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/registry/registrytest"
)

func TestProtobufConverter(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(registrytest.New())
	defer server.Close()
	converter := func(settings ...string) plugin.Converter {
		values := map[string]string{"schema.registry.url": server.URL}
		for _, s := range settings {
			key, value, _ := strings.Cut(s, "=")
			values[key] = value
		}
		f := protobuf.Format()
		c, err := f.New(plugin.NewConfig(f.Keys, values), plugin.ForValue)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	row := func(id plugin.Kind, values ...any) plugin.Value {
		s := &plugin.Schema{Kind: plugin.Object, Name: "my-db.orders.Value", Fields: []plugin.Field{
			{Name: "id", Schema: &plugin.Schema{Kind: id}},
			{Name: "at", Schema: &plugin.Schema{Kind: plugin.Int64, Optional: true, Name: "io.debezium.time.MicroTimestamp"}},
		}}
		return plugin.Value{Schema: s, Data: plugin.Struct(values)}
	}
	defaulted := row(plugin.Int32, int32(1), nil)
	defaulted.Schema.Fields[1].Schema.Default = int64(5)
	for _, c := range []struct {
		topic    string
		settings []string
		value    plugin.Value
		want     string
	}{
		{"a", []string{"optional.for.nullables=false"}, row(plugin.Int32, int32(1), nil), "[1 0]"},
		{"a", nil, row(plugin.Int32, int32(1), nil), "[1 <nil>]"},
		{"e", nil, defaulted, "[1 <nil>]"},
		{"e", []string{"ignore.default.for.nullables=false"}, defaulted, "[1 5]"},
		{"b", []string{"optional.for.nullables=true"}, row(plugin.Int32, int32(1), nil), "[1 <nil>]"},
		{"c", []string{"wrapper.for.nullables=true"}, row(plugin.Int32, int32(1), int64(0)), "[1 0]"},
		{"b", []string{"auto.register.schemas=false", "use.latest.version=true"}, row(plugin.Int64, int64(2), nil), "[2 <nil>]"},
		{"a", nil, row(plugin.String, "x", nil), "field Value.id"},
		{"d", nil, plugin.Value{Schema: &plugin.Schema{Kind: plugin.String}, Data: "key"}, "key"},
		{"d", nil, plugin.Value{Data: "key"}, "without a schema"},
	} {
		convert := converter(c.settings...)
		var got plugin.Value
		record, err := convert.Encode(c.topic, c.value)
		if err == nil {
			got, err = convert.Decode(c.topic, record)
		}
		if fmt.Sprint(got.Data) != c.want && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%v with %v: got %v, %v; want %s", c.value.Data, c.settings, got.Data, err, c.want)
		}
		if at, ok := got.Field("at"); ok && at.Schema.Name != "io.debezium.time.MicroTimestamp" {
			t.Errorf("the time came back as %+v", at.Schema)
		} else if ok && at.Schema.Default != c.value.Schema.Fields[1].Schema.Default {
			t.Errorf("the default came back as %v", at.Schema.Default)
		}
	}
}

func TestProtobufNumbersOfDeletedVersionsAreNotReused(t *testing.T) {
	t.Parallel()
	registry := registrytest.New()
	server := httptest.NewServer(registry)
	defer server.Close()
	call := func(method, path string) string {
		response := httptest.NewRecorder()
		registry.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), method, path, http.NoBody))
		if response.Code != http.StatusOK {
			t.Fatalf("%s %s: %d %s", method, path, response.Code, response.Body)
		}
		return response.Body.String()
	}
	write := func(columns ...string) {
		f := protobuf.Format()
		c, err := f.New(plugin.NewConfig(f.Keys, map[string]string{"schema.registry.url": server.URL}), plugin.ForValue)
		if err != nil {
			t.Fatal(err)
		}
		s, row := &plugin.Schema{Kind: plugin.Object, Name: "Row"}, plugin.Struct{}
		for _, name := range columns {
			s.Fields, row = append(s.Fields, plugin.Field{Name: name, Schema: &plugin.Schema{Kind: plugin.String}}), append(row, name)
		}
		if _, err := c.Encode("t", plugin.Value{Schema: s, Data: row}); err != nil {
			t.Fatal(err)
		}
	}
	write("a", "b", "c")
	write("a", "b")
	call(http.MethodDelete, "/subjects/t-value/versions/1")
	write("a", "b", "d")
	if text := call(http.MethodGet, "/subjects/t-value/versions/latest/schema"); !strings.Contains(text, "d = 4") {
		t.Errorf("d did not get a new number:\n%s", text)
	}
}

func TestProtobufKeepsTheFillOfAList(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(registrytest.New())
	defer server.Close()
	f := protobuf.Format()
	c, err := f.New(plugin.NewConfig(f.Keys, map[string]string{"schema.registry.url": server.URL}), plugin.ForValue)
	if err != nil {
		t.Fatal(err)
	}
	list := &plugin.Schema{Kind: plugin.List, Elem: &plugin.Schema{Kind: plugin.Int32}, Params: map[string]string{"weir.default": "[1,2]"}}
	row := &plugin.Schema{Kind: plugin.Object, Fields: []plugin.Field{{Name: "a", Schema: list}}}
	got := roundTrip(t, c, plugin.Value{Schema: row, Data: plugin.Struct{[]any{int32(3)}}}).Schema.Fields[0].Schema
	if got.Params["weir.default"] != "[1,2]" || len(got.Elem.Params) > 0 {
		t.Errorf("got %+v of %+v", got, got.Elem)
	}
}
