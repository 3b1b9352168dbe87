package bsonjson

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
	"unsafe"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"
)

// MaxDepth is above MongoDB's limit of 200 levels, since wrappers and change events add some.
const MaxDepth = 256

// Parse appends the BSON document that a JSON object stands for. It reads all formats of extended JSON, and the shell's syntax:
// single quotes, names without quotes, regular expressions, and constructors such as ObjectId and ISODate.
func Parse(dst, text []byte) ([]byte, error) {
	p := parser{in: text, out: dst}
	if p.peek() != '{' {
		return dst, p.failure(errors.New("want an object"))
	}
	if err := p.end(p.elements('}')); err != nil {
		return dst, err
	}
	return p.out, nil
}

// ParseString is Parse for a string.
func ParseString(dst []byte, text string) ([]byte, error) {
	return Parse(dst, unsafe.Slice(unsafe.StringData(text), len(text))) //nolint:gosec // the parser only reads it
}

// ParseValue is Parse for a value of any type.
func ParseValue(text []byte) (bsoncore.Value, error) {
	p := parser{in: text}
	t, err := p.value()
	return bsoncore.Value{Type: t, Data: p.out}, p.end(err)
}

type parser struct {
	in, out    []byte
	pos, depth int
}

func (p *parser) failure(err error) error {
	return fmt.Errorf("invalid JSON at byte %d: %w", p.pos, err)
}

// end returns the error of a whole text.
func (p *parser) end(err error) error {
	if p.peek(); err == nil && p.pos < len(p.in) {
		err = errors.New("text follows the value")
	}
	if err != nil {
		return p.failure(err)
	}
	return nil
}

// peek skips white space, and returns the next byte, or 0 at the end.
func (p *parser) peek() byte {
	for ; p.pos < len(p.in); p.pos++ {
		if c := p.in[p.pos]; c != ' ' && c != '\n' && c != '\t' && c != '\r' {
			return c
		}
	}
	return 0
}

func (p *parser) take(c byte) bool {
	if p.peek() != c {
		return false
	}
	p.pos++
	return true
}

// value appends the next value, and returns its type.
func (p *parser) value() (bsoncore.Type, error) {
	switch start, c := len(p.out), p.peek(); c {
	case '{':
		if err := p.elements('}'); err != nil || len(p.out) < start+6 || p.out[start+5] != '$' {
			return bsoncore.TypeEmbeddedDocument, err
		}
		return p.unwrap(start)
	case '[':
		return bsoncore.TypeArray, p.elements(']')
	case '"', '\'':
		p.out = append(p.out, 0, 0, 0, 0)
		err := p.quoted(c)
		p.out = append(p.out, 0)
		bsoncore.UpdateLength(p.out, int32(start), int32(len(p.out)-start-4))
		return bsoncore.TypeString, err
	case '/':
		return bsoncore.TypeRegex, p.regex()
	}
	return p.literal(p.word())
}

// elements appends an object, an array or a list of arguments as a document. Commas are optional, as they are for Java.
func (p *parser) elements(closing byte) error {
	if p.depth++; p.depth > MaxDepth {
		return fmt.Errorf("more than %d levels", MaxDepth)
	}
	start := len(p.out)
	p.pos++
	p.out = append(p.out, 0, 0, 0, 0)
	for i := int64(0); !p.take(closing); i++ {
		at := len(p.out)
		if p.out = append(p.out, 0); closing != '}' {
			p.out = strconv.AppendInt(p.out, i, 10)
		} else if err := p.name(); err != nil {
			return err
		}
		p.out = append(p.out, 0)
		t, err := p.value()
		if err != nil {
			return err
		}
		p.out[at] = byte(t)
		p.take(',')
	}
	p.depth--
	p.out = EndDocument(p.out, int32(start))
	return nil
}

// name appends a field's name, and skips the colon after it.
func (p *parser) name() error {
	start := len(p.out)
	if c := p.peek(); c == '"' || c == '\'' {
		if err := p.quoted(c); err != nil {
			return err
		}
	} else if p.out = append(p.out, p.word()...); len(p.out) == start {
		return errors.New("want a name")
	}
	if bytes.IndexByte(p.out[start:], 0) >= 0 {
		return errors.New("BSON allows no zero byte in a name")
	}
	if !p.take(':') {
		return errors.New("want a colon")
	}
	return nil
}

// word returns a number or an identifier.
func (p *parser) word() []byte {
	start := p.pos
	for p.pos < len(p.in) && isWordByte(p.in[p.pos]) {
		p.pos++
	}
	return p.in[start:p.pos]
}

func isWordByte(c byte) bool {
	return c >= '0' && c <= '9' || c|0x20 >= 'a' && c|0x20 <= 'z' || c >= utf8.RuneSelf || bytes.IndexByte([]byte("$_.+-"), c) >= 0
}

// quoted appends the characters of a string.
func (p *parser) quoted(quote byte) error {
	start := len(p.out)
	for p.pos++; ; {
		run := p.pos
		for p.pos < len(p.in) && p.in[p.pos] != quote && p.in[p.pos] != '\\' {
			p.pos++
		}
		p.out = append(p.out, p.in[run:p.pos]...)
		switch {
		case p.pos < len(p.in) && p.in[p.pos] == quote:
			if p.pos++; !utf8.Valid(p.out[start:]) {
				return errors.New("the string is not UTF-8")
			}
			return nil
		case p.pos+1 >= len(p.in):
			return errors.New("the string does not end")
		}
		if err := p.escape(); err != nil {
			return err
		}
	}
}

func (p *parser) escape() error {
	if i := bytes.IndexByte([]byte(`"'\/bfnrt`), p.in[p.pos+1]); i >= 0 {
		p.out = append(p.out, "\"'\\/\b\f\n\r\t"[i])
		p.pos += 2
		return nil
	}
	r, ok := p.codeUnit()
	if utf16.IsSurrogate(r) {
		low, _ := p.codeUnit()
		r = utf16.DecodeRune(r, low)
		ok = r != utf8.RuneError
	}
	if !ok {
		return errors.New("invalid escape sequence")
	}
	p.out = utf8.AppendRune(p.out, r)
	return nil
}

func (p *parser) codeUnit() (rune, bool) {
	rest := p.in[p.pos:]
	if len(rest) < 6 || string(rest[:2]) != `\u` {
		return 0, false
	}
	n, err := strconv.ParseUint(string(rest[2:6]), 16, 16)
	p.pos += 6
	return rune(n), err == nil
}

// literal appends a number, a keyword or the result of a constructor.
func (p *parser) literal(word []byte) (bsoncore.Type, error) {
	switch string(word) {
	case "":
		return 0, errors.New("want a value")
	case "true", "false":
		p.out = bsoncore.AppendBoolean(p.out, word[0] == 't')
		return bsoncore.TypeBoolean, nil
	case "null":
		return bsoncore.TypeNull, nil
	case "NaN", "Infinity", "-Infinity":
		return p.double(word)
	}
	if word[0] != '-' && (word[0] < '0' || word[0] > '9') {
		return p.constructor(string(word))
	}
	if bytes.ContainsAny(word, ".eE") {
		return p.double(word)
	}
	n, err := strconv.ParseInt(string(word), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%.40s is not an integer of 64 bits", word)
	}
	if int64(int32(n)) == n {
		p.out = bsoncore.AppendInt32(p.out, int32(n))
		return bsoncore.TypeInt32, nil
	}
	p.out = bsoncore.AppendInt64(p.out, n)
	return bsoncore.TypeInt64, nil
}

func (p *parser) double(text []byte) (bsoncore.Type, error) {
	x, err := strconv.ParseFloat(string(text), 64)
	if err != nil {
		return 0, fmt.Errorf("%.40s is not a number of 64 bits", text)
	}
	if math.IsNaN(x) {
		x = math.Float64frombits(0x7ff8 << 48) // the NaN of MongoDB and Java; Go's has another payload
	}
	p.out = bsoncore.AppendDouble(p.out, x)
	return bsoncore.TypeDouble, nil
}
