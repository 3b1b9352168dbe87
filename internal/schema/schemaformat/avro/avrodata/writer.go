package avrodata

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/schema/lastsource"
	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/internal/schema/schemaformat/avro"
	"github.com/weirstream/weir/internal/schema/toast"
	"github.com/weirstream/weir/schema/data"
)

var (
	errTooDeep = fmt.Errorf("the nesting is deeper than the limit of %d levels", schemaformat.MaxDepth)
	errNull    = errors.New("the value is null, but its schema is not optional and has no default")
)

// Writer writes the values of one Connect schema as payloads of one Avro schema. It is safe for concurrent use, unless
// [Options.Values] is set.
type Writer struct {
	schema *avro.Schema
	write  writeFunc
}

type writeFunc func(dst []byte, v any, depth int) ([]byte, error)

// NewWriter returns a writer for the Avro schema that ToAvro returns.
func NewWriter(s *data.Schema, o Options) (*Writer, error) {
	target, err := ToAvro(s, o)
	if err != nil {
		return nil, err
	}
	return NewWriterTo(s, target, o)
}

// NewWriterTo returns a writer for a given Avro schema, such as the latest of a subject. Fields are matched as Avro
// resolves schemas: by name or alias, with defaults for missing ones, and without those that the target lacks.
func NewWriterTo(s *data.Schema, target *avro.Schema, o Options) (*Writer, error) {
	if s == nil {
		if !isAnything(target) {
			return nil, errors.New("a value without a schema cannot be written with a given Avro schema; use a source that has schemas")
		}
		return &Writer{schema: target, write: appendAny}, nil
	}
	p := planner{Options: o, records: map[pair]*writeFunc{}}
	write, err := p.value(s, target.Root())
	if err != nil {
		return nil, err
	}
	return &Writer{schema: target, write: write}, nil
}

// Schema returns the schema of the payloads.
func (w *Writer) Schema() *avro.Schema { return w.schema }

// Name returns the full name of the record that is written, even if it is optional, or "" for another type.
func (w *Writer) Name() string {
	if n := w.schema.Root().Nullable(); n != nil {
		return n.Name
	}
	return w.schema.Name()
}

// Append appends the payload of a value to dst.
func (w *Writer) Append(dst []byte, v any) ([]byte, error) {
	out, err := w.write(dst, v, 0)
	if err != nil {
		return dst, err
	}
	if w.schema.Root().Kind == avro.Bytes { // Confluent's serializers write it without a length
		_, n := binary.Varint(out[len(dst):])
		out = slices.Delete(out, len(dst), len(dst)+n)
	}
	return out, nil
}

type pair struct {
	schema *data.Schema
	node   *avro.Node
}

// planner matches a Connect schema with an Avro type once, and returns functions that write values.
type planner struct {
	Options
	records map[pair]*writeFunc
}

func (p *planner) value(s *data.Schema, n *avro.Node) (writeFunc, error) {
	write, err := p.present(s, n)
	if err != nil {
		return nil, err
	}
	null := slices.IndexFunc(n.Branches, func(b *avro.Node) bool { return b.Kind == avro.Null })
	useDefault := s.Default != nil && (!p.KeepNulls || null < 0)
	return func(dst []byte, v any, depth int) ([]byte, error) {
		switch {
		case v != nil:
			return write(dst, v, depth)
		case useDefault:
			return write(dst, s.Default, depth)
		case null >= 0:
			return binary.AppendVarint(dst, int64(null)), nil
		}
		return nil, errNull
	}, nil
}

// present plans the values other than null.
func (p *planner) present(s *data.Schema, n *avro.Node) (writeFunc, error) {
	switch {
	case isUnion(s):
		return p.union(s, n)
	case n.Kind == avro.Union:
		return p.branch(s, n)
	}
	s, convert, err := retype.Plan(s, meaningOf(n))
	if err != nil {
		return nil, err
	}
	write, err := p.plain(s, n)
	if err != nil || convert == nil {
		return write, err
	}
	return func(dst []byte, v any, depth int) ([]byte, error) {
		v, err := convert(v)
		if err != nil {
			return nil, err
		}
		return write(dst, v, depth)
	}, nil
}

// meaningOf returns the Connect schema of a type, without its parts. The logical type takes precedence over Connect's
// properties, because it is what other readers see.
func meaningOf(n *avro.Node) *data.Schema {
	s := &data.Schema{Kind: data.Object}
	switch n.Kind {
	case avro.Record:
	case avro.Null, avro.Enum, avro.Array, avro.Map:
		return &data.Schema{}
	case avro.Fixed:
		s.Kind = data.Bytes
	default:
		s.Kind, _ = primitive(n.Kind, nil)
	}
	(&compiler{}).annotate(s, n)
	logical := n.Prop("logicalType")
	if scale, ok := n.Scale(); ok {
		s.Name = data.DecimalName
		setParam(s, data.ScaleParam, strconv.Itoa(scale))
		if precision, ok := n.IntProp("precision"); ok && precision != defaultPrecision {
			setParam(s, precisionParam, strconv.Itoa(precision))
		}
	} else if n.Kind != avro.String && (logical == "date" || strings.Contains(logical, "time")) && logical != logicalType(s) {
		s.Name = ""
		setParam(s, retype.TimeParam, strings.Replace(logical, "date", "timestamp-days", 1))
	}
	return s
}

// plain plans values that need no conversion.
func (p *planner) plain(s *data.Schema, n *avro.Node) (writeFunc, error) {
	switch {
	case !accepts(n, s):
		return nil, fmt.Errorf("a value of the type %s cannot be written as Avro's %s", s.Kind, n.TypeName())
	case s.Kind == data.Object:
		return p.record(s, n)
	case s.Kind == data.List:
		elem, err := p.value(s.Elem, n.Elem)
		return checkedList(s, n.Elem, listWriter(s, elem)), err
	case s.Kind == data.Map:
		keyType, valueType := &avro.Node{Kind: avro.String}, n.Elem
		if n.Kind == avro.Array {
			keyType, valueType = n.Elem.Fields[0].Type, n.Elem.Fields[1].Type
		}
		key, keyErr := p.value(s.Key, keyType)
		value, err := p.value(s.Elem, valueType)
		return mapWriter(s, key, value), errors.Join(keyErr, err)
	}
	return scalarWriter(s, n), nil
}

func accepts(n *avro.Node, s *data.Schema) bool {
	k := plainKind(s.Kind)
	switch k {
	case avro.String:
		return n.Kind == k || n.Kind == avro.Enum || n.Kind == avro.Bytes
	case avro.Bytes:
		return n.Kind == k || n.Kind == avro.Fixed
	case avro.Map:
		return n.Kind == k && s.Key.Kind == data.String || n.Kind == avro.Array && isEntry(n.Elem)
	case avro.Int, avro.Long, avro.Float:
		return n.Kind >= k && n.Kind <= avro.Double
	default:
		return n.Kind == k
	}
}

// branch chooses the branch of a union that is most like the schema.
func (p *planner) branch(s *data.Schema, n *avro.Node) (writeFunc, error) {
	kind, name := (&mapper{Options: p.Options}).kind(s), p.typeName(s.Name)
	best, bestScore := -1, 0
	for i, b := range n.Branches {
		_, convert, err := retype.Plan(s, meaningOf(b))
		if !accepts(b, s) && convert == nil && err == nil {
			continue
		}
		score := 1
		for _, met := range []bool{accepts(b, s), b.Kind == kind, b.Kind.Named() && (b.Name == name || b.Name == s.Params[enumParam])} {
			if met {
				score++
			}
		}
		if score > bestScore {
			best, bestScore = i, score
		}
	}
	if best < 0 {
		return nil, fmt.Errorf("a value of the type %s fits no branch of the Avro union", s.Kind)
	}
	if err := p.checkChosen(n, n.Branches[best], name); err != nil {
		return nil, err
	}
	return p.branchAt(s, n, best)
}

// checkChosen applies the option Strict to the branch of a union that was chosen for a type of the given name.
func (p *planner) checkChosen(union, chosen *avro.Node, name string) error {
	isRival := func(b *avro.Node) bool { return b != chosen && b.Kind == avro.Record }
	if p.Strict && chosen.Kind == avro.Record && chosen.Name != name && slices.ContainsFunc(union.Branches, isRival) {
		return fmt.Errorf("the Avro union has several records, and none has the struct's name; "+
			"for a whole row, give rows.Name the full name of one, such as %s", chosen.Name)
	}
	return nil
}

func (p *planner) branchAt(s *data.Schema, n *avro.Node, i int) (writeFunc, error) {
	write, err := p.present(s, n.Branches[i])
	return func(dst []byte, v any, depth int) ([]byte, error) {
		return write(binary.AppendVarint(dst, int64(i)), v, depth)
	}, err
}

// union plans a struct that stands for a union: it has a field for each branch, of which one is set.
func (p *planner) union(s *data.Schema, n *avro.Node) (writeFunc, error) {
	null := slices.IndexFunc(n.Branches, func(b *avro.Node) bool { return b.Kind == avro.Null })
	branches := make([]writeFunc, len(s.Fields))
	for i, f := range s.Fields {
		var err error
		if branches[i], err = p.member(f.Schema, n, i, null); err != nil {
			return nil, avro.InField(f.Name, err)
		}
	}
	return func(dst []byte, v any, depth int) ([]byte, error) {
		values, err := structOf(s, v)
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(values, func(v any) bool { return v != nil }); i >= 0 {
			return branches[i](dst, values[i], depth)
		}
		if null < 0 {
			return nil, errNull
		}
		return binary.AppendVarint(dst, int64(null)), nil
	}, nil
}

// member plans field i of a union's struct. A record without a name can be found only by its position.
func (p *planner) member(s *data.Schema, n *avro.Node, i, null int) (writeFunc, error) {
	if null >= 0 && null <= i {
		i++
	}
	if s.Kind == data.Object && i < len(n.Branches) && n.Branches[i].Kind == avro.Record && n.Branches[i].Prop("connect.name") == s.Name {
		return p.branchAt(s, n, i)
	}
	return p.present(s, n)
}

// column writes one field of a record: from a value of the struct, or else as its default.
type column struct {
	name     string
	index    int
	write    writeFunc
	constant []byte
	direct   direct
}

func (p *planner) record(s *data.Schema, n *avro.Node) (writeFunc, error) {
	if planned := p.records[pair{s, n}]; planned != nil {
		return func(dst []byte, v any, depth int) ([]byte, error) { return (*planned)(dst, v, depth) }, nil
	}
	var columns []column
	var last *lastsource.Cache
	if p.Values != nil {
		last = lastsource.For(s)
	}
	var write writeFunc = func(dst []byte, v any, depth int) ([]byte, error) {
		values, err := structOf(s, v)
		if err != nil {
			return nil, err
		}
		if depth >= schemaformat.MaxDepth {
			return nil, errTooDeep
		}
		if encoded := last.Get(values); encoded != nil {
			return append(dst, encoded...), nil
		}
		out, err := appendColumns(dst, columns, values, depth+1)
		if err == nil {
			last.Put(values, out[len(dst):])
		}
		return out, err
	}
	p.records[pair{s, n}] = &write
	positions := make(map[string]int, len(s.Fields))
	for i, f := range s.Fields {
		positions[f.Name] = i
		if p.ScrubNames {
			positions[scrub(f.Name)] = i
		}
	}
	for _, f := range n.Fields {
		c, err := p.column(s, positions, f)
		if err != nil {
			return nil, avro.InField(f.Name, err)
		}
		columns = append(columns, c)
	}
	return write, p.checkWritten(s, columns)
}

func appendColumns(dst []byte, columns []column, values data.Struct, depth int) (_ []byte, err error) {
	for i := range columns {
		c := &columns[i]
		if c.write == nil {
			dst = append(dst, c.constant...)
		} else if out := c.direct.append(dst, values[c.index]); out != nil {
			dst = out
		} else if dst, err = c.write(dst, values[c.index], depth); err != nil {
			return nil, avro.InField(c.name, err)
		}
	}
	return dst, nil
}

// checkWritten applies the option Strict to the columns that write a record.
func (p *planner) checkWritten(s *data.Schema, columns []column) error {
	if !p.Strict {
		return nil
	}
	for i, f := range s.Fields {
		if !slices.ContainsFunc(columns, func(c column) bool { return c.write != nil && c.index == i }) {
			return avro.InField(f.Name, errors.New("the Avro schema has no field of exactly this name; rename the field, or leave it out"))
		}
	}
	return nil
}

func (p *planner) column(s *data.Schema, positions map[string]int, f avro.Field) (column, error) {
	for _, name := range append([]string{f.Name}, f.Aliases...) {
		if i, ok := positions[name]; ok {
			write, err := p.value(s.Fields[i].Schema, f.Type)
			return column{name: s.Fields[i].Name, index: i, write: write, direct: directOf(s.Fields[i].Schema, f.Type)}, err
		}
	}
	if !f.HasDefault {
		return column{}, errors.New("the Avro schema requires it, but the record does not have it; " +
			"add the column, or give the field a default")
	}
	constant, err := avro.AppendDefault(nil, f.Type, f.Default)
	return column{constant: constant}, err
}

func beginItems(dst []byte, n int) []byte {
	if n == 0 {
		return dst
	}
	return binary.AppendVarint(dst, int64(n))
}

// checkedList refuses a list that would lose its meaning when its items are converted.
func checkedList(s *data.Schema, item *avro.Node, write writeFunc) writeFunc {
	if i := slices.IndexFunc(item.Branches, func(b *avro.Node) bool { return b.Kind != avro.Null }); i >= 0 {
		item = item.Branches[i]
	}
	check := toast.ListCheck(retype.Converts(s.Elem, meaningOf(item)))
	return func(dst []byte, v any, depth int) ([]byte, error) {
		if err := check(v); err != nil {
			return nil, err
		}
		return write(dst, v, depth)
	}
}

func listWriter(s *data.Schema, elem writeFunc) writeFunc {
	return func(dst []byte, v any, depth int) ([]byte, error) {
		items, err := as[[]any](s, v)
		dst = beginItems(dst, len(items))
		for i := 0; i < len(items) && err == nil; i++ {
			dst, err = elem(dst, items[i], depth+1)
		}
		return append(dst, 0), err
	}
}

// mapWriter writes a map, or an array of entries, which has the same encoding.
func mapWriter(s *data.Schema, key, value writeFunc) writeFunc {
	return func(dst []byte, v any, depth int) ([]byte, error) {
		entries, err := entriesOf(s, v)
		dst = beginItems(dst, len(entries))
		for i := 0; i < len(entries) && err == nil; i++ {
			if dst, err = key(dst, entries[i].Key, depth+1); err == nil {
				dst, err = value(dst, entries[i].Value, depth+1)
			}
		}
		return append(dst, 0), err
	}
}

func scalarWriter(s *data.Schema, n *avro.Node) writeFunc {
	switch {
	case n.Kind == avro.Boolean:
		return func(dst []byte, v any, _ int) ([]byte, error) {
			b, err := as[bool](s, v)
			return avro.AppendBool(dst, b), err
		}
	case n.Kind == avro.Int || n.Kind == avro.Long:
		return integerWriter(s, n)
	case n.Kind == avro.Float || n.Kind == avro.Double:
		return func(dst []byte, v any, _ int) ([]byte, error) {
			f, err := floatOf(s, v)
			return avro.AppendFloat(dst, n.Kind, f), err
		}
	case n.Kind == avro.Enum:
		return func(dst []byte, v any, _ int) ([]byte, error) {
			symbol, err := as[string](s, v)
			i := slices.Index(n.Symbols, symbol)
			if err == nil && i < 0 {
				err = fmt.Errorf("%.60q is not a symbol of the enum %s", symbol, n.Name)
			}
			return binary.AppendVarint(dst, int64(i)), err
		}
	case n.Kind == avro.String || s.Kind == data.String:
		return func(dst []byte, v any, _ int) ([]byte, error) {
			text, err := as[string](s, v)
			return avro.AppendBytes(dst, text), err
		}
	}
	return bytesWriter(s, n)
}

func integerWriter(s *data.Schema, n *avro.Node) writeFunc {
	return func(dst []byte, v any, _ int) ([]byte, error) {
		i, err := integerOf(s, v)
		if err == nil && n.Kind == avro.Int && i != int64(int32(i)) {
			err = fmt.Errorf("%d is out of range for an int", i)
		}
		return binary.AppendVarint(dst, i), err
	}
}

func bytesWriter(s *data.Schema, n *avro.Node) writeFunc {
	return func(dst []byte, v any, _ int) ([]byte, error) {
		b, err := bytesOf(s, v, n.Size)
		if err != nil {
			return nil, err
		}
		return avro.AppendSized(dst, n, b)
	}
}
