// Package textfile handles what editors add to users' files: byte order marks, UTF-16, CRLF and trailing blank lines. All
// readers of such files use it, so that they accept the same files and reject the rest with the same messages.
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf8"
)

const (
	bom       = "\uFEFF"
	pemMarker = "-----BEGIN "
)

// Encoding is how a file stores text: as UTF-8, or as the UTF-16 that programs on Windows write.
type Encoding struct {
	Order binary.ByteOrder // of UTF-16; nil for UTF-8
	BOM   int64            // length of the byte order mark
}

// Detect returns the encoding of a file that begins with head. UTF-16 without a byte order mark is recognized if it begins with
// two ASCII characters. UTF-32 is an error.
func Detect(head []byte) (Encoding, error) {
	has := func(prefix string) bool { return bytes.HasPrefix(head, []byte(prefix)) }
	switch {
	case has("\xff\xfe\x00\x00"), has("\x00\x00\xfe\xff"):
		return Encoding{}, errors.New("it is UTF-32; save it as UTF-8")
	case has(bom):
		return Encoding{BOM: int64(len(bom))}, nil
	case has("\xff\xfe"):
		return Encoding{binary.LittleEndian, 2}, nil
	case has("\xfe\xff"):
		return Encoding{binary.BigEndian, 2}, nil
	case startsWithASCII(head, binary.LittleEndian):
		return Encoding{Order: binary.LittleEndian}, nil
	case startsWithASCII(head, binary.BigEndian):
		return Encoding{Order: binary.BigEndian}, nil
	}
	return Encoding{}, nil
}

func startsWithASCII(head []byte, order binary.ByteOrder) bool {
	text := func(c uint16) bool { return c >= ' ' && c <= '~' || c == '\t' || c == '\r' || c == '\n' }
	return len(head) >= 4 && text(order.Uint16(head)) && text(order.Uint16(head[2:]))
}

// UTF8 returns a file, or its beginning, without the byte order mark. UTF-16 and UTF-32 are errors that say what to do.
func UTF8(text []byte) ([]byte, error) {
	enc, err := Detect(text)
	if err != nil {
		return nil, err
	}
	if enc.Order != nil {
		return nil, errors.New("it is UTF-16; save it as UTF-8")
	}
	return TrimBOM(text), nil
}

// TrimBOM removes a UTF-8 byte order mark. Any line can begin with one, because files are concatenated.
func TrimBOM(line []byte) []byte { return bytes.TrimPrefix(line, []byte(bom)) }

// Normalize is [UTF8] for files whose line endings carry no meaning: CRLF becomes LF, and no line begins with a byte order mark.
func Normalize(text []byte) ([]byte, error) {
	text, err := UTF8(text)
	if err != nil {
		return nil, err
	}
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(text, []byte("\n"+bom), []byte("\n")), nil
}

// Certificates normalizes a file of certificates or keys if it is PEM, whose decoder skips a block after a byte order mark.
// Binary formats are returned as they are.
func Certificates(raw []byte) ([]byte, error) {
	if bytes.Contains(bytes.ReplaceAll(raw, []byte{0}, nil), []byte(pemMarker)) { // also finds the marker in UTF-16
		return Normalize(raw)
	}
	return raw, nil
}

// CheckCertificates is for files that a library reads itself. It returns an error for the first one that [Certificates] would
// have to repair. Files that cannot be read are left to the library.
func CheckCertificates(read func(name string) ([]byte, error), names ...string) error {
	for _, name := range names {
		raw, _ := read(name)
		if _, err := Certificates(raw); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if bytes.Contains(raw, []byte(bom+pemMarker)) {
			return fmt.Errorf("%s has a byte order mark; save it as UTF-8 without one", name)
		}
	}
	return nil
}

// IsBlank reports whether text has only spaces, tabs and line endings.
func IsBlank(text []byte) bool { return len(bytes.Trim(text, " \t\r\n")) == 0 }

// TrimEnd removes trailing blank lines and the line ending before them. Entirely blank text is returned unchanged.
func TrimEnd(text []byte) []byte {
	content := len(bytes.TrimRight(text, " \t\r\n"))
	if i := bytes.IndexAny(text[content:], "\r\n"); i >= 0 && content > 0 {
		return text[:content+i]
	}
	return text
}

// EndsWithBlankLine reports whether a blank line follows the last line that has text.
func EndsWithBlankLine(text []byte) bool {
	_, rest, _ := bytes.Cut(text[len(TrimEnd(text)):], []byte("\n"))
	return len(rest) > 0
}

// RecordValue returns the record value that a user saved as a file, and warnings for that user. Any byte may be
// intentional, so only the byte order mark of UTF-8 text is removed.
func RecordValue(raw []byte) (value []byte, warnings []string) {
	if _, err := UTF8(raw); err != nil {
		return raw, []string{"the bytes are used as they are, but " + err.Error()}
	}
	if !utf8.Valid(raw) {
		return raw, nil
	}
	if value = TrimBOM(raw); len(value) < len(raw) {
		warnings = append(warnings, "the byte order mark was removed")
	}
	if bytes.Contains(value, []byte("\r\n")) {
		warnings = append(warnings, "its CRLF line endings are part of the value")
	}
	if EndsWithBlankLine(value) {
		warnings = append(warnings, "its empty last line is part of the value")
	}
	return value, warnings
}
