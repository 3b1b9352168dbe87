package rowcodec

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/schema/exact"
	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/schema/data"
)

// storeExact replaces the decoded values for which a record's headers have exact ones. Few records have such headers.
func (t *Target) storeExact(at Pointer, record []byte, header Header) {
	text := exact.Unseal(header(exact.Row), record)
	before := ""
	if t.isChange {
		before = exact.Unseal(header(exact.Before), record)
	}
	if text == "" && before == "" {
		return
	}
	row := reflect.NewAt(t.typ, at).Elem()
	if t.isChange {
		old := row.FieldByName("Before")
		t.refine(old, exact.Parse(before))
		if row = row.FieldByName("After"); row.IsNil() {
			row = old
		}
	}
	t.refine(row, exact.Parse(text))
}

// refine stores exact values in a row. A field that cannot hold one keeps its value, as does a time.Duration for an interval with months.
func (t *Target) refine(row reflect.Value, values map[string]string) {
	for row.Kind() == reflect.Pointer || row.Kind() == reflect.Interface {
		row = row.Elem()
	}
	if !row.IsValid() {
		return
	}
	if entries, ok := reflect.TypeAssert[map[string]any](row); ok {
		refineEntries(entries, values)
	}
	if !isRecord(row.Type()) {
		return
	}
	columns := slices.Sorted(maps.Keys(values))
	fields, _ := fieldsOf(row.Type()) // decoding has checked them
	for _, f := range fields {
		if i, _ := MatchColumn(columns, f.column, f.alike); i >= 0 {
			if value, ok := t.exactValue(&f, values[columns[i]]); ok {
				f.set(row.Addr().UnsafePointer(), value)
			}
		}
	}
}

func (t *Target) exactValue(f *field, text string) (reflect.Value, bool) {
	value := reflect.New(f.typ)
	if f.typ == reflect.TypeFor[time.Time]() && strings.HasPrefix(text, "0000-00-00") {
		return value.Elem(), true
	}
	if form, _ := exact.CutStored(text); form != "" || isAny(f.typ) || isBytes(f.typ) { // text would change their type or meaning
		return value, false
	}
	p, err := compiler{toast: t.toast}.plan(&data.Schema{Kind: data.String}, f.typ, f.tag)
	return value.Elem(), err == nil && p.store(value.UnsafePointer(), text, nil) == nil
}

func refineEntries(row map[string]any, values map[string]string) {
	for name, text := range values {
		if _, isTime := row[name].(time.Time); isTime {
			if t, ok := retype.ParseTime(text); ok {
				row[name] = t
			}
		}
	}
}
