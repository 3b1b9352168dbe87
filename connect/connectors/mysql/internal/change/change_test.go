package change

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/charset"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
	"github.com/weirstream/weir/connect/plugin"
)

// builder returns a builder with settings such as "a=1 b=2".
func builder(t *testing.T, settings string) *Builder {
	t.Helper()
	values := map[string]string{"name": "cdc", "topic.prefix": "shop", "database.hostname": "127.0.0.1", "database.user": "cdc"}
	for item := range strings.FieldsSeq(settings) {
		name, value, _ := strings.Cut(item, "=")
		values[name] = value
	}
	s, err := config.New(plugin.NewConfig(config.Keys(), values))
	if err != nil {
		t.Fatal(err)
	}
	return NewBuilder(s, 0, "1")
}

func shapeOf(t *testing.T, settings string, of *table.Table) *Shape {
	t.Helper()
	s, err := builder(t, settings).Shape(of)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

var unicode = table.Collation{Charset: &charset.Charset{Name: "utf8mb4"}}

func TestValues(t *testing.T) {
	const times, booleans = "time.precision.mode=", "converters=b b.type=io.debezium.connector.binlog.converters.TinyIntOneToBooleanConverter"
	type column = table.Column
	flag := column{Type: table.TinyInt, Details: table.Details{Declared: "tinyint(1)"}}
	for _, c := range []struct {
		column               column
		settings, text, want string // want is a value with its type, or part of an error
	}{
		{column{Type: table.Int, Unsigned: true}, "", "4294967295", "int64 4294967295"},
		{column{Type: table.BigInt, Unsigned: true}, "", "9223372036854775808", "set bigint.unsigned.handling.mode=precise"},
		{column{Type: table.BigInt, Unsigned: true}, "bigint.unsigned.handling.mode=precise", "9223372036854775808", "Decimal 9223372036854775808"},
		{flag, "", "1", "int8 1"},
		{flag, booleans, "1", "bool true"},
		{flag, booleans + " b.selector=db.t.other", "1", "int8 1"},
		{column{Type: table.TinyInt}, booleans, "0", "int8 0"},
		{column{Type: table.TinyInt}, booleans + " b.length.checker=false", "0", "bool false"},
		{column{Type: table.Decimal}, "decimal.handling.mode=string", "1.50", "string 1.50"},
		{column{Type: table.Decimal}, "decimal.handling.mode=double", "1.50", "float64 1.5"},
		{column{Type: table.Blob}, "binary.handling.mode=hex", "a", "string 61"},
		{column{Type: table.Vector}, "", "\x00\x00\xc0\x3f", "[1.5]"},
		{column{Type: table.Point}, "", "", "the geometry is malformed"},
		{column{Type: table.Text, Collation: unicode}, "", "\xff", "not a character"},
		{column{Type: table.Date}, "", "0000-00-00", "int32 0"},
		{column{Type: table.Date, Nullable: true}, "", "0000-00-00", "<nil>"},
		{column{Type: table.Date}, "", "2020-00-00", "the same key"},
		{column{Type: table.Date}, "", "2020-02-31", "no such day"},
		{column{Type: table.Date}, times + "isostring", "2020-02-29", "string 2020-02-29Z"},
		{column{Type: table.DateTime}, times + "connect", "1969-12-31 23:59:59.9999", "Time 1969-12-31 23:59:59.999 "},
		{column{Type: table.DateTime}, times + "microseconds", "1970-01-01 00:00:01", "int64 1000000"},
		{column{Type: table.DateTime}, times + "nanoseconds", "9999-01-01 00:00:00", "set time.precision.mode=microseconds"},
		{column{Type: table.Time}, times + "nanoseconds", "-00:00:01", "int64 -1000000000"},
		{column{Type: table.Time}, times + "connect", "24:00:00", "not a time of day"},
		{column{Type: table.Time}, times + "isostring", "01:02:03.50", "string 01:02:03.5Z"},
	} {
		c.column.Name = "c"
		cell, err := c.column.Parse(c.text)
		if err != nil {
			t.Fatal(err)
		}
		s := shapeOf(t, c.settings, &table.Table{Database: "db", Name: "t", Columns: []column{c.column}, Unique: []string{"c"}})
		r := s.Append(nil, &Source{}, debezium.Create, nil, table.Row{cell})[0]
		got := fmt.Sprint(r.Failed)
		if key, ok := r.Key.Field("c"); ok {
			got = fmt.Sprintf("%T %[1]v", key.Data)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s %q with %s: got %s, want %s", c.column.Type, c.text, c.settings, got, c.want)
		}
	}
}

func users(name string) *table.Table {
	text := func(name string) table.Column {
		return table.Column{Name: name, Type: table.Text, Length: 8, Collation: unicode, Details: table.Details{Default: &table.Cell{Text: "secret"}}}
	}
	return &table.Table{Database: "db", Name: name, Unique: []string{"id"}, Columns: []table.Column{
		text("id"), text("stars"), text("short"), text("gone"), {Name: "pin", Type: table.Int}, {Name: "n", Type: table.BigInt, Unsigned: true},
	}}
}

func user(id string, n int64) table.Row {
	return table.Row{{Text: id}, {Text: "secret"}, {Text: "secret"}, {Text: "secret"}, {Number: 4711}, {Number: n}}
}

func TestHiddenColumns(t *testing.T) {
	const hide = "column.mask.hash.v2.MD5.with.salt.sec=db.users.id column.mask.with.3.chars=db.users.stars,db.users.pin " +
		"column.truncate.to.2.chars=db.users.short column.exclude.list=db.users.gone"
	for _, name := range []string{"users", "_users_gho", "_users_new", "__users_new"} {
		s := shapeOf(t, hide, users(name))
		r := s.Append(nil, &Source{}, debezium.Create, nil, user("ret", 1))[0]
		after, _ := r.Value.Field("after")
		if got := fmt.Sprint(r.Key.Data, after.Data); got != "[5ebe2294ecd0e0f08eab7690d2a6ee69] [5ebe2294 *** se <nil> 1]" {
			t.Errorf("%s: got %s", name, got)
		}
		for _, f := range append(r.Key.Schema.Fields, after.Schema.Fields...) {
			if f.Schema.Default == "secret" {
				t.Errorf("%s shows its default", f.Name)
			}
		}
		for id, want := range map[string]string{
			"ret":     "map[id:5ebe2294 n:18446744073709551615 short:se stars:***]",
			"ret\xff": "map[n:18446744073709551615 short:se stars:***]",
		} {
			r = s.Append(nil, &Source{}, debezium.Delete, user(id, -1), nil)[0]
			if got := fmt.Sprint(r.Value.Data); got != want || r.Failed == nil || strings.Contains(fmt.Sprint(r.Failed, r.Key.Data), "ret") {
				t.Errorf("%s: the failed record is %s, %v", name, got, r.Failed)
			}
		}
	}
}

func TestRejectedSettings(t *testing.T) {
	for settings, want := range map[string]string{
		"column.exclude.list=db.users.id":                                         "the key of each record would show it",
		"column.mask.with.3.chars=db.users.id":                                    "the key of each record would show it",
		"column.mask.hash.MD5.with.salt.x=.*pin message.key.columns=db.users:pin": "the key of each record would show it",
		"converters=b b.type=TinyIntOneToBooleanConverter b.selector=(":           "b.selector",
	} {
		if _, err := builder(t, settings).Shape(users("users")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v", settings, err)
		}
	}
	if got := CheckConverters(builder(t, "converters=a,b a.type=Other b.type=TinyIntOneToBooleanConverter").settings.Config); len(got) != 1 {
		t.Errorf("got the warnings %q", got)
	}
}

func TestUpdates(t *testing.T) {
	for _, c := range []struct {
		settings string
		after    table.Row
		want     string
	}{
		{"", user("a", 2), "[a] u [tx 1 1];"},
		{"", user("b", 1), "[a] d [tx 1 1];[a] <nil> <nil>;[b] c [tx 2 2];"},
		{"skipped.operations=u", user("a", -1), ""},
		{"skipped.operations=u,d", user("b", 1), "[b] c [tx 1 1];"},
		{"skipped.operations=c tombstones.on.delete=false", user("b", 1), "[a] d [tx 1 1];"},
		{"skip.messages.without.change=true column.exclude.list=db.users.n", user("a", 2), ""},
		{"skip.messages.without.change=true message.key.columns=db.users:n", user("b", 1), "[1] u [tx 1 1];"},
	} {
		s := shapeOf(t, c.settings, users("users"))
		records := s.Append(nil, &Source{Transaction: &debezium.Transaction{ID: "tx"}}, debezium.Update, user("a", 1), c.after)
		var got strings.Builder
		for _, r := range records {
			op, _ := r.Value.Field("op")
			transaction, _ := r.Value.Field("transaction")
			fmt.Fprintf(&got, "%v %v %v;", r.Key.Data, op.Data, transaction.Data)
		}
		if emits := s.EmitsRow(debezium.Update, user("a", 1), c.after); got.String() != c.want || emits != debezium.HasNewRow(records) {
			t.Errorf("%s: got %s, want %s; EmitsRow is %v", c.settings, &got, c.want, emits)
		}
	}
}

func TestColumnTypes(t *testing.T) {
	of := &table.Table{Database: "db", Name: "t", Columns: []table.Column{
		{Name: "a", Type: table.Decimal},
		{Name: "b", Type: table.Blob},
		{Name: "c", Type: table.Bit, Length: 1},
		{Name: "d", Type: table.Bit, Length: 2},
		{Name: "e", Type: table.DateTime},
		{Name: "f", Type: table.Text, Collation: unicode},
	}}
	for settings, want := range map[string]string{
		"": "binary numeric", "decimal.handling.mode=double": "rounded numeric", "decimal.handling.mode=string binary.handling.mode=hex": "numeric",
	} {
		if got := fmt.Sprint(shapeOf(t, settings, of).ColumnTypes()); got != "map[a:"+want+" b:binary bytea c:bool d:binary bit e:timestamp f:text]" {
			t.Errorf("%s: %s", settings, got)
		}
	}
}
