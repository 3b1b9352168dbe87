package httpsource

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/httpapi/rest"
)

// The limits of a body.
const (
	maxDepth  = 64 // of an event, which itself is one level
	maxEvents = 10_000
)

// event is a JSON object of a request.
type event struct {
	text []byte       // part of the body
	key  plugin.Value // null without a key
	time time.Time    // zero for the server's
}

// splitEvents returns the objects of a body: one, several in a row, or those of arrays. The content type plays no part, since a beacon
// is text/plain and curl calls its data a form.
func splitEvents(body []byte) (events []event, err error) {
	if !utf8.Valid(body) {
		return nil, rest.Errorf(http.StatusBadRequest, "the body is not valid UTF-8; if it is compressed, send Content-Encoding: gzip")
	}
	body = bytes.TrimPrefix(body, []byte("\ufeff"))
	for d := newDecoder(body); ; {
		token, err := d.ReadToken()
		switch kind := token.Kind(); {
		case errors.Is(err, io.EOF) && len(bytes.TrimSpace(body)) == 0:
			return nil, rest.Errorf(http.StatusBadRequest, "the body is empty; send a JSON object, an array of objects, or one object on each line")
		case errors.Is(err, io.EOF):
			return events, nil
		case err != nil:
			return nil, malformed(err)
		case kind == '[' && d.StackDepth() == 1, kind == ']':
			continue
		case kind != '{':
			return nil, rest.Errorf(http.StatusBadRequest, "event %d is not a JSON object", len(events)+1)
		case len(events) == maxEvents:
			return nil, rest.Errorf(http.StatusRequestEntityTooLarge, "the body has more than %d events; send them in several requests", maxEvents)
		}
		start := d.InputOffset() - 1
		if err := finishObject(d, len(events)+1); err != nil {
			return nil, err
		}
		events = append(events, event{text: body[start:d.InputOffset()]})
	}
}

// newDecoder returns a decoder of valid UTF-8 that does not copy its input. It accepts all that RFC 8259 does: loggers repeat names,
// and JavaScript writes half a surrogate pair for a string that was cut inside an emoji.
func newDecoder(text []byte) *jsontext.Decoder {
	return jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true))
}

// finishObject reads the rest of the event with the given number.
func finishObject(d *jsontext.Decoder, number int) error {
	for outside := d.StackDepth() - 1; d.StackDepth() > outside; {
		if _, err := d.ReadToken(); err != nil {
			return malformed(err)
		}
		if d.StackDepth()-outside > maxDepth {
			return rest.Errorf(http.StatusBadRequest, "event %d is nested more than %d levels deep", number, maxDepth)
		}
	}
	return nil
}

func malformed(err error) error {
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return rest.Errorf(http.StatusBadRequest, "the body is not valid JSON at byte %d: %v; send events as JSON objects", syntax.ByteOffset, syntax.Err)
	}
	return rest.Errorf(http.StatusBadRequest, "the body is not valid JSON: %v", err)
}

// fields names the fields of an event that become parts of its record.
type fields struct {
	key, time string // dotted paths; "" for none
}

func newFields(c plugin.Config) fields {
	return fields{key: strings.TrimSpace(c.String("key.field")), time: strings.TrimSpace(c.String("time.field"))}
}

// fill sets the keys and times of events. An event may lack the fields, since one webhook delivers many types of events.
func (f fields) fill(events []event) error {
	for i := range events {
		e := &events[i]
		if key, ok := findField(e.text, f.key); ok {
			e.key = textValue(key)
		}
		if text, ok := findField(e.text, f.time); ok {
			if e.time = parseTime(text); e.time.IsZero() || e.time.Year() >= endYear {
				return rest.Errorf(http.StatusUnprocessableEntity,
					"event %d: the field %s must be a time after 1973 and before %d, in RFC 3339 with an offset or as a Unix time, not %.40q", i+1, f.time, endYear, text)
			}
		}
	}
	return nil
}

// minSeconds is the earliest time, in 1973. From there on, the size of a number tells its unit. A key for the unit could be wrong, and
// retention would at once delete the events of 1970.
const minSeconds = 1e8

// endYear is the year in which the times that a Kafka client can send end.
const endYear = 2262

// parseUnixTime cuts a number off at the millisecond. A float would round it, perhaps into the next window.
func parseUnixTime(text string) (at time.Time, ok bool) {
	if n, err := strconv.ParseFloat(text, 64); err != nil || n < minSeconds || len(text) > maxNumberBytes || strings.Contains(text, "_") {
		return at, false
	}
	mantissa, exponent, _ := strings.Cut(strings.ToLower(text), "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimLeft(whole+fraction, "+0")
	shift, _ := strconv.Atoi(exponent)          // 0 without one
	size := len(digits) - len(fraction) + shift // before the point: 9 to 11 in seconds, and three more for each of ms, µs and ns
	if size < 9 || size > 20 {
		return at, false
	}
	ms, err := strconv.ParseInt((digits + "0000000000000")[:12+size%3], 10, 64)
	return time.UnixMilli(ms), err == nil
}

// parseTime returns the zero time if text is not a valid one.
func parseTime(text string) time.Time {
	if at, ok := parseUnixTime(text); ok {
		return at
	}
	text = strings.Replace(strings.ToUpper(text), " ", "T", 1)
	text = strings.Replace(text, ":59:60", ":59:59", 1) // a leap second
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05Z07"} {
		if at, err := time.Parse(layout, text); err == nil && at.Unix() >= minSeconds {
			return at
		}
	}
	return time.Time{}
}

// findField returns the field of a valid object that is at a dotted path, or else has that whole name: the content of a string, or the
// JSON text of another value. ok is false if the path is empty, or the field is missing or null.
func findField(object []byte, path string) (text string, ok bool) {
	if path == "" {
		return "", false
	}
	value := jsontext.Value(object)
	for name := range strings.SplitSeq(path, ".") {
		value = member(value, name)
	}
	if value == nil && strings.Contains(path, ".") {
		value = member(object, path)
	}
	if value.Kind() == '"' {
		content, err := jsontext.AppendUnquote(nil, value)
		if err != nil { // half a surrogate pair keeps its escape; as U+FFFD, different keys would become one
			content = value[1 : len(value)-1]
		}
		return string(content), true
	}
	return string(value), value != nil && value.Kind() != 'n'
}

// member returns the value of a name in an object, or nil. Of a repeated name it returns the last, as most readers of JSON do.
func member(object jsontext.Value, name string) (found jsontext.Value) {
	d := newDecoder(object)
	if token, err := d.ReadToken(); err != nil || token.Kind() != '{' {
		return nil
	}
	for {
		token, err := d.ReadToken()
		if err != nil || token.Kind() != '"' {
			return found
		}
		matches := token.String() == name
		value, err := d.ReadValue()
		if end := int(d.InputOffset()); matches && err == nil {
			found = object[end-len(value) : end]
		}
	}
}
