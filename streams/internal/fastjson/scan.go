package fastjson

import (
	"encoding/hex"
	"math"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// decoder reads JSON text. Its methods return false to give up; its state is then undefined.
type decoder struct {
	in        []byte
	pos       int
	depth     int
	unescaped []byte // the last string that had an escape
}

// peek skips white space and returns the next byte, or 0 at the end.
func (d *decoder) peek() byte {
	for ; d.pos < len(d.in); d.pos++ {
		if c := d.in[d.pos]; c > ' ' || c != ' ' && c != '\n' && c != '\t' && c != '\r' {
			return c
		}
	}
	return 0
}

func (d *decoder) atEnd() bool {
	d.peek()
	return d.pos == len(d.in)
}

// token consumes c if it is the next byte after white space.
func (d *decoder) token(c byte) bool {
	if d.peek() != c {
		return false
	}
	d.pos++
	return true
}

// literal consumes s if it comes next, without white space.
func (d *decoder) literal(s string) bool {
	if rest := d.in[d.pos:]; len(rest) < len(s) || string(rest[:len(s)]) != s {
		return false
	}
	d.pos += len(s)
	return true
}

// list reads an array or object, and calls element at the start of each element or member.
func (d *decoder) list(opening, closing byte, element func() bool) bool {
	if d.depth == maxDepth || !d.token(opening) {
		return false
	}
	if d.token(closing) {
		return true
	}
	d.depth++
	for element() {
		if !d.token(',') {
			d.depth--
			return d.token(closing)
		}
	}
	return false
}

// number returns the text of a number. It is empty, which strconv rejects, if the syntax is wrong.
func (d *decoder) number() []byte {
	start := d.pos
	d.literal("-")
	if !d.literal("0") && !d.digits() || d.literal(".") && !d.digits() {
		return nil
	}
	if d.literal("e") || d.literal("E") {
		if !d.literal("+") {
			d.literal("-")
		}
		if !d.digits() {
			return nil
		}
	}
	return d.in[start:d.pos]
}

// natural reads an integer without a sign. A fraction, an exponent or a digit after a leading zero is left for the caller,
// which gives up because it expects a delimiter.
func (d *decoder) natural() (n uint64, ok bool) {
	if d.literal("0") {
		return 0, true
	}
	in, end := d.in, d.pos
	for ; end < len(in) && '0' <= in[end] && in[end] <= '9'; end++ {
		digit := uint64(in[end] - '0')
		if n >= math.MaxUint64/10 && n > (math.MaxUint64-digit)/10 {
			return 0, false
		}
		n = n*10 + digit
	}
	d.pos = end
	return n, n > 0
}

func (d *decoder) digits() bool {
	in, start := d.in, d.pos
	end := start
	for end < len(in) && '0' <= in[end] && in[end] <= '9' {
		end++
	}
	d.pos = end
	return end > start
}

// text returns the content of a string. It is valid until the next call.
func (d *decoder) text() ([]byte, bool) {
	if !d.token('"') {
		return nil, false
	}
	run, ok := d.run()
	if !ok || d.literal(`"`) {
		return run, ok
	}
	d.unescaped = append(d.unescaped[:0], run...)
	for ok && d.literal(`\`) {
		r, valid := d.escape()
		if !valid {
			return nil, false
		}
		run, ok = d.run()
		d.unescaped = append(utf8.AppendRune(d.unescaped, r), run...)
	}
	return d.unescaped, ok && d.literal(`"`)
}

// run reads the characters of a string up to a quote, backslash or control character, and reports whether they are valid UTF-8.
func (d *decoder) run() ([]byte, bool) {
	rest := d.in[d.pos:]
	var union byte
	for i, c := range rest {
		if c == '"' || c == '\\' || c < ' ' {
			d.pos += i
			return rest[:i], union < utf8.RuneSelf || utf8.Valid(rest[:i])
		}
		union |= c
	}
	return nil, false
}

// escape reads the rest of an escape after its backslash.
func (d *decoder) escape() (rune, bool) {
	if d.literal("u") {
		r, ok := d.codeUnit()
		if !ok || !utf16.IsSurrogate(r) {
			return r, ok
		}
		if !d.literal(`\u`) {
			return 0, false
		}
		low, ok := d.codeUnit()
		r = utf16.DecodeRune(r, low)
		return r, ok && r != utf8.RuneError
	}
	if d.pos == len(d.in) {
		return 0, false
	}
	i := strings.IndexByte(escapeLetters, d.in[d.pos])
	if i < 0 {
		return 0, false
	}
	d.pos++
	return rune(escapedChars[i]), true
}

func (d *decoder) codeUnit() (rune, bool) {
	if len(d.in)-d.pos < 4 {
		return 0, false
	}
	var unit [2]byte
	_, err := hex.Decode(unit[:], d.in[d.pos:d.pos+4])
	d.pos += 4
	return rune(unit[0])<<8 | rune(unit[1]), err == nil
}

// key returns the key of a member, like text, and consumes the colon.
func (d *decoder) key() ([]byte, bool) {
	key, ok := d.text()
	return key, ok && d.token(':')
}

// skip checks the syntax of a value that no field takes.
func (d *decoder) skip() bool {
	switch d.peek() {
	case '"':
		_, ok := d.text()
		return ok
	case '[':
		return d.list('[', ']', d.skip)
	case '{':
		return d.list('{', '}', func() bool {
			_, ok := d.key()
			return ok && d.skip()
		})
	default:
		return d.literal("true") || d.literal("false") || d.literal("null") || len(d.number()) > 0
	}
}
