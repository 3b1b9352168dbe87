package plan

import (
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

func TestCollationThatAMigrationWillBringIsKept(t *testing.T) {
	t.Parallel()
	catalog := func(collation string, created bool) *sqldb.Catalog {
		table := &sqldb.Table{
			Name: sqldb.Name{Schema: "db", Table: "t"}, Created: created,
			Columns: []*sqldb.Column{{Name: "id", Collation: collation}}, Keys: []sqldb.Key{{Columns: []string{"id"}}},
		}
		return &sqldb.Catalog{Kind: sqldb.MySQL, Namespace: "db", Tables: []*sqldb.Table{table}, Collations: map[string]bool{"old": true, "new": true}}
	}
	for _, x := range []struct {
		collation     string
		created, want bool
	}{{"old", false, true}, {"new", true, true}, {"new", false, false}, {"unknown", true, false}} {
		d := Databases{Source: catalog(x.collation, false), Target: catalog("old", x.created)}
		if d.KeepsCollations() != x.want {
			t.Errorf("%+v: got the opposite", x)
		}
	}
}
