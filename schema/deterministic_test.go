package schema_test

import (
	"bytes"
	"fmt"
	"reflect"
	"strconv"
	"testing"

	"google.golang.org/protobuf/types/known/structpb"

	"github.com/weirstream/weir/registry/registrytest"
	"github.com/weirstream/weir/schema"
	"github.com/weirstream/weir/schema/avro"
	"github.com/weirstream/weir/schema/jsonschema"
	"github.com/weirstream/weir/schema/protobuf"
	"github.com/weirstream/weir/schema/rows"
)

type codecOf[T any] interface {
	Append(dst []byte, topic string, v T) ([]byte, error)
	Decode(topic string, b []byte) (T, error)
}

// sameBytes checks that s always writes the same bytes for v, and returns what it reads from them.
func sameBytes[T any](t *testing.T, name string, s codecOf[T], v T) T {
	t.Helper()
	var first []byte
	for range 20 {
		b, err := s.Append([]byte("x"), name, v)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if first == nil {
			first = b
		} else if !bytes.Equal(b, first) {
			t.Errorf("%s wrote %.60q and then %.60q", name, first, b)
			break
		}
	}
	got, err := s.Decode(name, first[1:])
	if err != nil {
		t.Errorf("%s: %v", name, err)
	}
	return got
}

func sameBytesAndValue[T any](t *testing.T, name string, s codecOf[T], v T) {
	t.Helper()
	if got := sameBytes(t, name, s, v); !reflect.DeepEqual(got, v) {
		t.Errorf("%s read %v, want %v", name, got, v)
	}
}

func mapOf[V any](value func(i int) V) map[string]V {
	m := map[string]V{}
	for i := range 12 {
		m[strconv.Itoa(i)] = value(i)
	}
	return m
}

type Shelf struct{ Counts map[string]int64 }

type Stock struct {
	Name    string
	Nested  map[string]map[string]int64
	Shelves []Shelf
	Spare   *Shelf
	Last    bool
}

func TestEqualValuesHaveEqualBytes(t *testing.T) {
	t.Parallel()
	client := registrytest.New().Client()
	counts := mapOf(func(i int) int64 { return 1 << (3 * i) })
	v := Stock{"a", mapOf(func(int) map[string]int64 { return counts }), []Shelf{{counts}, {counts}}, &Shelf{counts}, true}
	lossless, _ := rows.Serde[Stock]().Lossless().(rows.Codec[Stock])
	for name, s := range map[string]codecOf[Stock]{
		"avro":            avro.Serde[Stock](client),
		"jsonschema":      jsonschema.Serde[Stock](client),
		"rows":            rows.Serde[Stock](),
		"rows-lossless":   lossless,
		"rows-avro":       rows.Serde[Stock](avro.Rows(client)),
		"rows-jsonschema": rows.Serde[Stock](jsonschema.Rows(client)),
	} {
		sameBytesAndValue(t, name, s, v)
	}
	sameBytesAndValue(t, "avro", avro.Serde[Stock](client, schema.UseLatest()), v)
	sameBytes(t, "avro", avro.Serde[any](client, schema.UseLatest()), any(map[string]any{
		"Name": "a", "Nested": v.Nested, "Shelves": []any{}, "Spare": nil, "Last": true,
	}))
	sameBytesAndValue(t, "avro-map", avro.Serde[map[string]int64](client), counts)
	sameBytesAndValue(t, "rows-protobuf", rows.Serde[Shelf](protobuf.Rows(client)), Shelf{counts})
	message, err := structpb.NewStruct(mapOf(func(i int) any { return i }))
	if err != nil {
		t.Fatal(err)
	}
	sameBytes(t, "protobuf", protobuf.Serde[*structpb.Struct](client), message)
}

func TestRowsWithAmbiguousMapKeysHaveEqualBytes(t *testing.T) {
	t.Parallel()
	type pair struct{ A, B string }
	type row struct {
		PrintedAlike map[pair]int64
		Numbers      map[int32]string
		WrittenAlike map[*string]int64
	}
	v := row{map[pair]int64{}, map[int32]string{}, map[*string]int64{}}
	for i := range 8 {
		v.PrintedAlike[pair{fmt.Sprintf("%*s", i, ""), fmt.Sprintf("%*s", 8-i, "")}] = 1
		v.Numbers[int32(i)] = "x"
		v.WrittenAlike[new("same")] = int64(i)
	}
	sameBytes(t, "rows", rows.Serde[row](), v)
}

func TestAvroMapBytes(t *testing.T) {
	t.Parallel()
	got, err := avro.Serde[map[string]int64](registrytest.New().Client()).Append(nil, "t", map[string]int64{"b": 2, "aa": 1})
	if want := "\x04\x04aa\x02\x02b\x04\x00"; err != nil || string(got[5:]) != want {
		t.Errorf("got %q, %v, want %q after the schema id", got, err, want)
	}
}
