package sink

import (
	"cmp"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/toast"
)

func TestStatusNotes(t *testing.T) {
	t.Parallel()
	const confluent, blobs = "connector.class=JdbcSinkConnector ", "CREATE TABLE t (id PRIMARY KEY, v BLOB)"
	const unchanged = `"v":"` + toast.DefaultPlaceholder + `"`
	for name, c := range map[string]struct {
		ddl, settings string
		values        []string // the fields of each record
		want          string
	}{
		"truncate":           {values: []string{`"id":1`, `"op":"t","source":{"table":"t"}`}, want: "stay in its table: a truncate event needs"},
		"truncate, no rows":  {values: []string{`"op":"t","source":{"table":"t"}`}},
		"schema change":      {values: []string{`"ddl":"x","source":{"table":"t"}`}},
		"unchanged, old row": {values: []string{`"id":1,"v":"long"`, `"id":1,` + unchanged}},
		"unchanged, new row": {values: []string{`"id":1,"v":"long"`, `"id":1,` + unchanged, `"id":2,` + unchanged}, want: "v of table t may lack"},
		"unchanged, default": {ddl: "CREATE TABLE t (id PRIMARY KEY, v DEFAULT '')", values: []string{`"id":1,` + unchanged}, want: "may lack"},
		"base64 as text":     {ddl: blobs, settings: confluent, values: []string{`"id":1,"v":"AAEC"`}, want: "their base64 form"},
		"plain text":         {ddl: blobs, settings: confluent, values: []string{`"id":1,"v":"a b."`}},
		"perhaps hex":        {ddl: blobs, values: []string{`"id":1,"v":"4a2b"`}, want: "could also be hexadecimal"},
		"not hex after all":  {ddl: blobs, values: []string{`"id":1,"v":"4a2b"`, `"id":2,"v":"AAEC"`, `"id":3,"v":"4a2b"`}},
		"decimal as text":    {values: []string{`"id":1,"v":"M6o="`}, want: "base64 form of a decimal"},
		"unpadded decimal":   {values: []string{`"id":1,"v":"AYag"`, `"id":2,"v":"AeJA"`}, want: "base64 form of a decimal"},
		"words":              {values: []string{`"id":1,"v":"Anna"`, `"id":2,"v":"PAID"`, `"id":3,"v":"a=b="`, `"id":4,"v":"iPad"`}},
	} {
		settings := "table.name.format=t exactly.once=false delete.enabled=false pk.mode=record_value primary.key.mode=record_value pk.fields=id "
		e := newEventSink(t, c.ddl).start(strings.Fields(settings + c.settings)...)
		var records []*plugin.Record
		for _, fields := range c.values {
			records = append(records, schemaless(t, "", "{"+fields+"}"))
		}
		if e.mustWrite(records...); !regexp.MustCompile(cmp.Or(c.want, "^$")).MatchString(e.note) {
			t.Errorf("%s: the note is %q, want %q", name, e.note, c.want)
		}
	}
}

func TestUnsupportedNamingIsRefusedOrLogged(t *testing.T) {
	t.Parallel()
	e := newEventSink(t)
	for setting, refused := range map[string]bool{
		"column.naming.strategy=com.example.Mine": true, "collection.naming.strategy=com.example.Mine": true,
		"quote.sql.identifiers=sometimes": true, "topics.to.tables.mapping=a": true,
		"column.naming.strategy=io.debezium.connector.jdbc.naming.DefaultColumnNamingStrategy": false,
	} {
		key, _, _ := strings.Cut(setting, "=")
		e.log.Reset()
		if err := firstError(checkSink(t.Context(), e.config(setting))); (err != nil) != refused {
			t.Errorf("%s: got %v", setting, err)
		}
		if e.start(setting); strings.Contains(e.log.String(), "key="+key) != refused {
			t.Errorf("%s: the log is %q", setting, &e.log)
		}
	}
}

func TestUpdateByAColumnThatIsNotUnique(t *testing.T) {
	t.Parallel()
	e := newEventSink(t, "CREATE TABLE t (v TEXT PRIMARY KEY, id, n); INSERT INTO t VALUES ('a', 1, 0), ('b', 1, 0)")
	e.start("connector.class=JdbcSinkConnector", "table.name.format=t", "insert.mode=update").mustWrite(schemaless(t, `{"id":1}`, `{"n":5}`))
	if e.dump() != "t(v,id,n): a 1 5; b 1 5" || !strings.Contains(e.log.String(), "no unique index on the key (id)") {
		t.Errorf("got %s and the log %s", e.dump(), &e.log)
	}
}
