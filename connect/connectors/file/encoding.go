package file

import (
	"bytes"
	"unicode/utf16"

	"github.com/weirstream/weir/internal/config/textfile"
)

// encoding splits a file into lines and decodes them.
type encoding textfile.Encoding

func detectEncoding(head []byte) (encoding, error) {
	enc, err := textfile.Detect(head)
	return encoding(enc), err
}

// skip returns how many bytes at a position are not the start of a character of the text.
func (e encoding) skip(position int64) int {
	switch {
	case position < e.BOM:
		return int(e.BOM - position)
	case e.Order != nil:
		return int(position % 2) // earlier releases ended a line of UTF-16 in the middle of its line feed
	}
	return 0
}

// lineLength returns the length of the first line of data with its line feed, or 0 if it has none.
func (e encoding) lineLength(data []byte) int {
	if e.Order == nil {
		return bytes.IndexByte(data, '\n') + 1
	}
	for i := 0; i+2 <= len(data); i += 2 {
		if e.Order.Uint16(data[i:]) == '\n' {
			return i + 2
		}
	}
	return 0
}

// decode returns data as UTF-8.
func (e encoding) decode(data []byte) string {
	if e.Order == nil {
		return string(data)
	}
	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = e.Order.Uint16(data[2*i:])
	}
	return string(utf16.Decode(units))
}
