package upgrade

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/streamsmeta/topology"
	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/graph"
)

// outdated returns why the trace of a feed differs from what its table would give, or "".
func (d *deploy) outdated(f *fill.Feed) string {
	own := d.entries(f)
	if len(own) == 0 {
		return ""
	}
	old := d.old.Find(own[0])
	if old == nil || d.empty[own[0]] {
		return ""
	}
	switch why := d.changedSelection(old, own[0]); {
	case why != "":
		return why
	case d.missed(f):
		return "it was missing from a version that has run since, or its fill has lost its progress"
	case f.Remote():
		return d.replacedTable(f, old)
	}
	return ""
}

// changedSelection returns how the operators that compute the rows of an entry have changed, or "".
func (d *deploy) changedSelection(old, e *topology.Entry) string {
	switch tracked := d.old.Tracked && !old.Removed || old.Tracked; {
	case tracked && !slices.Equal(old.Selection, e.Selection):
		return fmt.Sprintf("the operators that compute its rows change from %q to %q", old.Selection, e.Selection)
	case !tracked && len(old.Path) != len(e.Path) && !slices.Equal(tableSteps(old), tableSteps(e)):
		return "filters, maps or joins were added or removed before it"
	}
	return ""
}

func (d *deploy) readsOtherTopics(e *topology.Entry) bool {
	return d.wasCurrent(e) && !slices.Equal(d.old.Find(e).Sources, e.Sources)
}

// followsOtherTable reports, for a node whose source topics have changed, whether a stored table before it is another one than
// before. Otherwise it is the same table, which reads another topic.
func (d *deploy) followsOtherTable(node *graph.Node) bool {
	other, same := false, false
	d.feeds.Walk(node.Name, d.feeds.Upstream, func(n *graph.Node) bool {
		if e := d.entry(n.Rows, false); e != nil && n != node {
			kept := d.readsOtherTopics(e) && !d.moved[e]
			other, same = other || !kept, same || kept
			return false
		}
		return true
	})
	return other && !same
}

// checkMoves adds a finding for each store of a filter, map or suppression that has moved to another table. With a generated name
// it has one already, and [deploy.changedSelection] knows the tables of a join.
func (d *deploy) checkMoves() {
	d.moved = map[*topology.Entry]bool{}
	for i := range d.snapshot.Entries { // in the order of declaration, so a store comes after those before it
		e := &d.snapshot.Entries[i]
		if e.Repartition || e.Generated || !d.readsOtherTopics(e) {
			continue
		}
		n := d.feeds.Nodes[d.feeds.Stores[e.Name].Origin.Node]
		if n == nil || !n.Suppresses() && (n.Role != graph.Derivation || len(n.Parents) > 1) || !d.followsOtherTable(n) {
			continue
		}
		if old := d.old.Find(e); d.changedSelection(old, e) == "" {
			d.moved[e] = true
			d.found = append(d.found, topology.Finding{Old: *old, Evidence: topology.Rows, Delete: true, Change: topology.Change{
				ID:          topology.ChangeID("moved", old, e),
				Description: fmt.Sprintf("%s: store %s has rows of the table of %q, and now follows another one", topology.Location(e), e.Name, old.Sources),
				Fix:         "give it a new name",
				Effect:      "that DELETES the rows, and all instances must be stopped first",
			}})
		}
	}
}

// isSuppression reports whether an entry is the buffer of a suppression. The results of a foreign-key join have that kind too if a
// suppression has made them a store.
func isSuppression(e *topology.Entry) bool {
	return e.Kind == topology.Suppression && !strings.HasPrefix(e.Name, topology.ForeignResultStore)
}

// checkSuppressions adds a finding for each buffer whose rows were computed by other operators than those that precede it now.
func (d *deploy) checkSuppressions() {
	for i := range d.snapshot.Entries {
		e := &d.snapshot.Entries[i]
		old := d.old.Find(e)
		if !isSuppression(e) || old == nil || old.Shape() != e.Shape() {
			continue
		}
		if why := d.changedSelection(old, e); why != "" {
			d.found = append(d.found, topology.Finding{Old: *old, Evidence: topology.Rows, Delete: true, Change: topology.Change{
				ID:          topology.ChangeID(fmt.Sprint("outdated ", e.Selection), e, e),
				Description: fmt.Sprintf("%s: store %s has suppressed updates, and %s", topology.Location(e), e.Name, why),
				Fix:         drainFirst,
				Effect:      "that DELETES the updates, and all instances must be stopped first; output topics miss the deletions among them",
			}})
		}
	}
}

// tableSteps returns the unnamed operators of tables that precede an entry. An earlier release has saved nothing better.
func tableSteps(e *topology.Entry) []string {
	return slices.Sorted(slices.Values(slices.DeleteFunc(slices.Clone(e.Path), func(step string) bool {
		return !slices.Contains([]string{"KTABLE-FILTER", "KTABLE-MAPVALUES", "KTABLE-TRANSFORMVALUES", "KTABLE-MERGE", "KTABLE-FK-JOIN-OUTPUT"}, step)
	})))
}

// replacedTable returns why the table of a feed is not the one that it had the rows of, or "".
func (d *deploy) replacedTable(f *fill.Feed, old *topology.Entry) string {
	moved := !slices.Equal(old.Sources, d.entries(f)[0].Sources)
	for _, r := range f.Roots {
		e := d.entry(r.Store, false)
		switch {
		case e == nil:
		case d.empty[e] && r.Node.Role == graph.NoRole:
			return "store " + r.Store + " starts empty"
		case d.moved[e]:
			return "store " + r.Store + " reads another table"
		case d.readsOtherTopics(e): // the table keeps its rows
			moved = false
		}
	}
	if moved && f.Kind == fill.Groups {
		return "it reads another table"
	}
	return ""
}
