// Package exact defines the headers with the values that a record's fields cannot hold. A field keeps the form that other consumers expect,
// such as a time in milliseconds, and Weir's sinks and serdes prefer the header. A record that loses nothing has no such header.
//
// A header is text, such as "at=2026-01-31T10:00:00.123456Z&span=P1M". It maps the names of fields to their values, in these forms:
//
//	timestamp     2026-01-31T10:00:00.123456Z, the instant that the field stands for
//	time of day   10:00:00.123456, or 10:00:00+02:00 with an offset
//	interval      P1Y2M3DT4H5M6.7S
//	number        -12345678901234567890.5, also for a field that is a boolean
//	stored form   a zero byte, and then cp932:ed40 for bytes that the field's text does not determine, or json:6:DATE, for the types in a document of MySQL
//	all others    the database's own literal, such as 0000-00-00 00:00:00 or [0:1]={7,8}
//
// Programs pass headers on to records with other values. The worker therefore seals a header with a checksum of the record's value,
// and a reader ignores one whose seal does not fit.
package exact

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"maps"
	"net/url"
	"slices"
	"strings"
)

// The names of the headers.
const (
	// Row is about the record's row and key. In a change event that is the new row, or the old one for a delete and its tombstone.
	Row = "weir.exact"
	// Before is about the old row of an update.
	Before = "weir.exact.before"
)

// Stored returns the value for a field whose text is right, but does not determine how MySQL has stored it. Only a sink into MySQL uses it.
func Stored(form, details string) string { return "\x00" + form + ":" + details }

// JSON is the form of [Stored] for a document. All others are character sets.
const JSON = "json"

// CutStored is the inverse of [Stored]. The form is "" for any other value.
func CutStored(value string) (form, details string) {
	if rest, found := strings.CutPrefix(value, "\x00"); found {
		form, details, _ = strings.Cut(rest, ":")
	}
	return form, details
}

// IsHeader reports whether a header is one of this package.
func IsHeader(name string) bool { return name == Row || name == Before }

// Format returns the text of a header, with the fields sorted. It has no character that a header converter escapes.
func Format(values map[string]string) string {
	var text []byte
	for i, name := range slices.Sorted(maps.Keys(values)) {
		if i > 0 {
			text = append(text, '&')
		}
		text = appendEscaped(append(appendEscaped(text, name), '='), values[name])
	}
	return string(text)
}

func appendEscaped(to []byte, text string) []byte {
	for _, c := range []byte(text) {
		if c < ' ' || c > '~' || strings.IndexByte(`%&=#"\`, c) >= 0 {
			to = fmt.Appendf(to, "%%%02X", c)
		} else {
			to = append(to, c)
		}
	}
	return to
}

// Parse is the inverse of [Format], and ignores a seal. It returns nil for any other text.
func Parse(text string) map[string]string {
	if _, inner, sealed := strings.Cut(text, "#"); sealed {
		text, _, _ = strings.Cut(inner, "#")
	}
	values := map[string]string{}
	for pair := range strings.SplitSeq(text, "&") {
		name, value, ok := strings.Cut(pair, "=")
		name, badName := url.PathUnescape(name)
		value, badValue := url.PathUnescape(value)
		if !ok || badName != nil || badValue != nil {
			return nil
		}
		values[name] = value
	}
	return values
}

// Seal binds the text of a header to the bytes of its record's value.
func Seal(text string, value []byte) string { return seal(value) + text + "#" }

func seal(value []byte) string { return fmt.Sprintf("%08x#", crc32.ChecksumIEEE(value)) }

// Unseal returns the text in the bytes of a header, whatever a header converter has put around it. It returns "" if the header was
// written for another value.
func Unseal(header, value []byte) string {
	if len(header) == 0 {
		return ""
	}
	_, rest, _ := bytes.Cut(header, []byte(seal(value)))
	text, _, _ := bytes.Cut(rest, []byte("#"))
	return string(text)
}
