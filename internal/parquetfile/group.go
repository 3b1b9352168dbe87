package parquetfile

import "github.com/parquet-go/parquet-go"

// Group is a [parquet.Group] that keeps the order of its fields, and does not sort them by name.
type Group struct {
	parquet.Group
	fields []parquet.Field
}

// NewGroup returns a group without fields.
func NewGroup() *Group { return &Group{Group: parquet.Group{}} }

// Add appends a field, whose name must be new.
func (g *Group) Add(name string, node parquet.Node) {
	g.Group[name], g.fields = node, append(g.fields, parquet.Group{name: node}.Fields()...)
}

// Fields implements [parquet.Node].
func (g *Group) Fields() []parquet.Field { return g.fields }
