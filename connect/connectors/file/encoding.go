package file

import (
	"bytes"
	"encoding/binary"
	"errors"
	"unicode/utf16"
)

// encoding is how a file stores text: as UTF-8, or as the UTF-16 that programs on Windows write.
type encoding struct {
	order binary.ByteOrder // of UTF-16; nil for UTF-8
	bom   int64            // length of the byte order mark
}

// detectEncoding looks at the first bytes of a file. UTF-16 without a mark is recognized if it begins with two ASCII characters.
func detectEncoding(head []byte) (encoding, error) {
	has := func(prefix string) bool { return bytes.HasPrefix(head, []byte(prefix)) }
	switch {
	case has("\xff\xfe\x00\x00"), has("\x00\x00\xfe\xff"):
		return encoding{}, errors.New("it is UTF-32; save it as UTF-8")
	case has("\xef\xbb\xbf"):
		return encoding{bom: 3}, nil
	case has("\xff\xfe"):
		return encoding{binary.LittleEndian, 2}, nil
	case has("\xfe\xff"):
		return encoding{binary.BigEndian, 2}, nil
	case startsWithASCII(head, binary.LittleEndian):
		return encoding{order: binary.LittleEndian}, nil
	case startsWithASCII(head, binary.BigEndian):
		return encoding{order: binary.BigEndian}, nil
	}
	return encoding{}, nil
}

func startsWithASCII(head []byte, order binary.ByteOrder) bool {
	text := func(c uint16) bool { return c >= ' ' && c <= '~' || c == '\t' || c == '\r' || c == '\n' }
	return len(head) >= 4 && text(order.Uint16(head)) && text(order.Uint16(head[2:]))
}

// skip returns how many bytes at a position are not the start of a character of the text.
func (e encoding) skip(position int64) int {
	switch {
	case position < e.bom:
		return int(e.bom - position)
	case e.order != nil:
		return int(position % 2) // earlier releases ended a line of UTF-16 in the middle of its line feed
	}
	return 0
}

// lineLength returns the length of the first line of data with its line feed, or 0 if it has none.
func (e encoding) lineLength(data []byte) int {
	if e.order == nil {
		return bytes.IndexByte(data, '\n') + 1
	}
	for i := 0; i+2 <= len(data); i += 2 {
		if e.order.Uint16(data[i:]) == '\n' {
			return i + 2
		}
	}
	return 0
}

// decode returns data as UTF-8.
func (e encoding) decode(data []byte) string {
	if e.order == nil {
		return string(data)
	}
	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = e.order.Uint16(data[2*i:])
	}
	return string(utf16.Decode(units))
}
