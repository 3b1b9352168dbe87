// Package readable turns the keys and values of records into text for people. The console, the dead-letter service and the commands show
// that text, and filters see its fields.
//
// Data with a schema, from a registry or in Connect's envelope, becomes JSON in which decimals are numbers, and times and UUIDs are strings.
// Binary data without a schema is recognized by its length and content, which can be wrong. So callers keep the bytes within reach.
package readable

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"unicode"
	"unicode/utf8"

	"github.com/weirstream/weir/internal/config/textfile"
	"github.com/weirstream/weir/internal/redelivery/unavailable"
	"github.com/weirstream/weir/internal/schema/schemajson"
	"github.com/weirstream/weir/schema/data"
)

// Kind says what the text of a [Value] is.
type Kind int

// The kinds.
const (
	Null   Kind = iota // there is no text
	JSON               // valid JSON
	Text               // UTF-8 without control characters
	Binary             // the bytes themselves
)

// Value is a key or a value. Its text may share memory with the record.
type Value struct {
	Kind Kind
	Text []byte
	// Origin says how the text was obtained: schema, envelope, int32, int64, float64 or uuid. It is empty for data that is text.
	Origin string
	Window *Window // of a windowed key; the other fields then describe the key within it

	schema  *data.Schema // of Text, or nil
	payload []byte       // the data of that schema as it was sent, if that was JSON
	decoded data.Value   // or else as it was decoded
	key     *Value       // see [Value.SetKey]
	wasJSON bool         // its schema is one of JSON Schema
}

// Reader reads keys and values. It is safe for concurrent use. The zero value has no registry.
type Reader struct {
	// Decode reads data that names a schema of a registry, as [schemajson.Codec.ToData] does.
	Decode func(context.Context, schemajson.Part) (data.Value, error)

	envelopes envelopeCache
}

// NewReader returns a reader for a registry, which may be nil.
func NewReader(codec *schemajson.Codec) *Reader {
	if codec == nil {
		return &Reader{}
	}
	return &Reader{Decode: codec.ToData}
}

// ErrNoRegistry is the error for data that seems to name a schema, if the reader has no registry.
var ErrNoRegistry = errors.New("no schema registry is named")

// Read returns a key or a value. With an error, the data seems to name a schema that it could not be decoded with. The value is then that
// of data without a schema.
func (r *Reader) Read(ctx context.Context, p schemajson.Part) (Value, error) {
	v, err := r.read(ctx, p)
	if v.Kind != Binary {
		return v, err
	}
	if p.IsKey && !errors.Is(err, unavailable.Err) {
		if key, ok := r.windowed(ctx, p); ok {
			return key, nil
		}
	}
	// A large number begins like a schema id. Few records with a schema are as short.
	if v = guess(p.Data); v.Kind == JSON && !errors.Is(err, unavailable.Err) {
		err = nil
	} else if v.Kind == Binary && err == nil {
		v = repairText(p.Data)
	}
	return v, err
}

// repairText reads text with a few other bytes in it, such as a colored log line or Latin-1. It writes each of those as \x00.
func repairText(b []byte) Value {
	var text []byte
	odd := 0
	for rest := b; len(rest) > 0; {
		_, n := utf8.DecodeRune(rest)
		if IsText(rest[:n]) {
			text = append(text, rest[:n]...)
		} else if odd += n; odd > len(b)/4 || rest[0] == 0 {
			return Value{Kind: Binary, Text: b}
		} else {
			text = fmt.Appendf(text, `\x%02x`, rest[:n])
		}
		rest = rest[n:]
	}
	if valid := bytes.ToValidUTF8(b, []byte("\ufffd")); isJSON(valid) {
		return Value{Kind: JSON, Text: bytes.TrimSpace(valid)}
	}
	return Value{Kind: Text, Text: text}
}

// read is Read without guessing.
func (r *Reader) read(ctx context.Context, p schemajson.Part) (Value, error) {
	switch {
	case !p.HasSchema():
		return r.plain(p.Data), nil
	case r.Decode == nil:
		return r.plain(p.Data), ErrNoRegistry
	}
	v, err := r.Decode(ctx, p)
	if err != nil {
		return r.plain(p.Data), err
	}
	payload, wasJSON := v.Data.(json.RawMessage)
	text := AppendData(make([]byte, 0, 4*len(p.Data)), v.Schema, v.Data)
	decoded := v
	if i := branchOf(v.Schema, v.Data); i >= 0 && v.Schema.Fields[i].Schema.Kind == data.Object {
		v.Schema = v.Schema.Fields[i].Schema // its fields are those of the row
	}
	return Value{Kind: JSON, Text: text, Origin: "schema", schema: v.Schema, payload: payload, decoded: decoded, wasJSON: wasJSON}, nil
}

// plain reads data that names no schema of a registry.
func (r *Reader) plain(b []byte) Value {
	if b == nil {
		return Value{}
	}
	text := textfile.TrimBOM(b) // not Decode: a binary record may begin like UTF-16
	if schema, payload, ok := r.envelopes.split(text); ok {
		return Value{Kind: JSON, Text: appendJSON(make([]byte, 0, 2*len(payload)), schema, payload), Origin: "envelope", schema: schema, payload: payload}
	}
	switch {
	case isJSON(text):
		return Value{Kind: JSON, Text: bytes.TrimSpace(text)}
	case IsText(b):
		return Value{Kind: Text, Text: b}
	}
	return Value{Kind: Binary, Text: b}
}

// guess reads binary data as Kafka's serializers write numbers, or as the bytes of a UUID.
func guess(b []byte) Value {
	switch len(b) {
	case 4:
		return Value{Kind: JSON, Text: strconv.AppendInt(nil, int64(int32(binary.BigEndian.Uint32(b))), 10), Origin: "int32"}
	case 8:
		// The bits of an everyday float would be an integer above 4e18.
		bits := binary.BigEndian.Uint64(b)
		if f := math.Float64frombits(bits); math.Abs(f) > 1e-9 && math.Abs(f) < 1e15 {
			return Value{Kind: JSON, Text: appendFloat(nil, f, 64), Origin: "float64"}
		}
		return Value{Kind: JSON, Text: strconv.AppendInt(nil, int64(bits), 10), Origin: "int64"}
	case uuidSize:
		if version, variant := b[6]>>4, b[8]>>6; version >= 1 && version <= 8 && variant == 2 {
			return UUID(b)
		}
	}
	return Value{Kind: Binary, Text: b}
}

// UUID returns 16 bytes as a UUID.
func UUID(b []byte) Value { return Value{Kind: Text, Text: appendUUID(nil, b), Origin: "uuid"} }

// IsText reports whether b is UTF-8 whose only control characters are line breaks and tabs.
func IsText(b []byte) bool {
	return utf8.Valid(b) && !bytes.ContainsFunc(b, func(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\r' && r != '\t' })
}

// Prefix returns at most limit bytes, and does not split a character.
func Prefix(b []byte, limit int) []byte {
	if len(b) <= limit {
		return b
	}
	end := limit
	for end > max(0, limit-utf8.UTFMax+1) && !utf8.RuneStart(b[end]) {
		end--
	}
	return b[:end]
}
