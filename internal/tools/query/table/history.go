package table

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/schema/data"
)

// A record's schema is that of its time, and later ones say what its row has now: see [rule]. So a table remembers the schemas that its
// scans have met, and each scan applies those that were known when it began.
//
// A scan of all rows that has learned more is repeated by [Table.settle]. For any other the statement runs again, if it needs a new
// column, or if [Table.TakeRevision] says so.

// layout is a schema that rows have had.
type layout struct {
	row  readable.Row // without values
	last moment       // of its records
}

// lineage names the rows whose schemas succeed each other.
type lineage struct {
	name string // of a source table, or else of the schema
	// isCaptured says that each record has all columns that a table had at its time. Those of other writers come in any order.
	isCaptured bool
}

// history has the layouts of each lineage. Scans share it, so it is replaced instead of changed.
type history map[lineage][]layout

// maxLayouts bounds a lineage that is not captured, since a connector may infer a schema for each document.
const maxLayouts = 100

// with returns the history with what a scan has seen, and reports whether a rule may differ for that.
func (h history) with(seen map[lineage][]*sighting) (_ history, hasChanged bool) {
	next := history{}
	maps.Copy(next, h)
	for l, sightings := range seen {
		layouts := slices.Clone(h[l])
		for _, s := range sightings {
			switch i := slices.IndexFunc(layouts, func(known layout) bool { return known.row.Schema.Equal(s.row.Schema) }); {
			case i < 0:
				layouts, hasChanged = append(layouts, s.layout), true
			case s.last.compare(&layouts[i].last) > 0:
				layouts[i].last, hasChanged = s.last, hasChanged || l.isCaptured
			}
		}
		slices.SortStableFunc(layouts, func(a, b layout) int { return a.last.compare(&b.last) })
		next[l] = layouts
	}
	return next, hasChanged
}

// absorb adds what a decoder has learned, and reports whether the history has changed.
func (t *Table) absorb(d *decoder) (hasChanged bool) {
	t.shape.merge(&d.shape)
	for _, sightings := range d.seen {
		for _, s := range sightings {
			if d.isClockless { // then only the order within a partition shows that a column was dropped
				s.last.time = 0
			}
		}
	}
	if t.history, hasChanged = t.history.with(d.seen); hasChanged {
		t.fields = t.history.fields()
	}
	return hasChanged
}

// settle calls pass with a decoder, and once more if that has learned of rules for its columns. Their types are then those of the
// second pass alone, so a column that a migration has converted has only its new type.
func (t *Table) settle(used []bool, pass func(*decoder) error) error {
	d := t.newDecoder(used)
	if err := pass(d); !t.absorb(d) || err != nil {
		return err
	}
	ruled := t.ruledColumns(d)
	if len(ruled) == 0 {
		return nil
	}
	for _, column := range ruled {
		t.shape.columns[column] = Column{Name: t.shape.columns[column].Name}
	}
	d = t.newDecoder(used)
	defer t.absorb(d)
	return pass(d)
}

// ruledColumns returns the columns that a decoder observes, and for which some layout has a rule.
func (t *Table) ruledColumns(d *decoder) (columns []int) {
	for l, layouts := range t.history {
		for i := range layouts {
			for _, rule := range rulesOf(&layouts[i].row, layouts, l.isCaptured) {
				if column, found := t.shape.byName[rule.name]; found && d.observes(column) {
					columns = append(columns, column)
				}
			}
		}
	}
	return columns
}

// absorbPart is absorb for a scan that is not repeated.
func (t *Table) absorbPart(d *decoder) {
	if t.absorb(d) && slices.ContainsFunc(t.ruledColumns(d), d.uses) {
		t.isRevised = true
	}
}

// TakeRevision reports whether a scan since the last call has met a schema that may change the rows that it has returned.
func (t *Table) TakeRevision() (isRevised bool) {
	isRevised, t.isRevised = t.isRevised, false
	return isRevised
}

// source is the table that change events are from.
type source struct {
	id    int32  // from 1 on
	name  string // with its server and database
	table string // as in a mark
}

// sighting is a layout that a scan has met.
type sighting struct {
	layout
	rules []*rule
}

type sightingKey struct {
	source *source
	schema *data.Schema
}

// tracker finds the sources and the layouts of one scan.
type tracker struct {
	known      history
	seen       map[lineage][]*sighting
	recent     map[sightingKey]*sighting // nil for rows without rules
	sources    map[string]*source
	sourceName []byte

	sawOwnEvent, sawFlattened bool

	previous moment
	// isClockless is set if events have no time of their own, and their records' timestamps contradict the order of a partition.
	isClockless bool
}

func newTracker(known history) tracker {
	return tracker{known: known, seen: map[lineage][]*sighting{}, recent: map[sightingKey]*sighting{}, sources: map[string]*source{}}
}

// sourceOf takes [readable.Row.Source], and returns nil if that names no table.
func (tr *tracker) sourceOf(object []byte) *source {
	var version, server, database, schema, table []byte
	for name, value := range readable.Members(object) {
		switch string(name) {
		case "version":
			version = value
		case "name":
			server = value
		case "db":
			database = value
		case "schema":
			schema = value
		case "table", "collection":
			table = value
		}
	}
	if table == nil {
		return nil
	}
	tr.sawOwnEvent = tr.sawOwnEvent || isOwnVersion(version)
	tr.sourceName = append(append(append(append(tr.sourceName[:0], server...), database...), schema...), table...)
	s := tr.sources[string(tr.sourceName)]
	if s == nil {
		prefix, _ := readable.Unquote(schema)
		if len(prefix) == 0 {
			prefix, _ = readable.Unquote(database)
		}
		name, _ := readable.Unquote(table)
		s = &source{id: int32(len(tr.sources) + 1), name: string(tr.sourceName), table: string(prefix) + "." + string(name)}
		tr.sources[s.name] = s
	}
	return s
}

// isOwnVersion takes JSON from the source of an event. The versions of Debezium have a word, as in 3.0.8.Final.
func isOwnVersion(version []byte) bool {
	return version != nil && !slices.ContainsFunc([]string{".Final", ".CR", ".Beta", ".Alpha", "-SNAPSHOT"}, func(word string) bool {
		return bytes.Contains(version, []byte(word))
	})
}

// rulesFor notes the layout of the last record's row, and returns its rules.
func (d *decoder) rulesFor(row *readable.Row) []*rule {
	const maxRecent = 4096 // equal schemas may be read many times
	if row.Schema == nil || row.Text == nil {
		return nil
	}
	d.watchClock(row)
	key := sightingKey{d.source, row.Schema}
	s, found := d.recent[key]
	if !found {
		if len(d.recent) == maxRecent {
			clear(d.recent)
		}
		s = d.sight(*row)
		d.recent[key] = s
	}
	if s == nil {
		return nil
	}
	if d.at.compare(&s.last) > 0 {
		s.last = d.at
	}
	return s.rules
}

func (d *decoder) watchClock(row *readable.Row) {
	if row.Operation != "" && d.at.eventTime == 0 && d.at.partition == d.previous.partition && d.at.time < d.previous.time {
		d.isClockless = true
	}
	d.previous = d.at
}

func (d *decoder) sight(row readable.Row) *sighting {
	isEvent := row.Operation != ""
	isFlattened := !isEvent && strings.HasSuffix(row.Schema.Name, ".Value")
	if (isEvent || isFlattened) && !d.table.IsLatest { // an event stays as it was
		return nil
	}
	// An app may pass flattened rows on, and only an event names its table.
	l := lineage{row.Schema.Name, d.table.store == nil && (isEvent || isFlattened && d.table.capture.isOfOneTable)}
	if d.sawFlattened = d.sawFlattened || isFlattened; d.source != nil {
		l.name = d.source.name
	}
	seen := d.seen[l]
	if i := slices.IndexFunc(seen, func(s *sighting) bool { return s.row.Schema.Equal(row.Schema) }); i >= 0 {
		return seen[i]
	}
	if len(seen) == maxLayouts && !l.isCaptured {
		return nil
	}
	row.Text, row.Source, row.Unknown = nil, nil, nil
	s := &sighting{layout{row, d.at}, rulesOf(&row, d.known[l], l.isCaptured)}
	d.seen[l] = append(seen, s)
	return s
}
