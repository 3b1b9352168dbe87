package translate

import (
	"slices"

	"github.com/weirstream/weir/internal/tools/query/value"
)

// An enum sorts by the order of its labels. Its type says that it is one, through any expression, but only a column keeps the labels. So
// each place that orders values asks for their rank, or refuses an enum.

// rankOf returns SQLite's name for the function that orders some expressions of one type, or "" if their forms do.
func (t *translator) rankOf(all ...expr) string {
	if all[0].typ != value.Enum {
		return ""
	}
	longest := slices.MaxFunc(all, func(a, b expr) int { return len(a.labels) - len(b.labels) }) // labels are only ever added
	if longest.labels == nil {
		t.refuseAt(longest.at, "the order of this enum's labels is unknown here; write CASE with the order, or x::text")
	}
	return t.nameOf(t.catalog.Rank(longest.labels))
}

func ranked(rank string, e expr) expr {
	if rank == "" {
		return e
	}
	return expr{sql: rank + "(" + e.sql + ")", typ: value.Int4, at: e.at}
}

func (t *translator) refuseEnum(name string, e expr) {
	t.refuseIf(e.typ == value.Enum, name+" of an enum", "write ORDER BY with LIMIT or DISTINCT ON, or x::text")
}
