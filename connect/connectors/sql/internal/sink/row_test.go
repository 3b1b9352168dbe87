package sink

import (
	"strings"
	"testing"
)

func TestKeyInKeyAndValue(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		records  []string // key|value
		want     string
		upgraded bool
	}{
		"a string key finds the row of a number": {
			records: []string{`"1"|{"id":1,"v":"a"}`, `"2"|{"id":2,"v":"b"}`, `"1"|`, `"2"|{"v":"c"}`}, want: "2 c",
		},
		"a number key finds the row of a string": {records: []string{`1|{"id":"1","v":"a"}`, `1|{"v":"b"}`}, want: "1 b"},
		"numbers stay exact": {
			records: []string{`104.99|{"v":"a"}`, `9007199254740993|{"v":"b"}`}, want: "104.99 a; 9007199254740993 b",
		},
		"a null does not replace the key": {records: []string{`1|{"id":null,"v":"a"}`}, want: "1 a"},
		"a masked copy does not replace the key": {
			records: []string{
				`"x"|{"op":"c","after":{"id":"***","v":"a"},"source":{}}`, `"y"|{"op":"c","after":{"id":"***","v":"b"},"source":{}}`,
			},
			want: "x a; y b",
		},
		"another key in the value": {records: []string{`1|{"id":2,"v":"a"}`}, want: "1 a"},
		"a tombstone after it":     {records: []string{`"a-1"|{"id":1,"v":"a"}`, `"a-2"|{"id":1,"v":"b"}`, `"a-1"|`}, want: "a-2 b"},
		"after an upgrade":         {records: []string{`1|{"id":2,"v":"a"}`}, want: "2 a", upgraded: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newEventSink(t)
			if c.upgraded {
				e = newEventSink(t, "CREATE TABLE weir_offsets (connector, topic, topic_partition, next_offset)",
					"INSERT INTO weir_offsets VALUES ('c', '"+eventTopic+"', 0, 1)")
			}
			useState(t, e.start("primary.key.fields=id", "table.name.format=t").Sink, &memoryState{values: map[string]string{}})
			for _, r := range c.records {
				key, value, _ := strings.Cut(r, "|")
				e.mustWrite(schemaless(t, key, value))
			}
			if got := e.dump(); got != "t(id,v): "+c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
			if warned := strings.Contains(e.log.String(), "a tombstone does not find the row"); warned != c.upgraded {
				t.Errorf("warned: %v, want %v", warned, c.upgraded)
			}
		})
	}
}

func TestValueDoesNotReplaceKafkaCoordinates(t *testing.T) {
	t.Parallel()
	e := newEventSink(t).start("primary.key.mode=kafka", "primary.key.fields=t,p,offset", "table.name.format=t", "delete.enabled=false")
	first, second := schemaless(t, "", `{"offset":7}`), schemaless(t, "", `{"offset":7}`)
	second.Offset = 1
	e.mustWrite(first, second)
	if got, want := e.dump(), "t(t,p,offset): db.main.orders 0 0; db.main.orders 0 1"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
