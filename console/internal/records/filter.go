package records

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/schema/schemajson"
)

// filter selects records by their key and by plain text. It is safe for concurrent use.
type filter struct {
	decoder *decoder
	keys    [][]byte // the key as it was given, and in the topic's key schema; nil for any key
	keyJSON []byte   // the key without white space, if it is JSON
	search  []byte   // in lower case
	in      string
}

func (t *topic) newFilter(ctx context.Context, q *query) *filter {
	f := &filter{decoder: t.decoder, search: bytes.ToLower([]byte(q.search)), in: q.in}
	if q.key == nil {
		return f
	}
	f.keys = [][]byte{q.key}
	var compact bytes.Buffer
	if json.Compact(&compact, q.key) == nil {
		f.keyJSON = compact.Bytes()
	} else if utf8.Valid(q.key) {
		f.keyJSON, _ = json.Marshal(string(q.key)) // a string never fails
	}
	if encoded := t.decoder.encode(ctx, t.name()+"-key", f.keyJSON); encoded != nil {
		f.keys = append(f.keys, encoded)
	}
	return f
}

func (f *filter) match(ctx context.Context, r *kgo.Record) bool {
	if f.keys != nil && !f.hasKey(ctx, r) {
		return false
	}
	return len(f.search) == 0 ||
		f.covers("key") && ContainsFold(f.decoder.text(ctx, schemajson.Key(r)), f.search) ||
		f.covers("value") && ContainsFold(f.decoder.text(ctx, schemajson.Value(r)), f.search) ||
		f.covers("headers") && slices.ContainsFunc(r.Headers, f.inHeader)
}

func (f *filter) covers(part string) bool { return f.in == "" || f.in == part }

// hasKey also compares the decoded key, because the record may have an older version of the schema.
func (f *filter) hasKey(ctx context.Context, r *kgo.Record) bool {
	if r.Key == nil {
		return false
	}
	if slices.ContainsFunc(f.keys, func(key []byte) bool { return bytes.Equal(key, r.Key) }) {
		return true
	}
	part := schemajson.Key(r)
	return f.keyJSON != nil && part.HasSchema() && bytes.Equal(f.decoder.text(ctx, part), f.keyJSON)
}

// inHeader searches a header as name=value.
func (f *filter) inHeader(h kgo.RecordHeader) bool {
	var buffer [256]byte
	return ContainsFold(append(append(append(buffer[:0], h.Key...), '='), h.Value...), f.search)
}

// ContainsFold reports whether text contains lower, ignoring case. Its time is linear in the text. ASCII needs no allocation.
func ContainsFold(text, lower []byte) bool {
	if slices.ContainsFunc(lower, func(b byte) bool { return b >= utf8.RuneSelf }) {
		return bytes.Contains(bytes.ToLower(text), lower)
	}
	var buffer [2 * MaxSearch]byte
	for {
		window := buffer[:copy(buffer[:], text)]
		for i, b := range window {
			if 'A' <= b && b <= 'Z' {
				window[i] += 'a' - 'A'
			}
		}
		if found := bytes.Contains(window, lower); found || len(window) == len(text) {
			return found
		}
		text = text[len(window)-len(lower)+1:]
	}
}
