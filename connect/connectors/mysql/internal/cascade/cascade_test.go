package cascade

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/charset"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

// graph parses keys such as "b.x+y a.id+n cn", whose last word has the actions for a delete and an update.
func graph(text string) *Graph {
	var keys []Key
	for key := range strings.SplitSeq(text, ", ") {
		words, actions := strings.Fields(strings.ReplaceAll(key, ".", " ")), map[byte]Action{'c': Cascade, 'n': SetNull}
		keys = append(keys, Key{
			Child: ddl.Name{Database: "d", Table: words[0]}, Columns: strings.Split(words[1], "+"),
			Parent: ddl.Name{Database: "d", Table: words[2]}, Referenced: strings.Split(words[3], "+"),
			OnDelete: actions[words[4][0]], OnUpdate: actions[words[4][1]],
		})
	}
	return New(keys)
}

var unicode = table.Collation{Name: "utf8mb4_general_ci", Charset: &charset.Charset{Name: "utf8mb4"}}

var parent = &table.Table{Database: "d", Name: "a", Columns: []table.Column{
	{Name: "id", Type: table.Int},
	{Name: "raw", Type: table.Binary, Length: 1},
	{Name: "text", Type: table.Text, Collation: unicode},
	{Name: "none", Type: table.Int},
	{Name: "name", Type: table.Text, Collation: unicode},
}}

func TestChangesOfARow(t *testing.T) {
	before := table.Row{{Number: 1}, {Text: "a"}, {Text: "é"}, {Null: true}, {Text: "A"}}
	after := table.Row{{Number: 2}, {Text: "a"}, {Text: "é"}, {Number: 3}, {Text: "é"}}
	for _, c := range []struct{ keys, deleted, updated string }{
		{"b.x a.ID cc", "b[x][1][]", "b[x][1][2]"},
		{"b.x a.id n-", "b[x][1][NULL]", ""},
		{"b.x+y a.id+raw -n", "", "b[x y][1 0x61][NULL NULL]"},
		{"b.x a.raw cc, c.x a.none cc", "b[x][0x61][]", ""},
		{"b.x a.text cc, c.y b.id c-", "b[][][] c[][][]", ""},
		{"b.x a.name cc", "b[x]['A][]", "b[][][]"},
		{"b.x a.renamed cc", "b[][][]", "b[][][]"},
		{"b.x a.id cc, c.y+z b.n+x cc", "b[x][1][] c[z][1][]", "b[x][1][2] c[z][1][2]"},
		{"b.x a.id cc, c.y b.id cc", "b[x][1][]?", "b[x][1][2]"},
		{"u.x a.id cc, c.y u.id cc, e.y c.id n-", "u[x][1][] c[][][] e[][][]", "u[x][1][2]"},
		{"a.up a.id c-", "a[up][1][]?", ""},
		{"b.id a.id cc, a.id b.id cc", "b[id][1][] a[id][1][]", "b[id][1][2] a[id][1][2]"},
	} {
		for i, want := range []string{c.deleted, c.updated} {
			var got []string
			for _, change := range graph(c.keys).Row(parent, before, []table.Row{nil, after}[i], func(name string) bool { return name != "d.u" }) {
				got = append(got, fmt.Sprintf("%s%v%v%v%s", change.Table[2:], change.Columns, change.Old, change.New, map[bool]string{true: "?"}[change.Deferred]))
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s: got %q, want %s", c.keys, got, want)
			}
		}
	}
}

func TestSelectionsThatFitTheTable(t *testing.T) {
	s := Select(parent, []string{"ID", "raw"}, [][]string{{"-1", "0x61"}, {null, null}})
	if got := s.Condition(parent); got != "`id` <=> -1 AND `raw` <=> _binary X'61' OR `id` <=> NULL AND `raw` <=> NULL" {
		t.Errorf("got %s", got)
	}
	for column, value := range map[string]string{"id": "1 OR 1", "none": "0x61", "raw": "0x6162", "text": "1", "name": "'a ", "gone": "1"} {
		if Select(parent, []string{column}, [][]string{{value}}) != nil {
			t.Errorf("%s takes %s", column, value)
		}
	}
}
