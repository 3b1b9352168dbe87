package format

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/connectjson"
	"github.com/weirstream/weir/internal/schema/retype"
)

// append appends the cells of a value: at least one for each column of the node.
func (n *node) append(out []byte, v any, at levels) ([]byte, error) {
	if v == nil {
		if !n.optional {
			return nil, fmt.Errorf("null for a required %v", n.schema.Kind)
		}
		return n.appendNulls(out, at), nil
	}
	if n.optional {
		at.definition++
	}
	if !n.accepts(v) {
		return nil, fmt.Errorf("a %T does not match the schema type %v", v, n.schema.Kind)
	}
	switch x := v.(type) {
	case plugin.Struct:
		return n.appendStruct(out, x, at)
	case []any:
		return n.appendItems(out, len(x), at, func(i int) [2]any { return [2]any{x[i]} })
	case []plugin.Entry:
		return n.appendItems(out, len(x), at, func(i int) [2]any { return [2]any{x[i].Key, x[i].Value} })
	case map[string]any:
		keys := slices.Sorted(maps.Keys(x))
		return n.appendItems(out, len(x), at, func(i int) [2]any { return [2]any{keys[i], x[keys[i]]} })
	}
	return n.appendLeaf(out, v, at)
}

// accepts reports whether a value has the Go type for the node's schema.
func (n *node) accepts(v any) bool {
	if _, isDecimal := v.(plugin.Decimal); n.schema.Name == plugin.DecimalName {
		return isDecimal && n.children == nil
	}
	if _, isTime := v.(time.Time); isTime {
		return n.schema.Kind == plugin.Int32 || n.schema.Kind == plugin.Int64
	}
	kind := kindOf(v)
	return kind != 0 && kind == n.schema.Kind
}

func kindOf(v any) plugin.Kind {
	switch v.(type) {
	case int8:
		return plugin.Int8
	case int16:
		return plugin.Int16
	case int32:
		return plugin.Int32
	case int64:
		return plugin.Int64
	case float32:
		return plugin.Float32
	case float64:
		return plugin.Float64
	case bool:
		return plugin.Bool
	case string:
		return plugin.String
	case []byte:
		return plugin.Bytes
	case []any:
		return plugin.List
	case map[string]any, []plugin.Entry:
		return plugin.Map
	case plugin.Struct:
		return plugin.Object
	}
	return 0
}

func (n *node) appendNulls(out []byte, at levels) []byte {
	for column := n.from; column < n.to; column++ {
		out = appendCell(out, column, at, -1)
	}
	return out
}

func (n *node) appendStruct(out []byte, fields plugin.Struct, at levels) (_ []byte, err error) {
	if len(fields) != len(n.children) {
		return nil, fmt.Errorf("a struct of %d fields does not match its schema", len(fields))
	}
	if len(fields) == 0 {
		return n.appendLeaf(out, true, at)
	}
	for i, child := range n.children {
		if out, err = child.append(out, fields[i], at); err != nil {
			return nil, fmt.Errorf("field %s: %w", n.schema.Fields[i].Name, err)
		}
	}
	return out, nil
}

// appendItems appends a list or a map. item returns a value for each child of the node.
func (n *node) appendItems(out []byte, count int, at levels, item func(i int) [2]any) (_ []byte, err error) {
	if count == 0 {
		return n.appendNulls(out, at), nil
	}
	at.definition++
	for i := range count {
		values := item(i)
		for j, v := range values[:len(n.children)] {
			if out, err = n.children[j].append(out, v, at); err != nil {
				return nil, fmt.Errorf("item %d: %w", i, err)
			}
		}
		at.repetition = n.repetition
	}
	return out, nil
}

func (n *node) appendLeaf(out []byte, v any, at levels) ([]byte, error) {
	switch x := v.(type) {
	case string:
		if !utf8.ValidString(x) { // readers would reject the whole file
			return nil, errors.New("the string is not UTF-8; read it as bytes")
		}
		return append(appendCell(out, n.from, at, len(x)), x...), nil
	case []byte:
		return append(appendCell(out, n.from, at, len(x)), x...), nil
	case plugin.Decimal:
		return n.appendDecimal(out, x, at)
	case time.Time:
		number, err := connectjson.Temporal(n.schema, x)
		if n.schema.Kind == plugin.Int64 {
			return n.appendFixed(out, uint64(number), 8, at), err
		}
		return n.appendFixed(out, uint64(number), 4, at), err
	}
	bits, size := fixedBits(v)
	return n.appendFixed(out, bits, size, at), nil
}

// fixedBits returns a number or a boolean as Parquet stores it.
func fixedBits(v any) (bits uint64, size int) {
	switch x := v.(type) {
	case int8:
		return uint64(x), 4
	case int16:
		return uint64(x), 4
	case int32:
		return uint64(x), 4
	case int64:
		return uint64(x), 8
	case float32:
		return uint64(math.Float32bits(x)), 4
	case float64:
		return math.Float64bits(x), 8
	case bool:
		if x {
			return 1, 1
		}
	}
	return 0, 1
}

func (n *node) appendFixed(out []byte, bits uint64, size int, at levels) []byte {
	out = appendCell(out, n.from, at, size)
	return binary.LittleEndian.AppendUint64(out, bits)[:len(out)+size]
}

func (n *node) appendDecimal(out []byte, d plugin.Decimal, at levels) ([]byte, error) {
	if n.limit == nil {
		return n.appendLeaf(out, d.String(), at)
	}
	exact := true
	if d.Scale != n.scale || d.Unscaled == nil {
		d, exact = d.Rescale(n.scale)
	}
	if !exact || d.Unscaled.CmpAbs(n.limit) >= 0 {
		return nil, fmt.Errorf("the number does not fit DECIMAL(%d,%d); change the schema's scale or connect.decimal.precision, or cast it to a string",
			len(n.limit.String())-1, n.scale)
	}
	return append(appendCell(out, n.from, at, n.size), retype.PaddedTwosComplement(d.Unscaled, n.size)...), nil
}
