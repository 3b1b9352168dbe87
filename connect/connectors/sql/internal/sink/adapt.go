package sink

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/plugin"
)

// adapt applies the changes that depend on the table's columns: it omits unchanged values and converts logical types.
// If it returns another row, the caller writes that row next.
func (bd *binder) adapt(t *dbtable.Table, r *record) (next *record, err error) {
	var unchanged []int
	for i, data := range r.values {
		if data == nil {
			continue
		}
		if bd.placeholder.Matches(r.schemas[i], data) && !slices.Contains(r.key, r.names[i]) {
			unchanged = append(unchanged, i)
		} else if r.values[i], err = bd.convert(t, r.names[i], r.schemas[i], data); err != nil {
			return nil, recordError{fmt.Errorf("table %s, field %s: %w", t.Table, r.names[i], err)}
		}
	}
	if bd.preferExact(t, r); len(unchanged) > 0 {
		next = bd.omit(t, r, unchanged)
	}
	return next, nil
}

// isLogical reports whether a field's data may need to be converted for its column. Debezium's class also converts without a schema.
func (m *mapping) isLogical(s *plugin.Schema) bool {
	return m.events != nil && !changeevent.IsPlain(s) || changeevent.IsDebeziumType(s)
}

// convert returns the logical value of a field, if its column can store it.
func (bd *binder) convert(t *dbtable.Table, name string, schema *plugin.Schema, data any) (any, error) {
	if schema != bd.epochTime && !bd.isLogical(schema) {
		return data, nil
	}
	kind := bd.catalog.Column(t, name).Kind
	if bd.events == nil && schema.Kind == plugin.Object && (strings.Contains(kind, "json") || strings.HasSuffix(kind, "text")) {
		return data, nil // such a column holds the struct as it is
	}
	if schema == nil && changeevent.IsBinary(kind) {
		return bd.decodeBytes(t, name, data)
	}
	if schema == bd.epochTime && changeevent.IsTemporal(kind) {
		return bd.sinceEpoch(data), nil
	}
	if schema == bd.epochTime || changeevent.IsTimeAsNumber(schema, kind) {
		bd.report.WarnOnce(t.Table, name, "the field is a date or time but the column is not, so it gets the number; a new column would store a time")
		return data, nil
	}
	return bd.types.Convert(schema, data, kind)
}

// sinceEpoch converts a field in timestamp.fields.list. Non-integer values are left for the column to parse or reject.
func (m *mapping) sinceEpoch(data any) any {
	n, ok := changeevent.Integer(data)
	if text, isText := data.(string); isText {
		var err error
		n, err = strconv.ParseInt(text, 10, 64)
		ok = err == nil
	}
	if !ok {
		return data
	}
	perSecond := int64(time.Second / m.timestampUnit)
	return time.Unix(n/perSecond, n%perSecond*int64(m.timestampUnit)).UTC()
}

// decodeBytes decodes a field without a schema for a binary column. The column has a condition for as long as all of its values could be
// hexadecimal.
func (bd *binder) decodeBytes(t *dbtable.Table, name string, data any) (any, error) {
	decoded, err := changeevent.Bytes(data)
	switch text, _ := data.(string); {
	case err != nil || t.IsBase64[name] || !changeevent.IsBase64(text):
	case changeevent.IsHex(text):
		bd.report.Raise(codes.EncodingUnclear, t.Table, name, "gets text without a schema that is read as base64, but could also be hexadecimal")
	default:
		t.IsBase64[name] = true
		bd.report.Resolve(codes.EncodingUnclear, t.Table, name)
	}
	return decoded, err
}
