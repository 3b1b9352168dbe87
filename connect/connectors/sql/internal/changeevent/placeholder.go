package changeevent

import (
	"crypto/md5" //nolint:gosec // Java derives a UUID from a name with it
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

// DefaultPlaceholder is the default of Debezium's unavailable.value.placeholder.
const DefaultPlaceholder = "__debezium_unavailable_value"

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
		raw: string(raw), number: signed(raw), uuid: fmt.Sprintf("%x-%x-%x-%x-%x", sum[:4], sum[4:6], sum[6:8], sum[8:10], sum[10:]),
		texts: []string{
			string(raw), base64.StdEncoding.EncodeToString(raw), base64.URLEncoding.EncodeToString(raw), hex.EncodeToString(raw),
			fmt.Sprintf("{%s:%[1]s}", quoted), // hstore as JSON
		},
	}, nil
}

// Matches reports whether the data of a field is the placeholder.
// s may be nil.
func (p *Placeholder) Matches(s *plugin.Schema, data any) bool {
	if p.raw == "" {
		return false
	}
	switch x := data.(type) {
	case string:
		return slices.Contains(p.texts, x)
	case []byte:
		return string(x) == p.raw
	case plugin.Decimal:
		return x.Unscaled != nil && x.Unscaled.Cmp(p.number) == 0
	case plugin.Struct: // a geometry or a decimal with its scale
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

func (p *Placeholder) isBytes(data any) bool {
	raw, ok := data.([]byte)
	return ok && string(raw) == p.raw || data == p.texts[1]
}

// matchesList recognizes two forms: the placeholder as the only item, and one number for each of its bytes.
func (p *Placeholder) matchesList(elem *plugin.Schema, list []any) bool {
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
func isBlank(data any) bool {
	if fields, ok := data.(plugin.Struct); ok {
		return !slices.ContainsFunc(fields, func(f any) bool { return !isBlank(f) })
	}
	return data == nil || data == 0.0
}

func equalsNumber(data any, want int64) bool {
	switch x := data.(type) {
	case float32:
		return x == float32(want)
	case float64:
		return x == float64(want)
	case bool:
		return x == (want&1 == 1)
	case time.Time:
		return x.Unix() == want*secondsPerDay || x.UnixMilli() == int64(uint8(want))
	}
	n, ok := Integer(data)
	return ok && n == want
}
