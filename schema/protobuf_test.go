package schema_test

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/apipb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/weirstream/weir/internal/schema/schemaformat"
	format "github.com/weirstream/weir/internal/schema/schemaformat/protobuf"
	"github.com/weirstream/weir/registry/registrytest"
	"github.com/weirstream/weir/schema"
	"github.com/weirstream/weir/schema/protobuf"
	"github.com/weirstream/weir/streams/serde"
)

var _ serde.Serde[*apipb.Api] = (*protobuf.Codec[*apipb.Api])(nil)

func Example_protobufSerde() {
	client := registrytest.New().Client()
	methods := protobuf.Serde[*apipb.Method](client) // any generated type

	record, _ := methods.Append(nil, "methods", &apipb.Method{Name: "Get"})
	method, err := methods.Decode("methods", record)
	fmt.Printf("%x %s %v\n", record, method.GetName(), err)
	// Output: 000000000102020a03476574 Get <nil>
}

func dynamic(t *testing.T, text string, refs ...schemaformat.Source) *dynamicpb.Message {
	t.Helper()
	s, err := format.Parse(`syntax = "proto3";`+text, refs, false)
	if err != nil {
		t.Fatal(err)
	}
	return dynamicpb.NewMessage(s.Main())
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func wantFailure(t *testing.T, want string) func(any, error) {
	return func(_ any, err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestProtobufImportsBecomeReferences(t *testing.T) {
	t.Parallel()
	r := registrytest.New()
	m := dynamic(t, `import "a/left.proto"; import "right.proto"; message M { L l = 1; R r = 2; }`,
		schemaformat.Source{Name: "base.proto", Text: `syntax = "proto3"; import "google/type/date.proto";
			message B { google.type.Date d = 1; }`},
		schemaformat.Source{Name: "a/left.proto", Text: `syntax = "proto3"; import "base.proto"; message L { B b = 1; }`},
		schemaformat.Source{Name: "right.proto", Text: `syntax = "proto3"; import "base.proto"; message R { B b = 1; }`})
	if err := prototext.Unmarshal([]byte(`l { b { d { year: 2026 } } }`), m); err != nil {
		t.Fatal(err)
	}
	record := must(protobuf.Serde[*dynamicpb.Message](r.Client()).Append(nil, "t", m))
	got := must(protobuf.Serde[*dynamicpb.Message](r.Client()).Decode("t", record))
	if fmt.Sprint(got) != fmt.Sprint(m) {
		t.Errorf("got %v, want %v", got, m)
	}
	subjects := httptest.NewRecorder()
	r.ServeHTTP(subjects, httptest.NewRequestWithContext(t.Context(), "GET", "/subjects", nil))
	if strings.TrimSpace(subjects.Body.String()) != `["a/left.proto","base.proto","right.proto","t-value"]` {
		t.Errorf("subjects: %s", subjects.Body)
	}
}

// Generated code need not link a file that it imports only for options.
func TestProtobufImportThatIsNotLinked(t *testing.T) {
	t.Parallel()
	file := must(protodesc.FileOptions{AllowUnresolvable: true}.New(&descriptorpb.FileDescriptorProto{
		Name: new("m.proto"), Dependency: []string{"gogo.proto"}, MessageType: []*descriptorpb.DescriptorProto{{Name: new("M")}},
	}, new(protoregistry.Files)))
	s := protobuf.Serde[*dynamicpb.Message](registrytest.New().Client())
	if got := must(s.Decode("t", must(s.Append(nil, "t", dynamicpb.NewMessage(file.Messages().Get(0)))))); got.Descriptor().Name() != "M" {
		t.Errorf("got %v", got.Descriptor())
	}
}

func TestProtobufRecordsThatDoNotFit(t *testing.T) {
	t.Parallel()
	client := registrytest.New().Client()
	anyType, texts := protobuf.Serde[proto.Message](client), protobuf.Serde[*wrapperspb.StringValue](client)
	number := must(anyType.Append(nil, "t", wrapperspb.Int64(7)))
	if got := must(anyType.Decode("t", number)); !proto.Equal(got, wrapperspb.Int64(7)) {
		t.Errorf("got %v", got)
	}
	wantFailure(t, "is a google.protobuf.Int64Value, not a *wrapperspb.StringValue")(texts.Decode("t", number))
	wantFailure(t, "not a valid")(anyType.Decode("t", number[:len(number)-1]))
	wantFailure(t, "message indexes")(anyType.Decode("t", number[:5]))
	wantFailure(t, "generated package")(anyType.Decode("u", must(anyType.Append(nil, "u", dynamic(t, "message Unknown {}")))))
	other := must(anyType.Append(nil, "v", dynamic(t, "package google.protobuf; message StringValue { int32 value = 1; }")))
	wantFailure(t, "field StringValue.value")(texts.Decode("v", other))
	wantFailure(t, "nil message")(texts.Append(nil, "t", nil))
	wantFailure(t, "UTF-8")(texts.Append(nil, "t", wrapperspb.String("\xff")))

	latest := protobuf.Serde[*wrapperspb.StringValue](client, schema.UseLatest())
	wantFailure(t, "field StringValue.value")(latest.Append(nil, "v", wrapperspb.String("a")))
	wantFailure(t, "no message google.protobuf.StringValue")(latest.Append(nil, "u", wrapperspb.String("a")))
}

func TestProtobufLatestVersionAndHeader(t *testing.T) {
	t.Parallel()
	client := registrytest.New().Client()
	registered := dynamic(t, "package google.protobuf; message StringValue { string value = 1; }")
	registered.Set(registered.Descriptor().Fields().Get(0), protoreflect.ValueOfString("a"))
	want := must(protobuf.Serde[proto.Message](client).Append(nil, "t", registered))
	s := protobuf.Serde[*wrapperspb.StringValue](client, schema.UseLatest())
	if got := must(s.Append(nil, "t", wrapperspb.String("a"))); string(got) != string(want) {
		t.Errorf("got %x, want %x", got, want)
	}
	header := func(key string) []byte { return map[string][]byte{"__value_schema_id": want[:6]}[key] }
	if got := must(s.DecodeWithHeaders("t", want[6:], header)); got.GetValue() != "a" {
		t.Errorf("got %v", got)
	}
}

func TestProtobufOutageIsNotTheRecordsFault(t *testing.T) {
	t.Parallel()
	r := registrytest.New()
	r.SetDown(true)
	s := protobuf.Serde[*apipb.Api](r.Client())
	_, writeErr := s.Append(nil, "t", &apipb.Api{})
	_, readErr := s.Decode("t", []byte{0, 0, 0, 0, 1, 0})
	if !errors.Is(writeErr, schema.ErrUnavailable) || !errors.Is(readErr, schema.ErrUnavailable) {
		t.Errorf("got %v and %v", writeErr, readErr)
	}
}
