package cdc

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
)

// CompareTopic reports each difference once for a topic, not once for each record.
func CompareTopic(t *testing.T, known *rig.Differences, topic string, theirs, ours []*kgo.Record) {
	t.Helper()
	if a, b := summarizeAll(theirs), summarizeAll(ours); len(a) != len(b) {
		known.Check(t, fmt.Sprintf("%s: records\ndebezium\n%s\nweir\n%s", topic, strings.Join(a, "\n"), strings.Join(b, "\n")))
		return
	}
	reported := map[string]bool{}
	report := func(side string, some, others []string) {
		for _, line := range some {
			if text := fmt.Sprintf("%s: %s %s", topic, side, line); !slices.Contains(others, line) && !reported[text] {
				reported[text] = true
				known.Check(t, text)
			}
		}
	}
	for i := range theirs {
		a, b := lines(theirs[i]), lines(ours[i])
		report("debezium", a, b)
		report("weir", b, a)
	}
}

// CompareBytes compares the records of a topic byte for byte, and in order. Records are paired by their keys, so that one which
// only one side has is a single difference.
func (j Judge) CompareBytes(t *testing.T, known *rig.Differences, topic string, theirs, ours []*kgo.Record) {
	t.Helper()
	follows := func(rest []*kgo.Record, r *kgo.Record) bool {
		return slices.ContainsFunc(rest, func(other *kgo.Record) bool { return bytes.Equal(other.Key, r.Key) })
	}
	for len(theirs) > 0 || len(ours) > 0 {
		switch {
		case len(ours) == 0 || len(theirs) > 0 && !follows(ours, theirs[0]) && follows(theirs, ours[0]):
			known.Check(t, fmt.Sprintf("%s: only %s has %s", topic, j.Name, quote(theirs[0].Key)+" "+quote(theirs[0].Value)))
			theirs = theirs[1:]
		case len(theirs) == 0 || !follows(theirs, ours[0]) && follows(ours, theirs[0]):
			known.Check(t, fmt.Sprintf("%s: only weir has %s", topic, quote(ours[0].Key)+" "+quote(ours[0].Value)))
			ours = ours[1:]
		default:
			j.comparePart(t, known, topic+": key", theirs[0].Key, ours[0].Key)
			j.comparePart(t, known, topic+": value", theirs[0].Value, ours[0].Value)
			j.comparePart(t, known, topic+": headers", fmt.Appendf(nil, "%s", theirs[0].Headers), fmt.Appendf(nil, "%s", ours[0].Headers))
			theirs, ours = theirs[1:], ours[1:]
		}
	}
}

// comparePart reports the text from the first byte that differs to the last one, with some context.
func (j Judge) comparePart(t *testing.T, known *rig.Differences, at string, theirs, ours []byte) {
	t.Helper()
	if bytes.Equal(theirs, ours) && (theirs == nil) == (ours == nil) {
		return
	}
	const context = 40
	shorter, head, tail := min(len(theirs), len(ours)), 0, 0
	for head < shorter && theirs[head] == ours[head] {
		head++
	}
	for head+tail < shorter && theirs[len(theirs)-1-tail] == ours[len(ours)-1-tail] {
		tail++
	}
	head, tail = max(0, head-context), max(0, tail-context)
	known.Check(t, fmt.Sprintf("%s: %s %s weir %s", at, j.Name, quote(theirs[head:len(theirs)-tail]), quote(ours[head:len(ours)-tail])))
}

func quote(text []byte) string {
	if text == nil {
		return "null"
	}
	return fmt.Sprintf("%#q", text)
}

// lines formats a record with schemas as one line for each field type and each value. Timestamps and positions are
// replaced by an ellipsis, because they always differ between connectors.
func lines(r *kgo.Record) []string {
	all := partLines("key", r.Key)
	all = append(all, partLines("value", r.Value)...)
	for _, h := range r.Headers {
		all = append(all, fmt.Sprintf("header %s = %s", h.Key, mask("value."+h.Key, string(h.Value))))
	}
	return all
}

func partLines(name string, text []byte) []string {
	if text == nil {
		return []string{name + " is null"}
	}
	var envelope struct {
		Schema  map[string]any
		Payload any
	}
	d := json.NewDecoder(strings.NewReader(string(text)))
	d.UseNumber()
	if err := d.Decode(&envelope); err != nil {
		return []string{name + " = " + string(text)}
	}
	return append(schemaLines(name, envelope.Schema), valueLines(name, envelope.Payload)...)
}

// schemaLines formats a schema and, recursively, the schemas of its fields.
func schemaLines(at string, s map[string]any) []string {
	if s == nil {
		return []string{at + " has no schema"}
	}
	words := []string{at, "is", fmt.Sprint(s["type"])}
	for _, name := range []string{"optional", "name", "version", "parameters", "default", "doc"} {
		if v, set := s[name]; set && v != false {
			out, _ := json.Marshal(v)
			words = append(words, name+"="+string(out))
		}
	}
	var below []string
	for _, part := range []string{"items", "keys", "values"} {
		if inner, ok := s[part].(map[string]any); ok {
			below = append(below, schemaLines(at+"."+part, inner)...)
		}
	}
	if fields, ok := s["fields"].([]any); ok {
		names := make([]string, len(fields))
		for i := range fields {
			f, _ := fields[i].(map[string]any)
			names[i] = fmt.Sprint(f["field"])
			below = append(below, schemaLines(at+"."+names[i], f)...)
		}
		words = append(words, "of", strings.Join(names, ","))
	}
	return append([]string{strings.Join(words, " ")}, below...)
}

func valueLines(at string, v any) []string {
	var all []string
	switch v := v.(type) {
	case map[string]any:
		for name, field := range v {
			all = append(all, valueLines(at+"."+name, field)...)
		}
		if len(v) == 0 {
			all = append(all, at+" = {}")
		}
		slices.Sort(all)
	default:
		text, _ := json.Marshal(v)
		all = append(all, at+" = "+mask(at, string(text)))
	}
	return all
}

// maskedFields matches the fields that always differ between connectors.
var maskedFields = regexp.MustCompile(`^value\.(source\.|__source_|__|transaction\.)?(ts_ms|ts_us|ts_ns|lsn|txId|sequence|id|xmin|version)$`)

// transaction matches a transaction ID with its WAL position.
var transaction = regexp.MustCompile(`^"\d+:\d+"$`)

func mask(at, text string) string {
	if transaction.MatchString(text) {
		return "…"
	}
	if !maskedFields.MatchString(at) || text == "null" || at == "value.id" || at == "value.version" {
		return text
	}
	return "…"
}

// summarizeAll returns the key and operation of each record.
func summarizeAll(all []*kgo.Record) []string {
	text := make([]string, len(all))
	for i, r := range all {
		var key, value struct{ Payload any }
		_ = json.Unmarshal(r.Key, &key) // a null key has no payload
		_ = json.Unmarshal(r.Value, &value)
		op := "tombstone"
		if r.Value != nil {
			op = "value"
			if change, ok := value.Payload.(map[string]any); ok && change["op"] != nil {
				op = fmt.Sprint(change["op"])
			}
		}
		text[i] = fmt.Sprint(key.Payload, " ", op)
	}
	return text
}
