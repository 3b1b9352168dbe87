package sink

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/sinkkeys"
	"github.com/weirstream/weir/connect/convert"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/toast"
	"github.com/weirstream/weir/internal/testing/conditiontest"
)

const eventTopic = "db.main.orders"

// eventSink is a sink of Debezium's class on SQLite.
type eventSink struct {
	t    *testing.T
	db   *sql.DB
	url  string
	log  strings.Builder
	note string // in the status
	plugin.Sink

	// These outlast a task once [eventSink.resume] has set them.
	state      *memoryState
	conditions plugin.Conditions

	withoutResends bool // the source does not send its rows again after a migration
}

func newEventSink(t *testing.T, statements ...string) *eventSink {
	t.Helper()
	db, url := newTestDB(t, statements...)
	return &eventSink{t: t, db: db, url: url}
}

// config adds settings such as "insert.mode=insert" to a typical configuration of Debezium's sink.
func (e *eventSink) config(settings ...string) plugin.Config {
	values := map[string]string{
		"connector.class": debeziumClass, "connection.url": e.url, "topics.regex": `db\..*`, "insert.mode": "upsert",
		"delete.enabled": "true", "primary.key.mode": "record_key", "schema.evolution": "basic",
	}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		values[name] = value
	}
	return plugin.NewConfig(sinkkeys.All(), values)
}

func (e *eventSink) start(settings ...string) *eventSink {
	e.t.Helper()
	log := slog.New(slog.NewTextHandler(&e.log, nil))
	e.note = ""
	conditions := e.conditions
	if conditions == nil {
		conditions = &conditiontest.Set{Types: codes.Types(), Log: log, Text: &e.note}
	}
	s, err := openSink(e.t.Context(), plugin.Task{Connector: "c", Config: e.config(settings...), Log: log, Conditions: conditions})
	if err != nil {
		e.t.Fatal(err)
	}
	e.t.Cleanup(func() { _ = s.Close() })
	e.Sink = s
	s.(sinkstate.ResendUser).UseResends(sinkstate.Resends{
		Promised: func(context.Context, string) (bool, error) { return !e.withoutResends, nil },
	})
	return e
}

func (e *eventSink) mustWrite(records ...*plugin.Record) {
	e.t.Helper()
	if err := e.Write(e.t.Context(), records); err != nil {
		e.t.Fatal(err)
	}
}

// dump returns the tables that have rows, as in `t(id,a): 1 x; 2 y`.
func (e *eventSink) dump() string {
	e.t.Helper()
	query := func(text string) []string {
		rows, err := e.db.Query(text)
		all, err := database.Collect(rows, err, func(r *sql.Rows, s *string) error { return r.Scan(s) })
		if err != nil {
			e.t.Fatal(err)
		}
		return all
	}
	var tables []string
	for _, name := range query("SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT LIKE 'weir_%' ORDER BY 1") {
		columns := query("SELECT name FROM pragma_table_info('" + name + "')")
		line := `coalesce("` + strings.Join(columns, `", '-') || ' ' || coalesce("`) + `", '-')`
		rows := query(`SELECT '' || ` + line + ` FROM "` + strings.ReplaceAll(name, `"`, `""`) + `" ORDER BY 1`)
		if len(rows) > 0 {
			tables = append(tables, name+"("+strings.Join(columns, ",")+"): "+strings.Join(rows, "; "))
		}
	}
	return strings.Join(tables, " / ")
}

// schemaless builds a record from JSON without schemas. An empty string means null.
func schemaless(t *testing.T, key, value string) *plugin.Record {
	t.Helper()
	formats := convert.Formats()
	format := formats[slices.IndexFunc(formats, func(f plugin.Format) bool { return strings.HasSuffix(f.Class, ".JsonConverter") })]
	c, err := format.New(plugin.NewConfig(format.Keys, map[string]string{"schemas.enable": "false"}), plugin.ForValue)
	if err != nil {
		t.Fatal(err)
	}
	r := &plugin.Record{Topic: eventTopic}
	for to, text := range map[*plugin.Value]string{&r.Key: key, &r.Value: value} {
		if text == "" {
			continue
		}
		if *to, err = c.Decode("", []byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	return r
}

// structOf builds a struct from field names and values.
func structOf(name string, fields ...any) plugin.Value {
	s, data := &plugin.Schema{Kind: plugin.Object, Name: name}, plugin.Struct{}
	for f := range slices.Chunk(fields, 2) {
		v, ok := f[1].(plugin.Value)
		if !ok {
			v = plugin.Value{Schema: &plugin.Schema{Kind: plugin.String}, Data: f[1]}
		}
		s.Fields, data = append(s.Fields, plugin.Field{Name: fmt.Sprint(f[0]), Schema: v.Schema}), append(data, v.Data)
	}
	return plugin.Value{Schema: s, Data: data}
}

func TestRecordsBecomeRows(t *testing.T) {
	t.Parallel()
	event := func(op string, id int, item string) *plugin.Record {
		row, part := fmt.Sprintf(`{"id":%d,"item":%q}`, id, item), "after"
		if op == "d" {
			part = "before"
		}
		return schemaless(t, fmt.Sprintf(`{"id":%d}`, id), fmt.Sprintf(`{"op":%q,%q:%s,"source":{"schema":"s","table":"a.\"b"}}`, op, part, row))
	}
	withValue := func(v plugin.Value) *plugin.Record {
		r := schemaless(t, `{"id":"1"}`, "")
		r.Value = v
		return r
	}
	withHeaders := func(r *plugin.Record, n int8) *plugin.Record {
		r.Headers = []plugin.Header{{Name: "n", Value: plugin.Value{Data: n}}, {Name: "__debezium.x", Value: plugin.Value{Data: "0"}}}
		return r
	}
	type records = []*plugin.Record
	const (
		table     = "db_main_orders(id,item): "
		confluent = "connector.class=JdbcSinkConnector"
		unchanged = toast.DefaultPlaceholder
		named     = "table.name.format=t"
	)
	tea, tombstone := event("c", 1, "tea"), schemaless(t, `{"id":1}`, "")
	flat, emptied := schemaless(t, `{"id":1}`, `{"id":1,"item":"tea"}`), schemaless(t, "", `{"op":"t","source":{"table":"orders"}}`)
	typed := structOf("x.Envelope", "op", "r", "after", structOf("x.Value", "id", "1", "item", "tea"))
	day := plugin.Value{Schema: &plugin.Schema{Kind: plugin.Int32, Name: "io.debezium.time.Date"}, Data: int32(20516)}
	dated := withValue(structOf("", "day", day))
	defaulted := withValue(structOf("", "a", plugin.Value{Schema: &plugin.Schema{Kind: plugin.String, Optional: true, Default: "d"}}))
	counted := schemaless(t, `{"id":1}`, `{"a":-1,"b":"1500000"}`)
	for name, c := range map[string]struct {
		ddl, settings string // settings are separated by spaces
		records       records
		want, log     string // want is the dump, or a part of the error of a record
	}{
		"changes":         {records: records{tea, event("r", 2, "a"), event("u", 2, "b"), event("d", 1, ""), tombstone}, want: table + "2 b"},
		"with schemas":    {records: records{withValue(typed)}, want: table + "1 tea"},
		"cloud event":     {records: records{withValue(structOf("db.CloudEvents.Envelope", "data", typed))}, want: table + "1 tea"},
		"flattened":       {records: records{flat, event("c", 2, "a"), tombstone}, want: table + "2 a"},
		"column named op": {records: records{schemaless(t, `{"id":1}`, `{"op":"d","after":null}`)}, want: "db_main_orders(id,op): 1 d"},
		"deletion first":  {records: records{event("d", 1, ""), tombstone, tea}, want: table + "1 tea"},
		"no deletions": {
			settings: "delete.enabled=false",
			records:  records{tea, event("d", 1, ""), tombstone}, want: table + "1 tea", log: "delete.enabled=true",
		},
		"no truncation": {settings: "truncate.enabled=false", records: records{tea, emptied}, want: table + "1 tea", log: "truncate.enabled=true"},
		"truncation":    {settings: "truncate.enabled=true", records: records{emptied, tea, emptied, event("c", 2, "a")}, want: table + "2 a"},
		"metadata": {records: records{
			withValue(structOf("io.debezium.connector.common.Heartbeat", "ts_ms", "1")), event("m", 3, ""),
			withValue(structOf("io.debezium.connector.mysql.SchemaChangeValue", "ddl", "x")),
			schemaless(t, "", `{"ddl":"x","source":{"table":"t"}}`), tea,
		}, want: table + "1 tea", log: "heartbeats"},
		"unknown op":  {records: records{event("x", 1, "")}, want: "unknown op x"},
		"without row": {records: records{schemaless(t, "1", `{"op":"c","source":{"table":"t"}}`)}, want: "no row in its field after"},

		"key in the value": {
			settings: "primary.key.mode=RECORD_VALUE primary.key.fields=id",
			records:  records{tea, event("c", 2, "a"), event("d", 2, ""), tombstone}, want: table + "1 tea",
		},
		"no old row": {
			settings: "primary.key.mode=record_value", records: records{schemaless(t, "", `{"op":"d","source":{"table":"t"}}`)},
			want: "has no old row",
		},
		"key in a header": {
			settings: "primary.key.mode=record_header", want: "db_main_orders(n,id,item): 7 3 b",
			records: records{
				withHeaders(event("c", 1, "a"), 7), withHeaders(event("c", 2, "a"), 8),
				withHeaders(event("u", 3, "b"), 7), withHeaders(event("d", 9, ""), 8),
			},
		},
		"no header": {settings: "primary.key.mode=record_header", records: records{tea}, want: "name one in pk.fields"},

		"source table": {
			settings: "collection.name.format=${source.schema}_${source.table}",
			records:  records{tea, event("c", 2, "a"), event("d", 1, ""), tombstone}, want: `s_a."b(id,item): 2 a`,
		},
		"no source": {settings: "collection.name.format=${source.table}", records: records{flat}, want: "without ExtractNewRecordState"},
		"passthrough": {
			settings: "collection.naming.strategy=io.debezium.sink.naming.PassthroughCollectionNamingStrategy", records: records{tea},
			want: "orders(id,item): 1 tea",
		},
		"normalized": {
			settings: confluent + " table.name.normalize=true table.name.format=a-${topic}", records: records{flat}, want: "a_" + table + "1 tea",
		},
		"mapped": {
			settings: confluent + " topics.to.tables.mapping=x:y," + eventTopic + ":t", records: records{flat}, want: "t(id,item): 1 tea",
		},

		"exclude":          {settings: "field.exclude.list=item", records: records{tea}, want: "db_main_orders(id): 1"},
		"exclude in topic": {settings: "field.exclude.list=" + eventTopic + ":it.*", records: records{tea}, want: "db_main_orders(id): 1"},
		"exclude in other": {settings: "field.exclude.list=db.main.other:item", records: records{tea}, want: table + "1 tea"},
		"exclude from key": {
			settings: "field.exclude.list=origin", records: records{schemaless(t, `{"id":1,"origin":2}`, `{"item":"tea"}`)}, want: table + "1 tea",
		},
		"include": {
			settings: "field.include.list=" + eventTopic + ":item",
			records:  records{schemaless(t, `{"id":1}`, `{"item":"tea","x":1}`)}, want: table + "1 tea",
		},
		"include nothing": {
			settings: "field.include.list=x primary.key.mode=none insert.mode=insert delete.enabled=false",
			records:  records{tea}, want: "leave no field",
		},

		"unchanged value": {
			ddl: "CREATE TABLE t (id PRIMARY KEY, item)", settings: named,
			records: records{tea, event("u", 1, unchanged), event("u", 2, unchanged)},
			want:    "t(id,item): 1 tea; 2 -", log: "REPLICA IDENTITY FULL",
		},
		"unchanged and required": {
			ddl: "CREATE TABLE t (id PRIMARY KEY, item NOT NULL, n)", settings: named + " " + confluent,
			records: records{flat, schemaless(t, `{"id":1}`, `{"item":"`+unchanged+`","n":5}`)}, want: "t(id,item,n): 1 tea 5",
		},
		"unchanged and no row": {
			ddl: "CREATE TABLE t (id PRIMARY KEY, item NOT NULL)", settings: named,
			records: records{event("u", 1, unchanged)}, want: "Copy the row",
		},
		"unchanged in an insert": {settings: "insert.mode=insert", records: records{event("u", 1, unchanged)}, want: table + "1 " + unchanged},
		"custom placeholder": {
			settings: "unavailable.value.placeholder=hex:3f", records: records{tea, event("u", 1, "?")}, want: table + "1 tea",
		},

		"date": {records: records{dated}, want: "db_main_orders(id,day): 1 2026-03-04"},
		"date in a number column": {
			ddl: "CREATE TABLE t (id PRIMARY KEY, day INTEGER)", settings: named,
			records: records{dated}, want: "t(id,day): 1 20516", log: "gets the number",
		},
		"date for Confluent": {settings: named + " " + confluent, records: records{dated}, want: "t(id,day): 1 2026-03-04"},
		"epoch times": {
			settings: named + " timestamp.fields.list=a,b",
			records:  records{counted}, want: "t(id,a,b): 1 1969-12-31 23:59:59.999999 1970-01-01 00:00:01.5",
		},
		"epoch nanoseconds": {
			ddl:      "CREATE TABLE t (id PRIMARY KEY, a INTEGER, b TIMESTAMP)",
			settings: named + " timestamp.fields.list=a,b timestamp.precision.mode=NANOSECONDS",
			records:  records{counted}, want: "t(id,a,b): 1 -1 1970-01-01 00:00:00.0015",
		},
		"bytes without a schema": {
			ddl: "CREATE TABLE t (id PRIMARY KEY, item BLOB)", settings: named, records: records{event("c", 1, "dGVh")}, want: "t(id,item): 1 tea",
		},
		"bytes that may be hex": {
			ddl: "CREATE TABLE t (id PRIMARY KEY, item BLOB)", settings: named,
			records: records{event("c", 1, strings.Repeat("00ff", 6))}, want: "schemas.enable",
		},
		"null":    {settings: named, records: records{defaulted}, want: "t(id,a): 1 -"},
		"default": {settings: named + " replace.null.with.default=true", records: records{defaulted}, want: "t(id,a): 1 d"},
		"redacted": {
			ddl: "CREATE TABLE t (id PRIMARY KEY, item CHECK (item <> 'tea'))", settings: named + " trim.sensitive.log=true",
			records: records{tea},
			want:    "one of the records: " + errRedacted.Error(),
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newEventSink(t, c.ddl).start(append(strings.Fields(c.settings), "exactly.once=false")...)
			err := e.Write(t.Context(), c.records)
			switch {
			case err != nil && (plugin.BadRecords(err) == nil || !strings.Contains(err.Error(), c.want)):
				t.Errorf("got the error %v, want %q", err, c.want)
			case err == nil && e.dump() != c.want:
				t.Errorf("got %q, want %q", e.dump(), c.want)
			}
			if !strings.Contains(e.log.String(), c.log) {
				t.Errorf("the log lacks %q: %s", c.log, &e.log)
			}
		})
	}
}

func TestFoldsNames(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{"connector.class=SqlSink", "A.${topic}", "A.ÄB"},
		{"connector.class=SqlSink quote.sql.identifiers=NEVER", "A.${topic}", "a.Äb"},
		{"connector.class=SqlSink sql.quote.identifiers=false", `"A".${topic}`, "A.Äb"},
		{"", "A.${topic}", "a.Äb"},
		{"quote.identifiers=true", "A.${topic}", "A.ÄB"},
	} {
		m, _ := newMapping(new(eventSink).config(append(strings.Fields(c[0]), "table.name.format="+c[1])...))
		if got, err := m.names.Table("ÄB", &changeevent.Event{}); err != nil || got.String() != c[2] {
			t.Errorf("%q: got %v, %v", c, got, err)
		}
	}
}

func TestConfigurationProblems(t *testing.T) {
	t.Parallel()
	e := newEventSink(t)
	for settings, want := range map[string]string{
		"hibernate.hikari.dataSource.sslmode=require":                    "error: hibernate.hikari.dataSource.sslmode would not protect",
		"hibernate.hikari.useSSL=false hibernate.dialect=x":              "",
		"primary.key.mode=none delete.enabled=false":                     "error: insert.mode=upsert needs a primary key",
		"primary.key.mode=record_value":                                  "",
		"primary.key.mode=record_value connector.class=SqlSink":          "error: only the key of a deletion",
		"truncate.enabled=true connector.class=SqlSink":                  "warning: only " + debeziumClass,
		"table.name.format=${source.table} connector.class=SqlSink":      "warning: only " + debeziumClass,
		"unavailable.value.placeholder=hex:x":                            "warning: want hexadecimal",
		"cloud.events.schema.name.pattern=(":                             "warning: error parsing",
		"table.naming.strategy=io.debezium.x.DefaultTableNamingStrategy": "",
	} {
		got, c := "", e.config(strings.Fields(settings)...)
		for _, p := range checkSink(t.Context(), c) {
			got += map[bool]string{true: "warning: ", false: "error: "}[p.Warning] + p.Text
		}
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", settings, got, want)
		}
		if strings.HasPrefix(want, "error") { // a stored connector is not checked again
			if _, err := openSink(t.Context(), plugin.Task{Config: c}); err == nil {
				t.Errorf("%s: a task starts", settings)
			}
		}
	}
}

func TestEachJavaKeyIsDeclared(t *testing.T) {
	t.Parallel()
	list, err := os.ReadFile("testdata/java-keys.txt")
	if err != nil {
		t.Fatal(err)
	}
	keys := sinkkeys.All()
	for line := range strings.Lines(string(list)) {
		line, _, _ = strings.Cut(line, "#")
		for name := range strings.FieldsSeq(line) {
			if !slices.ContainsFunc(keys, func(k plugin.Key) bool {
				matches, _ := path.Match(k.Name, name)
				return matches || slices.Contains(k.Aliases, name)
			}) {
				t.Errorf("%s is not declared", name)
			}
		}
	}
	mode := keys[slices.IndexFunc(keys, func(k plugin.Key) bool { return k.Name == "insert.mode" })]
	if mode.Check("UPSERT") != nil || mode.Check("merge") == nil {
		t.Error("insert.mode must accept its values case-insensitively and reject others")
	}
}
