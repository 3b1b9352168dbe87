package protobuf

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/weirstream/weir/internal/schema/schemaformat"
)

const proto3, proto2 = `syntax = "proto3"; `, `syntax = "proto2"; `

func mustParse(t *testing.T, text string, refs ...schemaformat.Source) *Schema {
	t.Helper()
	s, err := Parse(text, refs, false)
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return s
}

func TestPrintingLosesNothing(t *testing.T) {
	t.Parallel()
	descriptor, _ := Print(descriptorpb.File_google_protobuf_descriptor_proto)
	for _, text := range []string{
		descriptor,
		proto3 + `package a.b; import "google/type/date.proto"; import "confluent/meta.proto"; option go_package = "x/y"; // привет
		message M { message In {} map<string, In> m = 1; message Late { message In {} .a.b.M.In outer = 1; In inner = 2; }
			optional int32 o_k = 2 [json_name = "ок", deprecated = true]; reserved 9, 20 to max; reserved "z";
			google.type.Date d = 3 [(confluent.field_meta) = {doc: "a\n\"b", params: [{key: "k", value: "v"}], tags: ["x", "y"]}];
			oneof c { string s = 4; E e = 5; } }
		enum E { option allow_alias = true; Z = 0; N = -1; Y = 0; reserved 5 to 7; }
		message string {} message U { .a.b.string s = 1; }
		service S { rpc Do (stream M) returns (U) { option deprecated = true; } }`,
		proto2 + `message M { required bytes b = 1 [default = "\xff\0"]; optional float f = 2 [default = -inf];
			repeated group G = 3 { optional E e = 1 [default = B]; } repeated int32 p = 4 [packed = true]; extensions 100 to 199; }
		enum E { A = 1; B = 2; } extend M { optional string x = 100; }`,
		`edition = "2023"; option features.field_presence = IMPLICIT;
		message M { int32 a = 1 [features.field_presence = EXPLICIT]; M m = 2 [features.message_encoding = DELIMITED]; reserved z; }`,
	} {
		s := mustParse(t, text)
		original, err := newCompiler(nil, false).compile(rootPath, text)
		if err != nil {
			t.Fatal(err)
		}
		raw, _ := proto.MarshalOptions{Deterministic: true}.Marshal(protodesc.ToFileDescriptorProto(original))
		if base64.StdEncoding.EncodeToString(raw) != s.Render("serialized") {
			t.Errorf("the printed text has another descriptor:\n%s", s.Text())
		}
		again := mustParse(t, s.Render("serialized"))
		if again.Identity() != s.Identity() || again.Text() != s.Text() {
			t.Errorf("from the descriptor:\n%s\nfrom the text:\n%s", again.Text(), s.Text())
		}
		if normal := mustParse(t, s.Normalized()); normal.Normalized() != s.Normalized() {
			t.Errorf("normalizing twice changes\n%s", s.Normalized())
		}
		mustParse(t, s.Render("ignore_extensions"))
	}
}

func TestJavaTextHasTheSameIdentity(t *testing.T) {
	t.Parallel()
	plain := mustParse(t, proto3+`package p; import "confluent/meta.proto";
		message M { oneof o { int32 a = 1; } map<string, int32> my_map = 2;
		int32 n = 3 [(confluent.field_meta).params = {key: "connect.type", value: "int8"}]; }`)
	java := mustParse(t, proto3+`package p; message M { repeated .p.M.MyMapEntry my_map = 2 [json_name = "myMap"];
		int32 n = 3 [(confluent.field_meta) = { params: [ { value: "int8", key: "connect.type" } ] }]; oneof o { int32 a = 1; }
		message MyMapEntry { option map_entry = true; string key = 1; int32 value = 2; } }`)
	if plain.Identity() != java.Identity() {
		t.Errorf("%s\ndiffers from\n%s", plain.Identity(), java.Identity())
	}
}

func TestNormalizeKeepsMessagePositions(t *testing.T) {
	t.Parallel()
	const empty, date = `import "google/protobuf/empty.proto"; `, `import "google/type/date.proto"; `
	a := mustParse(t, proto3+date+empty+date+`message Z { map<int32, A> y = 2; message N {} map<int32, A> x = 1; } message A {}`)
	b := mustParse(t, proto3+empty+date+`message Z { map<int32, .A> x = 1; message N {} map<int32, A> y = 2; } message A {}`)
	if a.Identity() == b.Identity() || a.Normalized() != b.Normalized() {
		t.Errorf("%s\nand\n%s", a.Normalized(), b.Normalized())
	}
	if m, _, err := mustParse(t, a.Normalized()).Message([]byte{4, 0, 2}); err != nil || m.FullName() != "Z.N" {
		t.Errorf("message [0 1] is %v, %v", m, err)
	}
}

func TestBuiltinFiles(t *testing.T) {
	t.Parallel()
	text, count := proto3, 0
	for dir, names := range map[string]string{
		"google/protobuf/": "any api descriptor duration empty field_mask source_context struct timestamp type wrappers",
		"google/type/": "calendar_period color date datetime dayofweek decimal expr fraction interval latlng money month " +
			"phone_number postal_address quaternion timeofday",
		"confluent/": "meta type/decimal type/variant types/decimal",
	} {
		for name := range strings.FieldsSeq(names) {
			if text += `import "` + dir + name + `.proto";`; IsBuiltin(dir + name + ".proto") {
				count++
			}
		}
	}
	s := mustParse(t, text+"message M { confluent.type.Decimal d = 1; google.type.Money m = 2; google.protobuf.Api a = 3; }")
	mustParse(t, s.Render("serialized"))
	if _, err := protoregistry.GlobalFiles.FindDescriptorByName("google.type.Money"); err == nil || count != 31 {
		t.Errorf("%d files are built in; the global registry answered %v", count, err)
	}
}

func TestBadSchemas(t *testing.T) {
	t.Parallel()
	onDisk := filepath.Join(t.TempDir(), "a.proto")
	os.WriteFile(onDisk, []byte(proto3), 0o600)
	refs := []schemaformat.Source{{Name: "a", Text: proto3 + `import "b";`}, {Name: "b", Text: proto3 + `import "a";`}}
	for text, want := range map[string]string{
		" ":                                  "empty",
		"AAAA":                               "neither",
		"+AEB":                               "neither",
		`{"type": "string"}`:                 "syntax error",
		proto3 + `message M { Nope n = 1; }`: "Nope",
		proto3 + `import "` + onDisk + `";`:  "not built in",
		proto3 + `import "a";`:               "a -> b -> a",
		strings.Repeat(" ", 10<<20) + proto3: "limit",
		strings.Repeat("message M {", 32) + strings.Repeat("}", 32): "less than 32",
		strings.Repeat("message M {", 5000):                         "levels deep",
		"option a" + strings.Repeat(".a", 5000) + " = 1;":           "levels deep",
		proto3 + `message M { int32 a = 1; int32 b = 1; }`:          "same tag",
	} {
		for _, lenient := range []bool{false, true} {
			_, err := Format().Parse(text, refs, lenient)
			tolerated := lenient && (want == "same tag" || want == "less than 32")
			if err == nil && !tolerated || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%.60q: got %v, want %q", text, err, want)
			}
		}
	}
}

func TestTooManyFieldsInOneofs(t *testing.T) {
	t.Parallel()
	for _, c := range [][2]string{
		{"message M { oneof o { %s } }", "bool f%d = %[1]d;"},
		{"message Outer { message M { %s } }", "optional bool f%d = %[1]d;"},
	} {
		var fields []byte
		for i := range 5001 {
			fields = fmt.Appendf(fields, c[1], i+1)
		}
		_, err := Parse(proto3+fmt.Sprintf(c[0], fields), nil, true)
		if err == nil || !strings.Contains(err.Error(), "5001 of the 5001 in message M") {
			t.Errorf("%s: got %v", c[0], err)
		}
	}
}

func TestLenientKeepsUnknownOptions(t *testing.T) {
	t.Parallel()
	const text = proto3 + `message M { int32 a = 1 [(my.rule) = 5]; }`
	if _, err := Parse(text, nil, false); err == nil {
		t.Error("an unknown option passed")
	}
	if s, err := Parse(text, nil, true); err != nil || s.Text() != text || s.Normalized() != text || s.Name() != "M" {
		t.Errorf("got %v, %v", s, err)
	}
}

func TestCompatibility(t *testing.T) {
	t.Parallel()
	m := func(body string) string {
		return proto3 + "message A {} message B {} enum E { Z = 0; } message M { " + body + " }"
	}
	old := func(body string) string { return proto2 + "message M { " + body + " }" }
	for _, c := range []struct{ writer, reader, want string }{
		{m("int32 a = 1; string s = 2; map<int32, A> m = 3;"), m("E b = 1; repeated bytes s = 2; A n = 4;"), ""},
		{m("sint32 a = 1; fixed64 b = 2;"), m("sint64 a = 1; sfixed64 b = 2; message N {}"), ""},
		{m("int32 a = 1; oneof o { int32 b = 2; int32 c = 3; }"), m("oneof n { int32 a = 1; } oneof p { int32 b = 2; int32 c = 3; }"), ""},
		{m("oneof o { int32 b = 2; int32 c = 3; }"), m("int32 b = 2; oneof o { int32 c = 3; int32 d = 4; }"), ""},
		{m("repeated int32 a = 1;"), m("int32 a = 1;"), ""},
		{proto3 + "package a; message M { M m = 1; }", proto3 + "package b; message M { M m = 1; }", "PACKAGE_CHANGED "},
		{m("message N {}"), m(""), "MESSAGE_REMOVED M.N"},
		{m("A a = 1;"), m("bytes a = 1;"), "FIELD_KIND_CHANGED M.a"},
		{m("float a = 1;"), m("double a = 1;"), "FIELD_SCALAR_KIND_CHANGED M.a"},
		{m("map<int32, A> a = 1;"), m("map<string, A> a = 1;"), "FIELD_SCALAR_KIND_CHANGED M.a"},
		{m("A a = 1;"), m("B a = 1;"), "FIELD_NAMED_TYPE_CHANGED M.a"},
		{m("optional int32 a = 1;"), m("repeated int32 a = 1;"), "FIELD_NUMERIC_LABEL_CHANGED M.a"},
		{old(""), old("required int32 a = 1;"), "REQUIRED_FIELD_ADDED M.a"},
		{old("required int32 a = 1;"), old(""), "REQUIRED_FIELD_REMOVED M.a"},
		{m("oneof o { int32 a = 1; int32 b = 2; }"), m("oneof o { int32 b = 2; }"), "ONEOF_FIELD_REMOVED M.a"},
		{m("int32 a = 1; int32 b = 2;"), m("oneof o { int32 a = 1; int32 b = 2; }"), "MULTIPLE_FIELDS_MOVED_TO_ONEOF M.o"},
		{m("int32 a = 1; oneof o { int32 b = 2; }"), m("oneof o { int32 a = 1; int32 b = 2; }"), "FIELD_MOVED_TO_EXISTING_ONEOF M.a"},
	} {
		var got []string
		for _, d := range mustParse(t, c.reader).Reads(mustParse(t, c.writer), schemaformat.Options{}) {
			if !d.Warning && strings.Contains(d.Message, d.Path) {
				got = append(got, d.Rule+" "+d.Path)
			}
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s\nreads %s\ngot %q, want %q", c.reader, c.writer, got, c.want)
		}
	}
	with := func(kind string) *Schema {
		return mustParse(t, proto3+`import "r.proto"; message M { R r = 1; }`,
			schemaformat.Source{Name: "r.proto", Text: proto3 + "message R { R next = 1; " + kind + " x = 2; }"})
	}
	found := with("string").Reads(with("int32"), schemaformat.Options{})
	if len(found) != 1 || found[0].Rule != "FIELD_NAMED_TYPE_CHANGED" || !strings.Contains(found[0].Message, "R.x") {
		t.Errorf("a changed reference: %v", found)
	}
}

func TestJSON(t *testing.T) {
	t.Parallel()
	s := mustParse(t, proto3+`package p; import "google/protobuf/timestamp.proto"; message First { First next = 1; }
		message O { map<string, int32> m = 1; message In { int64 order_id = 1; google.protobuf.Timestamp at = 2; bool paid = 3; } }`)
	in, err := s.Select("O.In")
	if err != nil {
		t.Fatal(err)
	}
	const text = `{"order_id":"7","at":"2026-01-02T03:04:05Z","paid":false}`
	payload, err := in.FromJSON(nil, []byte(text))
	if err != nil || !slices.Equal(payload[:3], []byte{4, 2, 2}) {
		t.Fatalf("got %x, %v", payload, err)
	}
	for _, index := range []byte{2, 0} { // with and without counting the map entry
		payload[2] = index
		if got, err := s.ToJSON([]byte("x"), payload); string(got) != "x"+text {
			t.Errorf("got %s, %v", got, err)
		}
	}
	deep := []byte{}
	for range 200 {
		deep = slices.Concat([]byte{10, byte(len(deep)) | 0x80, byte(len(deep) >> 7)}, deep)
	}
	for _, bad := range []string{
		"", "\x01", "\x02", "\x02\x08", "\xfe\xff\xff\x7f", "\x00\x0a\xff\xff\xff\xff\x07", "\x00" + string(deep),
	} {
		if got, err := s.ToJSON(nil, []byte(bad)); err == nil {
			t.Errorf("%.20q gave %s", bad, got)
		}
	}
	if _, err := s.FromJSON(nil, []byte(`{"nope":1}`)); err == nil || !strings.Contains(err.Error(), "nope") {
		t.Errorf("an unknown field: %v", err)
	}
	if _, err := s.Select("Nope"); err == nil {
		t.Error("an unknown message was selected")
	}
	if _, err := mustParse(t, proto3).FromJSON(nil, []byte("{}")); err == nil {
		t.Error("a file without messages wrote a record")
	}
}

func TestIndexesAfterAMap(t *testing.T) {
	t.Parallel()
	s := mustParse(t, proto3+`message O { map<string, string> tags = 1; message Paid {} message Refunded {} }`)
	for _, c := range []struct {
		index          byte
		expected, want protoreflect.FullName
	}{{0, "", "O.Paid"}, {1, "", "O.Paid"}, {1, "O.Refunded", "O.Refunded"}, {2, "O.Refunded", "O.Refunded"}, {0, "O.Refunded", "O.Paid"}} {
		if m, _, err := s.MessageFor(c.expected, []byte{4, 0, 2 * c.index}); err != nil || m.FullName() != c.want {
			t.Errorf("%+v: got %v, %v", c, m, err)
		}
	}
}
