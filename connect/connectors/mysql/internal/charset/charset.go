// Package charset converts text in MySQL's character sets to UTF-8.
//
// The binlog has text as it is stored. MySQL's legacy character sets differ from the standards of the same name, and some
// have no standard, so their mappings come from the server: a value then reads as it does in a SELECT.
package charset

import (
	"errors"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding/simplifiedchinese"

	"github.com/weirstream/weir/connect/plugin"
)

// Binary is the character set of byte strings.
const Binary = "binary"

// ErrInvalid is returned for text that has no Unicode equivalent.
var ErrInvalid error = &plugin.TaskError{
	Cause:  errors.New("the text has bytes that are not a character of the column's character set"),
	Remedy: "omit the column with column.exclude.list, or set errors.tolerance=all to skip such rows",
}

// Charset is a character set.
type Charset struct {
	Name     string
	MaxBytes int // of one character

	runes map[uint32]rune // by a character's bytes, as a big-endian number
	codes map[rune]uint8  // how many byte sequences each character has
	twins bool            // some have several
	ascii int             // how many ASCII characters map to themselves
}

// IsUTF8 reports whether text needs no conversion.
func (c *Charset) IsUTF8() bool { return strings.HasPrefix(c.Name, "utf8") }

// NeedsMapping reports whether the characters have yet to be defined.
func (c *Charset) NeedsMapping() bool {
	return c.runes == nil && c.Name != Binary && c.Name != "ucs2" && !strings.HasPrefix(c.Name, "utf")
}

// Define records what the server converts a byte sequence to. A sequence that is not one character is ignored.
func (c *Charset) Define(code uint32, converted string) {
	r, size := utf8.DecodeRuneInString(converted)
	if size == 0 || size < len(converted) || r == '?' && code != '?' {
		return
	}
	if c.runes == nil {
		c.runes, c.codes = map[uint32]rune{}, map[rune]uint8{}
	}
	if _, known := c.runes[code]; !known && r != utf8.RuneError {
		c.codes[r]++
		c.twins = c.twins || c.codes[r] > 1
	}
	c.runes[code] = r
	if code < utf8.RuneSelf && r == rune(code) {
		c.ascii++
	}
}

// HasTwins reports whether some characters have several byte sequences, as ED40 and FA5C in cp932.
func (c *Charset) HasTwins() bool { return c != nil && c.twins }

// HasTwin reports whether stored text has such a character.
func (c *Charset) HasTwin(raw string) bool {
	for raw != "" {
		r, size := c.next(raw)
		if size == 0 || c.codes[r] > 1 {
			return size > 0
		}
		raw = raw[size:]
	}
	return false
}

// Decode converts stored text to UTF-8.
func (c *Charset) Decode(raw string) (string, error) {
	if c.IsUTF8() || c.Name == Binary {
		if !utf8.ValidString(raw) {
			return "", ErrInvalid
		}
		return raw, nil
	}
	if c.ascii == utf8.RuneSelf && !strings.ContainsFunc(raw, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return raw, nil
	}
	var out strings.Builder
	out.Grow(len(raw))
	for raw != "" {
		r, size := c.next(raw)
		if !utf8.ValidRune(r) {
			return "", ErrInvalid
		}
		out.WriteRune(r)
		raw = raw[size:]
	}
	return out.String(), nil
}

const invalid = -1

// next returns the first character of raw and its size.
func (c *Charset) next(raw string) (r rune, size int) {
	switch c.Name {
	case "ucs2", "utf16", "utf16le":
		if r = c.unit(raw, 2); !utf16.IsSurrogate(r) {
			return r, 2
		}
		if r = utf16.DecodeRune(r, c.unit(raw[2:], 2)); r == utf8.RuneError {
			return invalid, 0
		}
		return r, 4
	case "utf32":
		return c.unit(raw, 4), 4
	}
	for size = 1; size <= min(c.MaxBytes, len(raw)); size++ {
		if r, ok := c.runes[uint32(c.unit(raw, size))]; ok {
			return r, size
		}
	}
	if c.Name == "gb18030" && len(raw) >= 4 { // it has too many characters of four bytes to list
		text, err := simplifiedchinese.GB18030.NewDecoder().String(raw[:4])
		if r, size = utf8.DecodeRuneInString(text); err == nil && size == len(text) {
			return r, 4
		}
	}
	return invalid, 0
}

// unit returns the first bytes of raw as a number.
func (c *Charset) unit(raw string, size int) (r rune) {
	if len(raw) < size {
		return invalid
	}
	if c.Name == "utf16le" {
		return rune(raw[1])<<8 | rune(raw[0])
	}
	for i := range size {
		r = r<<8 | rune(raw[i])
	}
	return r
}
