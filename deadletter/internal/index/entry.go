package index

import (
	"strings"
	"unicode/utf8"

	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
)

// Entry is the indexed summary of a dead letter. It does not hold the full record.
type Entry struct {
	Location
	Time    int64 // the record's timestamp, in milliseconds
	Seq     int64 // sequence number, in order of arrival
	Dialect string
	Letter  dlqheaders.DeadLetter // without the stack trace, and with a truncated message
	Size    int                   // bytes of key, value and headers
	Key     string                // possibly truncated, and not necessarily valid UTF-8
	// ReadableKey is the key as people read it, if it has a schema or is binary. It may be truncated.
	ReadableKey string
	// NoRecord means that a share group wrote only where the record is. A replay would send an empty record in its place.
	NoRecord bool

	text string // searchable text: the key, value and original headers, possibly truncated
}

// Limits on how much of a dead letter is indexed, in bytes.
const (
	maxKeyBytes     = 256
	maxValueBytes   = 1 << 10
	maxHeaderBytes  = 512
	maxMessageBytes = 300
)

// onlyPointsToRecord reports whether a dead letter is from a share group that does not copy its records.
func onlyPointsToRecord(d dlqheaders.Dialect, key, value []byte) bool {
	return d == dlqheaders.Share && key == nil && value == nil
}

// Read returns the entry for a record of a dead-letter topic. If full is set, nothing is truncated.
func Read(loc Location, time int64, key, value []byte, headers []dlqheaders.Header, full bool) *Entry {
	l, d, known := dlqheaders.Read(headers)
	e := &Entry{Location: loc, Time: time, Size: len(key) + len(value), Dialect: "none"}
	if known {
		e.Dialect, e.NoRecord = d.String(), onlyPointsToRecord(d, key, value)
	}
	if l.Fingerprint == "" {
		l.Fingerprint = dlqheaders.Fingerprint(l.Error)
	}
	for _, name := range []*string{
		&l.Fingerprint, &l.Error.Class, &l.Component, &l.Group, &l.Origin.Topic, &l.Task, &l.Stage, &l.Operator, &l.ID,
	} {
		*name = strings.ToValidUTF8(*name, "\uFFFD") // headers are bytes, but metrics and JSON require UTF-8
	}
	limit := func(text []byte, n int) []byte {
		if full || len(text) <= n {
			return text
		}
		for i := range utf8.UTFMax { // truncate at a rune boundary, if there is one
			if utf8.RuneStart(text[n-i]) {
				return text[:n-i]
			}
		}
		return text[:n]
	}
	if !full {
		l.Error.Stack = ""
		l.Error.Message = truncate(l.Error.Message, maxMessageBytes)
	}
	e.Letter = l
	key, value = limit(key, maxKeyBytes), limit(value, maxValueBytes)
	own, remaining, size := dlqheaders.Original(headers), maxHeaderBytes, len(key)+len(value)+1
	for i, h := range own {
		n := len(h.Key) + len(h.Value) + 2
		if remaining -= n; remaining < 0 && !full {
			own = own[:i]
			break
		}
		size += n
	}
	var text strings.Builder
	text.Grow(size) // allocate the exact size, since there are many entries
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

// truncate shortens text to at most n bytes, at a rune boundary, and appends an ellipsis.
func truncate(text string, n int) string {
	if len(text) <= n {
		return text
	}
	for n > 0 && !utf8.RuneStart(text[n]) {
		n--
	}
	return strings.Clone(text[:n]) + "..."
}

// CopyText replaces the key and the searchable text with those of another entry.
func (e *Entry) CopyText(from *Entry) {
	e.Key, e.ReadableKey, e.text = from.Key, from.ReadableKey, from.text
}

// SetReadableKey sets [Entry.ReadableKey], and makes it searchable.
func (e *Entry) SetReadableKey(key string) {
	end := len(e.text) + 1
	e.text += "\n" + truncate(key, maxKeyBytes)
	e.Key, e.ReadableKey = e.text[:len(e.Key)], e.text[end:]
}
