package translate

import (
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/tools/query/function"
	"github.com/weirstream/weir/internal/tools/query/value"
)

func TestAFieldInAnotherCaseIsNotGuessed(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"select 1 from orders where id in (select id from legacy)":                      "write its table before it",
		"select 1 from orders where id in (select id from (select * from legacy) l)":    "write its table before it",
		"select 1 from orders natural join (select id from legacy) l":                   "USING",
		"select 1 from orders where id in (select l.id from legacy l)":                  "",
		`select 1 from orders where id in (select "ID" from legacy)`:                    "",
		"select 1 from orders join legacy using (id) where 1 in (select 1 from legacy)": "",
	} {
		tables := map[string]*Table{
			"orders": {Columns: []Column{{Names: []string{"id"}, Type: value.Int8}}},
			"legacy": {Columns: []Column{{Names: []string{"ID"}, Type: value.Int8}}},
		}
		s, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		_, err = s.Translate(func(name []string) (*Table, error) { return tables[name[0]], nil }, function.NewCatalog(time.Time{}, 1<<20, 1<<20))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
