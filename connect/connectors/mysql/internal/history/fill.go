package history

import (
	"regexp"
	"slices"
	"strconv"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

// AddFills gives a table's added columns the values that the existing rows got, where a sink would take others from the defaults.
func (h *History) AddFills(described *table.Table) {
	t := h.Tables[described.String()]
	if t == nil {
		return
	}
	for i := range described.Columns {
		d := &described.Columns[i]
		c := t.column(d.Name)
		if c == nil || c.Fill == nil {
			continue
		}
		switch cell := c.Fill.cell(d); {
		case cell == nil && (d.Default != nil || d.DefaultsToNow):
			d.Fill = &table.Cell{Null: true}
		case cell != nil && (d.Default == nil || *cell != *d.Default || c.fillLooksComputed()):
			d.Fill = cell
		}
	}
}

// zeroes matches the times and the UUID that are written as the zero of their type.
var zeroes = regexp.MustCompile(`^(1970-01-01)?[-0:. ]*$`)

// fillLooksComputed reports whether a sink would take the fill for Debezium's substitute for a computed default.
func (c *Column) fillLooksComputed() bool {
	return (c.Type == table.Date || c.Type == table.DateTime || c.Type == table.Timestamp || c.Type == table.UUID) && zeroes.Match(c.Fill.Text)
}

// implicitValue returns what the rows get for a new NOT NULL column without a default. It is not set if that depends on the server
// or the session.
func (c *Column) implicitValue() Value {
	text, ok := map[table.Type]string{
		table.Decimal: "0", table.Float: "0", table.Double: "0", table.Bit: "0", table.Year: "0",
		table.Text: "", table.Binary: "", table.Blob: "", table.Set: "",
		table.Time: "00:00:00", table.Date: "0000-00-00", table.DateTime: "0000-00-00 00:00:00",
	}[c.Type]
	switch {
	case c.Type.IsInteger():
		text, ok = "0", true
	case c.Type == table.Enum && len(c.Labels) > 0:
		text, ok = c.Labels[0], true
	}
	return Value{Text: []byte(text), Set: ok}
}

// fillAs returns a column's fill after a change of its type.
func (c *Column) fillAs(changed table.Type) *Value {
	if c.Fill == nil || !c.Fill.Set || c.Type != table.Float || changed != table.Double {
		return c.Fill
	}
	rounded, _ := strconv.ParseFloat(string(c.Fill.Text), 32) // the server has accepted it
	return &Value{Text: strconv.AppendFloat(nil, rounded, 'e', -1, 64), Set: true}
}

// clearFills is for a table that has no old rows.
func (t *Table) clearFills() {
	for i := range t.Columns {
		t.Columns[i].Fill = nil
	}
}

func (c *Column) lacksFill() bool { return c.Fill != nil && c.Fill.Unknown }

// HasUnknownFill reports whether a column was added with a default that the server may have converted.
func (h *History) HasUnknownFill(name ddl.Name) bool {
	t := h.Tables[name.String()]
	return t != nil && slices.ContainsFunc(t.Columns, func(c Column) bool { return c.lacksFill() })
}

// AbandonFills gives up on such defaults if [History.Learn] has not found them either. Only a repair brings their values.
func (h *History) AbandonFills(name ddl.Name) {
	t := h.edit(name)
	for i := range t.Columns {
		if c := &t.Columns[i]; c.lacksFill() {
			c.Fill = &Value{}
		}
	}
}
