package graph

import (
	"errors"
	"testing"
)

// joined returns a builder with a stream "in", a table "rows", and the node "moved", which has the stream after a repartition.
func joined(t *testing.T) *Builder {
	t.Helper()
	b := NewBuilder()
	if err := errors.Join(
		b.AddSource("in", "in"), b.AddSource("rows-source", "rows"), b.AddProcessor("rows", "rows-source"),
		b.AddRepartition(Repartition{Name: "shuffle"}), b.AddSink("sink", "shuffle", "in"), b.AddSource("moved", "shuffle"),
	); err != nil {
		t.Fatal(err)
	}
	b.SetRole("rows", TableInput)
	return b
}

func addJoin(t *testing.T, b *Builder, stream, table string) {
	t.Helper()
	if err := b.AddProcessor(stream+"-join", stream); err != nil {
		t.Fatal(err)
	}
	b.LooksUp(stream+"-join", table)
}

func TestGroupsReachUpstream(t *testing.T) {
	b := joined(t)
	addJoin(t, b, "moved", "rows")
	nodes := b.Build().Index().Nodes
	for name, want := range map[string]Order{
		"in": {Group: 1, Read: true, Records: true, Sortable: true}, "sink": {Group: 1, Records: true},
		"moved": {Group: 2, Read: true, Records: true, Sortable: true}, "rows-source": {Group: 2, Rows: true, Sortable: true, Keyed: true},
	} {
		if got := nodes[name].Order; got != want {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

func TestSourceDoesNotWaitForItself(t *testing.T) {
	b := joined(t)
	addJoin(t, b, "in", "rows")
	if sides := []string{"moved", "rows"}; b.CanOrder(sides) || b.CanOrder(sides, "moved") || !b.CanOrder(sides, "rows") {
		t.Error("a second join of the table does not need exactly a copy of it")
	}
	addJoin(t, b, "moved", "rows")
	if nodes := b.Build().Index().Nodes; !b.HasUnorderedSources() || nodes["in"].Order.Group == nodes["moved"].Order.Group {
		t.Error("without the copy, the stream waits for its own repartition topic")
	}
}
