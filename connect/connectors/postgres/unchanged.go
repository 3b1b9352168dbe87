package postgres

import (
	"slices"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/change"
)

// unchanged reports whether skip.messages.without.change drops an update: the old row is complete, and no column that
// appears in the record has changed.
func (s *source) unchanged(r *relation, old, cells []change.Cell) bool {
	t := r.Table
	if !t.Full || old == nil || cells == nil || !s.Flag("skip.messages.without.change") {
		return false
	}
	if len(r.compared) != len(t.Columns) {
		r.compared = make([]bool, len(t.Columns))
		derives := slices.ContainsFunc(t.Columns, func(c change.Column) bool { return c.Unsent && catalog.IncludesColumn(s.Settings, t, c.Name) })
		for i, c := range t.Columns { // a generated column may change with any other
			r.compared[i] = !c.Unsent && (derives || catalog.IncludesColumn(s.Settings, t, c.Name) || slices.Contains(t.Key, c.Name))
		}
	}
	for i, c := range cells {
		if r.compared[i] && c.Kind != change.Same && c != old[i] {
			return false
		}
	}
	return true
}
