package verify

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"math"
	"math/big"
	"slices"
	"strconv"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// A form appends the canonical form of a value, given as its database prints it. Two values mean the same if their forms are equal.
// Text that a form cannot read is appended as it is, so it equals only the same text.
//
// The forms of numbers, times, UUIDs and text are also valid input for all databases, so a key can be looked up on the other side.
type form func(out, text []byte) []byte

// typed is a column in its database.
type typed struct {
	*sqldb.Column
	kind sqldb.Kind
}

func asIs(out, text []byte) []byte { return append(out, text...) }

// formOf returns the form for one of two columns that are compared. The source's type says what the values mean, and the column's own
// type how they are written.
func formOf(own, source, target typed) form {
	switch {
	case haveOneType(source, target) && (own.kind != sqldb.MySQL || own.Class != sqldb.Float32 && own.Class != sqldb.Float64):
		return asIs // but MySQL and MariaDB print a double differently
	case source.Dimensions > 0:
		return arrayForm(own, source)
	case holdUUIDs(source, target):
		return then(bytesForm(own), uuidForm)
	case source.Class == sqldb.Text && target.Class == sqldb.JSON: // MariaDB's JSON is text
		return jsonForm
	case source.Class == sqldb.Time && target.Class == sqldb.Interval: // MySQL's time can be a duration
		return durationForm
	}
	return scalarForm(own, source)
}

// haveOneType reports whether a copy can keep the text of each value. An application can tell 19.90 from 19.9 then, and 09:00+02 from 07:00+00.
func haveOneType(source, target typed) bool {
	return source.kind == target.kind && source.Declared == target.Declared && (source.Dimensions > 0) == (target.Dimensions > 0)
}

// holdUUIDs reports whether the values of two columns are UUIDs. A database without that type has them as text or as bytes.
func holdUUIDs(source, target typed) bool {
	return source.Dimensions == 0 && (source.Class == sqldb.UUID || target.Class == sqldb.UUID && (source.Class == sqldb.Text || source.Class == sqldb.Bytes))
}

func scalarForm(own, source typed) form {
	switch source.Class {
	case sqldb.Number, sqldb.Bool, sqldb.Money, sqldb.Bits:
		return numberForm(own, source)
	case sqldb.Float32, sqldb.Float64:
		return floatForm(own, source)
	case sqldb.Date, sqldb.Timestamp:
		return timestampForm(source.Class == sqldb.Date)
	case sqldb.Time:
		return timeForm
	case sqldb.Interval:
		return intervalForm
	case sqldb.UUID:
		return then(bytesForm(own), uuidForm)
	case sqldb.JSON, sqldb.Hstore:
		if own.Class == sqldb.Hstore {
			return hstoreForm
		}
		return jsonForm
	case sqldb.Geometry:
		return geometryForm(own)
	default:
		if source.Padded() || own.Padded() {
			return func(out, text []byte) []byte { return append(out, bytes.TrimRight(text, " ")...) }
		}
		return bytesForm(own)
	}
}

// then applies two forms in turn. The result is not safe for concurrent use.
func then(first, second form) form {
	var buffer []byte
	return func(out, text []byte) []byte {
		buffer = first(buffer[:0], text)
		return second(out, buffer)
	}
}

func bytesForm(own typed) form {
	if own.kind != sqldb.PostgreSQL || own.Class != sqldb.Bytes {
		return asIs
	}
	return func(out, text []byte) []byte {
		if decoded, err := hex.AppendDecode(out, bytes.TrimPrefix(text, []byte(`\x`))); err == nil {
			return decoded
		}
		return append(out, text...)
	}
}

// uuidForm reads 16 bytes, or 32 digits of either case with any hyphens.
func uuidForm(out, text []byte) []byte {
	const size = 16
	raw, err := text, error(nil)
	if len(text) != size {
		raw, err = hex.AppendDecode(make([]byte, 0, size), bytes.ReplaceAll(text, []byte("-"), nil))
	}
	if err != nil || len(raw) != size {
		return append(out, text...)
	}
	for i, part := range [][]byte{raw[:4], raw[4:6], raw[6:8], raw[8:10], raw[10:]} {
		out = hex.AppendEncode(append(out, "-"[:min(i, 1)]...), part)
	}
	return out
}

// uuidSpellings returns the usual texts of a UUID in its canonical form.
func uuidSpellings(canonical []byte) [][]byte {
	compact := bytes.ReplaceAll(canonical, []byte("-"), nil)
	return [][]byte{canonical, compact, bytes.ToUpper(canonical), bytes.ToUpper(compact)}
}

// numberForm also reads booleans as 0 and 1, and bit strings as unsigned integers.
func numberForm(own, source typed) form {
	switch {
	case own.Class == sqldb.Bits && own.kind == sqldb.PostgreSQL:
		return binaryDigitsForm
	case own.Class == sqldb.Bits:
		return func(out, raw []byte) []byte { return new(big.Int).SetBytes(raw).Append(out, 10) }
	case own.Class == sqldb.Bytes && source.Class == sqldb.Bits: // as in change events, the lowest byte is first
		return then(bytesForm(own), func(out, raw []byte) []byte {
			slices.Reverse(raw)
			return new(big.Int).SetBytes(raw).Append(out, 10)
		})
	case own.Class == sqldb.Money:
		return func(out, text []byte) []byte {
			return decimalForm(out, slices.DeleteFunc(bytes.Clone(text), func(c byte) bool { return c == '$' || c == ',' }))
		}
	case own.Class == sqldb.Bool || source.Class == sqldb.Bool:
		return boolForm
	}
	return decimalForm
}

func binaryDigitsForm(out, text []byte) []byte {
	if n, ok := new(big.Int).SetString("0"+string(text), 2); ok {
		return n.Append(out, 10)
	}
	return append(out, text...)
}

func boolForm(out, text []byte) []byte {
	switch string(text) {
	case "t", "true":
		return append(out, '1')
	case "f", "false":
		return append(out, '0')
	}
	return decimalForm(out, text)
}

// decimalForm writes a number without an exponent, and without zeros that change nothing.
func decimalForm(out, text []byte) []byte {
	const maxExponent = 1000
	digits, negative := bytes.CutPrefix(text, []byte("-"))
	whole, rest := cutDigits(digits)
	var fraction []byte
	if len(rest) > 0 && rest[0] == '.' {
		fraction, rest = cutDigits(rest[1:])
	}
	if len(whole)+len(fraction) == 0 {
		return append(out, text...)
	}
	if len(rest) > 0 {
		exponent, err := strconv.Atoi(string(rest[1:]))
		if rest[0]|0x20 != 'e' || err != nil || exponent > maxExponent || exponent < -maxExponent {
			return append(out, text...)
		}
		zeros := bytes.Repeat([]byte("0"), max(exponent, -exponent))
		all, point := slices.Concat(zeros, whole, fraction, zeros), len(zeros)+len(whole)+exponent
		whole, fraction = all[:point], all[point:]
	}
	return appendDecimal(out, negative, bytes.TrimLeft(whole, "0"), bytes.TrimRight(fraction, "0"))
}

func appendDecimal(out []byte, negative bool, whole, fraction []byte) []byte {
	if negative && len(whole)+len(fraction) > 0 {
		out = append(out, '-')
	}
	if out = append(out, whole...); len(whole) == 0 {
		out = append(out, '0')
	}
	if len(fraction) > 0 {
		out = append(append(out, '.'), fraction...)
	}
	return out
}

func cutDigits(text []byte) (digits, rest []byte) {
	n := 0
	for n < len(text) && text[n]-'0' <= 9 {
		n++
	}
	return text[:n], text[n:]
}

// floatForm takes a 32-bit float for equal to the double with the same value, and to the double that is printed like it.
func floatForm(own, source typed) form {
	bits := 64
	if own.Class == sqldb.Float32 {
		bits = 32
	}
	return func(out, text []byte) []byte {
		f, err := strconv.ParseFloat(string(text), bits)
		switch {
		case err != nil:
			return append(out, text...)
		case f == 0: // MySQL and SQLite have no negative zero
			return append(out, '0')
		case source.Class == sqldb.Float32 && float64(float32(f)) == f:
			return strconv.AppendFloat(out, f, 'g', -1, 32)
		}
		return strconv.AppendFloat(out, f, 'g', -1, 64)
	}
}

// geometryForm writes the reference system, and then the well-known binary.
func geometryForm(own typed) form {
	if own.kind == sqldb.MySQL && own.Class == sqldb.Geometry {
		return asIs
	}
	return func(out, text []byte) []byte {
		const header, hasSRID = 5, 0x20000000
		if point, ok := parsePoint(text); ok {
			return append(append(out, 0, 0, 0, 0, 1, 1, 0, 0, 0), point...)
		}
		wkb, err := hex.DecodeString(string(text))
		if err != nil || len(wkb) < header+4 || wkb[0] != 1 {
			return append(out, text...)
		}
		kind := binary.LittleEndian.Uint32(wkb[1:])
		if kind&hasSRID == 0 {
			return append(append(out, 0, 0, 0, 0), wkb...)
		}
		out = append(append(out, wkb[header:header+4]...), 1)
		return append(binary.LittleEndian.AppendUint32(out, kind&^hasSRID), wkb[header+4:]...)
	}
}

// parsePoint returns the coordinates of (x,y) as well-known binary has them.
func parsePoint(text []byte) (coordinates []byte, ok bool) {
	x, y, _ := bytes.Cut(bytes.Trim(text, "()"), []byte(","))
	for _, number := range [][]byte{x, y} {
		f, err := strconv.ParseFloat(string(number), 64)
		if err != nil {
			return nil, false
		}
		coordinates = binary.LittleEndian.AppendUint64(coordinates, math.Float64bits(f))
	}
	return coordinates, true
}
