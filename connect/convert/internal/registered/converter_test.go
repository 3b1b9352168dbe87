package registered

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/redelivery/unavailable"
	"github.com/weirstream/weir/internal/schema/schemaclient"
	"github.com/weirstream/weir/internal/schema/schemaformat/protobuf"
	"github.com/weirstream/weir/registry/registrytest"
)

// texts maps a schema to a message with one field, whose type is the schema's Doc. A payload is the value's text.
type texts struct{}

func (texts) Local(s *plugin.Schema) (schemaclient.Local, error) {
	return schemaclient.Local{Name: "M", Text: `syntax = "proto3"; message M { ` + s.Doc + ` f = 1; }`}, nil
}

func (texts) Encoder(*plugin.Schema, *schemaclient.Schema, bool) (Encode, error) {
	return func(dst []byte, data any) ([]byte, error) { return fmt.Append(append(dst, 2, 8), data), nil }, nil
}

func (texts) Decoder(*schemaclient.Schema) (Decode, error) {
	return func(payload []byte) (plugin.Value, error) { return plugin.Value{Data: string(payload[2:])}, nil }, nil
}

type fixture struct {
	*registrytest.Registry
	url      string
	format   plugin.Format
	requests atomic.Int64
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	t.Parallel()
	f := &fixture{Registry: registrytest.New()}
	f.format = Format("Test", protobuf.Format(), nil, func(plugin.Config, plugin.Use) (Mapping, error) { return texts{}, nil })
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.requests.Add(1)
		f.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	f.url = server.URL
	return f
}

func (f *fixture) converter(use plugin.Use, pairs string) (*converter, error) {
	values := map[string]string{schemaclient.KeyURL: f.url}
	for pair := range strings.FieldsSeq(pairs) {
		key, value, _ := strings.Cut(pair, "=")
		values[key] = value
	}
	c, err := f.format.New(plugin.NewConfig(f.format.Keys, values), use)
	own, _ := c.(*converter)
	return own, err
}

func value(fieldType string) plugin.Value {
	return plugin.Value{Schema: &plugin.Schema{Kind: plugin.String, Doc: fieldType}, Data: "x"}
}

func TestRegistryIsAskedOnceForEachSchema(t *testing.T) {
	f := newFixture(t)
	c, _ := f.converter(plugin.ForValue, "")
	f.SetDown(true)
	if _, err := c.Encode("t", value("string")); !errors.Is(err, unavailable.Err) {
		t.Errorf("during an outage: %v", err)
	}
	f.SetDown(false)
	f.requests.Store(0)
	var data []byte
	for range maxWriters + 10 {
		data, _ = c.Encode("t", value("string")) // a new Schema each time
	}
	for range 2 { // the tasks of a worker share a client
		task, _ := f.converter(plugin.ForValue, "")
		if v, err := task.Decode("t", data); err != nil || v.Data != "x" {
			t.Errorf("%q: %v, %v", data, v, err)
		}
	}
	if n := f.requests.Load(); n != 2 || len(c.byPointer) > maxWriters {
		t.Errorf("%d requests, %d cached schemas", n, len(c.byPointer))
	}
	null, err := c.Encode("t", plugin.Value{Schema: &plugin.Schema{Optional: true}})
	if v, errDecode := c.Decode("t", nil); null != nil || !v.IsNull() || err != nil || errDecode != nil {
		t.Errorf("null: %q, %v, %v, %v", null, err, v, errDecode)
	}
}

func TestIDInHeader(t *testing.T) {
	c, _ := newFixture(t).converter(plugin.ForKey, "key.schema.id.serializer="+idPackage+"HeaderSchemaIdSerializer")
	data, header, err := c.EncodeRecord(t.Context(), "t", value("string"))
	if err != nil || string(data) != "x" || len(header) != 1+16+2 || c.SchemaHeader() != "__key_schema_id" {
		t.Fatalf("data %q, header %q, %v", data, header, err)
	}
	if v, err := c.DecodeRecord(t.Context(), "t", data, header); err != nil || v.Data != "x" {
		t.Errorf("%v, %v", v, err)
	}
}

func TestKeys(t *testing.T) {
	f := newFixture(t)
	const manual = "auto.register.schemas=false "
	for _, c := range []struct{ pairs, fieldType, want string }{
		{manual, "string", "subject t-value does not have"},
		{"use.latest.version=true", "string", "id 1"},
		{"", "int32", "40901"},
		{manual + "use.latest.version=true", "bytes", "id 1"},
		{manual + "use.latest.version=true", "int32", "set latest.compatibility.strict=false"},
		{manual + "use.schema.id=1", "int32", "set id.compatibility.strict=false"},
		{manual + "use.schema.id=1 id.compatibility.strict=false", "int32", "id 1"},
		{manual + "value.subject.name.strategy=" + strategyPackage + "RecordNameStrategy", "string", "subject M does"},
		{manual + "value.subject.name.strategy=TopicRecordNameStrategy", "string", "subject t-M does"},
		{"value.subject.name.strategy=com.example.Own", "string", "want one of TopicNameStrategy"},
		{"use.latest.with.metadata=a", "string", "is not supported"},
		{"schema.registry.url=", "string", "set schema.registry.url"},
		{"schema.registry.basic.auth.user.info=x", "string", "user:password"},
	} {
		var data []byte
		converter, err := f.converter(plugin.ForValue, c.pairs)
		if err == nil {
			data, err = converter.Encode("t", value(c.fieldType))
		}
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint("id ", data[4])
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.pairs, got, c.want)
		}
	}
	if _, err := f.converter(plugin.ForHeader, ""); err == nil {
		t.Error("it converts headers")
	}
}
