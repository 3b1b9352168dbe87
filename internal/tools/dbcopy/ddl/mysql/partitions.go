package mysql

import (
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
)

// partitioning is the clause PARTITION BY.
type partitioning struct {
	method string   // canonical
	texts  []string // of the partitions, if they are listed
	keys   []string // canonical
}

var partitionEngine = regexp.MustCompile(` ENGINE = \w+`)

func parsePartitions(text string) (p partitioning) {
	text = partitionEngine.ReplaceAllString(text, "") // they have the table's
	ts := lex(text, "")
	at := ts.find("(", "PARTITION")
	if at < 0 {
		return partitioning{method: canonical(text)}
	}
	p.method = canonical(text[:ts[at].from])
	_, p.texts, _ = list(text[ts[at].from:])
	for _, text := range p.texts {
		p.keys = append(p.keys, strings.Replace(canonical(text), "( maxvalue )", "maxvalue", 1))
	}
	return p
}

// comparePartitions rewrites as few partitions as it can, since many tables get a new one each day and lose the oldest. It drops none:
// the source may have merged it into the next, and otherwise change capture deletes its rows.
func (t *tableComparison) comparePartitions() {
	want, have := parsePartitions(t.want.partitions), parsePartitions(t.have.partitions)
	if want.method == have.method && slices.Equal(want.keys, have.keys) {
		return
	}
	d := t.difference(kindPartitions, "", t.once(ddl.Loaded), t.want.partitions)
	isRange := strings.HasPrefix(want.method, "partition by range")
	switch {
	case t.want.partitions == "":
		d.Surplus, d.Phase, d.Statements = true, ddl.Open, t.alter("REMOVE PARTITIONING")
	case want.method != have.method || !strings.Contains(strings.Join(have.keys, ""), " values "):
	case slices.Contains(want.keys[:len(want.keys)-1], have.keys[len(have.keys)-1]) && (isRange || slices.Equal(have.keys, want.keys[:min(len(have.keys), len(want.keys))])):
		added := want.texts[slices.Index(want.keys, have.keys[len(have.keys)-1])+1:]
		d.Phase, d.Statements = ddl.Open, t.alter("ADD PARTITION ("+strings.Join(added, ", ")+")")
	case isRange && want.keys[len(want.keys)-1] == have.keys[len(have.keys)-1]:
		d.Phase, d.Statements = ddl.Open, t.alter(reorganize(have, want))
	case !isRange && len(want.keys) >= len(have.keys): // a row may be waiting for a new value of the list
		d.Phase = ddl.Open
	}
	t.changes = append(t.changes, d)
}

// reorganize returns the clause that replaces the first run of ranges that differ. The two lists have the same last one.
func reorganize(have, want partitioning) string {
	from := 0
	for have.keys[from] == want.keys[from] {
		from++
	}
	to := from + slices.IndexFunc(have.keys[from:], func(key string) bool { return slices.Contains(want.keys, key) })
	var names []string
	for _, text := range have.texts[from : to+1] {
		names = append(names, quote(lex(text, "").at(1).text))
	}
	return "REORGANIZE PARTITION " + strings.Join(names, ", ") + " INTO (" + strings.Join(want.texts[from:slices.Index(want.keys, have.keys[to])+1], ", ") + ")"
}
