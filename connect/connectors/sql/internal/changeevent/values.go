package changeevent

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/retype"
)

// Convert returns a field's data in the form that a column of the given kind accepts: a time.Time, a Decimal, or text in
// the database's syntax. The column type decides, so a numeric column still gets a date as a number. Any error is a
// record error.
func (t Types) Convert(s *plugin.Schema, data any, column string) (any, error) {
	if days, ok := data.(int64); ok && s == nil && column == "date" && t.Database != database.SQLite {
		return t.fromEpoch("Date", days, data) // the unit of a timestamp without a schema is not known, but that of a date is
	}
	if s == nil || data == nil {
		return data, nil
	}
	switch {
	case s.Kind == plugin.List:
		return t.list(s, data, column)
	case column == "hstore":
		return hstore(s, data)
	case isTime(s):
		return t.temporal(s, data, column)
	case strings.HasPrefix(s.Name, shapePrefix):
		return t.shape(plugin.Value{Schema: s, Data: data}, column)
	case s.Name == decimalName:
		if d, ok := variableScale(data); ok {
			return d, nil
		}
		return nil, errors.New("malformed VariableScaleDecimal")
	case strings.HasPrefix(column, "bit"):
		return t.bits(s, data), nil
	}
	return data, nil
}

func (t Types) list(s *plugin.Schema, data any, column string) (any, error) {
	list, _ := data.([]any)
	elem, isArray := strings.CutSuffix(column, "[]")
	switch {
	case s.Elem == nil:
		return data, nil
	case !isArray && countsTime(s.Elem):
		t.Database, elem = database.PostgreSQL, "timestamp" // the list becomes JSON, which can have "infinity" in any database
	case !isArray && s.Elem.Kind == plugin.List:
	case s.Elem.Name == "" && !isTime(s.Elem), !isArray && s.Elem.Name != decimalName:
		return data, nil
	}
	converted := make([]any, len(list))
	for i, item := range list {
		var err error
		if converted[i], err = t.Convert(s.Elem, item, elem); err != nil {
			return nil, fmt.Errorf("item %d: %w", i+1, err)
		}
	}
	return converted, nil
}

// countsTime reports whether a field holds one of Debezium's dates, times or timestamps as a number.
func countsTime(s *plugin.Schema) bool { return IsTimeAsNumber(s, "") && !isDuration(s) }

// IsVariableScale reports whether a schema, which may be nil, is that of a VariableScaleDecimal.
func IsVariableScale(s *plugin.Schema) bool { return s != nil && s.Name == decimalName }

// variableScale reads the fields scale and value of a VariableScaleDecimal.
func variableScale(data any) (plugin.Decimal, bool) {
	const maxScale = 200_000 // beyond PostgreSQL's range; it keeps a short record from expanding into a huge number
	fields, _ := data.(plugin.Struct)
	if len(fields) != 2 {
		return plugin.Decimal{}, false
	}
	scale, isScale := Integer(fields[0])
	raw, isBytes := fields[1].([]byte)
	return retype.DecimalOf(raw, int(scale)), isScale && isBytes && scale >= -maxScale && scale <= maxScale
}

// Integer returns an integer of any width as an int64.
func Integer(data any) (int64, bool) {
	switch n := data.(type) {
	case int8:
		return int64(n), true
	case int16:
		return int64(n), true
	case int32:
		return int64(n), true
	case int64:
		return n, true
	}
	return 0, false
}

// bits converts a bit string, which Debezium sends with its lowest byte first and without leading zeros. The
// PostgreSQL connector states their number where the column's length does not imply it.
func (t Types) bits(s *plugin.Schema, data any) any {
	raw, ok := data.([]byte)
	if !ok || s.Name != bitsName {
		return data
	}
	raw = append(slices.Clone(raw), 0)
	slices.Reverse(raw)
	n := new(big.Int).SetBytes(raw)
	if t.Database == database.PostgreSQL {
		const maxZeros = 1 << 20 // it keeps a short record from expanding into a huge value
		digits := n.Text(2)
		if zeros, err := strconv.Atoi(s.Params["leading.zeros"]); err == nil && zeros >= 0 && zeros <= maxZeros {
			return strings.Repeat("0", zeros) + strings.TrimPrefix(digits, "0")
		}
		return strings.Repeat("0", max(BitsLength(s)-len(digits), 0)) + digits
	}
	return n.FillBytes(make([]byte, max((n.BitLen()+7)/8, 1)))
}

// hstore writes a map, or the JSON that Debezium makes of one, in the syntax of that type.
func hstore(s *plugin.Schema, data any) (any, error) {
	pairs, ok := data.(map[string]any)
	if text, isText := data.(string); isText && s.Name == jsonName {
		if err := json.Unmarshal([]byte(text), &pairs); err != nil {
			return nil, fmt.Errorf("want a JSON object for an hstore: %w", err)
		}
	} else if !ok {
		return data, nil
	}
	quote := func(text string) string {
		return `"` + strings.ReplaceAll(strings.ReplaceAll(text, `\`, `\\`), `"`, `\"`) + `"`
	}
	items := make([]string, 0, len(pairs))
	for _, name := range slices.Sorted(maps.Keys(pairs)) {
		value := "NULL"
		switch x := pairs[name].(type) {
		case nil:
		case string:
			value = quote(x)
		default:
			return nil, fmt.Errorf("an hstore holds text, not a %T", x)
		}
		items = append(items, quote(name)+"=>"+value)
	}
	return strings.Join(items, ","), nil
}

// Differ reports whether a key and a field of the value are different integers or strings.
func Differ(key, field any) bool {
	a, keyIsText := key.(string)
	b, fieldIsText := field.(string)
	i, keyIsInteger := Integer(key)
	j, fieldIsInteger := Integer(field)
	var buffer [20]byte
	switch {
	case keyIsText && fieldIsInteger:
		return a != string(strconv.AppendInt(buffer[:0], j, 10))
	case keyIsInteger && fieldIsText:
		return b != string(strconv.AppendInt(buffer[:0], i, 10))
	}
	return keyIsText && fieldIsText && a != b || keyIsInteger && fieldIsInteger && i != j
}
