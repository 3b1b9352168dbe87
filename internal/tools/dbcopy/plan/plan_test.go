package plan

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

func toMySQL(tables ...*sqldb.Table) Databases {
	return Databases{Source: &sqldb.Catalog{Tables: tables}, Target: &sqldb.Catalog{Kind: sqldb.MySQL, Namespace: "copy"}}
}

func TestTheListOfTablesCanBeReadAgain(t *testing.T) {
	t.Parallel()
	tables := []string{`a.\x2c`, "public. a, b ", "public.${env:X}", "public.(订单)"}
	slices.Sort(tables)
	config := toMySQL().Listing("shop", tables).Source
	if got := Tables(config); !slices.Equal(got, tables) || strings.Contains(config["table.include.list"], "${") {
		t.Errorf("got %q from %s", got, config["table.include.list"])
	}
}

func TestARowFitsIntoMySQL(t *testing.T) {
	t.Parallel()
	table := &sqldb.Table{Name: sqldb.Name{Schema: "public", Table: "wide"}, Keys: []sqldb.Key{{Columns: []string{"c0", "c1"}}}}
	for i, length := range append([]int{0, 20}, slices.Repeat([]int{60, 5000}, 40)...) {
		table.Columns = append(table.Columns, &sqldb.Column{Name: fmt.Sprint("c", i), Type: "varchar", Length: length})
	}
	byColumn, types := toMySQL(table).ColumnTypes(table), ""
	for _, typ := range byColumn {
		types += typ.Declared + "\n"
	}
	for text, want := range map[string]int{"VARCHAR(680) COLLATE": 1, "VARCHAR(20) COLLATE": 1, "VARCHAR(60)": 17, "VARCHAR(5000)": 2, "LONGTEXT": 61} {
		if got := strings.Count(types, text); got != want {
			t.Errorf("%d columns are %s, want %d", got, text, want)
		}
	}
	if cut, whole := byColumn[table.Columns[0]], byColumn[table.Columns[1]]; cut.Uncut != longText || whole.Uncut != "" {
		t.Errorf("the key has %+v and %+v", cut, whole)
	}
}

func TestMoneyWithoutCentsIsRefused(t *testing.T) {
	t.Parallel()
	table := &sqldb.Table{Keys: []sqldb.Key{{Columns: []string{"yen"}}}, Columns: []*sqldb.Column{{Name: "yen", Class: sqldb.Money}}}
	d := toMySQL(table)
	if d.Target.MoneyScale = 2; !strings.Contains(fmt.Sprint(d.Check(table).Errors), "lc_monetary") {
		t.Error("it was accepted")
	}
}

func TestNamesDoNotDependOnLogins(t *testing.T) {
	t.Parallel()
	parse := func(url string) sqldb.Endpoint {
		e, err := sqldb.Parse(url)
		if err != nil {
			t.Fatal(err)
		}
		return e
	}
	// Users have slots and directories with this name.
	name := DefaultName(parse("postgresql://ann:x@db1:5432/My_Shop?sslmode=require"), parse("mariadb://bo@db2/shop"))
	if name != "my-shop-cb8472b9" || name != DefaultName(parse("postgres://db1/My_Shop"), parse("mysql://db2:3306/shop")) || NameOfSlot(name.Slot()) != name {
		t.Error(name)
	}
}
