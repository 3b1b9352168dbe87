package avro

import (
	"slices"
	"sync"

	lib "github.com/twmb/avro"

	"github.com/weirstream/weir/internal/schema/schemaclient"
	format "github.com/weirstream/weir/internal/schema/schemaformat/avro"
)

// mapOrder sorts the maps in the payloads of one schema. The library writes them in Go's random order, but equal keys of
// records must have equal bytes.
type mapOrder struct {
	root    *format.Node
	sorters sync.Pool // of *format.MapSorter
}

// sortMaps makes c, which writes the schema s, sort its maps.
func (c *coding) sortMaps(s *schemaclient.Schema) error {
	if len(s.Refs) == 0 && !hasMap(c.walker.root) {
		return nil
	}
	parsed, err := format.Parse(s.Text, s.Refs, true)
	if err == nil {
		c.maps = &mapOrder{root: parsed.Root(), sorters: sync.Pool{New: func() any { return new(format.MapSorter) }}}
	}
	return err
}

func hasMap(n *lib.SchemaNode) bool {
	return n != nil && (n.Type == "map" || hasMap(n.Items) ||
		slices.ContainsFunc(n.Branches, func(b lib.SchemaNode) bool { return hasMap(&b) }) ||
		slices.ContainsFunc(n.Fields, func(f lib.SchemaField) bool { return hasMap(&f.Type) }))
}

func (o *mapOrder) sort(payload []byte) {
	s, _ := o.sorters.Get().(*format.MapSorter)
	s.Sort(payload, o.root)
	o.sorters.Put(s)
}
