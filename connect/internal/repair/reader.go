package repair

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/redelivery/unavailable"
	"github.com/weirstream/weir/internal/schema/exact"
	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// reader finds the key and the row in a Kafka record. A new row is encoded and read in the same way as an old one, so whatever the
// transforms and the converter do to both cancels out.
type reader struct {
	pipeline Pipeline
	table    *sourcestate.Table
	route    *route
	scope    *plugin.Schema // the fields of the scope; nil or empty for none
}

// row is what a record says of its key's row. A digest of 0 is unknown.
type row struct {
	deleted       bool
	digest, scope uint64
	fields        plugin.Value // zero unless they are columns with a schema
}

// outage returns a converter's error if it says nothing about the record, and otherwise nil.
func outage(err error) error {
	if errors.Is(err, unavailable.Err) || errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// key returns a record's key with the schema that the table's keys have now. Parts that do not fit are zero, also with an error.
func (r *reader) key(ctx context.Context, record *kgo.Record) (plugin.Value, error) {
	decoded, err := r.pipeline.DecodeKey(ctx, record)
	data, _ := recast(decoded, r.table.Key)
	return plugin.Value{Schema: r.table.Key, Data: data}, err
}

// row reads a record's value and headers.
func (r *reader) row(ctx context.Context, record *kgo.Record) (row, error) {
	if record.Value == nil {
		return row{deleted: true}, nil
	}
	v, err := r.pipeline.DecodeValue(ctx, record)
	if err != nil {
		return row{}, outage(err)
	}
	if v = r.content(v); v.Data == nil {
		return row{deleted: true}, nil
	}
	var found row
	if r.table.Content == nil && isObject(v) {
		if _, isStruct := v.Data.(plugin.Struct); isStruct {
			found.fields = v
		}
		eachField(v, func(name string, field plugin.Value) {
			// A column that was added is null in old rows, whose records lack it.
			if field.Data != nil && !slices.Contains(r.route.eventFields, name) {
				found.digest += digestOfField(name, field)
			}
		})
	} else {
		found.digest = digestOf(v.Schema, v.Data)
	}
	found.digest = (found.digest + r.headerDigest(record)) | 1
	if r.scope != nil && len(r.scope.Fields) > 0 && isObject(v) {
		if values, ok := recast(v, r.scope); ok && r.fold(values) {
			found.scope = digestOf(r.scope, values)
		}
	}
	return found, nil
}

// fold gives the strings among the values of the scope's fields their folded spelling, and reports whether it could.
func (r *reader) fold(values any) bool {
	fields, _ := values.(plugin.Struct)
	for i, field := range fields {
		if text, isText := field.(string); isText && r.table.Scope.Fold != nil {
			folded, ok := r.table.Scope.Fold(text)
			if !ok {
				return false
			}
			fields[i] = folded
		}
	}
	return true
}

// content returns the row in a value, or null if the value is a delete. It returns a value of unknown form as it is, which is safe: the
// metadata in it makes it differ from every other.
func (r *reader) content(v plugin.Value) plugin.Value {
	text, isText := v.Data.(string)
	switch {
	case v.Data == nil:
		return v
	case r.table.Content != nil:
		return r.table.Content(v)
	case isText:
		return r.textContent(text)
	case r.route.flattens:
		if deleted, _ := fieldOf(v, "__deleted"); deleted.Data == "true" || deleted.Data == true {
			return plugin.Value{}
		}
		return v
	}
	after, hasAfter := fieldOf(v, "after")
	if op, _ := fieldOf(v, "op"); op.Data == "d" {
		return plugin.Value{}
	} else if op.Data != nil && hasAfter && after.Data != nil {
		return after
	}
	return v
}

// textContent is content for StringConverter, which writes Struct{before=Struct{...},after=Struct{...},source=Struct{...},op=u,...} and
// leaves out nulls. A column may contain any text, so the row is taken from the first place where it can begin to the last where it can end.
func (r *reader) textContent(text string) plugin.Value {
	if r.route.flattens {
		text = strings.TrimSuffix(text, "}")
		for _, name := range slices.Backward(r.route.eventFields) {
			if before, value, found := strings.CutLast(text, ","+name+"="); found && !strings.Contains(value, "=") {
				text = before
			}
		}
		if strings.HasSuffix(text, ",__deleted=true") {
			return plugin.Value{}
		}
		return plugin.Value{Data: text}
	}
	rows, metadata, isEvent := strings.CutLast(text, ",source=Struct{version=")
	if _, op, _ := strings.CutLast(metadata, ",op="); strings.HasPrefix(op, "d,") {
		return plugin.Value{}
	}
	after, found := strings.CutPrefix(rows, "Struct{after=")
	if !found {
		_, after, found = strings.Cut(rows, "},after=")
	}
	if isEvent && found {
		return plugin.Value{Data: after}
	}
	return plugin.Value{Data: text}
}

// headerDigest covers the headers that may hold a part of the row: the exact values, and any field that a transform has moved.
func (r *reader) headerDigest(record *kgo.Record) (digest uint64) {
	for _, h := range record.Headers {
		switch {
		case h.Key == exact.Row:
			if text := exact.Unseal(h.Value, record.Value); text != "" {
				digest += digestOfField(h.Key, plugin.Value{Data: exact.Format(exact.Parse(text))})
			}
		case h.Key == exact.Before, h.Key == "traceparent", h.Key == "tracestate", h.Key == schemaformat.KeyHeader, h.Key == schemaformat.ValueHeader,
			strings.HasPrefix(h.Key, "__debezium."), slices.Contains(r.route.eventHeaders, h.Key):
		default:
			digest += digestOfField(h.Key, plugin.Value{Data: h.Value})
		}
	}
	return digest
}

func (r *reader) isIgnored(ctx context.Context, record *kgo.Record) bool {
	key, keyErr := r.pipeline.DecodeKey(ctx, record)
	value, err := r.pipeline.DecodeValue(ctx, record)
	return keyErr == nil && err == nil && r.table.Ignores(key, value)
}

// keyNote is what a record's headers say of its key. The delete of that key must say the same.
type keyNote struct {
	exact  string // the exact values of the key's fields
	schema []byte
}

func (r *reader) noteOf(record *kgo.Record) (n keyNote) {
	for _, h := range record.Headers {
		switch h.Key {
		case exact.Row:
			values := exact.Parse(exact.Unseal(h.Value, record.Value))
			maps.DeleteFunc(values, func(field, _ string) bool { return r.table.Key.Index(field) < 0 })
			n.exact = exact.Format(values)
		case schemaformat.KeyHeader:
			n.schema = h.Value
		}
	}
	return n
}

// String is the inverse of parseNote.
func (n keyNote) String() string {
	if n.schema == nil {
		return n.exact
	}
	return n.exact + "\n" + string(n.schema) // the text of exact values has no control characters
}

func parseNote(text []byte) keyNote {
	values, schema, _ := bytes.Cut(text, []byte("\n"))
	return keyNote{exact: string(values), schema: bytes.Clone(schema)}
}

// nameSchema makes a record's headers name the schema that the note's key was written with.
func (n keyNote) nameSchema(record *kgo.Record) {
	record.Headers = slices.DeleteFunc(record.Headers, func(h kgo.RecordHeader) bool { return h.Key == schemaformat.KeyHeader })
	if n.schema != nil {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: schemaformat.KeyHeader, Value: n.schema})
	}
}
