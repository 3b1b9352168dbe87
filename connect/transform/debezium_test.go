package transform

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/plugin"
)

// debeziumTransform creates a transform from settings such as "add.fields=op".
func debeziumTransform(t *testing.T, name string, pairs []string) (plugin.Transform, error) {
	t.Helper()
	values := map[string]string{}
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		values[key] = value
	}
	for _, x := range All() {
		if x.Class != debezium+name {
			continue
		}
		c := plugin.NewConfig(x.Keys, values)
		known := 0
		for i := range x.Keys {
			k := &x.Keys[i]
			if _, set := values[k.Name]; set {
				known++
				if err := k.Check(c.String(k.Name)); err != nil {
					return nil, err
				}
			}
		}
		if known != len(values) {
			t.Fatalf("%s does not declare every key in %q", name, pairs)
		}
		return x.New(c)
	}
	t.Fatalf("no transform %s", name)
	return nil, nil
}

func textSchema(optional bool) *plugin.Schema {
	return &plugin.Schema{Kind: plugin.String, Optional: optional}
}

// table builds the change events of one table.
type table struct{ envelope *plugin.Schema }

func newTable(row ...plugin.Field) table {
	whole := &plugin.Schema{Kind: plugin.Object, Name: "p.s.t.Value", Optional: true, Fields: row}
	source := &plugin.Schema{Kind: plugin.Object, Name: "io.debezium.connector.postgresql.Source", Fields: []plugin.Field{
		{Name: "table", Schema: textSchema(false)}, {Name: "ts_ms", Schema: &plugin.Schema{Kind: plugin.Int64}},
	}}
	transaction := &plugin.Schema{Kind: plugin.Object, Name: "event.block", Optional: true, Fields: []plugin.Field{{Name: "id", Schema: textSchema(false)}}}
	return table{&plugin.Schema{Kind: plugin.Object, Name: "p.s.t.Envelope", Fields: []plugin.Field{
		{Name: "before", Schema: whole},
		{Name: "after", Schema: whole},
		{Name: "source", Schema: source},
		{Name: "transaction", Schema: transaction},
		{Name: "op", Schema: textSchema(false)},
		{Name: "ts_ms", Schema: &plugin.Schema{Kind: plugin.Int64, Optional: true}},
	}}}
}

func (x table) change(op string, before, after plugin.Struct) *plugin.Record {
	orNull := func(row plugin.Struct) any {
		if row == nil {
			return nil
		}
		return row
	}
	id := &plugin.Schema{Kind: plugin.Object, Name: "p.s.t.Key", Fields: []plugin.Field{{Name: "id", Schema: &plugin.Schema{Kind: plugin.Int32}}}}
	return &plugin.Record{
		Topic: "p.s.t", Partition: plugin.AnyPartition, Key: plugin.Value{Schema: id, Data: plugin.Struct{int32(1)}}, Headers: []plugin.Header{{Name: "h", Value: plugin.Value{Data: "x"}}},
		Value: plugin.Value{Schema: x.envelope, Data: plugin.Struct{orNull(before), orNull(after), plugin.Struct{"t", int64(5)}, nil, op, int64(7)}},
	}
}

func TestExtractNewRecordState(t *testing.T) {
	name := textSchema(true)
	name.Default = "nobody"
	people := newTable(plugin.Field{Name: "id", Schema: &plugin.Schema{Kind: plugin.Int32}}, plugin.Field{Name: "name", Schema: name}, plugin.Field{Name: "at", Schema: textSchema(true)})
	row := func(name, at any) plugin.Struct { return plugin.Struct{int32(1), name, at} }
	create, update := people.change("c", nil, row("ann", nil)), people.change("u", row("ann", nil), row(nil, "there"))
	remove, empty := people.change("d", row("ann", "here"), nil), people.change("t", nil, nil)
	tombstone := &plugin.Record{Topic: "p.s.t", Key: create.Key}
	const key, old = `p.s.t {"id":1}(int32) `, "delete.tombstone.handling.mode="
	for _, c := range []struct {
		name     string
		settings []string
		record   *plugin.Record
		want     string
	}{
		{"insert", nil, create, key + `{"id":1,"name":"ann","at":null}(int32,string?,string?) h:"x"`},
		{"update", nil, update, key + `{"id":1,"name":"nobody","at":"there"}(int32,string?,string?) h:"x"`}, // the converter applies the default
		{"delete", nil, remove, key + `null(int32,string?,string?) h:"x"`},
		{"tombstone", nil, tombstone, "dropped"},
		{"truncate", nil, empty, "dropped"},
		{"delete", []string{old + "drop"}, remove, "dropped"},
		{"tombstone", []string{old + "drop"}, tombstone, "dropped"},
		{"insert", []string{old + "drop"}, create, key + `{"id":1,"name":"ann","at":null}(int32,string?,string?) h:"x"`},
		{"delete", []string{old + "rewrite"}, remove, key + `{"id":1,"name":"ann","at":"here","__deleted":"true"}(int32,string?,string?,string?) h:"x"`},
		{"insert", []string{old + "rewrite"}, create, key + `{"id":1,"name":"ann","at":null,"__deleted":"false"}(int32,string?,string?,string?) h:"x"`},
		{"tombstone", []string{old + "rewrite"}, tombstone, "dropped"},
		{"tombstone", []string{old + "rewrite-with-tombstone", "add.headers=op,table"}, tombstone, key + ` __op:"d"`},
		{"delete", []string{old + "rewrite-with-tombstone"}, remove, key + `{"id":1,"name":"ann","at":"here","__deleted":"true"}(int32,string?,string?,string?) h:"x"`},
		{"delete", []string{old + "delete-to-tombstone"}, remove, key + ` h:"x"`},
		{"tombstone", []string{old + "delete-to-tombstone"}, tombstone, "dropped"},
		{"fields", []string{"add.fields=op,table,source.ts_ms,ts_ms:when,id,nothing"}, create, key + `{"id":1,"name":"ann","at":null,"__op":"c","__table":"t","__source_ts_ms":5,"__when":7,"__id":null}(int32,string?,string?,string?,string?,int64?,int64?,string?) h:"x"`},
		{"fields of a deletion", []string{old + "rewrite", "add.fields=op", "add.fields.prefix="}, remove, key + `{"id":1,"name":"ann","at":"here","__deleted":"true","op":"d"}(int32,string?,string?,string?,string?) h:"x"`},
		{"headers", []string{"add.headers=op,source.table", "add.headers.prefix=x-"}, remove, key + `null(int32,string?,string?) h:"x" x-op:"d" x-source_table:"t"`},
		{"route", []string{"route.by.field=at"}, update, `there {"id":1}(int32) {"id":1,"name":"nobody","at":"there"}(int32,string?,string?) h:"x"`},
		{"route of a deletion", []string{"route.by.field=at"}, remove, `here {"id":1}(int32) null(int32,string?,string?) h:"x"`},
		{"route by null", []string{"route.by.field=at"}, create, key + `{"id":1,"name":"ann","at":null}(int32,string?,string?) h:"x"`},
	} {
		x, err := debeziumTransform(t, "ExtractNewRecordState", c.settings)
		if err != nil {
			t.Errorf("%s %q: %v", c.name, c.settings, err)
			continue
		}
		for range 2 { // the second time from the cache
			r := *c.record
			next, err := x(&r)
			if _, raised := errors.AsType[conditions.RemarkError](err); raised != (c.name == "truncate") || err != nil && !raised {
				t.Errorf("%s %q: %v", c.name, c.settings, err)
			} else if got := show(t, next); got != c.want {
				t.Errorf("%s %q:\n got %s\nwant %s", c.name, c.settings, got, c.want)
			}
		}
	}
}

// Nulls are replaced with column defaults only in the rewrite modes.
func TestExtractNewRecordStateDefaults(t *testing.T) {
	name := textSchema(true)
	name.Default = "nobody"
	people := newTable(plugin.Field{Name: "name", Schema: name})
	for settings, want := range map[string]any{"rewrite": "nobody", "rewrite,replace.null.with.default=false": nil, "tombstone": nil} {
		x, err := debeziumTransform(t, "ExtractNewRecordState", strings.Split("delete.tombstone.handling.mode="+settings, ","))
		if err != nil {
			t.Fatal(err)
		}
		r, err := x(people.change("c", nil, plugin.Struct{nil}))
		if err != nil || r.Value.Data.(plugin.Struct)[0] != want || r.Value.Schema.Name != "p.s.t.Value" || r.Value.Schema.Optional {
			t.Errorf("%s: %v, %+v of %+v", settings, err, r.Value.Data, r.Value.Schema)
		}
	}
}

func TestExtractNewRecordStateDropsColumns(t *testing.T) {
	people := newTable(plugin.Field{Name: "id", Schema: &plugin.Schema{Kind: plugin.Int32}}, plugin.Field{Name: "name", Schema: textSchema(true)})
	for _, c := range []struct{ settings, want string }{
		{"", `p.s.t {"id":1}(int32) {"id":1}(int32)`},
		{"drop.fields.keep.schema.compatible=false", `p.s.t {"id":1}(int32) {}()`},
		{"drop.fields.keep.schema.compatible=false,drop.fields.from.key=true", `p.s.t {}() {}()`},
	} {
		x, err := debeziumTransform(t, "ExtractNewRecordState", strings.Split("drop.fields.header.name=gone,"+strings.TrimPrefix(c.settings, ","), ",")[:1+strings.Count(c.settings, "=")])
		if err != nil {
			t.Fatal(err)
		}
		r := people.change("c", nil, plugin.Struct{int32(1), "ann"})
		r.Headers = []plugin.Header{{Name: "gone", Value: plugin.Value{Data: []any{"id", "name", "nothing"}}}}
		r, err = x(r)
		if err != nil {
			t.Fatal(err)
		}
		r.Headers = nil
		if got := show(t, r); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.settings, got, c.want)
		}
		r = people.change("c", nil, plugin.Struct{int32(1), "ann"})
		r.Headers = []plugin.Header{{Name: "gone", Value: plugin.Value{Data: "id"}}}
		if _, err := x(r); err == nil || !strings.Contains(err.Error(), "not a list of columns") {
			t.Errorf("a header without columns: %v", err)
		}
	}
}

// Both transforms pass heartbeats, schemaless values and other records through unchanged.
func TestNonChangeRecordsPassThrough(t *testing.T) {
	for _, name := range []string{"ExtractNewRecordState", "outbox.EventRouter"} {
		x, err := debeziumTransform(t, name, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range []plugin.Value{{Data: map[string]any{"op": "c"}}, {Schema: &plugin.Schema{Kind: plugin.Object, Name: "io.debezium.connector.common.Heartbeat"}, Data: plugin.Struct{}}, {Schema: textSchema(false), Data: "x"}} {
			r := &plugin.Record{Topic: "t", Value: v}
			if next, err := x(r); err != nil || next != r || r.Topic != "t" {
				t.Errorf("%s: %v, %+v", name, err, next)
			}
		}
		for _, s := range []*plugin.Schema{{Kind: plugin.Object, Name: "a.Envelope"}, {Kind: plugin.Object, Name: "a.Envelope", Fields: []plugin.Field{{Name: "op", Schema: textSchema(false)}}}} {
			data := make(plugin.Struct, len(s.Fields))
			for i := range data {
				data[i] = "c"
			}
			if _, err := x(&plugin.Record{Value: plugin.Value{Schema: s, Data: data}}); err == nil || !strings.Contains(err.Error(), "a.Envelope") {
				t.Errorf("%s accepted an invalid envelope: %v", name, err)
			}
		}
	}
}

func TestDebeziumSettings(t *testing.T) {
	for _, c := range []struct{ name, settings, want string }{
		{"ExtractNewRecordState", "delete.tombstone.handling.mode=keep", "want one of"},
		{"ExtractNewRecordState", "add.fields=a.b.c", "is not a field reference"},
		{"ExtractNewRecordState", "add.headers=a:", "is not a field reference"},
		{"outbox.EventRouter", "table.fields.additional.placement=type", "is not a valid placement"},
		{"outbox.EventRouter", "table.fields.additional.placement=type:nowhere", "is not a valid placement"},
		{"outbox.EventRouter", "table.op.invalid.behavior=skip", "want one of"},
		{"outbox.EventRouter", "route.topic.regex=(", "regular expression"},
	} {
		if _, err := debeziumTransform(t, c.name, []string{c.settings}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %s: %v, want %q", c.name, c.settings, err, c.want)
		}
	}
}

func outboxTable() table {
	return newTable(
		plugin.Field{Name: "id", Schema: &plugin.Schema{Kind: plugin.String, Name: "io.debezium.data.Uuid"}},
		plugin.Field{Name: "aggregatetype", Schema: textSchema(false)}, plugin.Field{Name: "aggregateid", Schema: textSchema(false)}, plugin.Field{Name: "type", Schema: textSchema(false)},
		plugin.Field{Name: "payload", Schema: &plugin.Schema{Kind: plugin.String, Optional: true, Name: "io.debezium.data.Json"}},
		plugin.Field{Name: "at", Schema: &plugin.Schema{Kind: plugin.Int64, Optional: true, Name: "io.debezium.time.MicroTimestamp"}},
		plugin.Field{Name: "number", Schema: &plugin.Schema{Kind: plugin.Int32, Optional: true}},
	)
}

func TestEventRouter(t *testing.T) {
	events := outboxTable()
	event := func(payload any) *plugin.Record {
		r := events.change("c", nil, plugin.Struct{"u1", "order", "7", "OrderPlaced", payload, int64(3_000_000), int32(2)})
		r.Headers = nil
		return r
	}
	const placement = "table.fields.additional.placement="
	for _, c := range []struct {
		settings []string
		payload  any
		want     string
	}{
		{nil, `{"a": 1}`, `outbox.event.order "7" "{\"a\": 1}" id:"u1"`},
		{nil, nil, `outbox.event.order "7" null id:"u1"`},
		{[]string{"route.tombstone.on.empty.payload=true"}, nil, `outbox.event.order "7"  id:"u1"`},
		{[]string{"route.tombstone.on.empty.payload=true"}, " ", `outbox.event.order "7"  id:"u1"`},
		{[]string{"route.by.field=type", "route.topic.regex=Order(.*)", "route.topic.replacement=orders-$1"}, "x", `orders-Placed "7" "x" id:"u1"`},
		{[]string{"route.topic.regex=cart", "table.field.event.key=number"}, "x", `order 2 "x" id:"u1"`},
		{[]string{"table.field.event.id=type", "table.field.event.key=", "table.field.event.payload=number"}, "x", `outbox.event.order  2 id:"OrderPlaced"`},
		{[]string{placement + "type:header, type:header:kind"}, "x", `outbox.event.order "7" "x" id:"u1" type:"OrderPlaced" kind:"OrderPlaced"`},
		{[]string{placement + "type:envelope:eventType,number:envelope"}, "x", `outbox.event.order "7" {"payload":"x","eventType":"OrderPlaced","number":2}(string?,string,int32?) id:"u1"`},
		{[]string{placement + "nothing:envelope,type:envelope", "table.field.additional.missing=ignore"}, "x", `outbox.event.order "7" {"payload":"x","type":"OrderPlaced"}(string?,string) id:"u1"`},
		{[]string{"table.expand.json.payload=true"}, `{"b":1,"a":[{"x":1.5},{"y":null}]}`, `outbox.event.order "7" {"b":1,"a":[{"x":1.5},{"x":null}]}(int32?,array?) id:"u1"`},
		{[]string{"table.expand.json.payload=true", placement + "type:envelope"}, `[3000000000]`, `outbox.event.order "7" {"payload":[3000000000],"type":"OrderPlaced"}(array?,string) id:"u1"`},
	} {
		x, err := debeziumTransform(t, "outbox.EventRouter", c.settings)
		if err != nil {
			t.Errorf("%q: %v", c.settings, err)
			continue
		}
		var last *plugin.Schema
		for range 2 {
			r, err := x(event(c.payload))
			if err != nil {
				t.Errorf("%q: %v", c.settings, err)
				break
			}
			if got := show(t, r); got != c.want || r.Partition != plugin.AnyPartition || !r.Time.Equal(time.UnixMilli(7)) {
				t.Errorf("%q:\n got %s, partition %d, %v\nwant %s", c.settings, got, r.Partition, r.Time, c.want)
			}
			if last != nil && last != r.Value.Schema {
				t.Errorf("%q: the schema is not shared between records", c.settings)
			}
			last = r.Value.Schema
		}
	}
}

func TestEventRouterPartitionTimestampAndVersion(t *testing.T) {
	x, err := debeziumTransform(t, "outbox.EventRouter", []string{
		"table.fields.additional.placement=number:partition,type:envelope", "table.field.event.timestamp=at", "table.field.event.schema.version=number",
	})
	if err != nil {
		t.Fatal(err)
	}
	r, err := x(outboxTable().change("r", nil, plugin.Struct{"u1", "order", "7", "OrderPlaced", "x", int64(3_000_000), int32(2)}))
	if err != nil || r.Partition != 2 || !r.Time.Equal(time.UnixMilli(3000)) || r.Value.Schema.Version != 2 || r.Value.Schema.Name != "p.s.t.order.Value" {
		t.Errorf("%v, %+v, %+v", err, r, r.Value.Schema)
	}
}

// Only inserted rows are events.
func TestEventRouterOperations(t *testing.T) {
	events := outboxTable()
	row := plugin.Struct{"u1", "order", "7", "OrderPlaced", "x", nil, nil}
	for _, behavior := range []string{"warn", "error", "fatal"} {
		x, err := debeziumTransform(t, "outbox.EventRouter", []string{"table.op.invalid.behavior=" + behavior})
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range []*plugin.Record{{Topic: "p.s.t"}, events.change("d", row, nil), events.change("t", nil, nil)} {
			if next, err := x(r); next != nil || err != nil {
				t.Errorf("%s: %v, %v", behavior, next, err)
			}
		}
		next, err := x(events.change("u", row, row))
		warning := plugin.RemarkError{}
		if isWarning := errors.As(err, &warning); next != nil || err == nil || isWarning != (behavior != "fatal") || isWarning && !strings.EqualFold(warning.Level.String(), behavior) {
			t.Errorf("%s: %v, %v", behavior, next, err)
		}
	}
}

func TestEventRouterErrors(t *testing.T) {
	for _, c := range []struct{ settings, want string }{
		{"table.field.event.id=x", `no column "x"; set table.field.event.id`},
		{"table.field.event.payload=", `no column ""; set table.field.event.payload`},
		{"table.fields.additional.placement=x:header", `no column "x"`},
		{"table.fields.additional.placement=type:partition", "not a partition number"},
		{"table.field.event.timestamp=type", "does not hold a timestamp"},
		{"route.by.field=number", "does not hold a string"},
		{"route.topic.replacement=${x}", "unknown capture group"},
	} {
		x, err := debeziumTransform(t, "outbox.EventRouter", []string{c.settings})
		if err != nil {
			t.Fatal(err)
		}
		r := outboxTable().change("c", nil, plugin.Struct{"u1", "order", "7", "OrderPlaced", "x", nil, nil})
		if _, err := x(r); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.settings, err, c.want)
		}
	}
}

// shape writes a schema in one line.
func shape(s *plugin.Schema) string {
	text := s.Kind.String()
	switch s.Kind {
	case plugin.List:
		text = "[" + shape(s.Elem) + "]"
	case plugin.Object:
		fields := make([]string, len(s.Fields))
		for i, f := range s.Fields {
			fields[i] = f.Name + " " + shape(f.Schema)
		}
		text = s.Name + "{" + strings.Join(fields, ", ") + "}"
	default:
	}
	if !s.Optional {
		text += "!"
	}
	return text
}

func TestExpandJSON(t *testing.T) {
	for _, c := range []struct{ text, schema, data string }{
		{`{"n":1,"l":3000000000,"f":1.5,"t":"x","b":true,"o":{"i":{"k":2}}}`, `p{n int32, l int64, f double, t string, b boolean, o p.o{i p.o.i{k int32}}}`, `[1 3000000000 1.5 x true [[2]]]`},
		{`{"a":null,"b":[],"c":1}`, `p{c int32}`, `[1]`},
		{`{"a":[null,2,3]}`, `p{a [int32]}`, `[[<nil> 2 3]]`},
		{`{"a":[[],[1]]}`, `p{a [[int32]]}`, `[[[] [1]]]`},
		{`{"a":[{"x":1},{"x":2}]}`, `p{a [p.a{x int32}]}`, `[[[1] [2]]]`},
		{`{"a":[{"x":1,"o":{"v":1}},{"y":"2","o":{"w":1}},null]}`, `p{a [p.a{x int32, o p.a.o{v int32, w int32}!, y string}]}`, `[[[1 [1 <nil>] <nil>] [<nil> [<nil> 1] 2] <nil>]]`},
		{`{"a":1,"a":"x"}`, `p{a string}`, `[x]`},
		{`[{"x":1}]`, `[p{x int32}]`, `[[1]]`},
		{`{}`, `p{}`, `[]`},
	} {
		x := expander{schemas: map[string]*plugin.Schema{}}
		v, err := x.value("p", plugin.Value{Schema: textSchema(true), Data: c.text})
		if err != nil {
			t.Errorf("%s: %v", c.text, err)
			continue
		}
		if got, data := shape(v.Schema), fmt.Sprint(v.Data); got != c.schema || data != c.data {
			t.Errorf("%s:\n got %s %s\nwant %s %s", c.text, got, data, c.schema, c.data)
		}
	}
	x := expander{nulls: true, lists: true, schemas: map[string]*plugin.Schema{}}
	v, err := x.value("p", plugin.Value{Data: `{"a":null,"b":[],"c":[null],"d":[{"x":null},{"x":1}]}`})
	if want := "p{a bytes, b [string], c [bytes], d [p.d{x int32}!]}"; err != nil || shape(v.Schema) != want {
		t.Errorf("%v, got %s, want %s", err, shape(v.Schema), want)
	}
}

// A payload whose schema cannot be inferred remains a string, with a warning.
func TestUnexpandablePayloadIsUnchanged(t *testing.T) {
	for text, want := range map[string]string{
		"x": "not a JSON object", `{"a"`: "invalid JSON", `{"a":1} x`: "after the value", "[]": "no schema", `{"a":[null]}`: "no element", `{"a":[1,"x"]}`: "both double and string",
		`{"a":[1,2.5]}`: "both int32 and double", `{"a":[{"x":1},{"x":"1"}]}`: "field x", `{"a":123456789012345678901234567890}`: "too large", strings.Repeat("[", 600): "levels",
	} {
		x := expander{schemas: map[string]*plugin.Schema{}}
		v, err := x.value("p", plugin.Value{Schema: textSchema(true), Data: text})
		if warning := (plugin.RemarkError{}); !errors.As(err, &warning) || !strings.Contains(err.Error(), want) || v.Data != text || v.Schema.Kind != plugin.String {
			t.Errorf("%.40s: %v %v, want %q", text, v.Data, err, want)
		}
	}
	x := expander{}
	if _, err := x.value("p", plugin.Value{Data: int32(1)}); err == nil || !strings.Contains(err.Error(), "not a string") {
		t.Errorf("a number: %v", err)
	}
	if v, err := x.value("p", plugin.Value{Data: ""}); err != nil || v.Data != "" {
		t.Errorf("an empty string: %v", err)
	}
}
