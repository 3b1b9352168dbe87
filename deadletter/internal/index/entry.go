package index

import (
	"strings"
	"unicode/utf8"

	"github.com/weirstream/weir/internal/dlqheaders"
)

// Entry is what is known of a letter without its record.
type Entry struct {
	Place
	Time    int64 // of the letter's record, in milliseconds
	Seq     int64 // entries are numbered as they come
	Dialect string
	Letter  dlqheaders.DeadLetter // without its stack, and with a short message
	Size    int                   // bytes of key, value and headers
	Key     string                // its begin, and no text at all maybe

	text string // what is searched: key, value and own headers, or where they begin
}

// How much of a letter an index keeps, in bytes.
const (
	keptKey     = 256
	keptValue   = 1 << 10
	keptHeaders = 512
	keptMessage = 300
)

// Read makes the entry of a record in a letter topic. With whole it can be searched to its end.
func Read(place Place, time int64, key, value []byte, headers []dlqheaders.Header, whole bool) *Entry {
	l, d, known := dlqheaders.Read(headers)
	e := &Entry{Place: place, Time: time, Size: len(key) + len(value), Dialect: "none"}
	if known {
		e.Dialect = d.String()
	}
	if l.Fingerprint == "" {
		l.Fingerprint = dlqheaders.Fingerprint(l.Error)
	}
	for _, name := range []*string{&l.Fingerprint, &l.Error.Class, &l.Component, &l.Group, &l.Origin.Topic, &l.Task, &l.Stage, &l.Operator, &l.ID} {
		*name = strings.ToValidUTF8(*name, "\uFFFD") // headers are bytes, and metrics and JSON take text alone
	}
	limit := func(text []byte, most int) []byte {
		if whole || len(text) <= most {
			return text
		}
		for i := range utf8.UTFMax { // between two letters, if it is text
			if utf8.RuneStart(text[most-i]) {
				return text[:most-i]
			}
		}
		return text[:most]
	}
	if !whole {
		l.Error.Stack = ""
		l.Error.Message = shorten(l.Error.Message, keptMessage)
	}
	e.Letter = l
	key, value = limit(key, keptKey), limit(value, keptValue)
	own, room, size := dlqheaders.Original(headers), keptHeaders, len(key)+len(value)+1
	for i, h := range own {
		n := len(h.Key) + len(h.Value) + 2
		if room -= n; room < 0 && !whole {
			own = own[:i]
			break
		}
		size += n
	}
	var text strings.Builder
	text.Grow(size) // there are many, and no room is left over
	text.Write(key)
	text.WriteByte('\n')
	text.Write(value)
	for _, h := range own {
		text.WriteString("\n" + h.Key + "=")
		text.Write(h.Value)
	}
	for _, h := range headers {
		e.Size += len(h.Key) + len(h.Value)
	}
	e.text = text.String()
	e.Key = e.text[:len(key)]
	return e
}

// shorten cuts a text between two letters.
func shorten(text string, most int) string {
	if len(text) <= most {
		return text
	}
	for most > 0 && !utf8.RuneStart(text[most]) {
		most--
	}
	return strings.Clone(text[:most]) + "..."
}
