package format

import (
	"errors"
	"fmt"
	"math/big"
	"strconv"

	"github.com/parquet-go/parquet-go"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/parquetfile"
)

const (
	maxDepth   = 50
	maxColumns = 10000
	// defaultPrecision is the most that Spark and Trino read, and maxPrecision the most that Arrow reads.
	defaultPrecision, maxPrecision = 38, 76
)

// Layout maps a Connect schema to the columns of a Parquet file.
type Layout struct {
	root   *node
	schema *parquet.Schema
	kinds  []parquet.Kind // by column
	shape  []byte         // describes everything in the Connect schema that affects the file
}

// node is the part of a layout for one schema.
type node struct {
	schema     *plugin.Schema
	optional   bool
	from, to   int     // its columns
	children   []*node // the fields, the element, or the key and the value
	repetition byte    // the level of the items of a list or a map

	// A decimal column has size bytes, and holds unscaled values below limit. Without a limit it is text.
	scale, size int
	limit       *big.Int
}

func newLayout(s *plugin.Schema, column string) (*Layout, error) {
	if s.Kind != plugin.Object {
		s = &plugin.Schema{Kind: plugin.Object, Fields: []plugin.Field{{Name: column, Schema: s}}}
	}
	if len(s.Fields) == 0 {
		return nil, errors.New("the struct has no fields; use JsonFormat")
	}
	l, parent := &Layout{}, &node{}
	root, err := l.addChild(parent, s, true, 0)
	if err != nil {
		return nil, fmt.Errorf("%w; remove the field with a transform, or use JsonFormat", err)
	}
	l.root, l.schema = parent.children[0], parquet.NewSchema("record", root)
	return l, nil
}

// addChild adds the node for a schema to parent, and returns its Parquet type.
func (l *Layout) addChild(parent *node, s *plugin.Schema, required bool, depth int) (typ parquet.Node, err error) {
	if s == nil {
		return nil, errors.New("a nested value has no schema")
	}
	if depth > maxDepth || len(l.kinds) >= maxColumns {
		return nil, fmt.Errorf("the schema is recursive, or has more than %d levels or %d columns", maxDepth, maxColumns)
	}
	n := &node{schema: s, optional: s.Optional && !required, from: len(l.kinds), repetition: parent.repetition}
	parent.children = append(parent.children, n)
	l.shape = fmt.Appendf(l.shape, "(%d %t %d ", s.Kind, n.optional, len(s.Fields))
	switch {
	case s.Kind == plugin.List || s.Kind == plugin.Map:
		typ, err = l.addItems(n, depth+1)
	case s.Kind == plugin.Object && len(s.Fields) > 0:
		typ, err = l.addFields(n, depth+1)
	default:
		typ = n.leafType()
		l.kinds = append(l.kinds, typ.Type().Kind())
		l.shape = fmt.Appendf(l.shape, "%q %v", s.Name, typ.Type())
	}
	n.to = len(l.kinds)
	if n.optional {
		typ = parquet.Optional(typ)
	}
	return typ, err
}

func (l *Layout) addFields(n *node, depth int) (parquet.Node, error) {
	g := parquetfile.NewGroup()
	for _, f := range n.schema.Fields {
		if g.Group[f.Name] != nil {
			return nil, fmt.Errorf("two fields are named %s", f.Name)
		}
		l.shape = strconv.AppendQuote(l.shape, f.Name)
		typ, err := l.addChild(n, f.Schema, false, depth)
		if err != nil {
			return nil, err
		}
		g.Add(f.Name, typ)
	}
	return g, nil
}

func (l *Layout) addItems(n *node, depth int) (parquet.Node, error) {
	n.repetition++
	if n.schema.Kind == plugin.List {
		element, err := l.addChild(n, n.schema.Elem, false, depth)
		return parquet.List(element), err
	}
	key, err := l.addChild(n, n.schema.Key, true, depth)
	if err != nil {
		return nil, err
	}
	value, err := l.addChild(n, n.schema.Elem, false, depth)
	return parquet.Map(key, value), err
}

func (n *node) leafType() parquet.Node {
	switch s := n.schema; {
	case s.Name == plugin.DecimalName:
		return n.decimalType()
	case s.Name == plugin.DateName && s.Kind == plugin.Int32:
		return parquet.Date()
	case s.Name == plugin.TimeName && s.Kind == plugin.Int32:
		return parquet.Time(parquet.Millisecond)
	case s.Name == plugin.TimestampName && s.Kind == plugin.Int64:
		return parquet.Timestamp(parquet.Millisecond)
	}
	return primitiveType(n.schema.Kind)
}

func primitiveType(kind plugin.Kind) parquet.Node {
	switch kind {
	case plugin.Int8, plugin.Int16, plugin.Int32:
		return parquet.Leaf(parquet.Int32Type)
	case plugin.Int64:
		return parquet.Leaf(parquet.Int64Type)
	case plugin.Float32:
		return parquet.Leaf(parquet.FloatType)
	case plugin.Float64:
		return parquet.Leaf(parquet.DoubleType)
	case plugin.String:
		return parquet.String()
	case plugin.Bool, plugin.Object: // Parquet has no empty groups, so a struct without fields is written as true
		return parquet.Leaf(parquet.BooleanType)
	default:
		return parquet.Leaf(parquet.ByteArrayType)
	}
}

func (n *node) decimalType() parquet.Node {
	precision, err := strconv.Atoi(n.schema.Params["connect.decimal.precision"])
	if err != nil || precision < 1 {
		precision = defaultPrecision
	}
	scale, err := strconv.Atoi(n.schema.Params[plugin.ScaleParam])
	if precision = max(precision, scale); err != nil || scale < 0 || precision > maxPrecision {
		return parquet.String()
	}
	n.scale, n.limit = scale, new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(precision)), nil)
	n.size = n.limit.BitLen()/8 + 1
	return parquet.Decimal(scale, precision, parquet.FixedLenByteArrayType(n.size))
}
