package table

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/schema/exact"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/internal/schema/schemajson"
	"github.com/weirstream/weir/internal/tools/query/cell"
	"github.com/weirstream/weir/internal/tools/query/value"
	"github.com/weirstream/weir/schema/data"
)

func whyNotJSON(text []byte) error {
	if !utf8.Valid(text) {
		return errors.New("others are JSON objects, but this one is not UTF-8")
	}
	return fmt.Errorf("others are JSON objects, but this one is not JSON (%w)", json.Unmarshal(text, new(json.RawMessage)))
}

// partCell returns a whole key or value.
func partCell(v *readable.Value, p schemajson.Part) cell.Cell {
	switch {
	case v.Kind == readable.Binary:
		return cell.Cell{Kind: cell.Bytes, Text: v.Text}
	case v.Kind == readable.Text:
		return textCell(v.Text)
	case v.Origin == "float64", v.Origin == "float32":
		return cell.Cell{Kind: cell.Float, Text: v.Text}
	}
	// A key such as 1.10 or null is a word, and must not become equal to another.
	if first := v.Text[0]; p.IsKey && v.Origin == "" && first != '{' && first != '[' && first != '"' {
		text := p.Data
		if v.Window != nil {
			text = v.Text
		}
		if !cell.IsInteger(text) {
			return textCell(text)
		}
	}
	return jsonCell(v.Text, v.Schema())
}

func textCell(text []byte) cell.Cell {
	if cell.LooksLikeTime(text) {
		if _, _, ok := cell.ParseTime(text); ok {
			return cell.Cell{Kind: cell.Time, Text: text}
		}
	}
	return cell.Cell{Kind: cell.Text, Text: text}
}

// jsonCell converts JSON of package readable. The schema may be nil.
func jsonCell(text []byte, s *data.Schema) cell.Cell {
	switch text[0] {
	case 'n':
		return cell.Cell{}
	case 't', 'f':
		return cell.Cell{Kind: cell.Bool, Text: text}
	case '{', '[':
		return cell.Cell{Kind: cell.JSON, Text: text}
	case '"':
		return stringCell(text, s)
	}
	kind := cell.NumberKind(text)
	switch {
	case s == nil:
	case kind == cell.Float && retype.IsDecimal(s) && !bytes.ContainsAny(text, "eE"):
		kind = cell.Decimal
	case kind != cell.Decimal && isFloat(s):
		kind = cell.Float
	}
	return cell.Cell{Kind: kind, Text: text}
}

func isFloat(s *data.Schema) bool { return s.Kind == data.Float32 || s.Kind == data.Float64 }

func isTimeOfDay(text []byte, s *data.Schema) bool {
	if len(text) <= len(time.TimeOnly) || text[len(time.TimeOnly)] != '.' {
		return false
	}
	counts, _ := retype.TimeType(s)
	return counts == "time"
}

func stringCell(quoted []byte, s *data.Schema) cell.Cell {
	text := quoted[1 : len(quoted)-1]
	if bytes.IndexByte(text, '\\') >= 0 {
		text, _ = readable.Unquote(quoted)
	}
	switch {
	case s == nil:
	case isFloat(s) && slices.Contains([]string{"NaN", "+Inf", "-Inf", "Infinity", "-Infinity"}, string(text)):
		return cell.Cell{Kind: cell.Float, Text: text}
	case s.Kind == data.Bytes && !retype.IsDecimal(s):
		if decoded, err := base64.StdEncoding.AppendDecode([]byte{}, text); err == nil { // a UUID is not Base64
			return cell.Cell{Kind: cell.Bytes, Text: decoded}
		}
	case s.Name == "io.debezium.time.IsoDate": // a date has no zone
		return textCell(bytes.TrimSuffix(text, []byte("Z")))
	case isTimeOfDay(text, s): // without its last zeros it compares as text with any literal
		return cell.Cell{Kind: cell.Text, Text: bytes.TrimSuffix(bytes.TrimRight(text, "0"), []byte("."))}
	case s.Name != "" && (string(text) == cell.Infinity || string(text) == cell.NegativeInfinity):
		return cell.Cell{Kind: cell.Time, Text: text}
	}
	return textCell(text)
}

// exactValues returns the values that the fields of a record are too narrow for, or nil.
func exactValues(r *kgo.Record) map[string]string {
	for _, h := range r.Headers {
		if h.Key == exact.Row {
			return exact.Parse(exact.Unseal(h.Value, r.Value))
		}
	}
	return nil
}

// refine returns a time, an interval or a number in full, from a value of [exactValues], and the type that this proves the column to
// have, if any. It reports false if the cell only stands in for a value that its column cannot hold, such as a zero date, or the months of
// an interval that is a plain number. The schema may be nil.
func refine(c cell.Cell, s *data.Schema, text string) (_ cell.Cell, proven value.Type, ok bool) {
	s = cmp.Or(s, &data.Schema{})
	form, _ := exact.CutStored(text)
	switch counts, unit := retype.TimeType(s); {
	case form != "":
		return c, proven, true
	case counts == "duration", counts == "time":
		return cell.Cell{Kind: cell.Text, Text: []byte(text)}, proven, true
	case c.Kind == cell.Time:
		_, err := time.Parse(time.RFC3339Nano, text)
		if !bytes.HasSuffix(c.Text, []byte("Z")) {
			text = strings.TrimSuffix(text, "Z")
		}
		return cell.Cell{Kind: cell.Time, Text: []byte(text)}, proven, err == nil
	case c.Kind == cell.JSON && c.Text[0] == '[':
		return c, proven, hasNoTimes(s, text)
	case unit == 0 && (c.Kind.IsNumber() || retype.IsDecimal(s)):
		if strings.Trim(text, "-.0123456789") != "" || !json.Valid([]byte(text)) {
			return c, proven, false
		}
		if isFloat(s) { // the other rows have the shortest digits of a float, which are their own
			proven = value.Numeric
		}
		return jsonCell([]byte(text), s), proven, true
	}
	_, err := value.TimeTZ.Parse(text)
	return cell.Cell{Kind: cell.Text, Text: []byte(text)}, value.TimeTZ, err == nil
}

// hasNoTimes takes the literal of an array. Other items are right in their list, which lacks only the bounds and the scales.
func hasNoTimes(s *data.Schema, literal string) bool {
	if s.Elem != nil {
		return retype.Unit(s.Elem) == 0 && s.Elem.Name != zonedTime
	}
	_, items, _ := strings.Cut(literal, "{")
	return !strings.ContainsAny(items, ":P")
}

// appendHeaders appends an object, in which a name that several headers have has an array.
func appendHeaders(dst []byte, headers []kgo.RecordHeader) []byte {
	sorted := slices.SortedStableFunc(slices.Values(headers), func(a, b kgo.RecordHeader) int { return strings.Compare(a.Key, b.Key) })
	dst = append(dst, '{')
	for i, h := range sorted {
		continues, isLast := i > 0 && sorted[i-1].Key == h.Key, i+1 == len(sorted) || sorted[i+1].Key != h.Key
		if i > 0 {
			dst = append(dst, ',')
		}
		if !continues {
			if dst = append(readable.AppendString(dst, h.Key), ':'); !isLast {
				dst = append(dst, '[')
			}
		}
		switch {
		case h.Value == nil:
			dst = append(dst, "null"...)
		case readable.IsText(h.Value):
			dst = readable.AppendString(dst, string(h.Value))
		default:
			dst = fmt.Appendf(dst, `"0x%x"`, h.Value)
		}
		if continues && isLast {
			dst = append(dst, ']')
		}
	}
	return append(dst, '}')
}
