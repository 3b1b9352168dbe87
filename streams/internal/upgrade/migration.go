package upgrade

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/streamsmeta/topology"
	"github.com/weirstream/weir/streams/internal/graph"
)

// checkMigration adds the step of a migration, and a finding for each topic that holds rows of the store in their old form.
func (d *deploy) checkMigration(old, e *topology.Entry) {
	store := d.feeds.Stores[e.Name]
	if first := store.Migrations[0].Version; first > old.Version+1 {
		d.found = append(d.found, topology.Finding{Old: *old, Delete: true, Change: topology.Change{
			ID:          topology.ChangeID(fmt.Sprint("skipped ", old.Version, first), old, e),
			Description: fmt.Sprintf("%s: store %s has records of version %d, and its first migration is to version %d", topology.Location(e), e.Name, old.Version, first),
			Fix:         fmt.Sprintf("put back streams.Migrate to version %d", old.Version+1),
			Effect:      "that DELETES the records, and all instances must be stopped first",
		}})
		return
	}
	d.steps = append(d.steps, fmt.Sprintf("store %s (%s) is migrated from version %d to %d", e.Name, topology.Location(e), old.Version, e.Version))
	d.checkShared(store)
	for _, copied := range d.copies(store) {
		evidence, fix := topology.Rows, drainFirst
		if copied.Repartition {
			evidence, fix = topology.Records, drainInput
		}
		d.found = append(d.found, topology.Finding{Old: *copied, Evidence: evidence, Change: topology.Change{
			ID:          topology.ChangeID(fmt.Sprint("unmigrated ", e.Version), copied, e),
			Description: fmt.Sprintf("%s: %s has rows of store %s that its migration does not reach", topology.Location(copied), copied.Name, e.Name),
			Fix:         fix,
			Effect:      "they are read with the new serde",
		}})
	}
}

// checkShared adds a finding for each store of a filter that gets the new serde of a migrated store, and has no migration itself.
func (d *deploy) checkShared(store *graph.Store) {
	shared := store.Migrations[len(store.Migrations)-1].Shared
	d.feeds.Walk(store.Origin.Node, d.feeds.Downstream, func(n *graph.Node) bool {
		if n.Name != store.Origin.Node && !n.Suppresses() && (n.Role != graph.Derivation || !strings.HasPrefix(n.Function, "Filter")) {
			return false
		}
		e := d.entry(n.Rows, false)
		if e == nil || !slices.Contains(shared, e.Name) || !d.wasCurrent(e) || d.old.Find(e).Version != e.Version {
			return true
		}
		d.found = append(d.found, topology.Finding{Old: *e, Evidence: topology.Rows, Change: topology.Change{
			ID:          topology.ChangeID(fmt.Sprint("shared ", store.Name, store.Version()), e, e),
			Description: fmt.Sprintf("%s: store %s has the new serde of store %s, and no migration", topology.Location(e), e.Name, store.Name),
			Fix:         "pass it a streams.Migrate too",
			Effect:      "its rows are read with the new serde",
		}})
		return true
	})
}

// The ways to empty buffers, and to read topics to their ends.
const (
	drainFirst = "run the previous version once with Config.StopAtEnd, which emits everything and closes all windows"
	drainInput = "pause the input and run the previous version until App.Drained reports true, or " + drainFirst
)

// copies returns the buffers and topics that hold rows of a table's store, in the format of its serde.
func (d *deploy) copies(store *graph.Store) (list []*topology.Entry) {
	removed := map[string][]*topology.Entry{} // buffers, by the table that takes their rows
	for _, buffer := range d.removedBuffers(d.old) {
		if h, ok := d.successor(&buffer, func(*topology.Entry) bool { return false }); ok && buffer.Kind == topology.Suppression {
			removed[h.Node] = append(removed[h.Node], &buffer)
		}
	}
	for _, table := range d.feeds.Nodes {
		if table.Rows != store.Name {
			continue
		}
		d.feeds.Walk(table.Name, func(n *graph.Node) []string { return n.Children }, func(n *graph.Node) bool {
			var e *topology.Entry
			switch {
			case n.Suppresses():
				e = d.entry(n.Stores[0], false)
			case n.Kind == graph.Sink:
				e = d.entry(n.Topics[0], true)
			default:
				publishes := n.Role == graph.NoRole && strings.HasSuffix(n.Function, "JoinForeign")
				same := n == table || n.Role == graph.Derivation && strings.HasPrefix(n.Function, "Filter")
				if same {
					list = append(list, removed[n.Name]...)
				}
				return same || publishes
			}
			if e != nil && !d.empty[e] {
				list = append(list, e)
			}
			return true
		})
	}
	return append(list, d.carriers(store.Migrations[len(store.Migrations)-1].Row)...)
}

// carriers returns the existing repartition topics whose values have a type, or fields of it.
func (d *deploy) carriers(row reflect.Type) (list []*topology.Entry) {
	for _, r := range d.repartitions {
		if e := d.entry(r.Name, true); e != nil && !d.empty[e] && r.Value != nil && contains(r.Value, row, map[reflect.Type]bool{}) {
			list = append(list, e)
		}
	}
	return list
}

// contains reports whether t is row, or row is a struct and t has one.
func contains(t, row reflect.Type, seen map[reflect.Type]bool) bool {
	if row.Kind() == reflect.Pointer {
		row = row.Elem()
	}
	if t == row || seen[t] {
		return t == row
	}
	switch seen[t] = true; {
	case t.Kind() == reflect.Pointer:
		return contains(t.Elem(), row, seen)
	case row.Kind() != reflect.Struct:
	case t.Kind() == reflect.Struct:
		return slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool { return contains(f.Type, row, seen) })
	case t.Kind() == reflect.Slice, t.Kind() == reflect.Array, t.Kind() == reflect.Map:
		return contains(t.Elem(), row, seen)
	}
	return false
}
