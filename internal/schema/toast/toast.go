// Package toast recognizes the placeholder that change events have in place of a long value that did not change.
package toast

import (
	"crypto/md5" //nolint:gosec // Java derives a UUID from a name with it
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/schema/data"
)

// DefaultPlaceholder is the default of Debezium's unavailable.value.placeholder.
const DefaultPlaceholder = retype.Unavailable

const (
	shapePrefix   = "io.debezium.data.geometry."
	secondsPerDay = 24 * 60 * 60
)

// Placeholder recognizes what a source sends instead of a long (TOAST) value that did not change. The source
// encodes it to suit the type of the column. The zero Placeholder matches nothing.
type Placeholder struct {
	raw    string
	texts  []string // its forms in a string field
	uuid   string   // its form in an array of UUIDs
	number *big.Int // its bytes as the digits of a decimal
}

// NewPlaceholder reads a value of unavailable.value.placeholder: text, or "hex:" and the digits of its bytes.
func NewPlaceholder(text string) (Placeholder, error) {
	raw := []byte(text)
	if digits, ok := strings.CutPrefix(text, "hex:"); ok {
		var err error
		if raw, err = hex.DecodeString(digits); err != nil {
			return Placeholder{}, fmt.Errorf("want hexadecimal digits after hex: %w", err)
		}
	}
	if len(raw) == 0 {
		return Placeholder{}, nil
	}
	quoted, _ := json.Marshal(string(raw)) // a string cannot fail
	sum := md5.Sum(raw)                    //nolint:gosec // as above
	sum[6], sum[8] = sum[6]&0x0f|0x30, sum[8]&0x3f|0x80
	return Placeholder{
		raw: string(raw), number: retype.DecimalOf(raw, 0).Unscaled, uuid: fmt.Sprintf("%x-%x-%x-%x-%x", sum[:4], sum[4:6], sum[6:8], sum[8:10], sum[10:]),
		texts: []string{
			string(raw), base64.StdEncoding.EncodeToString(raw), base64.URLEncoding.EncodeToString(raw), hex.EncodeToString(raw),
			fmt.Sprintf("{%s:%[1]s}", quoted), // hstore as JSON
		},
	}, nil
}

var errConverted = errors.New("the array did not change, so PostgreSQL did not send it, and its placeholder cannot be converted to the " +
	"registered type: set REPLICA IDENTITY FULL on the table, or unavailable.value.read=true on the connector")

// ListCheck returns the check for a list that is written with a registered schema. If its items are converted, it refuses
// the default placeholder in the form of one number for each byte, because the converted numbers would look like data.
func ListCheck(converted bool) func(list any) error {
	if !converted {
		return func(any) error { return nil }
	}
	p, err := NewPlaceholder(DefaultPlaceholder)
	return func(list any) error {
		if items, _ := list.([]any); len(items) > 1 && p.matchesList(nil, items) {
			return errConverted
		}
		return err
	}
}

// Matches reports whether the data of a field is the placeholder.
// s may be nil.
func (p *Placeholder) Matches(s *data.Schema, v any) bool {
	if p.raw == "" {
		return false
	}
	switch x := v.(type) {
	case string:
		return slices.Contains(p.texts, x)
	case []byte:
		return string(x) == p.raw
	case data.Decimal:
		return x.Unscaled != nil && x.Unscaled.Cmp(p.number) == 0
	case data.Struct: // a geometry or a decimal with its scale
		return slices.ContainsFunc(x, p.isBytes)
	case map[string]any: // an hstore, or such a struct without its schema
		return len(x) == 1 && x[p.raw] == p.raw || p.isBytes(x["wkb"]) || x["scale"] != nil && p.isBytes(x["value"])
	case []any:
		if s != nil {
			s = s.Elem
		}
		return p.matchesList(s, x)
	}
	return false
}

// MatchesRaw reports whether the content of a string or bytes field is the placeholder.
func (p *Placeholder) MatchesRaw(b []byte) bool {
	if len(b) < len(p.raw) {
		return false
	}
	return slices.ContainsFunc(p.texts, func(text string) bool { return string(b) == text }) // does not copy b
}

// For returns the placeholder as a value of schema s, or nil if it has no such form.
func (p *Placeholder) For(s *data.Schema) any {
	switch {
	case s.Name == data.DecimalName:
		scale, _ := strconv.Atoi(s.Params[data.ScaleParam]) // a converter refuses a schema without one
		return data.Decimal{Unscaled: p.number, Scale: scale}
	case s.Name == "io.debezium.data.VariableScaleDecimal":
		return data.Struct{int32(0), []byte(p.raw)}
	case s.Kind == data.String:
		return p.raw
	case s.Kind == data.Bytes:
		return []byte(p.raw)
	case s.Kind == data.Map && s.Key.Kind == data.String && s.Elem.Kind == data.String:
		return map[string]any{p.raw: p.raw}
	case s.Kind == data.List:
		return p.list(s.Elem)
	}
	return nil
}

func (p *Placeholder) list(elem *data.Schema) any {
	if one := p.For(elem); one != nil {
		return []any{one}
	}
	list := make([]any, len(p.raw))
	for i := range list {
		n := int8(p.raw[i])
		list[i] = map[data.Kind]any{
			data.Int8: n, data.Int16: int16(n), data.Int32: int32(n), data.Int64: int64(n),
			data.Float32: float32(n), data.Float64: float64(n), data.Bool: n&1 == 1,
		}[elem.Kind]
		switch {
		case list[i] == nil:
			return nil
		case elem.Name == data.DateName:
			list[i] = time.Unix(int64(n)*secondsPerDay, 0).UTC()
		case elem.Name == data.TimestampName:
			list[i] = time.UnixMilli(int64(p.raw[i])).UTC()
		}
	}
	return list
}

func (p *Placeholder) isBytes(v any) bool {
	raw, ok := v.([]byte)
	return ok && string(raw) == p.raw || v == p.texts[1]
}

// matchesList recognizes two forms: the placeholder as the only item, and one number for each of its bytes.
func (p *Placeholder) matchesList(elem *data.Schema, list []any) bool {
	if len(list) == 1 {
		isShape := elem != nil && strings.HasPrefix(elem.Name, shapePrefix) && list[0] != nil
		if list[0] == p.uuid || p.Matches(elem, list[0]) || isShape && isBlank(list[0]) {
			return true
		}
	}
	if len(list) != len(p.raw) {
		return false
	}
	for i, item := range list {
		if !equalsNumber(item, int64(int8(p.raw[i]))) {
			return false
		}
	}
	return true
}

// isBlank reports whether a geometric value has only zeros and nulls. A real point has its binary form, and 0x+0y+0=0
// is not a line.
func isBlank(v any) bool {
	if fields, ok := v.(data.Struct); ok {
		return !slices.ContainsFunc(fields, func(f any) bool { return !isBlank(f) })
	}
	return v == nil || v == 0.0
}

func equalsNumber(v any, want int64) bool {
	switch x := v.(type) {
	case float32:
		return x == float32(want)
	case float64:
		return x == float64(want)
	case bool:
		return x == (want&1 == 1)
	case time.Time:
		return x.Unix() == want*secondsPerDay || x.UnixMilli() == int64(uint8(want))
	case json.Number:
		f, err := x.Float64()
		return err == nil && f == float64(want)
	}
	return v == want || v == int32(want) || v == int16(want) || v == int8(want)
}
