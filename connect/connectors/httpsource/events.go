package httpsource

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"io"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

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

// newDecoder returns a decoder that does not copy its input. It rejects invalid UTF-8 and repeated names, on which readers disagree.
func newDecoder(text []byte) *jsontext.Decoder { return jsontext.NewDecoder(bytes.NewBuffer(text)) }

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
		return rest.Errorf(http.StatusBadRequest, "the body is not valid JSON at byte %d: %v", syntax.ByteOffset, syntax.Err)
	}
	return rest.Errorf(http.StatusBadRequest, "the body is not valid JSON: %v", err)
}

// fields names the fields of an event that become parts of its record.
type fields struct {
	key, time string  // dotted paths; "" for none
	unit      float64 // of a number in the time field, in milliseconds
}

func newFields(c plugin.Config) fields {
	f := fields{key: strings.TrimSpace(c.String("key.field")), time: strings.TrimSpace(c.String("time.field")), unit: 1}
	if strings.TrimSpace(c.String("time.unit")) == "s" {
		f.unit = 1000
	}
	return f
}

// fill sets the keys and times of events. An event may lack the fields, since one webhook delivers many types of events.
func (f fields) fill(events []event) error {
	for i := range events {
		e := &events[i]
		if key, ok := findField(e.text, f.key); ok {
			e.key = textValue(key)
		}
		if text, ok := findField(e.text, f.time); ok {
			if e.time = f.parseTime(text); e.time.IsZero() {
				return rest.Errorf(http.StatusUnprocessableEntity, "event %d: the field %s must be a time since 1970, in RFC 3339 or as a number, not %.40q",
					i+1, f.time, text)
			}
		}
	}
	return nil
}

// parseTime returns the zero time if text is not one since 1970.
func (f fields) parseTime(text string) time.Time {
	if n, err := strconv.ParseFloat(text, 64); err == nil && n >= 0 && n*f.unit < 1<<53 {
		return time.UnixMilli(int64(math.Round(n * f.unit)))
	}
	if at, err := time.Parse(time.RFC3339, text); err == nil && at.Unix() >= 0 {
		return at
	}
	return time.Time{}
}

// findField returns the field at a dotted path of a valid object: the content of a string, or the JSON text of another value.
// ok is false if the path is empty, or the field is missing or null.
func findField(object []byte, path string) (text string, ok bool) {
	if path == "" {
		return "", false
	}
	d := newDecoder(object)
	for name := range strings.SplitSeq(path, ".") {
		if !seekField(d, name) {
			return "", false
		}
	}
	if d.PeekKind() == '"' {
		token, err := d.ReadToken()
		return token.String(), err == nil
	}
	value, err := d.ReadValue()
	return string(value), err == nil && value.Kind() != 'n'
}

// seekField reports whether the next value is an object with a field, and leaves d before the value of that field.
func seekField(d *jsontext.Decoder, name string) bool {
	if token, err := d.ReadToken(); err != nil || token.Kind() != '{' {
		return false
	}
	for {
		token, err := d.ReadToken()
		if err != nil || token.Kind() != '"' {
			return false
		}
		if token.String() == name {
			return true
		}
		if d.SkipValue() != nil {
			return false
		}
	}
}
