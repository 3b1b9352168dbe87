package sink

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/sql/internal/coerce"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/internal/schema/slab"
)

// binder turns the rows of a batch into statements and their parameters.
type binder struct {
	*setup
	ledger  *ledger
	definer *definer
	tracker *tracker

	params      slab.Values
	firstValues slab.Buffer[any] // the parameters of the first change of a batch
}

// addRow converts and appends the values of a record. If a value does not fit, the change is left unmodified.
func (bd *binder) addRow(ctx context.Context, c *dbtable.Change, r *record) error {
	values := c.Values
	bd.params.BeginRow(0) // no parameter that it makes is long
	for i := range c.Params {
		p := &c.Params[i]
		if v := p.Column.ConvertUsual(&bd.params, r.schemas[p.Field], r.values[p.Field]); v != nil && p.Caveat == nil {
			values = append(values, bd.asStored(r, p, v))
			continue
		}
		v, rounded, err := p.Column.Convert(r.schemas[p.Field], r.valueFor(p))
		if err != nil {
			return bd.definer.rejectValue(ctx, c.Table, r, p, err)
		}
		if err := bd.checkValue(ctx, c.Table, r, p, v, rounded); err != nil {
			return err
		}
		if limit := c.Table.MaxValue; limit > 0 && dbtable.SizeOf(v) > limit {
			return recordError{fmt.Errorf("table %s: the value for column %s has %d bytes; raise max_allowed_packet of the server, "+
				"which is %d, and restart the task", c.Table.Table, p.Column.Name, dbtable.SizeOf(v), limit)}
		}
		values = append(values, bd.asStored(r, p, v))
	}
	c.Values = values
	c.Rows++
	return nil
}

// valueFor returns the data for a parameter. A NOT NULL column that is not a copy of the source's takes the field's default for a null.
func (r *record) valueFor(p *dbtable.Param) any {
	data, schema := r.values[p.Field], r.schemas[p.Field]
	if data == nil && p.Column.NotNull && schema != nil && !r.captured && !r.wasRequired(p.Field) {
		return schema.Default
	}
	return data
}

// checkValue handles a value that its column accepts, but may not give back as it was. v is its parameter.
func (bd *binder) checkValue(ctx context.Context, t *dbtable.Table, r *record, p *dbtable.Param, v any, rounded bool) error {
	data, schema := r.values[p.Field], r.schemas[p.Field]
	if p.Caveat != nil {
		bd.checkCaveat(t, p, data)
	}
	switch {
	case data == nil:
		if p.Column.NotNull {
			p.HadNull, p.FollowsNull = schema != nil && schema.Optional, r.captured || r.wasRequired(p.Field)
		}
	case rounded:
		return bd.definer.roundValue(ctx, t, r, p)
	case p.Column.DropsPrefix(data):
		return bd.definer.keepPrefix(ctx, t, r, p)
	case schema == nil:
	case schema != p.Respells && p.Column.Respells(data, v):
		return bd.definer.respellValue(ctx, t, r, p)
	case schema != p.Shortens && p.Column.Shortens(data):
		return bd.definer.shortenValue(ctx, t, r, p)
	}
	return nil
}

// untypedNull reports whether a field is null and has no schema, so that its type is unknown.
func (r *record) untypedNull(i int) bool { return r.values[i] == nil && r.schemas[i] == nil }

// cachedStatement returns the cached statement for a record, or nil.
func cachedStatement(t *dbtable.Table, r *record) *dbtable.Statement {
	for _, st := range slices.Backward(t.Statements) {
		if st.Kind == r.kind && slices.Equal(st.Names, r.names) && slices.Equal(st.Key, r.key) &&
			st.Clears == r.clears && st.SetsKey == r.setsKey && slices.Equal(st.Lacked, r.lacked) &&
			!slices.ContainsFunc(st.Absent, func(i int) bool { return !r.untypedNull(i) }) {
			return st
		}
	}
	return nil
}

// maxStatements bounds the cache of a table: JSON without a schema can have any set of fields.
const maxStatements = 32

// statementFor returns the statement for a record that has passed [definer.ensureTable].
func (bd *binder) statementFor(t *dbtable.Table, r *record) (*dbtable.Statement, error) {
	if st := cachedStatement(t, r); st != nil {
		return st, nil
	}
	st := &dbtable.Statement{Table: t, Kind: r.kind, Names: slices.Clone(r.names), Key: slices.Clone(r.key), SetsKey: r.setsKey}
	st.Whole, st.Lacked, st.Clears = !r.partial && !slices.Contains(r.schemas, nil), slices.Clone(r.lacked), r.clears
	st.Captured = r.captured || bd.events != nil
	var all, key []dbtable.Field
	for i, name := range r.names {
		c := bd.catalog.Column(t, name)
		if c == nil {
			st.Absent = append(st.Absent, i)
			continue
		}
		if err := bd.checkCollision(t, r, all, dbtable.Field{Index: i, Column: c}); err != nil {
			return nil, err
		}
		if all = append(all, dbtable.Field{Index: i, Column: c}); slices.Contains(r.key, name) {
			key = append(key, dbtable.Field{Index: i, Column: c})
		}
	}
	if r.kind != dbtable.Insert && r.kind != dbtable.Truncate && (len(key) == 0 || len(key) < len(r.key)) {
		return nil, recordError{fmt.Errorf("the record lacks a part of its key (%s); see pk.mode and pk.fields", strings.Join(r.key, ", "))}
	}
	bd.composer.Compose(st, all, key, bd.tracker.clearedFields(t, r, all))
	for i, p := range st.Params {
		st.Params[i].IsEnum = r.schemas[p.Field] != nil && r.schemas[p.Field].Name == coerce.EnumName
		st.Params[i].Caveat = bd.caveatFor(r, p.Field, p.Column, slices.Contains(r.key, r.names[p.Field]))
	}
	t.Statements = append(t.Statements[max(0, len(t.Statements)+1-maxStatements):], st)
	return st, nil
}

// checkCollision checks that no other field maps to f's column. That can happen because names are matched
// case-insensitively and PostgreSQL truncates them.
func (bd *binder) checkCollision(t *dbtable.Table, r *record, earlier []dbtable.Field, f dbtable.Field) error {
	name := r.names[f.Index]
	other := name
	if i := slices.IndexFunc(earlier, func(e dbtable.Field) bool { return e.Column == f.Column }); i >= 0 {
		other = r.names[earlier[i].Index]
	} else if first, ok := t.LongNames[f.Name]; ok && bd.catalog.StoredName(name) != name {
		other = first
	}
	if other != name {
		return recordError{fmt.Errorf("the fields %s and %s both map to column %s of table %s; rename one with the transform ReplaceField",
			other, name, f.Name, t.Table)}
	}
	if bd.catalog.StoredName(name) != name {
		t.LongNames[f.Name] = name
		bd.report.WarnOnce(t.Table, f.Name, "the field name is too long and is truncated to 63 bytes")
	}
	return nil
}

func (bd *binder) appendRow(ctx context.Context, b *batch, t *dbtable.Table, r *record, remaining int) error {
	st, err := bd.statementFor(t, r)
	if err != nil || st.Text == "" {
		return err
	}
	if n := len(b.changes); n > 0 && b.changes[n-1].Statement == st {
		err = bd.addRow(ctx, b.changes[n-1], r)
	} else {
		c := &dbtable.Change{Statement: st}
		if n == 0 { // most batches are one change
			c.Values = bd.firstValues.Take(remaining * len(st.Params))[:0]
		}
		if err = bd.addRow(ctx, c, r); err == nil {
			b.changes = append(b.changes, c)
		}
	}
	if err == nil && r.placed.store && r.kind != dbtable.Truncate {
		bd.ledger.addPosition(b, b.changes[len(b.changes)-1], r)
	}
	return err
}

// releaseValues lets the next batch reuse the memory for parameters.
func (bd *binder) releaseValues() { clear(bd.firstValues.Reset()) }
