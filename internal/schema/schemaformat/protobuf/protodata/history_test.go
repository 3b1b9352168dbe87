package protodata_test

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weirstream/weir/internal/schema/schemaclient"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/internal/schema/schemaformat/protobuf"
	"github.com/weirstream/weir/internal/schema/schemaformat/protobuf/protodata"
	"github.com/weirstream/weir/schema/data"
)

var histories = flag.Uint64("histories", 0, "the number of further random histories of a table")

// column is a column of a table, or a type. A struct with a name has the columns of table.shared.
type column struct {
	name, typeName string
	kind           data.Kind
	inner          []column // the columns of a struct without a name, or the element of a list or a map
}

type table struct {
	columns []column
	shared  [2][]column
}

func randomColumn(r *rand.Rand, name string, depth int) column {
	c := column{name: name, kind: []data.Kind{data.String, data.Int64, data.Float64}[r.IntN(3)]}
	if depth == 0 {
		return c
	}
	switch r.IntN(6) {
	case 0, 1:
		c.kind, c.typeName = data.Object, []string{"A", "B"}[r.IntN(2)]
	case 2:
		c.kind, c.inner = data.Object, []column{randomColumn(r, "a", depth-1)}
	case 3, 4:
		if elem := randomColumn(r, "", depth-1); elem.kind != data.List && elem.kind != data.Map {
			c.kind, c.inner = []data.Kind{data.List, data.Map}[r.IntN(2)], []column{elem}
		}
	}
	return c
}

// alter returns a copy in which one column, at any depth, is added, dropped or moved.
func alter(r *rand.Rand, columns []column, depth int) []column {
	columns = slices.Clone(columns)
	name := string(rune('a' + r.IntN(3)))
	i := slices.IndexFunc(columns, func(c column) bool { return c.name == name })
	if i < 0 {
		return slices.Insert(columns, r.IntN(len(columns)+1), randomColumn(r, name, depth))
	}
	c := &columns[i]
	if c.kind != data.Object && c.inner != nil {
		c.inner = slices.Clone(c.inner)
		c = &c.inner[0]
	}
	if c.kind == data.Object && c.typeName == "" && r.IntN(2) == 0 {
		c.inner = alter(r, c.inner, max(depth-1, 0))
		return columns
	}
	moved := columns[i]
	if columns = slices.Delete(columns, i, i+1); r.IntN(4) == 0 {
		return slices.Insert(columns, r.IntN(len(columns)+1), moved)
	}
	return columns
}

// describe returns the schema of a column, and a value that differs from that of every other column.
func (t table) describe(c column, path string) (*data.Schema, any) {
	s := &data.Schema{Kind: c.kind, Name: c.typeName}
	switch c.kind {
	case data.Object:
		if c.typeName == "A" || c.typeName == "B" {
			c.inner = t.shared[c.typeName[0]-'A']
			s.Params = map[string]string{"column": c.name} // as with column.propagate.source.type
		}
		row := data.Struct{}
		for _, inner := range c.inner {
			schema, value := t.describe(inner, path+inner.name)
			s.Fields, row = append(s.Fields, data.Field{Name: inner.name, Schema: schema}), append(row, value)
		}
		return s, row
	case data.List, data.Map:
		var elem any
		if s.Elem, elem = t.describe(c.inner[0], path); c.kind == data.List {
			return s, []any{elem}
		}
		s.Key = &data.Schema{Kind: data.Int64}
		return s, []data.Entry{{Key: int64(1), Value: elem}}
	default:
	}
	var n int64
	for _, letter := range path {
		n = n<<8 | int64(letter)
	}
	return s, map[data.Kind]any{data.String: path, data.Int64: n, data.Float64: float64(n)}[c.kind]
}

// byName replaces structs with maps, since the order of fields is not kept.
func byName(s *data.Schema, v any) any {
	switch v := v.(type) {
	case data.Struct:
		fields := map[string]any{}
		for i, f := range s.Fields {
			fields[f.Name] = byName(f.Schema, v[i])
		}
		return fields
	case []any:
		return []any{len(v), byName(s.Elem, v[0])}
	case []data.Entry:
		return []any{len(v), v[0].Key, byName(s.Elem, v[0].Value)}
	}
	return v
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// subject holds the registered versions, the newest first, and what each field number has stood for.
type subject struct {
	versions []*schemaclient.Schema
	parsed   []*protobuf.Schema
	meanings map[string]string
}

// find returns the text that a writer uses, and whether it is registered.
func (u *subject) find(s *data.Schema) (string, bool) {
	has := func(text string) bool {
		return slices.ContainsFunc(u.versions, func(v *schemaclient.Schema) bool { return v.Text == text })
	}
	local := must(protodata.Options{}.Local(s))
	if !has(local.Text) {
		local.Text = must(local.Evolve(u.versions))
	}
	return local.Text, has(local.Text)
}

func (u *subject) register(text string) error {
	p := must(protobuf.Parse(text, nil, false))
	for _, earlier := range u.parsed {
		if found := p.Reads(earlier, schemaformat.Options{}); len(found) > 0 {
			return fmt.Errorf("not backward compatible: %s", found[0].Message)
		}
	}
	u.versions, u.parsed = slices.Insert(u.versions, 0, &schemaclient.Schema{Text: text}), append(u.parsed, p)
	return u.checkNumbers(p.Main())
}

func (u *subject) checkNumbers(m protoreflect.MessageDescriptor) error {
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		number, meaning := fmt.Sprint(m.FullName(), " ", f.Number()), fmt.Sprint(f.Name(), " ", f.Cardinality(), f.Kind())
		if f.Message() != nil {
			meaning += string(f.Message().FullName())
		}
		if before := u.meanings[number]; before != "" && before != meaning {
			return fmt.Errorf("%s was %s, and is %s", number, before, meaning)
		}
		u.meanings[number] = meaning
	}
	for i := range m.Messages().Len() {
		if err := u.checkNumbers(m.Messages().Get(i)); err != nil {
			return err
		}
	}
	return nil
}

func checkRecord(s *data.Schema, row any, text string) error {
	o, registered := protodata.Options{}, &schemaclient.Schema{Text: text}
	got := must(must(o.DecoderFor(registered)).Decode(must(must(o.EncoderFor(s, registered))(nil, row))))
	if !reflect.DeepEqual(byName(got.Schema, got.Data), byName(s, row)) {
		return fmt.Errorf("%v is read as %v", row, got.Data)
	}
	return nil
}

func checkHistory(r *rand.Rand) error {
	u, used := &subject{meanings: map[string]string{}}, map[*data.Schema]string{}
	var latest table
	for range 14 {
		next := latest
		if i := r.IntN(8); i < len(next.shared) {
			next.shared[i] = alter(r, next.shared[i], 0)
		} else {
			next.columns = alter(r, next.columns, 2)
		}
		s, row := next.describe(column{kind: data.Object, typeName: "Row", inner: next.columns}, "")
		text, known := u.find(s)
		if used[s] = text; known {
			continue // the registry does not see this change, so together with the next it could be a change of type
		}
		latest = next
		if err := cmp.Or(u.register(text), checkRecord(s, row, text)); err != nil {
			return fmt.Errorf("%w, in\n%s", err, text)
		}
	}
	for s, want := range used {
		if text, _ := u.find(s); text != want {
			return fmt.Errorf("a restart finds\n%s\nand not\n%s", text, want)
		}
	}
	return nil
}

func TestRandomHistories(t *testing.T) {
	t.Parallel()
	seeds := []uint64{1, 9, 29} // these have found faults
	for i := range *histories {
		seeds = append(seeds, 100+i)
	}
	for _, seed := range seeds {
		if err := checkHistory(rand.New(rand.NewPCG(seed, 0))); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}
