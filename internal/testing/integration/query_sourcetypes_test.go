//go:build integration

package integration_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
)

func TestLatestRowsMergeTheKeysOfOneTableOnly(t *testing.T) {
	q := newQuerier(t)
	key := func(table string, id int) string {
		return fmt.Sprintf(`{"schema":{"type":"struct","name":"db.public.%s.Key","fields":[%s]},"payload":{"id":%d}}`, table, column("id", "int32", ""), id)
	}
	event := func(table string, id int) string {
		return key(table, id) + fmt.Sprintf(`={"op":"u","source":{"table":%q},"after":{"id":%d,"c":%[1]q}}`, table, id)
	}
	tombstone := func(table string, id int) []*kgo.Record { return []*kgo.Record{{Key: []byte(key(table, id))}} }
	for _, topic := range []string{"renamed", "shared", "foreign"} {
		q.fill(topic, slices.Concat(pairs(event("old", 1), event("old", 2), event("new", 1)), tombstone("new", 2))...)
	}
	q.origin("renamed", "")
	q.origin("shared", `,"shared":true`)
	q.fill("moved", slices.Concat(pairs(event("a", 1), event("a", 2)), tombstone("a", 1), pairs(event("b", 1), event("b", 3)))...)
	q.fill("deleted", slices.Concat(pairs(event("a", 1)), tombstone("b", 1))...)
	const refused, byTable = `error: …has the schema "db.public.…two tables…DISTINCT ON…`, "_key, _value -> 'source' ->> 'table'"
	q.expect(
		"select id, c from latest.renamed", "1 new",
		"select count(*) from latest.shared", refused,
		"select count(*) from latest.foreign", refused,
		"select count(*) from latest.deleted", refused,
		"select id, c from latest.moved order by id", "1 b; 2 a; 3 b",
		"select c from (select distinct on ("+byTable+") * from shared order by "+byTable+", _offset desc) t where id = 1 order by c", "new; old",
	)
}

func TestLatestRowsRefuseTheTextOfEncodedTypes(t *testing.T) {
	q := newQuerier(t)
	const declared = `,"parameters":{"__debezium.source.column.type":%q}`
	const decimal, items = `,"name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`, `,"items":{"type":"int32"}`
	for topic, c := range map[string]struct{ name, kind, more, sent, shown string }{
		"money":   {"binary money", "bytes", decimal, `"AJY="`, "1.50"},
		"hex":     {"binary bytea", "string", "", `"0a"`, "0a"},
		"flag":    {"bit", "boolean", "", "true", "true"},
		"rounded": {"rounded numeric", "double", "", "1.5", "1.5"},
		"days":    {"date", "int32", "", "7", "7"},
		"array":   {"int4[]", "array", items, "[1,2]", "1,2"},
		"several": {"int4|date", "int32", "", "7", "7"},
		"bits":    {"", "bytes", `,"name":"io.debezium.data.Bits"`, `"BQ=="`, "…05"},
		"dhex":    {"", "string", fmt.Sprintf(declared, "VARBINARY"), `"0a"`, "0a"},
		"dmoney":  {"", "double", fmt.Sprintf(declared, "MONEY"), "1.5", "1.5"},
		"darray":  {"", "array", items + fmt.Sprintf(declared, "_INT4"), "[1,2]", "1,2"},
	} {
		q.fill(topic, pairs(capturedTable{"t", []string{column("c", c.kind, c.more)}}.event(0, `,"c":`+c.sent))...)
		if c.name != "" {
			q.origin(topic, fmt.Sprintf(`,"types":{"c":%q}`, c.name))
		}
		q.expect("select c from latest."+topic, c.shown, "select count(c), count(distinct c::jsonb) from latest."+topic, "1 1")
		for _, e := range []string{"c::text", "c || ''", "concat(c)", "c = c", "max(c)", "length(c)"} {
			q.expect("select "+e+" from latest."+topic, "error: …the topic…jsonb…")
		}
	}
	q.expect(
		"select c::numeric * 2 from latest.money", "3",
		"select to_jsonb(c) from latest.money", "error: …x::numeric…",
		"select length(decode(c::jsonb #>> '{}', 'hex')) from latest.hex", "1",
		"select to_jsonb(c) ->> 0 from latest.array", "1",
	)
}

func TestLatestRowsRefuseTypesThatDoNotCompareAsText(t *testing.T) {
	q := newQuerier(t)
	const refused = "error: …x::text…"
	for topic, c := range map[string]struct{ origin, more, want string }{
		"citext":   {`,"types":{"c":"citext"}`, "", refused},
		"unknown":  {`,"types":{"c":"semver"}`, "", refused},
		"named":    {"", `,"name":"io.debezium.data.Ltree"`, refused},
		"declared": {"", `,"parameters":{"__debezium.source.column.type":"CITEXT"}`, refused},
		"ranged":   {"", `,"parameters":{"__debezium.source.column.type":"INT4RANGE"}`, refused},
		"mysql":    {"", `,"parameters":{"__debezium.source.column.type":"MEDIUMTEXT"}`, "0"},
		"domain":   {"", `,"parameters":{"__debezium.source.column.type":"SEMVER"}`, refused},
		"name":     {`,"types":{"c":"name"}`, "", "0"},
	} {
		q.fill(topic, pairs(capturedTable{"t", []string{column("c", "string", c.more)}}.event(0, `,"c":"Ab"`))...)
		if c.origin != "" {
			q.origin(topic, c.origin)
		}
		q.expect("select count(*) from latest."+topic+" where c = 'ab'", c.want, "select c, lower(c::text) from latest."+topic, "Ab ab")
	}
}

func TestLatestRowsLoseAndRegainAColumnOutsideOfTheSample(t *testing.T) {
	q := newQuerier(t)
	with, without := capturedTable{"t", []string{column("c", "int32", nullable)}}, capturedTable{name: "t"}
	fill := func(topic string, records ...string) { // the sample has only the first partitions
		rows := pairs(records...)
		for i, r := range rows {
			r.Partition, r.Timestamp = int32(i), time.Now().Add(time.Duration(i)*time.Second)
		}
		_, err := kafka.EnsureTopic(q.Context(), q.Client, kafka.Topic{Name: topic, Partitions: 4, Replicas: 1})
		q.must(err)
		q.fill(topic, rows...)
	}
	fill("dropped", with.event(0, `,"c":1`), with.event(2, `,"c":1`), with.event(4, `,"c":1`), without.event(6, ""))
	fill("again", with.event(0, `,"c":1`), without.event(2, ""), without.event(4, ""), with.event(6, `,"c":2`))
	q.expect("select count(c) from latest.dropped", "error: no such column: c…", "select count(c) from dropped", "3", "select sum(c) from latest.again", "2")
}

func TestQueryAppliesAvroDefaultsInUnions(t *testing.T) {
	q := newQuerier(t)
	write := q.avroWriter()
	const id = `{"name":"id","type":"int"}`
	union := func(more string) string {
		return "[" + avroRecord("Card", id+more) + "," + avroRecord("Cash", id) + "]"
	}
	first, second := union(""), union(`,{"name":"kind","type":"string","default":"visa"},{"name":"note","type":["null","string"],"default":null}`)
	order := func(union string) string { return avroRecord("Order", `{"name":"paid","type":`+union+`}`) }
	const card, cash, later = `{"Card":{"id":1}}`, `{"Cash":{"id":2}}`, `{"Card":{"id":3,"kind":"amex","note":null}}`
	q.fill("nested", slices.Concat(write(order(first), `{"paid":`+card+`}`, `{"paid":`+cash+`}`), write(order(second), `{"paid":`+later+`}`))...)
	q.fill("whole", slices.Concat(write(first, card, cash), write(second, later))...)
	q.expect(
		"select paid ->> 'kind', paid ? 'note' from nested order by paid ->> 'id'", "visa 1; NULL 0; amex 1",
		"select kind from whole order by id", "visa; NULL; amex",
	)
}
