// Package bsonjson converts between BSON and MongoDB's extended JSON, as MongoDB's Java library does. The Go driver has only two of
// the formats, with other spacing and escapes. The text must be the same, since a record's key chooses its partition.
package bsonjson

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"math"
	"strconv"
	"time"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/internal/schema/connectjson"
)

// Format is a way to write BSON as JSON.
type Format int8

// The formats of MongoDB's connector.
const (
	Legacy     Format = iota // DefaultJson: version 1 of extended JSON, in strict mode
	Canonical                // ExtendedJson: version 2, with the type of every number
	Simplified               // SimplifiedJson: ids, dates, decimals and binary data are plain strings
)

// AppendDocument appends a valid BSON document as JSON.
func (f Format) AppendDocument(dst, document []byte) []byte {
	return append(f.appendElements(append(dst, '{'), document, true), '}')
}

func (f Format) appendElements(dst, document []byte, named bool) []byte {
	first := len(dst)
	for name, v := range Elements(document) {
		if len(dst) > first {
			dst = append(dst, ", "...)
		}
		if named {
			dst = append(appendString(dst, name), ": "...)
		}
		dst = f.AppendValue(dst, v)
	}
	return dst
}

// AppendValue appends a valid BSON value as JSON.
func (f Format) AppendValue(dst []byte, v bsoncore.Value) []byte {
	switch v.Type {
	case bsoncore.TypeString:
		return appendString(dst, Text(v))
	case bsoncore.TypeEmbeddedDocument:
		return f.AppendDocument(dst, v.Data)
	case bsoncore.TypeArray:
		return append(f.appendElements(append(dst, '['), v.Data, false), ']')
	case bsoncore.TypeInt32:
		return appendInteger(dst, `{"$numberInt": "`, int64(v.Int32()), f == Canonical)
	case bsoncore.TypeInt64:
		return appendInteger(dst, `{"$numberLong": "`, v.Int64(), f != Simplified)
	case bsoncore.TypeDouble:
		return f.appendDouble(dst, v.Double())
	case bsoncore.TypeBoolean:
		return strconv.AppendBool(dst, v.Boolean())
	case bsoncore.TypeNull:
		return append(dst, "null"...)
	case bsoncore.TypeObjectID:
		return f.endText(hex.AppendEncode(f.beginText(dst, `{"$oid": `), v.Data))
	case bsoncore.TypeDecimal128:
		return f.endText(append(f.beginText(dst, `{"$numberDecimal": `), bson.NewDecimal128(v.Decimal128()).String()...))
	case bsoncore.TypeDateTime:
		return f.appendDate(dst, v.DateTime())
	case bsoncore.TypeTimestamp:
		seconds, increment := v.Timestamp()
		dst = strconv.AppendUint(append(dst, `{"$timestamp": {"t": `...), uint64(seconds), 10)
		return append(strconv.AppendUint(append(dst, `, "i": `...), uint64(increment), 10), "}}"...)
	case bsoncore.TypeBinary:
		return f.appendBinary(dst, v)
	default:
		return f.appendRare(dst, v)
	}
}

// appendRare appends the types that are deprecated or seldom stored.
func (f Format) appendRare(dst []byte, v bsoncore.Value) []byte {
	switch v.Type {
	case bsoncore.TypeRegex:
		pattern, options := v.Regex()
		begin, middle, end := `{"$regularExpression": {"pattern": `, `, "options": `, "}}"
		if f == Legacy {
			begin, middle, end = `{"$regex": `, `, "$options": `, "}"
		}
		dst = appendString(append(dst, begin...), []byte(pattern))
		return append(appendString(append(dst, middle...), []byte(options)), end...)
	case bsoncore.TypeSymbol:
		if f == Simplified {
			return appendString(dst, Text(v))
		}
		return append(appendString(append(dst, `{"$symbol": `...), Text(v)), '}')
	case bsoncore.TypeJavaScript:
		return append(appendString(append(dst, `{"$code": `...), Text(v)), '}')
	case bsoncore.TypeCodeWithScope:
		code, scope := v.CodeWithScope()
		dst = appendString(append(dst, `{"$code": `...), []byte(code))
		return append(f.AppendDocument(append(dst, `, "$scope": `...), scope), '}')
	case bsoncore.TypeDBPointer:
		// Java also writes the legacy format without the wrapper, so that the value is read back as a document.
		namespace, id := v.DBPointer()
		begin, end := `{"$dbPointer": {"$ref": `, "}}"
		if f == Simplified {
			begin, end = `{"$ref": `, "}"
		}
		dst = append(appendString(append(dst, begin...), []byte(namespace)), `, "$id": `...)
		return append(f.AppendValue(dst, bsoncore.Value{Type: bsoncore.TypeObjectID, Data: id[:]}), end...)
	case bsoncore.TypeMinKey:
		return append(dst, `{"$minKey": 1}`...)
	case bsoncore.TypeMaxKey:
		return append(dst, `{"$maxKey": 1}`...)
	default:
		return append(dst, `{"$undefined": true}`...)
	}
}

// beginText opens a string that needs no escapes, inside a wrapper unless the format is Simplified.
func (f Format) beginText(dst []byte, wrapper string) []byte {
	if f != Simplified {
		dst = append(dst, wrapper...)
	}
	return append(dst, '"')
}

func (f Format) endText(dst []byte) []byte {
	if f == Simplified {
		return append(dst, '"')
	}
	return append(dst, `"}`...)
}

func appendInteger(dst []byte, wrapper string, n int64, wrap bool) []byte {
	if !wrap {
		return strconv.AppendInt(dst, n, 10)
	}
	return append(strconv.AppendInt(append(dst, wrapper...), n, 10), `"}`...)
}

func (f Format) appendDouble(dst []byte, x float64) []byte {
	if f == Legacy || f == Simplified && !math.IsNaN(x) && !math.IsInf(x, 0) {
		return connectjson.AppendJavaFloat(dst, x, 64)
	}
	return append(connectjson.AppendJavaFloat(append(dst, `{"$numberDouble": "`...), x, 64), `"}`...)
}

func (f Format) appendDate(dst []byte, millis int64) []byte {
	if f != Simplified {
		return append(appendInteger(append(dst, `{"$date": `...), `{"$numberLong": "`, millis, f == Canonical), '}')
	}
	t := time.UnixMilli(millis).UTC()
	if dst = append(dst, '"'); t.Year() > 9999 {
		dst = append(dst, '+')
	}
	return append(t.AppendFormat(dst, time.RFC3339Nano), '"')
}

func (f Format) appendBinary(dst []byte, v bsoncore.Value) []byte {
	const digits = "0123456789ABCDEF"
	subtype, data := Binary(v)
	begin, middle, end := `{"$binary": {"base64": "`, `", "subType": "`, `"}}`
	switch f {
	case Simplified:
		return append(base64.StdEncoding.AppendEncode(append(dst, '"'), data), '"')
	case Legacy:
		begin, middle, end = `{"$binary": "`, `", "$type": "`, `"}`
	case Canonical:
	}
	dst = append(base64.StdEncoding.AppendEncode(append(dst, begin...), data), middle...)
	return append(append(dst, digits[subtype>>4], digits[subtype&15]), end...)
}

func appendString(dst, text []byte) []byte {
	dst = append(dst, '"')
	plain := 0 // the start of the bytes that are yet to be copied
	for i := 0; i < len(text); {
		if c := text[i]; c >= ' ' && c < 0x7f && c != '"' && c != '\\' {
			i++
			continue
		}
		r, size := utf8.DecodeRune(text[i:])
		dst = appendRune(append(dst, text[plain:i]...), r)
		i += size
		plain = i
	}
	return append(append(dst, text[plain:]...), '"')
}

// appendRune appends a character other than plain ASCII. Java escapes all but letters, numbers, spaces, punctuation and symbols.
func appendRune(dst []byte, r rune) []byte {
	if i := bytes.IndexRune([]byte("\"\\\b\f\n\r\t"), r); i >= 0 {
		return append(dst, '\\', `"\bfnrt`[i])
	}
	switch {
	case r > 0xffff:
		high, low := utf16.EncodeRune(r)
		return appendEscape(appendEscape(dst, high), low)
	case unicode.IsGraphic(r) && !unicode.In(r, unicode.M, unicode.Lm):
		return utf8.AppendRune(dst, r)
	}
	return appendEscape(dst, r)
}

func appendEscape(dst []byte, unit rune) []byte {
	var b [2]byte
	binary.BigEndian.PutUint16(b[:], uint16(unit))
	return hex.AppendEncode(append(dst, `\u`...), b[:])
}
