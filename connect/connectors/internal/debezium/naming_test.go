package debezium

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
)

func namingConfig(class string) plugin.Config {
	return plugin.NewConfig(RecordKeys(), map[string]string{"topic.prefix": "db", NamingKey: class})
}

func TestUnicodeTopics(t *testing.T) {
	e := Events{Server: "db", Delimiter: ".", Escapes: true}
	for table, want := range map[string]string{
		"a-1": "db.s.a-1", "a_b": "db.s.a_u005fb", "订单": "db.s._u8ba2_u5355", "я": "db.s._u44f", "😀": "db.s._ud83d_ude00",
	} {
		if got := e.TableTopic("s", table); got != want {
			t.Errorf("%s has the topic %s, want %s", table, got, want)
		}
	}
}

func TestTablesMustNotShareATopic(t *testing.T) {
	s, long := NewStrategies("Schema"), "s."+strings.Repeat("订", 50)
	for _, tt := range []struct {
		tables  []string
		escapes bool
		want    string
	}{
		{tables: []string{"s.a", "s.A", "s.a"}},
		{tables: []string{"s.a b", "s.a_b"}, want: "Or set topic.naming.strategy=io.debezium.schema.SchemaUnicodeTopicNamingStrategy"},
		{tables: []string{"s.订单", "s.用户"}, escapes: true},
		{tables: []string{long + "a", long + "b"}, escapes: true, want: "rename one"},
	} {
		err := s.CheckTopics(namingConfig(""), Naming{Escapes: tt.escapes}, tt.tables)
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%q: got %v, want %q", tt.tables, err, tt.want)
		}
	}
}

func TestConnectorKeepsItsTopics(t *testing.T) {
	s := NewStrategies("Default")
	first := s.Naming(namingConfig(s.Unicode), nil)
	if again := s.Naming(namingConfig(s.Unicode), first.AddTo(map[string]any{})); !first.Escapes || again != first {
		t.Errorf("a new connector has %+v, and then %+v", first, again)
	}
	for _, class := range []string{s.Unicode, "com.example.Mine"} {
		if n := s.Naming(namingConfig(class), map[string]any{"pos": 4}); n.Escapes || n.Problem == "" {
			t.Errorf("an older connector with %s has %+v", class, n)
		}
	}
	if s.Check(namingConfig("com.example.Mine")) == nil || s.Check(namingConfig(s.Plain)) != nil {
		t.Error("want only the unknown class to be refused")
	}
}
