package databases

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// describe reads the catalog inside a transaction, and checks the number of queries.
func (d *database) describe(s sqlcatalog.Scope) []sqlcatalog.Table {
	d.t.Helper()
	tx, err := d.Begin()
	if err != nil {
		d.t.Fatal(err)
	}
	defer tx.Rollback()
	queries := 0
	read := map[string]sqlcatalog.Reader{"postgresql": sqlcatalog.PostgreSQL, "mariadb": sqlcatalog.MySQL, "sqlite": sqlcatalog.SQLite}[d.kind]
	all, err := read(d.t.Context(), func(ctx context.Context, query string, args ...any) ([][]string, error) {
		queries++
		return sqlcatalog.Through(tx)(ctx, query, args...)
	}, s)
	if err != nil || queries > 2 {
		d.t.Fatalf("%d queries: %v", queries, err)
	}
	return all
}

func TestCatalogOfEachDatabase(t *testing.T) {
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		db.run(`CREATE TABLE t (a int NOT NULL, b int NOT NULL, price decimal(9,2) NOT NULL DEFAULT 1.5, note varchar(9),
			word varchar(9) DEFAULT 'NULL', twice int GENERATED ALWAYS AS (a * 2) STORED, PRIMARY KEY (b, a))`,
			"CREATE UNIQUE INDEX z ON t (price, a)", "CREATE UNIQUE INDEX y ON t (note)", "CREATE INDEX x ON t (a)")
		if found := db.describe(sqlcatalog.Scope{Name: "missing"}); len(found) > 0 {
			t.Errorf("got %+v", found)
		}
		for _, scope := range []sqlcatalog.Scope{{Name: "t"}, {Details: true}} {
			table := db.describe(scope)[0]
			var got []string
			for _, c := range table.Columns {
				got = append(got, fmt.Sprint(c.Name, " ", c.Key, c.Scale, c.Nullable, c.HasDefault && !c.Generated, c.Generated))
			}
			equal(t, got, "a 2 0 false false false", "b 1 0 false false false", "price 0 2 false true false", "note 0 0 true false false",
				"word 0 0 true true false", "twice 0 0 true false true")
			got = nil
			for _, k := range table.Keys {
				got = append(got, fmt.Sprint(k.Columns, k.Primary, k.Sorted, table.Identifies(k)))
			}
			equal(t, got, "[b a] true true true", "[note] false true false", "[price a] false true true")
		}
	})
}

func TestCatalogFollowsDomainsAndArrays(t *testing.T) {
	db := open(t, "postgresql")
	db.run("CREATE DOMAIN amount AS numeric(9,2) NOT NULL", "CREATE DOMAIN price AS amount", "CREATE DOMAIN prices AS price[]",
		"CREATE TYPE mood AS ENUM ('sad', 'glad')", "CREATE TABLE t (id serial, a amount, b price, c prices, d mood[][])")
	var got []string
	for _, c := range db.describe(sqlcatalog.Scope{Name: "t", Details: true})[0].Columns {
		got = append(got, strings.TrimSpace(fmt.Sprintln(c.Kind, c.Declared, c.Base, c.Dimensions, c.NotNullDomain, c.Labels, c.AutoIncrement, c.Sequence[1])))
	}
	equal(t, got, "integer integer [pg_catalog int4] 0 0 [] true t_id_seq", "numeric numeric(9,2) [pg_catalog numeric] 0 1 [] false",
		"numeric numeric(9,2) [pg_catalog numeric] 0 2 [] false", "price[] numeric(9,2)[] [pg_catalog numeric] 1 0 [] false",
		"mood[] mood[] [public mood] 2 0 [sad glad] false")
}

// Such a user may not run SHOW CREATE TABLE.
func TestCatalogWithPrivilegesOnColumnsOnly(t *testing.T) {
	db := open(t, "mariadb")
	user := db.name + "_reader"
	db.run("CREATE TABLE t (id int PRIMARY KEY, note text, secret int NOT NULL UNIQUE)", "CREATE USER '"+user+"'@'127.0.0.1'",
		"GRANT SELECT (id, note) ON t TO '"+user+"'@'127.0.0.1'")
	limited := connect(t, &database{t: t, kind: db.kind}, db.server.Driver, db.server.DSN(user, db.name))
	table := limited.describe(sqlcatalog.Scope{Name: "t"})[0]
	if len(table.Columns) != 2 || table.Columns[1].HasDefault || len(table.RowKeys()) > 1 {
		t.Errorf("got %+v", table)
	}
}

func TestCatalogOfManyTables(t *testing.T) {
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		n := testkit.Size(20, 5000)
		for i := range n {
			db.run(fmt.Sprintf("CREATE TABLE t%d (id int PRIMARY KEY, a int NOT NULL UNIQUE, b varchar(9) DEFAULT 'b', c date, d decimal(9,2))", i))
		}
		start := time.Now()
		all := db.describe(sqlcatalog.Scope{Details: true})
		t.Logf("%d tables in %v", len(all), time.Since(start))
		if len(all) != n {
			t.Errorf("got %d tables, want %d", len(all), n)
		}
		for _, table := range all {
			if len(table.Columns) != 5 || len(table.RowKeys()) != 2 {
				t.Fatalf("got %+v", table)
			}
		}
	})
}
